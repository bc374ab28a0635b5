"""Records that a plain Kafka producer writes to `tbmq.msg.inbox`. No router runs, so all routes are pending."""

import pytest
from confluent_kafka import Producer

from sluicemq.contracts import publish_record
from sluicemq.contracts.publish_record import RouteHit
from sluicemq.formats.message_table import PROBE_KEY
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io.transactions import Transaction
from tests.coordinator.publishing.test_batch_publisher import records
from tests.live.peers import TIMEOUT, Peer, eventually

pytestmark = [pytest.mark.integration, pytest.mark.simulated]

INVALID = [
    (None, "no key", {}),
    (b"\xff", "not UTF-8", {}),
    ("a/+", "wildcard", {}),
    ("$SYS/mine", "reserved", {}),
    ("$tenant/acme/$SYS/clients/pump/state", "reserved for a tenant's presence", {}),
    ("$delayed/soon/a", "no delay", {}),
    ("a", "no such QoS", {"qos": "3"}),
    ("a", bytes(2 << 20), {}),
]


def produce(cluster, *written):
    producer = Producer(
        {"bootstrap.servers": cluster.kafka, "enable.idempotence": True, "message.max.bytes": 3 << 20}
    )
    for key, value, headers in written:
        producer.produce(cluster.topics.inbox, value, key, partition=0, headers=headers)
    assert producer.flush(TIMEOUT) == 0


def committed(cluster, topic):
    return [
        publish_record.decode(record.key(), record.value(), record.headers())
        for record in records(cluster, topic)
        if not record.key().startswith((PROBE_KEY.encode(), b"$SYS/broker"))
    ]


async def processed(node, count):
    await eventually(lambda: node.counters.inbox_records >= count, "the inbox is read")


@pytest.mark.also_real
async def test_records_get_routes_and_retain_and_invalid_ones_are_skipped(cluster, start):
    gateway, address = await start("gw1")
    client = await Peer.connect(address)
    await client.subscribe("live/+")
    retain = {"retain": "1", "qos": "1", "user-property:unit": "C"}
    valid = [
        ("live/a", "1", {"node": "gw9"}),
        ("state/a", "2", retain),
        ("state/b", "3", retain),
        ("state/b", None, retain),
    ]
    produce(cluster, *INVALID, *valid)
    await processed(gateway, len(INVALID) + len(valid))

    assert gateway.counters.intake_rejected_records == len(INVALID)
    published = committed(cluster, cluster.topics.publishes)
    assert sorted(
        (record.topic, record.payload, record.node, list(record.routes)) for record in published
    ) == [
        ("live/a", b"1", "", [RouteHit("live/+", "gw1")]),
        ("state/a", b"2", "", []),
        ("state/b", b"", "", []),
        ("state/b", b"3", "", []),
    ]
    await client.subscribe("state/b", "state/a")
    [copy] = await client.take()
    assert (copy.payload, copy.qos, copy.retain, copy.properties.user_properties) == (
        b"2",
        1,
        True,
        (("unit", "C"),),
    )
    client.client.drop()


async def test_exactly_once_across_an_aborted_transaction_and_a_coordinator_change(
    cluster, start, monkeypatch
):
    flush, failures = Transaction.flush, [KafkaNotReadyError("injected after the publish was written")]

    def failing_flush(transaction):
        flush(transaction)
        if failures:
            raise failures.pop()

    first, _ = await start("c1", role="coordinator")
    monkeypatch.setattr(Transaction, "flush", failing_flush)
    produce(cluster, ("t", "1", {"retain": "1"}))
    await processed(first, 1)
    assert not failures
    await first.stop()
    produce(cluster, ("t", "2", {"retain": "1"}))
    second, _ = await start("c2", role="coordinator")
    await processed(second, 1)

    for topic in (cluster.topics.publishes, cluster.topics.retained):
        assert [record.payload for record in committed(cluster, topic) if record.topic == "t"] == [b"1", b"2"]
