"""The declarations of all settings. List a new section in `sluicemq.configuration.catalog`."""
