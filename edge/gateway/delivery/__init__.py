"""From routed records to clients."""
