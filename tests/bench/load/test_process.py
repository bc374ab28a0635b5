"""A load generator's result is complete, even if it is long or interrupted by a signal."""

import fcntl
import json
import os
import signal
import subprocess
import sys
import termios
from dataclasses import dataclass

import pytest

from bench.load import process
from bench.load.process import LoadError, run

GENERATOR = """
import signal, sys
from dataclasses import dataclass
from bench.load.process import main

@dataclass
class Load:
    samples: int

async def measure(load):
    signal.signal(signal.SIGUSR1, lambda *_: print("interrupted", file=sys.stderr, flush=True))
    return {"samples": [0.5] * load.samples}

main(Load, measure)
"""
CAPACITY = 65_536
"""The capacity of a Linux pipe in bytes."""


@dataclass(frozen=True)
class Load:
    number: int = 1


def unread(pipe: int) -> int:
    """Bytes that wait in a pipe."""
    return int.from_bytes(fcntl.ioctl(pipe, termios.FIONREAD, b"\0" * 4), sys.byteorder)


def wait_until_full(pipe: int) -> None:
    while unread(pipe) < CAPACITY:
        os.sched_yield()


@pytest.mark.skipif(sys.platform != "linux", reason="it counts on what a pipe of Linux holds")
def test_a_signal_does_not_truncate_the_result() -> None:
    command = [sys.executable, "-c", GENERATOR, json.dumps({"samples": 60_000})]
    environment = os.environ | {"PYTHONUNBUFFERED": "1"}
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, cwd=process.ROOT, env=environment
    ) as generator:
        assert generator.stdout is not None
        assert generator.stderr is not None
        try:
            pipe = generator.stdout.fileno()
            wait_until_full(pipe)
            said = os.read(pipe, CAPACITY // 2)
            wait_until_full(pipe)  # it is blocked in mid-write
            generator.send_signal(signal.SIGUSR1)
            assert generator.stderr.readline() == b"interrupted\n"
            said += generator.stdout.read()
        finally:
            generator.kill()
    assert json.loads(said) == {"samples": [0.5] * 60_000}


def test_invalid_output_raises_load_error(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "executable", "/bin/echo")
    with pytest.raises(LoadError, match="Load printed invalid JSON"):
        run(Load(), 60.0)
