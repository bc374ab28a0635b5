"""A gateway's restart on compacted topics that Kafka has not compacted yet."""

import asyncio
import itertools
import time
from typing import NamedTuple

from admin.stack.gateway import MqttAddress
from bench.aged_logs import BATCH, PARTITIONS, UPDATES, age, seconds_to_consume, uncompacted, write
from bench.environment import Environment
from bench.figures import Figure, Result, at_most
from bench.load import packets
from bench.load.client import Client, open_client
from bench.stacks import KafkaAlone, kafka_alone
from bench.statistics import median
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.routed_record import ROUTED_HEADERS, encode_id
from sluicemq.formats.message_table import PROBE_KEY
from sluicemq.kafka_io import Kafka
from sluicemq.kafka_io.offsets import first_ends
from sluicemq.kafka_io.topics import create_topics

_TARGET = at_most(15.0)
_TOPIC, _PAYLOAD = "jobs", b"job"


class Restart(NamedTuple):
    """Seconds since the gateway's process was started."""

    listening: float
    connects: float
    """A client of every session partition has its CONNACK."""
    shares: float
    """A share group of every dispatcher partition has received a message."""
    retained: float
    """An ordinary subscription, which needs the retained messages, has its SUBACK."""


def measure_aged_logs(environment: Environment) -> Result:
    """A gateway restarts with a million uncompacted records in each compacted topic."""
    count = environment.million
    empty, aged = KafkaTopics("empty"), KafkaTopics("aged")
    environment.stop_stack()
    with kafka_alone(environment.folder / "aged-logs") as stack:
        for topics in (empty, aged):
            create_topics(stack.bootstrap, uncompacted(topics), replication=1)
        _restart(stack, empty)  # Kafka creates its internal topics
        environment.notify(f"writing {count:,} records to each compacted topic")
        compacted = age(stack.bootstrap, aged, count)
        loaded = [topic for topic in compacted if topic.name != aged.states]  # gateways read only its end
        consumer = seconds_to_consume(stack.bootstrap, loaded, count)
        rounds = []
        for number in range(environment.rounds):
            environment.notify(f"round {number + 1}")
            rounds.append((_restart(stack, aged), _restart(stack, empty)))
    ours, peer = (Restart(*map(median, zip(*runs, strict=True))) for runs in zip(*rounds, strict=True))
    result = Result(
        "aged-logs",
        f"{count:,} records in each of {len(compacted)} compacted topics, {count // UPDATES:,} devices",
    )
    result.figures = [
        Figure(
            "restart until listening",
            ours.listening,
            "s",
            None,
            {"empty logs": peer.listening},
            f"logs written in batches of {BATCH}, without transactions",
        ),
        Figure(
            "restart until connects are served", ours.connects, "s", _TARGET, {"empty logs": peer.connects}
        ),
        Figure(
            "restart until shared subscriptions are served",
            ours.shares,
            "s",
            _TARGET,
            {"empty logs": peer.shares, "plain consumer": consumer},
            f"the bench writes the router's records; the consumer discards the {len(loaded)} topics a gateway loads",
        ),
        Figure(
            "restart until retained messages are served",
            ours.retained,
            "s",
            None,
            {"empty logs": peer.retained},
        ),
    ]
    result.details = {
        "rounds": [{"aged": aged._asdict(), "empty": other._asdict()} for aged, other in rounds]
    }
    return result


def _restart(stack: KafkaAlone, topics: KafkaTopics) -> Restart:
    settings = {
        "TB_KAFKA_TOPIC_PREFIX": topics.prefix,
        "SLUICEMQ_PERSISTENCE_STORE": f"sqlite:///{stack.data.path}/{topics.prefix}.db",
    }
    write(
        stack.bootstrap, topics.publishes, [(PROBE_KEY.encode(), b"", 0, [])]
    )  # gives the message an unused id
    source = encode_id(0, first_ends(stack.bootstrap, topics.publishes, 1)[0] - 1)
    began_at = time.monotonic()
    with stack.gateway("gw1", settings) as (address, _):
        times = asyncio.run(_use(address, stack.bootstrap, topics, source))
    return Restart(*(at - began_at for at in times))


async def _use(address: MqttAddress, kafka: Kafka, topics: KafkaTopics, source: bytes) -> tuple[float, ...]:
    listening_at = time.monotonic()
    clients: list[Client] = await asyncio.gather(
        *(open_client(address.host, address.port, name) for name in _one_per_partition("worker-{}"))
    )
    connected_at = time.monotonic()
    groups = _one_per_partition("$share/{}/" + _TOPIC)
    await asyncio.gather(
        *(client.subscribed(group, 0) for client, group in zip(clients, groups, strict=True))
    )
    expected = clients[0].received + len(packets.publish(_TOPIC, _PAYLOAD, qos=0))
    routed = [
        (
            group.encode(),
            _PAYLOAD,
            partition,
            list(zip(ROUTED_HEADERS, (_TOPIC.encode(), source, group.encode()), strict=True)),
        )
        for partition, group in enumerate(groups)
    ]
    await asyncio.to_thread(write, kafka, topics.shares, routed)
    await asyncio.gather(*(client.received_bytes(expected, 60) for client in clients))
    delivered_at = time.monotonic()
    await clients[0].subscribed(_TOPIC, 0)
    subscribed_at = time.monotonic()
    for client in clients:
        client.close()
    return listening_at, connected_at, delivered_at, subscribed_at


def _one_per_partition(pattern: str) -> list[str]:
    """Names whose Kafka keys fall into partitions 0, 1, and so on."""
    names = map(pattern.format, itertools.count())
    return [
        next(name for name in names if partition_of(name.encode(), PARTITIONS) == partition)
        for partition in range(PARTITIONS)
    ]
