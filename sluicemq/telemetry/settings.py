"""The metrics and logging flags that every component has."""

import argparse
from collections.abc import Mapping
from dataclasses import dataclass

from sluicemq.telemetry.addresses import Address, parse_listen
from sluicemq.telemetry.logs import LEVELS, LogFormat

LISTEN_VARIABLE = "SLUICEMQ_METRICS_LISTEN"
FORMAT_VARIABLE = "SLUICEMQ_LOG_FORMAT"
LEVEL_VARIABLE = "SLUICEMQ_LOG_LEVEL"
LISTEN_HELP = "Listen address for /metrics and /health (unauthenticated)."


@dataclass(frozen=True)
class TelemetrySettings:
    """Where a component serves metrics, and how it logs."""

    listen: Address | None = None
    """The listen address for metrics and health; None disables them."""
    log_format: LogFormat = LogFormat.TEXT
    log_level: str = "info"


def add_telemetry_options(parser: argparse.ArgumentParser) -> None:
    """Add the flags to a Spark job's parser."""
    parser.add_argument("--listen-metrics", metavar="HOST:PORT", help=f"{LISTEN_HELP} Or {LISTEN_VARIABLE}")
    parser.add_argument(
        "--log-format", default=LogFormat.TEXT.value, help=f"text or json; or {FORMAT_VARIABLE}"
    )
    parser.add_argument("--log-level", default="info", help=f"{', '.join(LEVELS)}; or {LEVEL_VARIABLE}")


def parsed_telemetry(parser: argparse.ArgumentParser, given: argparse.Namespace) -> TelemetrySettings:
    """The settings from those flags. Exits with a usage error if one is invalid."""
    try:
        return telemetry_settings(vars(given))
    except ValueError as error:
        parser.error(str(error))


def telemetry_settings(given: Mapping[str, str | None]) -> TelemetrySettings:
    """Read `listen_metrics`, `log_format` and `log_level`.

    Raises:
        ValueError: A value is invalid.
    """
    listen = given["listen_metrics"]
    return TelemetrySettings(
        None if not listen else parse_listen(listen),
        parse_format(given["log_format"] or ""),
        parse_level(given["log_level"] or ""),
    )


def parse_format(text: str) -> LogFormat:
    """Parse a log format.

    Raises:
        ValueError: The name is unknown.
    """
    try:
        return LogFormat(text.lower())
    except ValueError:
        raise ValueError(f"log format {text!r}: write text or json") from None


def parse_level(text: str) -> str:
    """Parse a log level.

    Raises:
        ValueError: The name is unknown.
    """
    if text.lower() not in LEVELS:
        raise ValueError(f"log level {text!r}: write one of {', '.join(LEVELS)}")
    return text.lower()
