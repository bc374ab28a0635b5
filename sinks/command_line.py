"""Command-line options shared by all sinks."""

import argparse

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.formats.errors import ContractError
from sluicemq.formats.message_topics import DEFAULT_PREFIX
from sluicemq.formats.patterns import TopicPattern
from sluicemq.kafka_io.arguments import add_kafka_options
from sluicemq.telemetry.settings import add_telemetry_options

AVAILABLE_NOW = "available-now"
"""The trigger that processes the available records, then exits."""


def sink_parser(program: str, description: str, interval_ms: int | None = None) -> argparse.ArgumentParser:
    """A parser with the common options. `interval_ms` is the default of `--interval-ms`; None omits that option."""
    parser = argparse.ArgumentParser(prog=program, description=description)
    add_kafka_options(parser)
    parser.add_argument(
        "--trigger",
        choices=("microbatch", AVAILABLE_NOW),
        default="microbatch",
        help="microbatch: run continuously; available-now: process the available records, then exit",
    )
    if interval_ms is not None:
        parser.add_argument(
            "--interval-ms", type=int, default=interval_ms, metavar="N", help="interval between batches"
        )
    parser.add_argument("--topic-prefix", default=DEFAULT_PREFIX, help="prefix of all Kafka topics")
    add_telemetry_options(parser)
    return parser


def add_topic_filter(parser: argparse.ArgumentParser, help: str, prefix: str = "") -> None:
    """Add the repeatable `--topic-filter`, with a prefix to its name."""
    parser.add_argument(
        f"--{prefix}topic-filter", action="append", type=_topic_filter, metavar="FILTER", help=help
    )


def add_archive_limits(parser: argparse.ArgumentParser, prefix: str = "") -> None:
    """Add the archive's `--topic-filter` and `--keep-days`, with a prefix to their names."""
    help = "archive only messages that match an MQTT filter; repeatable; default: all, including $SYS"
    add_topic_filter(parser, help, prefix)
    parser.add_argument(
        f"--{prefix}keep-days",
        type=_days,
        metavar="N",
        help="days after which archived messages are deleted; default: never",
    )


def _topic_filter(text: str) -> str:
    try:
        return TopicPattern.parse(text).filter
    except ContractError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def _days(text: str) -> int:
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError("must be a whole number of at least 1; omit it to keep everything")
    return int(text)


def check_positive(
    parser: argparse.ArgumentParser, given: argparse.Namespace, *names: str, lowest: int = 1
) -> None:
    """Exit with a usage error if any named option is below `lowest`."""
    for name in names:
        if getattr(given, name) < lowest:
            parser.error(f"--{name.replace('_', '-')} must be at least {lowest}")


def named_topics(parser: argparse.ArgumentParser, given: argparse.Namespace) -> KafkaTopics:
    """The Kafka topics for `--topic-prefix`; exits with a usage error if it is invalid."""
    try:
        return KafkaTopics(given.topic_prefix)
    except ContractError as error:
        parser.error(str(error))
