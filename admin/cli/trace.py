"""`sluicemq trace`: follow messages live through gateways, Kafka and the router."""

import json
from datetime import UTC, datetime
from typing import Annotated, Any

import typer
from rich.console import Group
from rich.live import Live
from rich.text import Text
from rich.tree import Tree

from admin.cli.cells import plain
from admin.cli.console import notify, out
from admin.cli.kafka_options import (
    KafkaConfig,
    KafkaServers,
    TopicPrefix,
    cluster_connection,
)
from admin.errors import UsageError, reported_as
from admin.traced_messages import TracedMessage, TracedMessages, describe_step, is_failure, step_time_ms
from sluicemq.formats.message_topics import DEFAULT_PREFIX
lazy from admin.traces import Trace
lazy from sluicemq.contracts.kafka_topics import KafkaTopics
lazy from sluicemq.contracts.trace_record import LONGEST_SECONDS
lazy from sluicemq.formats.errors import ContractError, TopicError
lazy from sluicemq.formats.times import duration_seconds
lazy from sluicemq.formats.topics import validate_filter
lazy from sluicemq.telemetry.escaping import printable

_LIVE_PER_SECOND = 4
MAX_MESSAGES = 12
"""Messages shown at a time, newest last."""
MAX_KEPT = 10_000
"""Messages kept in memory."""
_STYLES = {"acknowledged": "green", "queued": "yellow"}


class TraceView(TracedMessages):
    """Renders traced messages in the terminal, one tree for each."""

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
    if message.is_of_client:
        return Tree(line_of(0, first))
    head = Text("message ").append(message.label or "(rejected)", style="bold").append(" on ")
    tree = Tree(head.append_text(plain(first.get("topic"))))
    for after_ms, step in message.ordered():
        tree.add(line_of(after_ms, step))
    return tree


def line_of(after_ms: float, step: dict[str, Any]) -> Text:
    """One step as one line."""
    at = datetime.fromtimestamp(step_time_ms(step) / 1_000, UTC).strftime("%H:%M:%S.%f")[:-3]
    line = Text(f"{at} {after_ms:+9.1f} ms  ", style="dim")
    line.append(f"{step['step']:<13}", style="red" if is_failure(step) else _STYLES.get(step["step"], "none"))
    return line.append_text(plain(describe_step(step)))


def trace(
    kafka: KafkaServers = None,
    kafka_config: KafkaConfig = None,
    client: Annotated[
        str | None,
        typer.Option(help="Trace this client id: connects, subscriptions and messages.", show_default=False),
    ] = None,
    topic: Annotated[
        str | None,
        typer.Option(help="Trace messages that match this topic filter.", show_default=False),
    ] = None,
    for_: Annotated[str, typer.Option("--for", help="Duration, such as 30s, 5m or 1h.")] = "5m",
    as_json: Annotated[bool, typer.Option("--json", help="Print each step as a line of JSON.")] = False,
    topic_prefix: TopicPrefix = DEFAULT_PREFIX,
) -> None:
    """Trace messages live, with timings: PUBLISH, Kafka, router, delivery and acknowledgement.

    The trace covers all gateways and never includes payloads or passwords. Ctrl-C stops it early.
    """
    if not client and not topic:
        raise UsageError("Nothing to trace: give --client, --topic or both.")
    seconds = parse_seconds(for_)
    with reported_as(UsageError, ContractError, TopicError):
        topics = KafkaTopics(topic_prefix)
        if topic:
            validate_filter(topic)
    connection = cluster_connection(
        kafka, kafka_config, topics, read=[topics.trace_steps], write=[topics.traces]
    )
    traced = Trace(connection, topics, client or None, topic or None)
    what = " or ".join(
        part for part in (client and f"client {client!r}", topic and f"topics {topic!r}") if part
    )
    try:
        traced.begin(seconds)
        notify(f"Tracing {what} for {for_}; press Ctrl-C to stop.")
        _show(traced, what, as_json=as_json)
    except KeyboardInterrupt:
        notify("Stopped.")
    finally:
        traced.end()


def parse_seconds(text: str) -> int:
    """Parse a duration such as `30s`, `5m` or `1h`.

    Raises:
        UsageError: It is invalid or exceeds the maximum trace duration.
    """
    seconds = duration_seconds(text) or 0
    if not 0 < seconds <= LONGEST_SECONDS:
        raise UsageError(f"--for {text!r} is not a valid duration: write 30s, 5m or 1h (the maximum).")
    return seconds


def _show(traced: Trace, what: str, *, as_json: bool) -> None:
    view = TraceView()
    if as_json or not out.is_terminal:
        for step in traced.steps():
            if step is None:
                continue
            if as_json:
                out.print(json.dumps(step), soft_wrap=True)
                continue
            message = view.take(step)
            after_ms = next(after for after, each in message.ordered() if each is step)
            line = plain(f"{message.label:<14} {step.get('topic', '')}  ")
            out.print(line.append_text(line_of(after_ms, step)), soft_wrap=True)
        return
    with Live(console=out, refresh_per_second=_LIVE_PER_SECOND, vertical_overflow="visible") as live:
        for step in traced.steps():
            if step is not None:
                view.take(step)
            live.update(view.render(f"Trace of {what}"))
