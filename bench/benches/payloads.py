"""Converting JSON and Sparkplug B payloads to typed columns, beside Spark's plain `from_json`."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Iterator
from datetime import UTC, datetime

from admin.kafka_topics import topic_administration
from admin.stack.kafka import running_kafka
from bench import payloads_job
from bench.benches.router import run_spark
from bench.devices import Message, SparkplugNode, lorawan_uplink, opc_ua_message
from bench.environment import Environment
from bench.figures import Bars, Figure, Result, at_most
from bench.payloads_job import CASES, OTHER_CASE, PEER, SPARKPLUG
from bench.stacks import PARTITIONS
from bench.statistics import median
from contracts.kafka_topics import KafkaTopics
from contracts.partitioner import partition_of
from contracts.publish_record import PublishRecord, encode_headers
from kafkaio.clients import new_producer
from kafkaio.producing import produce_blocking

_GOAL = 2
"""The most time, as a multiple of the peer's."""
_METRICS, _NODES = 10, 100
_FIRST = 1_780_000_000

_Message = tuple[str, bytes, str]
"""Topic, payload and ordering key."""
_Device = Callable[[int, datetime], Message]


def measure_payloads(environment: Environment) -> Result:
    """`read` with flat, nested and wide schemas, planning included, and `sparkplug_metrics`."""
    million = environment.million
    metrics = million // 2
    backlogs: dict[str, tuple[_Device, int]] = {
        "flat": (_reading, million // 4),
        "cased": (_reading, million // 20),
        "nested": (lorawan_uplink, million // 20),
        "wide": (_registers, million // 80),
        "tags": (opc_ua_message, million // 400),
        "single": (opc_ua_message, 1),
    }
    result = Result("payloads", "Typed payloads")
    environment.stop_stack()
    folder = environment.folder / "payloads"
    with running_kafka(folder / "kafka") as (broker, _):
        environment.notify("writing")
        for prefix, (device, count) in backlogs.items():
            _write(broker.bootstrap, prefix, _messages(device, count))
        _write(broker.bootstrap, "sparkplug", _sparkplug(metrics // _METRICS))
        environment.notify("reading")
        arguments = [str(environment.rounds), "sparkplug"]
        result.details = run_spark(folder, broker.bootstrap, payloads_job.__file__, arguments)
    ratios = {}
    for name, prefix in CASES.items():
        ours, peer = median(result.details[name]), median(result.details[f"{PEER} {prefix}"])
        goal, ratios[name] = None if name == OTHER_CASE else at_most(_GOAL * peer), ours / peer
        result.figures.append(
            Figure(name, ours, "s", goal, {PEER: peer}, f"messages: {backlogs[prefix][1]:,}")
        )
    result.figures.append(Figure(SPARKPLUG, metrics / median(result.details[SPARKPLUG]), "metrics/s"))
    result.plots = [Bars(result.title, f"time, as a multiple of {PEER}'s", ratios, _GOAL)]
    return result


def _messages(device: _Device, count: int) -> Iterator[_Message]:
    for number in range(count):
        topic, payload = device(number, datetime.fromtimestamp(_FIRST + number, UTC))
        yield topic, payload, topic


def _reading(number: int, at: datetime) -> Message:
    reading = {
        "time": at.isoformat(),
        "celsius": number % 400 / 10,
        "humidity": number % 997 / 10,
        "battery": number % 101,
        "state": "ON",
        "linkquality": number % 256,
    }
    return f"sensors/{number % 1_000}/state", json.dumps(reading, separators=(",", ":")).encode()


def _registers(number: int, at: datetime) -> Message:
    reading = {"time": at.isoformat()} | {f"r{place}": (number + place) % 997 / 10 for place in range(199)}
    return f"meters/{number % 1_000}", json.dumps(reading, separators=(",", ":")).encode()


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
