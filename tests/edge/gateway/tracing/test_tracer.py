"""The steps that a tracer writes."""

from types import SimpleNamespace
from typing import Any, cast

from edge.gateway.connections.connection import Connection
from edge.gateway.matching.local import Subscription
from edge.gateway.tracing import tracer as tracing
from edge.gateway.tracing.tracer import Tracer
from edge.mqtt.events import DeliveryCompleted, DeliveryOutcome
from edge.mqtt.message import OutgoingMessage
from edge.mqtt.packets import Publish
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.link.port import FENCED, InboundMessage, Result
from sluicemq.contracts.persisted_record import Message as KeptMessage
from sluicemq.contracts.trace_record import TraceSwitch
from tests.edge.gateway.delivery.test_fanout import FakeClient, Sent, Setting, record_of

PUBLISHES = "tbmq.msg.all"


class Trace:
    """A tracer, and its steps."""

    def __init__(self, *switches: TraceSwitch, is_remote=False) -> None:
        self.steps: list[dict[str, Any]] = []
        self.now = 100.0
        self.tracer = Tracer("gw1", KafkaTopics(), self.steps.append, lambda: self.now, is_remote=is_remote)
        self.tracer.select(switches)

    def kinds(self) -> list[str]:
        return [step["step"] for step in self.steps]


def fan_out(trace, *clients):
    """Deliver one QoS 0 message of the publisher `p` to these clients."""
    setting = Setting(*clients)
    for client in clients:
        setting.subscribe(client.client_id, "a", Subscription(0))
    setting.tracing.active = trace.tracer
    setting.take(Sent((0, 1), "a", 0), "a")


def inbound(client_id, topic):
    return InboundMessage(topic, b"secret", 1, False, [], client_id)


def test_a_publish_is_traced_without_its_payload() -> None:
    trace = Trace(TraceSwitch("t", "c1", None, 1))
    traced, other = inbound("c1", "a/b"), inbound("c2", "a/b")
    for connection in (traced, other):
        trace.tracer.received(connection, 1)
    trace.now = 100.5
    for connection in (other, traced):
        trace.tracer.settled(connection, Result(None, 2, 17))
    assert trace.kinds() == ["received", "appended"]
    received, appended = trace.steps
    assert received["publish"] == appended["publish"]
    assert (received["client"], received["topic"], received["bytes"]) == ("c1", "a/b", 6)
    assert (appended["message"], appended["at_ms"]) == ("2:17", 100_500.0)
    assert appended["kafka"] == {"topic": PUBLISHES, "partition": 2, "offset": 17, "at_ms": 100_500}
    assert traced.headers == []
    assert "secret" not in str(trace.steps)


def test_a_remote_publish_carries_its_id_to_other_nodes():
    switch = TraceSwitch("t", None, "a", 1)
    edge, other = Trace(switch, is_remote=True), Trace(switch)
    message, untraced = inbound("c1", "a"), inbound("c1", "b")
    untraced.headers = message.headers
    for publish in (message, untraced):
        edge.tracer.received(publish, 1)
        edge.tracer.settled(publish, Result())
    other.tracer.forwarded(KeptMessage(40, "c2", 1, 5, "a", "a", b"", message.headers), 3, 90_000)
    received, appended, routed = edge.steps + other.steps
    assert received["publish"] == appended["publish"] == routed["publish"]
    assert (appended["uplink"], appended.get("message"), routed["message"]) == (True, None, "1:5")
    assert routed["kafka"] == {"topic": "tbmq.msg.persisted", "partition": 3, "offset": 40, "at_ms": 90_000}
    assert untraced.headers == []


def test_a_fenced_publish_is_traced_as_rejected():
    trace, message = Trace(TraceSwitch("t", "c1", None, 1), is_remote=True), inbound("c1", "a")
    trace.tracer.received(message, 1)
    trace.tracer.settled(message, FENCED)
    assert (trace.kinds(), trace.steps[-1]["reason"]) == (["received", "refused"], FENCED.error)


def test_messages_older_than_the_trace_are_skipped() -> None:
    trace = Trace(TraceSwitch("t", "c1", None, 1))
    trace.tracer.settled(inbound("c1", "a"), Result(None, 0, 1))
    assert trace.steps == []


async def test_a_delivery_and_its_acknowledgement() -> None:
    trace = Trace(TraceSwitch("t", None, "a/#", 1))
    client = FakeClient("c1")
    setting = Setting(client)
    setting.subscribe("c1", "a/+", Subscription(1))
    setting.tracing.active = trace.tracer
    setting.take(Sent((3, 8), "a/b"), "a/+")
    assert trace.kinds() == ["routed", "sent"]
    routed, sent = trace.steps
    assert (routed["message"], routed["filter"], routed["kafka"]["at_ms"]) == ("3:8", "a/+", 90_000)
    assert (sent["message"], sent["client"], sent["qos"]) == ("3:8", "c1", 1)
    [message] = [delivery.message for delivery in client.core.session.outbound.unfinished()]
    trace.tracer.completed(cast(Connection, client), DeliveryCompleted(1, message))
    assert trace.kinds() == ["routed", "sent", "acknowledged"]
    assert trace.steps[-1]["message"] == "3:8"
    trace.tracer.completed(cast(Connection, client), DeliveryCompleted(1, message))
    assert len(trace.steps) == 3


async def test_deliveries_to_a_traced_client_are_traced() -> None:
    trace = Trace(TraceSwitch("t", "c1", None, 1))
    fan_out(trace, FakeClient("c1"), FakeClient("c2"))
    assert [(step["step"], step.get("client")) for step in trace.steps] == [("routed", None), ("sent", "c1")]


async def test_a_traced_publishers_message_is_followed_to_all_receivers() -> None:
    trace = Trace(TraceSwitch("t", "p", None, 1))
    fan_out(trace, FakeClient("c1"), FakeClient("c2"))
    assert [step.get("client") for step in trace.steps] == [None, "c1", "c2"]


async def test_unselected_messages_are_not_traced() -> None:
    trace = Trace(TraceSwitch("t", "nobody", "other/#", 1))
    fan_out(trace, client := FakeClient("c1"))
    assert trace.steps == []
    assert len(client.publishes()) == 1


def test_a_persistent_clients_message() -> None:
    trace = Trace(TraceSwitch("t", "c1", None, 1), TraceSwitch("u", None, "a", 1))
    record = record_of(Sent((1, 5), "a"), "a")
    trace.tracer.queued(record, "c1")
    connection = cast(Connection, SimpleNamespace(client_id="c1"))
    message = KeptMessage(40, "c1", 1, 5, "a", "a", b"", record.headers())
    trace.tracer.sent(connection, message, DeliveryOutcome.SENT, False)
    trace.tracer.completed(connection, DeliveryCompleted(41, OutgoingMessage("a", tag=40)))
    assert trace.kinds() == ["routed", "sent", "acknowledged"]
    assert all(step["message"] == "1:5" and step["traces"] == ["t", "u"] for step in trace.steps)
    trace.tracer.sent(connection, message, DeliveryOutcome.DROPPED_EXPIRED, False)
    assert trace.steps[-1]["reason"] == "expired"


async def test_rejected_and_undelivered_messages_are_traced() -> None:
    trace = Trace(TraceSwitch("t", None, "a", 1))
    connection = cast(Connection, SimpleNamespace(client_id="c1"))
    trace.tracer.rejected(connection, Publish("a", b"", 1, packet_id=3), "not_authorized")
    trace.tracer.rejected(connection, Publish("b", b"", 1, packet_id=4), "not_authorized")
    assert [(step["step"], step["reason"], step["packet_id"]) for step in trace.steps] == [
        ("refused", "not_authorized", 3)
    ]
    slow = FakeClient("c1")
    slow.is_slow = True
    fan_out(trace, slow)
    assert trace.kinds()[1:] == ["routed", "dropped"]
    assert trace.steps[-1]["reason"] == "slow"


def test_a_client_may_reject_a_message() -> None:
    trace = Trace(TraceSwitch("t", "c1", None, 1))
    connection = cast(Connection, SimpleNamespace(client_id="c1"))
    message = KeptMessage(40, "c1", 1, 5, "a", "a", b"", [])
    trace.tracer.sent(connection, message, DeliveryOutcome.SENT, False)
    trace.tracer.completed(connection, DeliveryCompleted(41, OutgoingMessage("a", tag=40), 0x97))
    assert trace.steps[-1]["reason"] == "0x97"


def test_too_many_steps_are_counted() -> None:
    trace = Trace(TraceSwitch("t", "c1", None, 1))
    for _ in range(tracing.MAX_STEPS + 5):
        trace.tracer.received(inbound("c1", "a"), 1)
    assert len(trace.steps) == tracing.MAX_STEPS
    trace.now += 1
    trace.tracer.received(inbound("c1", "a"), 1)
    assert trace.steps[-1]["left_out"] == 5
