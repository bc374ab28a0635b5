"""`sluicemq up` as a child process, as a user runs it."""

import json
import os
import re
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any

from admin.stack import sink
from bench.load.process import ROOT

_RESTART = re.compile(r"^(\S+) ended \(.*\); restart \d+", re.M)
_SECONDS_TO_STOP = 120.0


@dataclass(frozen=True)
class Up:
    """A running `sluicemq up`."""

    ready: dict[str, Any]
    """The JSON of its READY line."""
    seconds_to_start: float
    pid: int
    error_log: Path

    def restarted(self) -> list[str]:
        """The component's name for each restart so far."""
        return _RESTART.findall(self.error_log.read_text())


def python_of(checkout: Path) -> Path:
    """The interpreter that runs this checkout, or that `make venv` has set up for another."""
    return Path(sys.executable) if checkout == ROOT else checkout / ".venv/bin/python"


@contextmanager
def running_up(
    data: Path,
    *flags: str,
    variables: Mapping[str, str] | None = None,
    source: Path = ROOT,
    python: Path = Path(sys.executable),
    wrapper: Sequence[str] = (),
) -> Iterator[Up]:
    """Run it from a source tree, on free ports, until the block ends; raises `RuntimeError` if it is never ready."""
    command = [*wrapper, str(python), "-m", "sluicemq", "up", "--port", "0", "--data", str(data), *flags]
    environment = {**os.environ, "PYTHONPATH": str(source), **(variables or {})}
    began_at = time.monotonic()
    error_log = data.with_suffix(".err")
    with (
        error_log.open("w") as errors,
        subprocess.Popen(
            command, stdout=subprocess.PIPE, stderr=errors, text=True, cwd=source, env=environment
        ) as up,
    ):
        try:
            assert up.stdout is not None  # noqa: S101 - PIPE was asked for
            ready = _ready(up.stdout, error_log)
            yield Up(ready, time.monotonic() - began_at, up.pid, error_log)
        finally:
            up.terminate()
            try:
                up.wait(_SECONDS_TO_STOP)
            except subprocess.TimeoutExpired:
                up.kill()  # its reaper ends the components


def wait_for_sink(data: Path, old: int = 0) -> None:
    """Wait for the sink's start mark after byte `old` of its log, since READY does not wait for the sink."""
    log, deadline = data / "logs" / "sink.log", time.monotonic() + sink.SECONDS_TO_START
    while sink.STARTED.encode() not in log.read_bytes()[old:]:
        if time.monotonic() > deadline:
            raise RuntimeError(f"the sink did not start: see {log}")
        time.sleep(0.2)


def _ready(output: IO[str], error_log: Path) -> dict[str, Any]:
    for line in output:
        if line.startswith("READY "):
            return dict(json.loads(line.removeprefix("READY ")))
    raise RuntimeError(f"`sluicemq up` ended before it was ready: {error_log.read_text().strip()}")
