"""Counts the work of the nodes and the sink. That of the clients, the router and Kafka itself is left out."""

import sys
from collections import Counter
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path

from tests.simulation import store
from tests.simulation.kafka.broker import broker
from tests.simulation.kafka.client import Connection
from tests.simulation.machine.scheduler import scheduler

_ROOT = Path(__file__).parents[3]
_UNCOUNTED_PROCESSES = ("test", "router")
_PRODUCT, _SIMULATION, _LIBRARY = "product", "simulation", "library"
_SEND, _CROSS = Connection.send.__code__, store.Server.cross.__code__


@dataclass
class Work:
    calls: Counter = field(default_factory=Counter)
    """By function."""
    records: Counter = field(default_factory=Counter)
    """By Kafka topic, whoever wrote them. Transaction markers are not records."""
    kafka_requests: int = 0
    store_calls: int = 0


@cache
def _origin_of(file_name):
    if not Path(file_name).is_relative_to(_ROOT):
        return _LIBRARY
    package = Path(file_name).relative_to(_ROOT).parts[0]
    if package.startswith("."):  # a virtual environment
        return _LIBRARY
    return _SIMULATION if package == "tests" else _PRODUCT


def _name_of(code):
    return f"{code.co_filename.removeprefix(f'{_ROOT}/')}:{code.co_firstlineno} {code.co_qualname}"


def _records():
    return Counter(
        {
            name: sum(not entry.is_marker for partition in topic.partitions for entry in partition.journal)
            for name, topic in broker.topics.items()
        }
    )


@contextmanager
def counting():
    """Yields the `Work`, which is complete after the block.

    A call counts if the function is the product's, or if the product calls it in a library. So a dataclass's generated
    `__init__` counts, and so does each resumption of a generator. Functions that are written in C do not.
    """
    work, records_before = Work(), _records()
    own, others = Counter(), Counter()

    def note(frame, event, _argument):
        if event != "call" or scheduler.process.name in _UNCOUNTED_PROCESSES:
            return
        code, caller = frame.f_code, frame.f_back
        origin = _origin_of(code.co_filename)
        if origin is _SIMULATION:
            others[code] += 1
        elif origin is _PRODUCT or (caller and _origin_of(caller.f_code.co_filename) is _PRODUCT):
            own[code] += 1

    sys.setprofile(note)
    try:
        yield work
    finally:
        sys.setprofile(None)
    for code, count in own.items():
        work.calls[_name_of(code)] += count
    work.records = _records() - records_before
    work.kafka_requests = others[_SEND]
    work.store_calls = others[_CROSS] // 2  # the request and its answer
