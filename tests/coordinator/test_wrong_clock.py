"""A gateway whose machine's clock is wrong expires what is due, and nothing else."""

import asyncio
import time

import pytest

from admin.backup import restoring, saving
from admin.errors import AdminError
from edge.mqtt.properties import Properties
from sluicemq.contracts import wall_clock
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_config.connection import resolve
from sluicemq.kafka_config.errors import ClockConflictError
from sluicemq.kafka_io.broker_clocks import BrokerClocks, Reading
from tests.coordinator.sessions.test_cluster import join, present
from tests.live.peers import Peer, eventually
from tests.topic_records import committed_records

pytestmark = pytest.mark.system

YEAR_MS = 365 * 86_400_000


@pytest.fixture
def shift(monkeypatch):
    """Set how far the machine's clock is ahead."""
    machine_ms = wall_clock.machine_ms
    monkeypatch.setattr(wall_clock, "_booted_at", None)
    return lambda ms: monkeypatch.setattr(wall_clock, "machine_ms", lambda: machine_ms() + ms)


@pytest.fixture
def three_brokers(monkeypatch):
    """The one real broker answers for three."""
    read = BrokerClocks.read

    def read_three(self, is_enough):
        [message], self.count = read(self, is_enough), 3
        return [Reading(broker, message.earliest_ms, message.latest_ms) for broker in range(3)]

    monkeypatch.setattr(BrokerClocks, "read", read_three)


async def store(address, name, seconds):
    """A session, a retained message and a delayed message that last this long."""
    await (await join(address, name, seconds)).disconnect()
    peer = await Peer.connect(address)
    await peer.publish(
        f"kept/{name}", "x", retain=True, properties=Properties(message_expiry_interval=seconds)
    )
    await peer.publish(f"$delayed/{seconds}/due/{name}", "x")
    await peer.client.disconnect()


@pytest.mark.usefixtures("three_brokers")
@pytest.mark.parametrize(("first_ms", "then_ms"), [(0, YEAR_MS), (-YEAR_MS, 0)], ids=["ahead", "behind"])
async def test_sessions_and_messages_keep_their_time(cluster, start, shift, first_ms, then_ms):
    since_ms, topics = 1_000 * time.time() - 5_000, cluster.topics
    shift(first_ms)
    gateway, address = await start("gw")
    await store(address, "long", 3_600)
    shift(then_ms)
    await store(address, "short", 1)

    def deleted():
        """The kinds of data of each name that have a tombstone."""
        found = set()
        for topic in (topics.sessions, topics.retained, topics.delayed):
            keys = b" ".join(
                record.key() for record in committed_records(cluster.kafka, topic) if record.value() is None
            )
            found |= {(topic, name) for name in (b"short", b"long") if name in keys}
        return found

    found = set()
    async with asyncio.timeout(30):
        while sum(name == b"short" for _, name in found) < 3:
            found = await asyncio.to_thread(deleted)
    assert not [topic for topic, name in found if name == b"long"]
    assert present(await join(address, "long", 0))
    for topic in (topics.publishes, topics.sessions, topics.session_requests):
        for record in await asyncio.to_thread(committed_records, cluster.kafka, topic):
            assert since_ms < record.timestamp()[1] < since_ms + 300_000
    check = gateway.coordinator.indicators.components["clock"]
    await eventually(lambda: bool(check()) == bool(then_ms), "the check follows the machine's clock")


async def test_a_node_does_not_start_against_the_only_broker(start, shift):
    shift(YEAR_MS)
    with pytest.raises(ClockConflictError, match=r"broker \d+ is 31,53[56],\d+ s behind"):
        await start("gw")


def test_a_backup_and_a_restore_fail_against_the_only_broker(cluster, shift, tmp_path, unique):
    kafka = resolve(cluster.kafka)
    saving.save(tmp_path / "right", kafka, cluster.topics, None, None, 0, print)
    shift(-YEAR_MS)
    with pytest.raises(AdminError, match="NTP"):
        saving.save(tmp_path / "wrong", kafka, cluster.topics, None, None, 0, print)
    with pytest.raises(AdminError, match="NTP"):
        restoring.restore(tmp_path / "right", kafka, KafkaTopics(unique("copy")), None, None, 1, 1, print)
