"""The integrations file (docs/integrations.md)."""
