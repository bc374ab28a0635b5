"""The installed version of SluiceMQ."""

from importlib.metadata import PackageNotFoundError, version


def installed_version() -> str:
    """The package version, or `unknown` if the package is not installed."""
    try:
        return version("sluicemq")
    except PackageNotFoundError:
        return "unknown"
