"""ConfigurationError is the only error of this package."""


class ConfigurationError(Exception):
    """The settings cannot be used. The message is one line and never quotes a secret."""
