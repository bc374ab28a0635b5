"""A load generator as a process: its arguments go in as JSON, its result comes out as JSON."""

import json
import subprocess
import sys
from collections.abc import Awaitable, Callable
from dataclasses import asdict
from pathlib import Path
from typing import Any

import uvloop

Measured = dict[str, Any]

ROOT = Path(__file__).parents[2]


class LoadError(Exception):
    """A load generator failed or timed out."""


def run(load: Any, seconds: float) -> Measured:
    """Run a generator and return its measurements.

    Args:
        load: Its arguments, as a dataclass defined in the generator's module.
        seconds: The timeout.

    Raises:
        LoadError: It failed, timed out or printed invalid JSON.
    """
    command = [sys.executable, "-m", type(load).__module__, json.dumps(asdict(load))]
    try:
        process = subprocess.run(command, capture_output=True, text=True, cwd=ROOT, timeout=seconds)
    except subprocess.TimeoutExpired:
        raise LoadError(f"{type(load).__name__} did not end within {seconds:.0f} s") from None
    stdout, stderr = process.stdout, process.stderr
    if process.returncode:
        raise LoadError(f"{type(load).__name__}: {(stderr.strip().splitlines() or ['no reason'])[-1]}")
    try:
        return dict(json.loads(stdout))
    except ValueError as error:
        raise LoadError(
            f"{type(load).__name__} printed invalid JSON ({len(stdout)} characters): {error}"
        ) from None


def main[Load](kind: type[Load], measure: Callable[[Load], Awaitable[Measured]]) -> None:
    """The generator's side: read the arguments, measure, print."""

    async def measured() -> Measured:
        return await measure(kind(**json.loads(sys.argv[1])))

    result = json.dumps(uvloop.run(measured()))
    # Not `print`: with PYTHONUNBUFFERED, stdout drops the rest of a write that a signal interrupts. A result can
    # exceed the pipe's capacity, so the write does block.
    with open(sys.stdout.fileno(), "w", encoding="utf-8", closefd=False) as out:
        out.write(result + "\n")
