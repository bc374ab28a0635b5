"""Converting JSON and Sparkplug B payloads to typed columns, beside Spark's plain `from_json`."""

import json
import os
import subprocess
from collections.abc import Callable, Iterable, Iterator
from datetime import UTC, datetime
from pathlib import Path

from admin.kafka_topics import topic_administration
from admin.stack.kafka import running_kafka
from admin.stack.spark_submit import submit_command, submit_environment
from bench.devices import Message, SparkplugNode, lorawan_uplink, opc_ua_message
from bench.environment import Environment
from bench.figures import Bars, Figure, Result, at_most
from bench.payloads_job import CASES, OTHER_CASE, PEER, QUOTED, SPARKPLUG
from bench.stacks import PARTITIONS
from bench.statistics import median
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.publish_record import PublishRecord, encode_headers
from sluicemq.kafka_io.clients import new_producer
from sluicemq.kafka_io.producing import produce_blocking

_GOAL = 2
"""The most time, as a multiple of the peer's."""
_METRICS, _NODES = 10, 100
_FIRST = 1_780_000_000
_SETTINGS = {"spark.master": "local[*]", "spark.driver.memory": "2g", "spark.driver.host": "127.0.0.1"}
_SECONDS_PER_ROUND = 600

_Message = tuple[str, bytes, str]
"""Topic, payload and ordering key."""
_Device = Callable[[int, datetime], Message]


def measure_payloads(environment: Environment) -> Result:
    """`read` with flat, nested and wide schemas, planning included, and `sparkplug_metrics`."""
    million = environment.million
    metrics = million // 2
    backlogs: dict[str, tuple[_Device, int]] = {
        "flat": (_reading, million),
        "cased": (_reading, million // 10),
        "quoted": (_quoted_reading, million // 10),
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
        result.details = _run_job(folder, broker.bootstrap, environment.rounds)
    ratios = {}
    for name, prefix in CASES.items():
        ours, peer = result.details[name], result.details[f"{PEER} {prefix}"]
        rounds = [our_seconds / other for our_seconds, other in zip(ours, peer, strict=True)]
        ratios[name] = median(ours) / median(peer)
        goal = None if name in (OTHER_CASE, QUOTED) else at_most(_GOAL * median(peer))
        note = f"messages: {backlogs[prefix][1]:,}; ratio by round: {min(rounds):.2f} to {max(rounds):.2f}"
        result.figures.append(Figure(name, median(ours), "s", goal, {PEER: median(peer)}, note))
    rates = [metrics / seconds for seconds in result.details[SPARKPLUG]]
    note = f"by round: {min(rates):,.0f} to {max(rates):,.0f}"
    result.figures.append(Figure(SPARKPLUG, median(rates), "metrics/s", note=note))
    result.plots = [Bars(result.title, f"time, as a multiple of {PEER}'s", ratios, _GOAL)]
    return result


def _run_job(folder: Path, bootstrap: str, rounds: int) -> dict[str, list[float]]:
    """Each read's seconds by round. As for a user's job, the JVM lacks the router's limits on its compiler and heap."""
    output, log = folder / "measured.json", folder / "spark.log"
    command = submit_command("bench", folder / "scratch", _SETTINGS, "payloads_job.py")
    with log.open("wb") as sink:
        done = subprocess.run(
            [*command, bootstrap, str(output), str(rounds), "sparkplug"],
            stdout=sink,
            stderr=subprocess.STDOUT,
            env=os.environ | submit_environment() | {"PYTHONPATH": str(Path(__file__).parents[2])},
            timeout=_SECONDS_PER_ROUND * (rounds + 1),
        )
    if done.returncode:
        raise RuntimeError(f"the Spark job failed: {log.read_text()[-2_000:]}")
    return dict(json.loads(output.read_text()))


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


def _quoted_reading(number: int, at: datetime) -> Message:
    topic, payload = _reading(number, at)
    texts = json.loads(payload, parse_int=str, parse_float=str)
    return topic, json.dumps(texts, separators=(",", ":")).encode()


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
