"""`sluicemq up` as a user runs it: the whole stack as real processes, started, killed, started again, stopped."""

import json
import os
import signal
import socket
import subprocess
import sys
import time
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import httpx
import pytest

from admin.stack.ports import free_ports
from tests.processes import wait_until_gone

pytestmark = [
    pytest.mark.long,
    pytest.mark.timeout(600),
    pytest.mark.skipif(sys.platform != "linux", reason="looks for processes in /proc"),
]

MARK = "TEST_RUN_MARK"
"""An environment variable that identifies all descendants of a run."""


def processes(mark: str) -> set[int]:
    """Return the processes with this mark, except zombies."""
    found = set()
    for folder in Path("/proc").glob("[0-9]*"):
        try:
            if f"{MARK}={mark}".encode() in (folder / "environ").read_bytes().split(b"\0"):
                found.add(int(folder.name))
        except OSError:
            continue  # It has ended meanwhile.
    return found


def first_run(administration: str) -> dict[str, bool]:
    """Ask the console's API, which the stack does not wait for, whether there is a user."""
    while True:
        try:
            return dict(httpx.get(f"{administration}/api/v1/session/first-run", timeout=120).json())
        except httpx.TransportError:
            time.sleep(0.2)  # there is no event to wait for; the test's timeout bounds this


@contextmanager
def running_up(data: Path, port: int, mark: str) -> Iterator[tuple[subprocess.Popen[str], dict[str, Any]]]:
    """Run the command until the end of the block, by SIGKILL if the block has not ended it."""
    command = [
        sys.executable,
        "-m",
        "sluicemq",
        "up",
        "--data",
        str(data),
        "--port",
        str(port),
        "--ws-port",
        "0",
        "--admin-port",
        "0",
        "--gateways",
        "1",
    ]
    environment = {**os.environ, MARK: mark}
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=environment) as process:
        try:
            line = process.stdout.readline()
            assert line.startswith("READY "), line
            yield process, json.loads(line.removeprefix("READY "))
        finally:
            process.kill()


def test_up(tmp_path: Path) -> None:
    [port] = free_ports(1)
    mark = str(uuid.uuid4())
    with running_up(tmp_path, port, mark) as (process, ready):
        [mqtt] = ready["mqtt"]
        websocket_port = mqtt.pop("websocket_port")
        assert mqtt == {"node": "gw1", "host": "127.0.0.1", "port": port}
        assert ready["data"] == str(tmp_path)
        assert first_run(ready["admin"]) == {"needs_user": True}
        assert (tmp_path / "identity.db").is_file()
        for address in (
            ("127.0.0.1", port),
            ("127.0.0.1", websocket_port),
            ("127.0.0.1", int(ready["kafka"].rpartition(":")[2])),
        ):
            socket.create_connection(address, timeout=5).close()

        second = subprocess.run(
            [sys.executable, "-m", "sluicemq", "up", "--data", str(tmp_path), "--port", "0"],
            capture_output=True,
            text=True,
        )
        assert second.returncode == 1
        assert second.stdout == ""
        assert f"A stack already runs on {tmp_path} (process {process.pid})" in second.stderr

        # kill -9 of the supervisor: its watcher must leave nothing.
        started = processes(mark)
        assert len(started) >= 5  # the command, its watcher, Kafka, the router's JVM and Python, the gateway
        process.kill()
        process.wait()
        wait_until_gone(started)

    # Restart immediately on the same folder and port, then stop cleanly.
    with running_up(tmp_path, port, mark) as (process, ready):
        assert ready["mqtt"][0]["port"] == port
        started = processes(mark)
        process.send_signal(signal.SIGTERM)
        assert process.wait(60) == 0
        wait_until_gone(started, seconds=5)
        assert processes(mark) == set()
