"""Auto-subscribe on a real Kafka: the record is written without a SUBSCRIBE, and again on resume."""

import asyncio

import pytest

from edge.mqtt.properties import Properties
from sluicemq.contracts import subscription_record
from sluicemq.contracts.subscription_record import SubscriptionRecord
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from tests.live.peers import V3_1_1, V5, Peer, eventually
from tests.nodes import Cluster, Starting

pytestmark = [pytest.mark.integration, pytest.mark.simulated]

RULES = '[{"filter": "to/${clientid}", "qos": 1, "retain_handling": 1}, {"filter": "user/${username}/#", "qos": 2}]'


class SubscriptionLog:
    """The newest record of each key in the partitions of some filters."""

    def __init__(self, cluster: Cluster) -> None:
        self._topic, self._offsets, self._reader = (
            cluster.topics.subscriptions,
            Offsets(cluster.kafka),
            RangeReader(cluster.kafka),
        )
        self._positions: dict[int, int] = {}
        self._found: dict[bytes | None, tuple[bytes | None, int]] = {}

    def look(self, client_id: str, filter: str) -> tuple[SubscriptionRecord | None, int]:
        """The subscription as it stands, and how many records its key has had."""
        for number, end in self._offsets.ends(self._topic).items():
            for message in self._reader.records(self._topic, number, self._positions.get(number, 0), end):
                before = self._found.get(message.key(), (None, 0))
                self._found[message.key()] = (message.value(), before[1] + 1)
            self._positions[number] = end
        key = subscription_record.encode_key(client_id, filter)
        value, count = self._found.get(key, (None, 0))
        return (None if value is None else subscription_record.decode(key, value)), count


async def test_clients_are_subscribed_automatically(cluster: Cluster, start: Starting) -> None:
    _, gw1 = await start("gw1", auto_subscribe=RULES)
    log = SubscriptionLog(cluster)
    persistent = Properties(session_expiry_interval=600)
    peer = await Peer.connect(gw1, V5, "c1", user_name="ann", properties=persistent)
    other = await Peer.connect(gw1, V3_1_1, "#")

    def record(filter: str) -> SubscriptionRecord | None:
        return log.look("c1", filter)[0]

    await eventually(lambda: record("user/ann/#") is not None, "the second rule is applied")
    found = record("to/c1")
    assert found is not None
    assert (found.qos, found.retain_handling, found.kind) == (1, 1, "device")
    assert await peer.unsubscribe("to/c1") == (0,)
    assert await other.unsubscribe("to/#") == ()
    assert log.look("#", "to/#") == (None, 0)
    peer.client.drop()
    await asyncio.wait([peer.client.ended])
    back = await Peer.connect(gw1, V5, "c1", clean_start=False, user_name="ann", properties=persistent)
    await eventually(lambda: record("to/c1") is not None, "the rule is applied again")
    await back.subscribe("to/c1", qos=2)  # the client's own subscription wins
    await eventually(lambda: (r := record("to/c1")) is not None and r.qos == 2, "it subscribes itself")
    for each in (back, other):
        each.client.drop()
