"""The `sluicemq` command and its sub-commands."""

import sys
from importlib.metadata import version as installed_version
from typing import Annotated

import typer

from admin.cli.commands import Commands
from admin.cli.console import notify, out
from admin.errors import AdminError, UsageError
from sluicemq.telemetry.background import exiting_on_failure
lazy from sluicemq.configuration.errors import ConfigurationError
lazy from sluicemq.kafka_config.errors import KafkaConfigError, KafkaIOError

app = typer.Typer(
    name="sluicemq",
    cls=Commands,
    help="SluiceMQ, a distributed MQTT broker whose router is a Spark Structured Streaming job over Kafka.",
    no_args_is_help=True,
    add_completion=False,
    rich_markup_mode=None,
    context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 120},
    # Tracebacks are for bugs; errors that a user can fix are AdminErrors.
    pretty_exceptions_enable=False,
)


def _show_version(wanted: bool) -> None:
    if wanted:
        out.print(f"SluiceMQ {installed_version('sluicemq')}")
        raise typer.Exit


@app.callback()
def options(
    version: Annotated[
        bool,
        typer.Option("--version", help="Show the version and exit.", callback=_show_version, is_eager=True),
    ] = False,
) -> None:
    """Declare the global options."""


@exiting_on_failure("command")
def main() -> None:
    """Run the command; exit with 0, 1 (failure) or 2 (usage error)."""
    try:
        app()
    except AdminError as error:
        notify(f"sluicemq: {error}")
        sys.exit(error.exit_status)
    except ConfigurationError as error:
        notify(f"sluicemq: {error}")
        sys.exit(UsageError.exit_status)
    except KafkaIOError as error:
        notify(f"sluicemq: {error}")
        sys.exit(UsageError.exit_status if isinstance(error, KafkaConfigError) else AdminError.exit_status)
