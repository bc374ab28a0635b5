"""Text and JSON formats for the standard library's logging.

A JSON line has `time`, `level`, `logger`, `message`, the process's identity (`part`, `node`), and any `extra` fields,
such as `client` or `message_id` (`<partition>:<offset>` in `tbmq.msg.all`). Never log payloads, passwords or tokens.
Both formats escape control characters, so callers may log client ids and topics as they are.
"""

import json
import logging
import sys
from datetime import UTC, datetime
from enum import StrEnum
from typing import Any

from pythonjsonlogger.json import JsonFormatter

from sluicemq.telemetry.escaping import printable

TEXT_FORMAT = "%(asctime)s %(levelname)s %(name)s %(message)s"
LEVELS = ("debug", "info", "warning", "error")
_VERBOSE_LIBRARIES = ("alembic", "kafka", "py4j")
"""At INFO, these log every connection or check."""


class LogFormat(StrEnum):
    """The format of log lines."""

    TEXT = "text"
    JSON = "json"


class _TextLine(logging.Formatter):
    def formatMessage(self, record: logging.LogRecord) -> str:  # noqa: N802
        return printable(super().formatMessage(record))

    def format(self, record: logging.LogRecord) -> str:
        # A traceback is indented, so that text in an exception cannot pass for a log record.
        return "\n  ".join(map(printable, super().format(record).split("\n")))


class _JsonLine(JsonFormatter):
    def format(self, record: logging.LogRecord) -> str:
        return printable(super().format(record), json.dumps)  # JSON itself escapes only U+0000 to U+001F

    def add_fields(
        self, log_data: dict[str, Any], record: logging.LogRecord, message_dict: dict[str, Any]
    ) -> None:
        super().add_fields(log_data, record, message_dict)
        at = datetime.fromtimestamp(record.created, UTC).isoformat(timespec="milliseconds")
        first = {"time": at, "level": record.levelname.lower(), "logger": record.name}
        rest = {name: value for name, value in log_data.items() if name not in first}
        log_data.clear()
        log_data.update(first | rest)


def formatter(format: LogFormat, **about: str) -> logging.Formatter:
    """Create a formatter; `about` holds the fields of every JSON line, such as `part` and `node`."""
    if format is LogFormat.TEXT:
        return _TextLine(TEXT_FORMAT)
    return _JsonLine("%(message)s", static_fields=dict(about), json_ensure_ascii=False)


def configure_logs(format: LogFormat, level: str, **about: str) -> None:
    """Send all logging to standard error.

    Args:
        format: Text or JSON.
        level: The minimum level, one of `LEVELS`.
        about: As for `formatter`.
    """
    handler = logging.StreamHandler(sys.stderr)
    handler.setFormatter(formatter(format, **about))
    handler.setLevel(level.upper())  # the root logger's level does not apply to a logger that has its own
    if handler.level > logging.DEBUG:
        handler.addFilter(_is_for_operators)
    logging.basicConfig(level=level.upper(), handlers=[handler], force=True)


def _is_for_operators(record: logging.LogRecord) -> bool:
    return record.levelno >= logging.WARNING or record.name.partition(".")[0] not in _VERBOSE_LIBRARIES
