"""Detects a user's module that hides one of SluiceMQ's top-level packages, whose names are common words."""

from __future__ import annotations

from collections.abc import Iterable
from importlib.util import find_spec
from pathlib import Path

PACKAGES = (
    "admin",
    "coordinator",
    "edge",
    "routing",
    "sinks",
)

_ROOT = Path(__file__).resolve().parents[1]


def check_not_shadowed(packages: Iterable[str]) -> None:
    """Check, without importing them, that these names resolve to our packages.

    Raises:
        ImportError: One does not; the message names the user's file.
    """
    for name in packages:
        spec = find_spec(name)
        if spec is None:
            raise ImportError(f"SluiceMQ's package {name} is missing: reinstall SluiceMQ.", name=name)
        found = Path(spec.origin or next(iter(spec.submodule_search_locations or ()), name)).resolve()
        if found != (_ROOT / name / "__init__.py").resolve():
            raise ImportError(
                f"{found} shadows SluiceMQ's package {name!r}: rename it, or remove its folder from the Python path.",
                name=name,
                path=str(found),
            )
