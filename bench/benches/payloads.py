"""Converting JSON and Sparkplug B payloads to typed columns, beside Spark's plain `from_json`."""

import json
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from statistics import median

from admin.stack.kafka import running_kafka
from bench.devices import Message, SparkplugNode, lorawan_uplink, opc_ua_message
from bench.environment import Environment
from bench.figures import Figure, Result, at_most
from bench.payloads_job import CASES, OTHER_CASE, PEER, QUOTED, SPARKPLUG
from bench.spark_jobs import KeyedMessage, run_job, write_backlog

_GOAL = 2
"""The most time, as a multiple of the peer's."""
_METRICS, _NODES = 10, 100
_FIRST = 1_780_000_000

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
    folder = environment.folder / "payloads"
    with running_kafka(folder / "kafka") as (broker, _):
        environment.notify("writing")
        for prefix, (device, count) in backlogs.items():
            write_backlog(broker.bootstrap, prefix, _messages(device, count))
        write_backlog(broker.bootstrap, "sparkplug", _sparkplug(metrics // _METRICS))
        environment.notify("reading")
        result.details = run_job("payloads_job.py", folder, broker.bootstrap, environment.rounds, "sparkplug")
    for name, prefix in CASES.items():
        ours, peer = result.details[name], result.details[f"{PEER} {prefix}"]
        rounds = [our_seconds / other for our_seconds, other in zip(ours, peer, strict=True)]
        goal = None if name in (OTHER_CASE, QUOTED) else at_most(_GOAL * median(peer))
        note = f"messages: {backlogs[prefix][1]:,}; ratio by round: {min(rounds):.2f} to {max(rounds):.2f}"
        result.figures.append(Figure(name, median(ours), "s", goal, {PEER: median(peer)}, note))
    rates = [metrics / seconds for seconds in result.details[SPARKPLUG]]
    note = f"by round: {min(rates):,.0f} to {max(rates):,.0f}"
    result.figures.append(Figure(SPARKPLUG, median(rates), "metrics/s", note=note))
    return result


def _messages(device: _Device, count: int) -> Iterator[KeyedMessage]:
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


def _sparkplug(count: int) -> Iterator[KeyedMessage]:
    names = [f"metric {number}" for number in range(_METRICS)]
    nodes = [SparkplugNode("plant", f"node{number}") for number in range(_NODES)]
    for number in range(count):
        node, values = nodes[number % _NODES], dict.fromkeys(names, -number)
        send = node.birth if number < _NODES else node.data
        yield *send(values, 1_000 * (_FIRST + number)), node.name
