"""Runs a node: an edge, a coordinator, or both in one process."""
