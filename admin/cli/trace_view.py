"""Renders a trace in the terminal, one tree per message."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

from rich.console import Group
from rich.text import Text
from rich.tree import Tree

from admin.cli.cells import plain
from telemetry.escaping import printable

MAX_MESSAGES = 12
"""Messages shown at a time, newest last."""
MAX_KEPT = 10_000
"""Messages kept in memory. A late step of an evicted message is shown as a new message."""
_STYLES = {"acknowledged": "green", "dropped": "red", "refused": "red", "queued": "yellow"}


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
        ordered = sorted(self.steps, key=happened_ms)
        begins = happened_ms(ordered[0]) if ordered else 0.0
        for step in ordered:
            yield happened_ms(step) - begins, step


class TraceView:
    """Groups trace steps by message."""

    def __init__(self) -> None:
        self.messages: list[TracedMessage] = []
        self.left_out = 0
        """Steps that gateways omitted because of their rate limit."""
        self._evicted = 0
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
        if len(self.messages) > MAX_KEPT:
            self._unindex(self.messages.pop(0))
            self._evicted += 1
        return message

    def _unindex(self, message: TracedMessage) -> None:
        for step in message.steps:
            self._by_publish.pop(step.get("publish", ""), None)
            self._by_position.pop(step.get("message", ""), None)

    def render(self, heading: str) -> Group:
        """The newest messages, each with its steps."""
        shown = [tree_of(message) for message in self.messages[-MAX_MESSAGES:]]
        lines: list[Text | Tree] = [Text(printable(heading), style="bold"), *shown]
        if hidden := self._evicted + len(self.messages) - len(shown):
            lines.insert(1, Text(f"… {hidden} earlier messages", style="dim"))
        if self.left_out:
            lines.append(Text(f"{self.left_out} steps were omitted: too many per second", style="yellow"))
        return Group(*lines)


def happened_ms(step: dict[str, Any]) -> float:
    """A step's time: the Kafka timestamp for a routed record, otherwise the gateway's clock."""
    if step["step"] == "routed" and "kafka" in step:
        return float(step["kafka"]["at_ms"])
    return float(step["at_ms"])


def tree_of(message: TracedMessage) -> Tree:
    """One message's steps as a tree."""
    first = message.steps[0]
    head = Text("message ").append(message.label or "(rejected)", style="bold").append(" on ")
    tree = Tree(head.append_text(plain(first.get("topic"))))
    for after_ms, step in message.ordered():
        tree.add(line_of(after_ms, step))
    return tree


def line_of(after_ms: float, step: dict[str, Any]) -> Text:
    """One step as one line."""
    at = datetime.fromtimestamp(happened_ms(step) / 1_000, UTC).strftime("%H:%M:%S.%f")[:-3]
    line = Text(f"{at} {after_ms:+9.1f} ms  ", style="dim")
    line.append(f"{step['step']:<13}", style=_STYLES.get(step["step"], "none"))
    return line.append_text(plain(words_of(step)))


def words_of(step: dict[str, Any]) -> str:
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
            refused = step.get("reason")
            return (
                f"{node}: {client} " + (f"rejected it, {refused}" if refused else "acknowledged it") + packet
            )
        case "dropped":
            return f"{node}: not delivered to {client}: {step.get('reason')}"
        case other:
            return f"{node}: {other}"
