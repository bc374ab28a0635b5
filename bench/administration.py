"""Fills Kafka with sessions and runs an admin server on them."""

import json
import os
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import httpx

from admin.api.app import PREFIX
from admin.cli.administration import LISTENING
from bench.load.process import LoadError
from sluicemq.contracts import session_record, subscription_record
from sluicemq.contracts.kafka_topics import KafkaTopics, subscription_partition
from sluicemq.contracts.session_event import DEVICE
from sluicemq.contracts.session_record import CONNECTED, OFFLINE, SessionRecord
from sluicemq.contracts.subscription_record import DEVICE_KIND, SubscriptionRecord
from sluicemq.identity.database import open_database
from sluicemq.identity.logins import Logins
from sluicemq.identity.roles import UserRole
from sluicemq.identity.users import Users
from sluicemq.kafka_io.clients import new_producer

NODES = 3
_BEGAN_MS = 1_764_410_000_000
_SECONDS = 300.0


def sessions(count: int) -> Iterator[tuple[str, SessionRecord]]:
    """`count` devices, a tenth of them offline."""
    for number in range(count):
        is_offline = number % 10 == 9
        at_ms = _BEGAN_MS + number * 7
        yield (
            f"plant-{number % 40}/line-{number % 7}/device-{number:06}",
            SessionRecord(
                OFFLINE if is_offline else CONNECTED, f"gw{number % NODES + 1}", "0" * 32, f"{number:032x}", 3_600, 5,
                DEVICE, at_ms, at_ms + 60_000 if is_offline else 0, True,
                user_name=f"plant-{number % 40}", address=f"10.{number >> 16}.{number >> 8 & 255}.{number & 255}",
                keep_alive=60,
            ),
        )  # fmt: skip


def write_cluster(kafka: str, topics: KafkaTopics, count: int, subscription_partitions: int = 2) -> None:
    """Write sessions, and two subscriptions of each."""
    producer = new_producer(kafka, {"queue.buffering.max.messages": 1_000_000, "linger.ms": 20})
    for client_id, session in sessions(count):
        producer.produce(
            topics.sessions, session_record.encode(session), session_record.session_key(client_id)
        )
        for filter in (f"to/{client_id}/#", "news/+"):
            record = SubscriptionRecord(client_id, filter, session.node, 1, kind=DEVICE_KIND)
            producer.produce(
                topics.subscriptions,
                subscription_record.encode_value(record),
                subscription_record.encode_key(client_id, filter),
                subscription_partition(filter, subscription_partitions),
            )
        producer.poll(0)
    if producer.flush(120):
        raise LoadError("timed out writing the sessions to Kafka")


@dataclass
class Administration:
    """A running admin server."""

    pid: int
    http: httpx.Client
    """An authenticated client."""

    def wait_for(self, sessions: int | None) -> dict[str, Any]:
        """Return the cluster view once it has this many sessions, or has loaded; raises `LoadError` on timeout."""
        until = time.monotonic() + _SECONDS
        while time.monotonic() < until:
            view: dict[str, Any] = self.http.get("/view").json()
            is_complete = sessions is None or (view["sessions"] == sessions and not view["records_behind"])
            if view["state"] == "up" and is_complete:
                return view
            time.sleep(0.05)
        raise LoadError(f"the admin server did not load {sessions} sessions in time")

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
        sys.executable, "-m", "admin", "admin", "--database", url, "--listen", "127.0.0.1:0",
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
