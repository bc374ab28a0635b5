"""Traces through the API, with a fake Kafka."""

import itertools
import queue
import threading

import pytest

from admin.cluster.running_traces import MAX_MESSAGES, RunningTraces
from sluicemq.contracts.trace_record import MAX_TRACES, decode_switch
from sluicemq.kafka_io import KafkaError, KafkaException
from tests.admin.api.changing_requests import kafka_writes
from tests.admin.cli.test_trace import WAY, step
from tests.sluicemq.stores.servers import eventually

pytestmark = pytest.mark.integration

__all__ = ["kafka_writes"]


class FakeTrace:
    numbers = itertools.count()

    def __init__(self):
        self.id, self.pending, self.ended = f"t{next(self.numbers)}", queue.Queue(), threading.Event()

    def begin(self, _seconds):
        pass

    def steps(self):
        while True:
            try:
                yield self.pending.get(timeout=0.01)
            except queue.Empty:
                yield None

    def disable(self):
        pass

    def end(self):
        self.ended.set()


@pytest.fixture
def traces(fakes):
    created = []
    fakes.cluster.traces = RunningTraces(lambda *_: created.append(FakeTrace()) or created[-1])
    return created


def test_a_trace_collects_its_newest_messages_until_it_is_stopped(admin, traces):
    path = f"/traces/{admin.post('/traces', json={'filter': 'a/#'}).json()['id']}"
    for traced in [*(step("received", 1.0, publish=f"p{number}") for number in range(MAX_MESSAGES)), *WAY]:
        traces[0].pending.put(traced)
    eventually(
        lambda: any(len(message["steps"]) == len(WAY) for message in admin.get(path).json()["messages"])
    )
    messages = admin.get(path).json()["messages"]
    assert len(messages) == MAX_MESSAGES
    assert (messages[0]["topic"], messages[0]["position"]) == ("a/b", "2:17")
    assert messages[0]["steps"][-1] == {
        "step": "acknowledged",
        "after_ms": 12.5,
        "description": "gw1: c2 acknowledged it, packet 3",
        "is_failure": False,
    }

    assert admin.delete(path).status_code == 204
    assert traces[0].ended.is_set()
    assert admin.get(path).json()["is_running"] is False


def test_an_ended_trace_makes_room_for_a_new_one(admin, traces):
    def start():
        return admin.post("/traces", json={"client_id": "c"}).status_code

    assert [start() for _ in range(MAX_TRACES + 1)] == [201] * MAX_TRACES + [409]
    admin.delete(f"/traces/{traces[3].id}")
    assert start() == 201
    assert admin.get(f"/traces/{traces[3].id}").status_code == 404


def test_stopping_a_trace_waits_for_kafka_and_reports_a_failure(admin, services, kafka_writes):
    def last_audited():
        return next(iter(services.audit.entries(limit=1))).summary

    admin.post("/traces", json={"client_id": "c"})
    kafka_writes.side_effect = KafkaException(KafkaError(KafkaError._MSG_TIMED_OUT))
    assert admin.delete("/traces/t0").status_code == 503
    assert last_audited() == "Not confirmed: Stopped the trace t0"
    assert admin.get("/traces/t0").json()["is_running"] is True

    kafka_writes.reset_mock(side_effect=True)
    assert admin.delete("/traces/t0").status_code == 204
    assert [decode_switch(*call.args[1:]).until_ms for call in kafka_writes.call_args_list] == [0]
    assert last_audited() == "Stopped the trace t0"
    assert admin.get("/traces/t0").json()["is_running"] is False


@pytest.mark.parametrize("wanted", [{}, {"filter": "a/#/b"}, {"filter": "a", "seconds": 0}, {"topic": "a"}])
def test_an_invalid_trace_is_rejected(admin, traces, wanted):
    assert admin.post("/traces", json=wanted).status_code == 422
    assert not traces
