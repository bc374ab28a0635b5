"""Trace switches, from a coordinator's reader to an edge."""

import asyncio
import time
from types import SimpleNamespace

import pytest

from coordinator.monitoring.trace_switches import TraceSwitches
from coordinator.services import Services
from edge.gateway.tracing.tracing import Tracing
from sluicemq.contracts import trace_record
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.link.port import InboundMessage, Log
from sluicemq.contracts.trace_record import TraceSwitch
from sluicemq.kafka_io import Message
from sluicemq.telemetry.counters import Counters
from tests.links import FakeLink


class Coordinator:
    def __init__(self):
        self.services, self.counters = Services(), Counters()
        self.switches = TraceSwitches(self.services, self.counters)

    def switch(self, trace, seconds):
        until_ms = round((time.time() + seconds) * 1_000) if seconds else 0
        self.read(*trace_record.encode_switch(TraceSwitch(trace, "c1", None, until_ms)))

    def read(self, key, value):
        self.switches.take(SimpleNamespace(records=[Message(key=key, value=value, offset=0)]))

    def edge(self):
        self.link = FakeLink(self.services, is_remote=True)
        tracing = Tracing("gw1", KafkaTopics(), self.link)
        tracing.start()
        return tracing


@pytest.fixture
def coordinator():
    return Coordinator()


async def active(tracing):
    await asyncio.sleep(0)
    return tracing.active and [switch.trace for switch in tracing.active.switches]


async def test_switches_start_and_stop_traces(coordinator):
    coordinator.switch("before", 600)
    tracing = coordinator.edge()
    coordinator.switch("after", 600)
    assert await active(tracing) == ["before", "after"]
    coordinator.switch("before", 0)
    assert await active(tracing) == ["after"]
    tracing.active.received(InboundMessage("a", b"", 0, False, [], "c1"), 0)
    [step] = coordinator.link.appended
    assert (step.log, step.key, trace_record.decode_step(step.value)["traces"]) == (
        Log.TRACE_STEPS,
        b"gw1",
        ["after"],
    )
    coordinator.switch("after", 0)
    assert await active(tracing) is None


async def test_a_trace_expires(coordinator, monkeypatch):
    monkeypatch.setattr("coordinator.monitoring.trace_switches.LONGEST_SECONDS", 0.01)
    tracing = coordinator.edge()
    coordinator.switch("t", 600)
    coordinator.switch("expired", -10)
    assert await active(tracing) == ["t"]
    await asyncio.sleep(0.02)  # timers fire in order
    assert tracing.active is None
    assert await active(coordinator.edge()) is None


async def test_a_new_coordinator_replaces_the_traces(coordinator):
    tracing, successor = coordinator.edge(), Coordinator()
    coordinator.switch("ended meanwhile", 600)
    assert await active(tracing)
    successor.switch("begun meanwhile", 600)
    coordinator.link.change_coordinator(successor.services)
    assert await active(tracing) == ["begun meanwhile"]


async def test_the_number_of_traces_is_limited(coordinator):
    tracing = coordinator.edge()
    for number in range(100):
        coordinator.switch(str(number), 600)
    assert len(await active(tracing)) == 16
    tracing.stop()
    assert tracing.active is None


async def test_a_malformed_switch_is_skipped(coordinator):
    tracing = coordinator.edge()
    coordinator.read(b"t", b"no")
    assert coordinator.counters.poison_records == 1
    assert await active(tracing) is None
