"""Runs an admin server, and times its requests."""

import json
import os
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import httpx

from admin.api.app import PREFIX
from admin.cli.administration import LISTENING
from bench.load.process import LoadError
from sluicemq.identity.database import open_database
from sluicemq.identity.logins import Logins
from sluicemq.identity.roles import UserRole
from sluicemq.identity.users import Users

_SECONDS = 300.0


@dataclass
class Administration:
    """A running admin server."""

    pid: int
    http: httpx.Client
    """An authenticated client."""

    def wait_until_loaded(self) -> None:
        """Wait for its view of the cluster; raises `LoadError` on timeout."""
        deadline = time.monotonic() + _SECONDS
        while self.http.get("/view").json()["state"] != "up":
            if time.monotonic() > deadline:
                raise LoadError(f"the admin server did not load the cluster within {_SECONDS:.0f} s")
            time.sleep(0.05)

    def seconds(self, path: str, params: dict[str, str | int | bool]) -> float:
        """How long one request takes.

        Raises:
            LoadError: It fails.
        """
        began_at = time.perf_counter()
        answer = self.http.get(path, params=params)
        elapsed = time.perf_counter() - began_at
        if answer.status_code != 200:
            raise LoadError(f"{path} {params}: {answer.text}")
        return elapsed


@contextmanager
def administration(kafka: str, prefix: str, folder: Path) -> Iterator[Administration]:
    """Run `sluicemq admin` on a cluster, with its own identity database and an API token."""
    folder.mkdir(parents=True, exist_ok=True)
    url = f"sqlite:///{folder}/identity.db"
    database = open_database(url)
    try:
        users = Users(database)
        if users.count() == 0:
            users.add("bench", "a-long-password", UserRole.ADMINISTRATOR)
        token = Logins(database).open("bench", 3_600, f"bench-{time.time_ns()}")
    finally:
        database.close()
    command = [
        sys.executable, "-m", "sluicemq", "admin", "--database", url, "--listen", "127.0.0.1:0",
        "--kafka", kafka, "--topic-prefix", prefix,
    ]  # fmt: skip
    with subprocess.Popen(command, env=os.environ.copy(), stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout is not None  # noqa: S101 - it is a pipe
            mark, _, where = process.stdout.readline().partition(" ")
            if mark != LISTENING:
                raise LoadError("the admin server did not start")
            headers = {"Authorization": f"Bearer {token}"}
            base = json.loads(where)["http"] + PREFIX
            with httpx.Client(base_url=base, headers=headers, timeout=60) as http:
                yield Administration(process.pid, http)
        finally:
            process.terminate()
