"""Views of the subscription log: pending routes, share groups and exclusive claims."""
