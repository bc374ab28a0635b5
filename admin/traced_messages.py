"""Groups the steps of a trace by message, and describes them."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any


@dataclass(eq=False)
class TracedMessage:
    """The steps of one message."""

    steps: list[dict[str, Any]] = field(default_factory=list)

    @property
    def position(self) -> str | None:
        """Its position in `tbmq.msg.all`, once that is known."""
        return next((step["message"] for step in self.steps if step.get("message")), None)

    @property
    def label(self) -> str:
        """Its position, or else its publish id: a remote edge's publish has no known position until it is routed."""
        return self.position or str(self.steps[0].get("publish") or "")

    def ordered(self) -> Iterator[tuple[float, dict[str, Any]]]:
        """Yield (ms since the first step, step) in time order, subject to clock skew between machines."""
        ordered = sorted(self.steps, key=step_time_ms)
        begins = step_time_ms(ordered[0]) if ordered else 0.0
        for step in ordered:
            yield step_time_ms(step) - begins, step


class TracedMessages:
    """Groups trace steps by message."""

    def __init__(self, limit: int) -> None:
        """Keep `limit` messages. A late step of an evicted one counts as a new message."""
        self._limit = limit
        self.messages: list[TracedMessage] = []
        self.left_out = 0
        """Steps that gateways omitted because of their rate limit."""
        self.evicted = 0
        self._by_publish: dict[str, TracedMessage] = {}
        self._by_position: dict[str, TracedMessage] = {}

    def take(self, step: dict[str, Any]) -> TracedMessage:
        """Add a step; return the message that it belongs to."""
        self.left_out += int(step.get("left_out", 0))
        publish, position = step.get("publish"), step.get("message")
        message = self._by_position.get(position or "") or self._by_publish.get(publish or "")
        if message is None:
            message = TracedMessage()
            self.messages.append(message)
        elif (
            publish and (other := self._by_publish.get(publish)) not in (None, message) and other is not None
        ):
            # A delivery was reported before the publish was known to be the same message.
            message.steps += other.steps
            self.messages.remove(other)
        if publish:
            self._by_publish[publish] = message
        if position:
            self._by_position[position] = message
        message.steps.append(step)
        if len(self.messages) > self._limit:
            self._unindex(self.messages.pop(0))
            self.evicted += 1
        return message

    def _unindex(self, message: TracedMessage) -> None:
        for step in message.steps:
            self._by_publish.pop(step.get("publish", ""), None)
            self._by_position.pop(step.get("message", ""), None)


def step_time_ms(step: dict[str, Any]) -> float:
    """A step's time: the Kafka timestamp for a routed record, otherwise the gateway's clock."""
    if step["step"] == "routed" and "kafka" in step:
        return float(step["kafka"]["at_ms"])
    return float(step["at_ms"])


def describe_step(step: dict[str, Any]) -> str:
    """Describe a step."""
    node, client = step["node"], step.get("client")
    qos = "" if step.get("qos") is None else f", QoS {step['qos']}"
    packet = f", packet {step['packet_id']}" if step.get("packet_id") else ""
    kafka = step.get("kafka")
    record = f"{kafka['topic']} {kafka['partition']}:{kafka['offset']}" if kafka else ""
    match step["step"]:
        case "received":
            return f"{node}: PUBLISH from {client}{qos}{packet}, {step.get('bytes', 0)} bytes"
        case "appended":
            where = record or ("in the edge's uplink" if step.get("uplink") else "not routed yet")
            return f"{node}: written to Kafka, {where}"
        case "refused":
            return f"{node}: PUBLISH from {client} rejected: {step.get('reason')}"
        case "routed":
            return f"router: {record}, for {step.get('filter')}" + (f" of {client}" if client else "")
        case "sent":
            return f"{node}: PUBLISH to {client}{qos}" + (", DUP" if step.get("dup") else "")
        case "queued":
            return f"{node}: waiting for the in-flight window of {client}{qos}"
        case "acknowledged":
            rejection = step.get("reason")
            return (
                f"{node}: {client} "
                + (f"rejected it, {rejection}" if rejection else "acknowledged it")
                + packet
            )
        case "dropped":
            return f"{node}: not delivered to {client}: {step.get('reason')}"
        case other:
            return f"{node}: {other}"
