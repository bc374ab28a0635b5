"""A live backup and its restore at a Kafka round trip of half a second (I17)."""

import asyncio
import subprocess
import sys

import pytest

from admin.backup import folder
from admin.backup.entries import Queued
from admin.stack.embedded import StackOptions
from bench.stacks import stack_behind_relay
from tests.admin.backup.test_on_kafka import subscribed
from tests.live.device import numbered
from tests.live.peers import Peer

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

ROUND_TRIP = 0.5
SESSIONS = {"lamp": "t", "worker": "$share/g/t"}


async def sluicemq(command):
    line = [sys.executable, "-m", "sluicemq", *command.split()]
    done = await asyncio.to_thread(subprocess.run, line, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr


def queued_in(backup):
    reader = folder.Reader(backup, print)
    entries = [*reader.entries(folder.SESSIONS), *reader.entries(folder.GROUPS)]
    return [entry.payload.decode() for entry in entries if isinstance(entry, Queued)]


async def test_a_backup_has_what_was_acknowledged_just_before(tmp_path):
    payloads = numbered("m", 1_000)
    with stack_behind_relay(StackOptions(tmp_path, default_partitions=1)) as (stack, relay):
        for client_id, filter in SESSIONS.items():
            await subscribed(stack.mqtt[0], client_id, filter)
        publisher, kafka = await Peer.connect(stack.mqtt[0]), f"--kafka {relay.bootstrap}"
        relay.round_trip = ROUND_TRIP
        try:
            await asyncio.gather(*(publisher.publish("t", payload) for payload in payloads))
            await sluicemq(f"backup {tmp_path}/first {kafka} --store {stack.store}")
            await sluicemq(f"restore {tmp_path}/first {kafka} --topic-prefix copy")
        finally:
            relay.round_trip = 0.0
        await publisher.client.disconnect()
        await sluicemq(f"backup {tmp_path}/second {kafka} --topic-prefix copy --router-timeout 0")

    assert queued_in(tmp_path / "first") == queued_in(tmp_path / "second") == payloads * len(SESSIONS)
