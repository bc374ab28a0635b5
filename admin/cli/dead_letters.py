"""`sluicemq dead-letters`: list, read and resend those of a bridge or webhook."""

import json
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Annotated

import msgspec
import typer

from admin.cli.cells import plain, point_in_time
from admin.cli.console import notify
from admin.cli.kafka_options import KafkaConfig, KafkaServers, TopicPrefix, cluster_connection, topic_names
from admin.cli.listing import AsJson, Limit, Listing, Search
from admin.cli.times import parse_time
from admin.cluster.dead_letters import DeadLetter, DeadLetters
from admin.errors import AdminError, UsageError, reported_as
from sluicemq.formats.message_topics import DEFAULT_PREFIX
lazy from admin.clients.errors import ClusterError
lazy from admin.formatting import counted

app = typer.Typer(help="List, read and resend the dead letters of a bridge or webhook.", no_args_is_help=True)

Name = Annotated[str, typer.Argument(help="The integration's name.", show_default=False)]
Since = Annotated[
    str | None,
    typer.Option(
        "--from",
        help="Only those since this time (ISO 8601, UTC), or of this age: 30m, 7d.",
        show_default=False,
    ),
]
Scan = Annotated[
    bool,
    typer.Option(
        "--scan", help="Search all messages, which is slow. This also finds old ones (docs/upgrading.md)."
    ),
]

_LISTING = Listing[DeadLetter](
    ("offset", "diverted", "topic", "id", "reason"),
    lambda letter: (
        plain("" if letter.offset is None else str(letter.offset)),
        point_in_time(letter.at_ms),
        plain(letter.document.topic),
        plain(letter.document.id),
        plain(letter.document.error),
    ),
    DeadLetter.summary,
    if_empty="There is no dead letter.",
)


@app.command("list")
def list_dead_letters(
    name: Name,
    since: Since = None,
    scan: Scan = False,
    search: Search = "",
    limit: Limit = None,
    as_json: AsJson = False,
    kafka: KafkaServers = None,
    kafka_config: KafkaConfig = None,
    topic_prefix: TopicPrefix = DEFAULT_PREFIX,
) -> None:
    """List them with their reasons, oldest first. They stay after a resend, until Kafka's retention ends."""
    since_ms = parse_time(since, "--from") or 0
    with _opened(name, kafka, kafka_config, topic_prefix) as letters:
        found = letters.among_all_messages(since_ms) if scan else letters.since(since_ms)
        _LISTING.print((letter.without_content() for letter in found), search, limit, as_json=as_json)


@app.command()
def show(
    name: Name,
    offset: Annotated[int, typer.Argument(min=0, help="As listed.", show_default=False)],
    kafka: KafkaServers = None,
    kafka_config: KafkaConfig = None,
    topic_prefix: TopicPrefix = DEFAULT_PREFIX,
) -> None:
    """Print one as JSON, with its payload and its `error`."""
    with _opened(name, kafka, kafka_config, topic_prefix) as letters:
        document = letters.at(offset).document
    sys.stdout.write(json.dumps(msgspec.to_builtins(document), indent=2) + "\n")


@app.command()
def resend(
    name: Name,
    offsets: Annotated[list[int] | None, typer.Argument(min=0, help="As listed.", show_default=False)] = None,
    everything: Annotated[
        bool, typer.Option("--all", help="All of them, even those that were resent before.")
    ] = False,
    since: Since = None,
    scan: Scan = False,
    kafka: KafkaServers = None,
    kafka_config: KafkaConfig = None,
    topic_prefix: TopicPrefix = DEFAULT_PREFIX,
) -> None:
    """Append them to the integration's queue, with their ids. No other subscriber gets them."""
    if sum(map(bool, (offsets, everything, since))) != 1 or (offsets and scan):
        raise UsageError(
            "Choose the dead letters by one of: their offsets, --from, or --all. --scan knows no offsets."
        )
    since_ms = parse_time(since, "--from") or 0
    with _opened(name, kafka, kafka_config, topic_prefix) as letters:
        if offsets:
            count = letters.resend([letters.at(offset) for offset in sorted(set(offsets))])
        else:
            count = letters.resend(letters.among_all_messages(since_ms) if scan else letters.since(since_ms))
    notify(f"Queued {counted(count, 'message')} for {name}")


@contextmanager
def _opened(name: str, kafka: str | None, config: Path | None, prefix: str) -> Iterator[DeadLetters]:
    topics = topic_names(prefix)
    with reported_as(AdminError, ClusterError):
        yield DeadLetters(cluster_connection(kafka, config, topics), topics, name)
