"""Keeps a spooling edge and its clients going while the cluster is unreachable."""
