"""An edge's validated settings."""
