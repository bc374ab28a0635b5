"""Writes subscription records in bulk directly to Kafka, for a synthetic node.

The node's downlink exists, so the router treats its routes as live.
"""

from collections.abc import Iterable, Iterator

from admin.kafka_topics import topic_administration
from sluicemq.contracts.kafka_topics import KafkaTopics, subscription_partition
from sluicemq.contracts.subscription_record import SubscriptionRecord, encode_key, encode_value
from sluicemq.kafka_io import KafkaError, Message
from sluicemq.kafka_io.clients import new_producer
from sluicemq.kafka_io.producing import produce_blocking

PARTITIONS = 2
"""Partitions of `tbmq.client.subscriptions`; the default, which the embedded stack uses."""
NODE = "bench"
"""The node that the routes belong to."""


def mixed_filters(count: int) -> Iterator[str]:
    """Distinct filters typical of a device fleet: mostly exact, some with a wildcard."""
    for number in range(count):
        device = f"fleet/{number // 500}/device/{number}"
        match number % 10:
            case 0:
                yield f"{device}/+"
            case 1:
                yield f"{device}/#"
            case _:
                yield f"{device}/state"


def write_routes(bootstrap: str, filters: Iterable[str]) -> None:
    """Create `NODE`'s Kafka topics, and write each filter as the subscription of one of its clients.

    The filters hold nothing that JSON escapes.

    Raises:
        RuntimeError: Kafka did not accept all of them.
    """
    topics = KafkaTopics()
    with topic_administration(bootstrap) as administration:
        administration.create(topics.of_node(NODE))
    producer = new_producer(
        bootstrap,
        {
            "enable.idempotence": False,
            "linger.ms": 20,
            "queue.buffering.max.messages": 500_000,
            "delivery.report.only.error": True,
        },
    )
    rejected: list[KafkaError] = []

    def written(error: KafkaError | None, _: Message) -> None:
        if error is not None:
            rejected.append(error)

    before, after = _value_around(NODE)
    for number, filter in enumerate(filters):
        value = before + filter.encode() + after
        partition = subscription_partition(filter, PARTITIONS)
        produce_blocking(
            producer,
            topics.subscriptions,
            value,
            encode_key(f"client-{number}", filter),
            partition=partition,
            on_delivery=written,
        )
        if number % 1_000 == 0:
            producer.poll(0)
    if producer.flush(60) or rejected:
        raise RuntimeError(f"Kafka did not accept all routes: {rejected[:1]}")


def _value_around(node: str) -> tuple[bytes, bytes]:
    """The encoded value before and after the filter. Skipping JSON encoding saves a minute per ten million."""
    place = "\N{PLACE OF INTEREST SIGN}"
    before, _, after = encode_value(SubscriptionRecord("", place, node)).partition(place.encode())
    return before, after
