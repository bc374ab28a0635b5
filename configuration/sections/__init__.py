"""The declarations of all settings. List a new section in `configuration.catalog`."""
