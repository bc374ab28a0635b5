"""The library that SluiceMQ's five programs stand on. It imports none of them, apart from the command in `__main__`.

`sluicemq.spark` is the public API: it reads and publishes MQTT messages as DataFrames. The other packages are what the
programs share (docs/development/architecture.md). Importing this one needs no PySpark.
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
