"""Connections that a spooling edge accepts before the cluster has granted their sessions."""
