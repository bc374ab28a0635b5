"""SluiceMQ's public Python API. `sluicemq.spark` reads and publishes MQTT messages as DataFrames.

Importing this package needs no PySpark.
"""

from __future__ import annotations

from importlib import import_module
from importlib.metadata import version
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from sluicemq import spark

    __version__: str

__all__ = ["__version__", "spark"]


def __getattr__(name: str) -> Any:
    if name == "spark":
        return import_module("sluicemq.spark")
    if name == "__version__":
        return version("sluicemq")
    raise AttributeError(f"module 'sluicemq' has no attribute {name!r}")
