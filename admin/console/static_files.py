"""The console's bundled styles, images and scripts."""

from importlib.resources import files
from pathlib import Path

STATIC = Path(str(files("admin.console"))) / "static"


def static_text(name: str) -> str:
    """The text of a file."""
    return (STATIC / name).read_text("utf-8")
