"""The metrics and logging options of long-running commands."""

from typing import Annotated

import typer

from admin.errors import UsageError
from sluicemq.telemetry.logs import LEVELS
from sluicemq.telemetry.settings import (
    FORMAT_VARIABLE,
    LEVEL_VARIABLE,
    LISTEN_HELP,
    LISTEN_VARIABLE,
    TelemetrySettings,
    telemetry_settings,
)

ListenMetrics = Annotated[
    str | None,
    typer.Option("--listen-metrics", envvar=LISTEN_VARIABLE, help=LISTEN_HELP, show_default="none"),
]
LogFormatName = Annotated[
    str,
    typer.Option("--log-format", envvar=FORMAT_VARIABLE, help="Log format: text or json."),
]
LogLevelName = Annotated[
    str,
    typer.Option("--log-level", envvar=LEVEL_VARIABLE, help=f"Minimum log level: {', '.join(LEVELS)}."),
]


def read_telemetry(listen: str | None, log_format: str, log_level: str) -> TelemetrySettings:
    """Parse the options; raises UsageError if one is invalid."""
    try:
        return telemetry_settings(
            {"listen_metrics": listen, "log_format": log_format, "log_level": log_level}
        )
    except ValueError as error:
        raise UsageError(f"{error}.".replace("..", ".")) from None
