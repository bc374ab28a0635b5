"""Converting JSON and Sparkplug B payloads to typed columns, beside Spark's plain `from_json`."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator
from datetime import UTC, datetime

from admin.kafka_topics import topic_administration
from admin.stack.kafka import running_kafka
from bench import payloads_job
from bench.benches.router import run_spark
from bench.devices import SparkplugNode
from bench.environment import Environment
from bench.figures import Bars, Figure, Result, at_least
from bench.payloads_job import OTHER_CASE, PLAIN, PLAIN_WITH_HEADERS, SPARKPLUG, TYPED
from bench.stacks import PARTITIONS
from bench.statistics import median
from contracts.kafka_topics import KafkaTopics
from contracts.partitioner import partition_of
from contracts.publish_record import PublishRecord, encode_headers
from kafkaio.clients import new_producer
from kafkaio.producing import produce_blocking

_GOAL = 0.7
_METRICS, _NODES = 10, 100
_FIRST = 1_780_000_000

_Message = tuple[str, bytes, str]
"""Topic, payload and ordering key."""


def measure_payloads(environment: Environment) -> Result:
    """`read` with a schema on a million JSON objects, and `sparkplug_metrics` on half a million metrics."""
    messages = environment.million
    metrics = messages // 2
    result = Result("payloads", f"Typed payloads: {messages:,} JSON objects, {metrics:,} Sparkplug B metrics")
    environment.stop_stack()
    folder = environment.folder / "payloads"
    with running_kafka(folder / "kafka") as (broker, _):
        environment.notify("writing")
        _write(broker.bootstrap, "json", _readings(messages))
        _write(broker.bootstrap, "sparkplug", _sparkplug(metrics // _METRICS))
        environment.notify("reading")
        arguments = [str(environment.rounds), "json", "sparkplug"]
        result.details = run_spark(folder, broker.bootstrap, payloads_job.__file__, arguments)
    rates = {
        name: messages / median(seconds) for name, seconds in result.details.items() if name != SPARKPLUG
    }
    peers = {name: rates[name] for name in (PLAIN, PLAIN_WITH_HEADERS)}
    goal = at_least(_GOAL * rates[PLAIN])
    result.figures = [
        Figure(TYPED, rates[TYPED], "msg/s", goal, peers),
        Figure(OTHER_CASE, rates[OTHER_CASE], "msg/s", None, peers),
        Figure(SPARKPLUG, metrics / median(result.details[SPARKPLUG]), "metrics/s"),
    ]
    result.plots = [Bars(result.title, "messages per second", rates, goal.limit)]
    return result


def _readings(count: int) -> Iterator[_Message]:
    for number in range(count):
        reading = {
            "time": datetime.fromtimestamp(_FIRST + number, UTC).isoformat(),
            "celsius": number % 400 / 10,
            "humidity": number % 997 / 10,
            "battery": number % 101,
            "state": "ON",
            "linkquality": number % 256,
        }
        topic = f"sensors/{number % 1_000}/state"
        yield topic, json.dumps(reading, separators=(",", ":")).encode(), topic


def _sparkplug(count: int) -> Iterator[_Message]:
    names = [f"metric {number}" for number in range(_METRICS)]
    nodes = [SparkplugNode("plant", f"node{number}") for number in range(_NODES)]
    for number in range(count):
        node, values = nodes[number % _NODES], dict.fromkeys(names, -number)
        send = node.birth if number < _NODES else node.data
        yield *send(values, 1_000 * (_FIRST + number)), node.name


def _write(bootstrap: str, prefix: str, messages: Iterable[_Message]) -> None:
    """Write messages as a gateway would."""
    topics = KafkaTopics(prefix)
    with topic_administration(bootstrap) as administration:
        administration.create(topics.shared(publish_partitions=PARTITIONS))
    producer = new_producer(bootstrap, {"linger.ms": 20, "queue.buffering.max.messages": 500_000})
    headers = encode_headers(PublishRecord("", b"", "backlog", "gw1", 1))
    for topic, payload, key in messages:
        partition = partition_of(key.encode(), PARTITIONS)
        produce_blocking(
            producer, topics.publishes, payload, topic.encode(), headers=headers, partition=partition
        )
    if producer.flush(60):
        raise RuntimeError("timed out writing the backlog to Kafka")
