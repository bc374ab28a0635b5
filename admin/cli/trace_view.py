"""Renders a trace in the terminal, one tree per message."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any

from rich.console import Group
from rich.text import Text
from rich.tree import Tree

from admin.cli.cells import plain
from admin.traced_messages import TracedMessage, TracedMessages, describe_step, step_time_ms
from telemetry.escaping import printable

MAX_MESSAGES = 12
"""Messages shown at a time, newest last."""
MAX_KEPT = 10_000
"""Messages kept in memory."""
_STYLES = {"acknowledged": "green", "dropped": "red", "refused": "red", "queued": "yellow"}


class TraceView(TracedMessages):
    """Traced messages that can be rendered."""

    def __init__(self) -> None:
        super().__init__(MAX_KEPT)

    def render(self, heading: str) -> Group:
        """The newest messages, each with its steps."""
        shown = [tree_of(message) for message in self.messages[-MAX_MESSAGES:]]
        lines: list[Text | Tree] = [Text(printable(heading), style="bold"), *shown]
        if hidden := self.evicted + len(self.messages) - len(shown):
            lines.insert(1, Text(f"… {hidden} earlier messages", style="dim"))
        if self.left_out:
            lines.append(Text(f"{self.left_out} steps were omitted: too many per second", style="yellow"))
        return Group(*lines)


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
    at = datetime.fromtimestamp(step_time_ms(step) / 1_000, UTC).strftime("%H:%M:%S.%f")[:-3]
    line = Text(f"{at} {after_ms:+9.1f} ms  ", style="dim")
    line.append(f"{step['step']:<13}", style=_STYLES.get(step["step"], "none"))
    return line.append_text(plain(describe_step(step)))
