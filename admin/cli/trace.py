"""`sluicemq trace`: follow messages live through gateways, Kafka and the router."""

from __future__ import annotations

import json
import re
from typing import Annotated

import typer
from rich.live import Live

from admin.cli.cells import plain
from admin.cli.console import notify, out
from admin.cli.kafka_options import (
    KafkaConfig,
    KafkaServers,
    TopicPrefix,
    checked_connection,
)
from admin.cli.trace_view import TraceView, line_of
from admin.errors import UsageError
from admin.traces import Trace
from contracts.kafka_topics import KafkaTopics
from contracts.trace_record import LONGEST_SECONDS
from sluicemq.formats.errors import ContractError, TopicError
from sluicemq.formats.message_topics import DEFAULT_PREFIX
from sluicemq.formats.topics import validate_filter

_UNITS = {"s": 1, "m": 60, "h": 3_600}
_LIVE_PER_SECOND = 4


def trace(
    kafka: KafkaServers = None,
    kafka_config: KafkaConfig = None,
    client: Annotated[
        str | None, typer.Option(help="Trace messages from and to this client id.", show_default=False)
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

    The trace covers all gateways and never includes payloads. Ctrl-C stops it early.
    """
    if not client and not topic:
        raise UsageError("Nothing to trace: give --client, --topic or both.")
    seconds = parse_seconds(for_)
    try:
        topics = KafkaTopics(topic_prefix)
        if topic:
            validate_filter(topic)
    except (ContractError, TopicError) as error:
        raise UsageError(f"{error}.") from error
    connection = checked_connection(kafka, kafka_config, read=[topics.trace_steps], write=[topics.traces])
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
    found = re.fullmatch(r"(\d{1,6})([smh])", text)
    seconds = int(found[1]) * _UNITS[found[2]] if found else 0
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
