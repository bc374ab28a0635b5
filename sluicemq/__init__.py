"""SluiceMQ's public Python API. `sluicemq.spark` reads and publishes MQTT messages as DataFrames.

Importing this package needs no PySpark.
"""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from sluicemq import spark

    __version__: str

__all__ = ["__version__", "spark"]


def __getattr__(name: str) -> Any:
    if name == "spark":
        return import_module("sluicemq.spark")
    if name == "__version__":
        return _version()
    raise AttributeError(f"module 'sluicemq' has no attribute {name!r}")


def _version() -> str:
    """The version of the full distribution, or else of the one for Spark jobs."""
    from importlib.metadata import (  # slow, and every process imports this module
        PackageNotFoundError,
        version,
    )

    try:
        return version("sluicemq")
    except PackageNotFoundError:
        return version("sluicemq-spark")
