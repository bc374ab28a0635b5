"""The command `python -m routing.replay`: route past messages again, or list who would receive them and why.

`sluicemq submit replay` runs it with spark-submit.
"""

import argparse
import json
import logging
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from pyspark.errors import PySparkException
from pyspark.sql import SparkSession

from routing.failures import Failure
from routing.replay.run import ReplayRequest, run_replay
from sluicemq.configuration.arguments import parse_configured
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.formats.errors import ContractError
from sluicemq.formats.message_topics import DEFAULT_PREFIX
from sluicemq.formats.positions import EARLIEST, LATEST, LogPosition
from sluicemq.formats.text_files import read_text
from sluicemq.kafka_config.errors import KafkaIOError
from sluicemq.kafka_io.arguments import add_kafka_options, parsed_kafka
from sluicemq.kafka_io.preflight import check_access
from sluicemq.replay.replay import Replay, replayed
from sluicemq.replay.table import ChosenTable, choose_table
from sluicemq.router_steps.explained import explain_clients, explain_targets
from sluicemq.routes.assumptions import Assumptions
from sluicemq.routes.errors import RoutingError
from sluicemq.telemetry.background import exiting_on_failure
from sluicemq.telemetry.spark_job import log_spark_errors

ENDED = "REPLAY ENDED"
"""Printed on standard output when everything is written."""

_MAX_FILE_BYTES = 64 << 20  # about a million assumed subscriptions


@dataclass(frozen=True)
class Command:
    """The parsed command line."""

    request: ReplayRequest
    checkpoint: str | None
    explain: str | None
    """A folder for Parquet, or `-` for lines of JSON on standard output."""


def parse_arguments(arguments: Sequence[str] | None = None) -> Command:
    """Read the command line."""
    parser = argparse.ArgumentParser(
        prog="routing.replay", description="Route past messages again, or list who would receive them."
    )
    add_kafka_options(parser)
    parser.add_argument("--topic-prefix", default=DEFAULT_PREFIX, help="prefix of the source Kafka topics")
    parser.add_argument("--archive", metavar="DIR", help="read messages from an archive instead of Kafka")
    position = "earliest, latest, a time with its zone, or offsets as JSON"
    parser.add_argument(
        "--start", default=EARLIEST, metavar="POSITION", help=f"start of the range: {position}"
    )
    parser.add_argument("--end", default=LATEST, metavar="POSITION", help="end of the range (exclusive)")
    parser.add_argument(
        "--as-of", default=LATEST, metavar="POSITION", help="use the subscription table as of this position"
    )
    parser.add_argument(
        "--incomplete",
        choices=("error", "allow"),
        default="error",
        help="what to do if compaction may have removed subscriptions that existed at --as-of",
    )
    row = "JSON, or @FILE with one object per line"
    parser.add_argument(
        "--add", action="append", default=[], metavar="ROW", help=f"add a what-if subscription: {row}"
    )
    parser.add_argument(
        "--remove", action="append", default=[], metavar="ROW", help=f"ignore a subscription: {row}"
    )
    parser.add_argument(
        "--in-band",
        choices=("keep", "drop"),
        default="keep",
        help="what to do with the routes in message headers",
    )
    what = parser.add_mutually_exclusive_group(required=True)
    what.add_argument(
        "--into", metavar="PREFIX", help="write routed records to Kafka topics with this prefix"
    )
    what.add_argument(
        "--explain", metavar="DIR|-", help="list the recipients as Parquet in DIR, or as JSON lines on stdout"
    )
    parser.add_argument(
        "--checkpoint", metavar="DIR", help="directory for the replay's progress; required with --into"
    )
    given = parse_configured(parser, arguments)
    if (given.into is None) != (given.checkpoint is None):
        parser.error("--checkpoint and --into must be used together")
    try:
        for text in (given.start, given.end, given.as_of):
            LogPosition.parse(text)
        for prefix in filter(None, (given.topic_prefix, given.into)):
            KafkaTopics(prefix)
        assumptions = Assumptions.of(_rows(given.add), _rows(given.remove))
    except (RoutingError, ContractError, OSError, ValueError) as error:
        parser.error(str(error))
    request = ReplayRequest(
        kafka=parsed_kafka(parser, given),
        source=given.topic_prefix,
        into=given.into or "",
        start=given.start,
        end=given.end,
        as_of=given.as_of,
        assumptions=assumptions,
        archive=given.archive,
        in_band=given.in_band == "keep",
        is_part_enough=given.incomplete == "allow",
    )
    return Command(request, given.checkpoint, given.explain)


@exiting_on_failure("replay")
def main(arguments: Sequence[str] | None = None) -> int:
    """Run the command. Returns 0, or 1 after printing the error on standard error."""
    command = parse_arguments(arguments)
    logging.getLogger("py4j").setLevel(logging.ERROR)
    request = command.request
    source = KafkaTopics(command.request.source)
    try:
        check_access(
            request.kafka, read=[source.subscriptions, *([] if request.archive else [source.publishes])]
        )
        with SparkSession.builder.appName("sluicemq-replay").getOrCreate() as spark:
            log_spark_errors(spark)
            if command.checkpoint is not None:
                for name in sorted(run_replay(spark, request, command.checkpoint)):
                    sys.stdout.write(f"wrote to {name}\n")
            else:
                _explain(spark, command)
    except (RoutingError, ContractError, KafkaIOError, PySparkException) as error:
        sys.stderr.write(f"The replay has stopped: {Failure.of(error).summary}\n")
        return 1
    if command.explain != "-":
        sys.stdout.write(ENDED + "\n")
    return 0


def _explain(spark: SparkSession, command: Command) -> None:
    request = command.request
    topics = KafkaTopics(command.request.source)
    table: ChosenTable = choose_table(
        spark, request.kafka, topics, request.as_of, request.assumptions, request.is_part_enough
    )
    records = Replay(spark, request.kafka, topics, request.archive).messages(request.start, request.end)
    given = replayed(records, table.assumed, request.in_band)
    found = explain_clients(explain_targets(given, table.routes, table.shapes), table.subscriptions)
    if command.explain != "-":
        found.write.mode("error").parquet(str(command.explain))
        return
    for line in found.toJSON().toLocalIterator():
        sys.stdout.write(f"{line}\n")


def _rows(given: Sequence[str]) -> list[dict[str, Any]]:
    found: list[dict[str, Any]] = []
    for text in given:
        lines = read_text(Path(text[1:]), _MAX_FILE_BYTES).split("\n") if text.startswith("@") else [text]
        for line in filter(str.strip, lines):
            row = json.loads(line)
            if not isinstance(row, dict):
                raise ValueError(f'{line}: expected an object such as {{"client_id": "c", "filter": "a/+"}}')
            found.append(row)
    return found


if __name__ == "__main__":
    sys.exit(main())
