"""`sluicemq hooks`: try a hooks file before the router gets it."""

import json
import os
import subprocess
import tempfile
from pathlib import Path
from typing import Annotated, Any

import typer
from rich.table import Table
from rich.text import Text

from admin.cli.cells import plain
from admin.cli.console import notify, out
from admin.cli.kafka_options import KafkaConfig, KafkaServers, TopicPrefix, checked_connection, topic_names
from admin.errors import AdminError, UsageError, reported_as
from sluicemq.formats.message_topics import DEFAULT_PREFIX
lazy from admin.stack.spark_submit import submit_command, submit_environment
lazy from sluicemq.configuration.startup import configured_text
lazy from sluicemq.formats.errors import TopicError
lazy from sluicemq.formats.topics import validate_filter
lazy from sluicemq.kafka_config.connection import CONFIG_VARIABLE

app = typer.Typer(help="Check the router's transformations and rules.", no_args_is_help=True)

_PAYLOAD_CHARACTERS = 80


@app.command()
def check(
    file: Annotated[Path, typer.Argument(exists=True, dir_okay=False, help="The hooks file.")],
    topic: Annotated[
        str, typer.Option(metavar="FILTER", help="Use only messages that match this filter.")
    ] = "#",
    last: Annotated[int, typer.Option(min=1, max=10_000, help="How many recent messages to use.")] = 20,
    as_json: Annotated[bool, typer.Option("--json", help="Print one JSON object per message.")] = False,
    kafka: KafkaServers = None,
    kafka_config: KafkaConfig = None,
    topic_prefix: TopicPrefix = DEFAULT_PREFIX,
) -> None:
    """Validate a hooks file, and show its effect on recent messages. Nothing is published.

    Without Kafka options it only validates. Exit status 1 if the file is invalid.
    """
    topics = topic_names(topic_prefix)
    with reported_as(UsageError, TopicError):
        validate_filter(topic)
    options = [f"--hooks={file}", f"--topic-prefix={topics.prefix}", f"--topic={topic}", f"--last={last}"]
    has_kafka = bool(kafka or kafka_config or configured_text(CONFIG_VARIABLE))
    if has_kafka:
        connection = checked_connection(kafka, kafka_config, read=[topics.publishes])
        options += [f"--kafka={connection.bootstrap}", f"--kafka-config={connection.config_file or ''}"]
    notify("Starting Spark …")
    messages = _run_job(options)
    if as_json:
        for message in messages:
            typer.echo(json.dumps(message))
    elif messages:
        out.print(_table(messages))
    notify(
        f"{file} is valid. {_summary(messages) if has_kafka else 'Pass --kafka to try it on recent messages.'}"
    )


def _run_job(options: list[str]) -> list[dict[str, Any]]:
    with tempfile.TemporaryDirectory(prefix="sluicemq-hooks-") as folder:
        result = Path(folder, "result.json")
        command = submit_command("routing", Path(folder), {"spark.master": "local[2]"}, "hooks/check.py")
        done = subprocess.run(
            [*command, *options, f"--result={result}"],
            env=os.environ | submit_environment(),
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
        )
        if not result.exists():
            raise AdminError(f"Spark failed: {' '.join(done.stdout.split())[-500:]}")
        found = json.loads(result.read_text())
    if "error" in found:
        raise AdminError(f"{found['error'].rstrip('.')}.")
    for warning in found.get("warnings", ()):
        notify(f"Warning: {warning}.")
    return list(found["messages"])


def _effect(message: dict[str, Any]) -> str:
    if message["routed"] is None:
        return "dropped"
    return "unchanged" if message["routed"] == message["published"] else "changed"


def _summary(messages: list[dict[str, Any]]) -> str:
    if not messages:
        return "No recent message matches."
    effects = list(map(_effect, messages))
    counts = ", ".join(f"{effects.count(effect)} {effect}" for effect in ("unchanged", "changed", "dropped"))
    summary = (
        f"Recent messages: {counts}; rules added {sum(len(message['derived']) for message in messages)}."
    )
    failed = sum(bool(message["failures"]) for message in messages)
    return f"{summary} Hooks failed on {failed} of them." if failed else summary


def _table(messages: list[dict[str, Any]]) -> Table:
    table = Table("Published", "Effect", "Result", show_lines=True)
    for column in table.columns:
        column.overflow = "fold"
    for message in messages:
        effect = _effect(message)
        result = _cell(message["routed"]) if effect == "changed" else ""
        table.add_row(_cell(message["published"]), effect, result)
        for output in message["derived"]:
            target = f" to Kafka topic {output['kafka_topic']}" if output["kafka_topic"] else ""
            table.add_row("", plain(f"rule {output['rule']}{target}"), _cell(output))
        for failure in message["failures"]:
            position = f"partition {failure['partition']}, offset {failure['offset']}"
            table.add_row("", plain(f"{failure['hook']} failed"), plain(f"{failure['error']} ({position})"))
    return table


def _cell(message: dict[str, Any]) -> Text:
    payload = message["payload"]
    shown = payload if len(payload) <= _PAYLOAD_CHARACTERS else f"{payload[:_PAYLOAD_CHARACTERS]}…"
    lines = [message["topic"], shown, *(f"{name}={value}" for name, value in message["user_properties"])]
    return Text("\n").join(map(plain, lines))
