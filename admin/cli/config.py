"""`sluicemq config show`: the effective settings and where each comes from."""

import json
from collections.abc import Collection, Iterator
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Annotated, Any

import typer
from rich.table import Column, Table

from admin.cli.config_option import table_flags
from admin.cli.console import out
from admin.cli.kafka_options import load_connection, topic_names
from admin.cli.telemetry import read_telemetry
from sluicemq.configuration.sources import (
    FILE_HELP,
    FILE_VARIABLE,
    Source,
    environment,
    file_table,
    select_file,
)
lazy from edge.gateway.errors import CertificateFilesError
lazy from edge.gateway.settings.config import GatewayConfig
lazy from sluicemq.configuration.catalog import COMMAND_TABLES, JOB_TABLES, SETTINGS
lazy from sluicemq.configuration.errors import ConfigurationError
lazy from sluicemq.configuration.masking import masked
lazy from sluicemq.configuration.model import upper_case_environment
lazy from sluicemq.configuration.named_files import check_named_files
lazy from sluicemq.configuration.startup import flag_variable, reject_fatal, warn_unknown
lazy from sluicemq.configuration.tbmq_names import FLAG_VARIABLES, alias_in_use
lazy from sluicemq.configuration.unknown_names import unknown_names
lazy from sluicemq.identity.settings import OrderSettings

app = typer.Typer(help="Inspect the settings.", no_args_is_help=True)


@dataclass(frozen=True)
class _Row:
    key: str
    variable: str | None
    value: Any
    source: Source


@app.command()
def show(
    context: typer.Context,
    config: Annotated[Path | None, typer.Option(envvar=FILE_VARIABLE, metavar="FILE", help=FILE_HELP)] = None,
    changed: Annotated[bool, typer.Option("--changed", help="Leave out the defaults.")] = False,
    as_json: Annotated[bool, typer.Option("--json", help="Print JSON.")] = False,
) -> None:
    """Print each setting's effective value and its source, with secrets masked.

    It connects to nothing. The exit status is 2 if a security setting is misspelt, a gateway setting is invalid, or
    a file that a setting names cannot be read.
    """
    select_file(config)
    unknown = unknown_names(table_flags(context, COMMAND_TABLES))
    rows = [
        row
        for row in _rows({unknown_name.name for unknown_name in unknown})
        if not changed or row.source is not Source.DEFAULT
    ]
    if as_json:
        typer.echo(json.dumps([asdict(row) for row in rows], default=str))
    else:
        headers = ("Setting", "Value", "Source", "Variable")
        table = Table(*(Column(header, overflow="fold") for header in headers), box=None, pad_edge=False)
        for row in rows:
            table.add_row(row.key, _text(row.value), row.source.value, row.variable)
        out.print(table)
    warn_unknown(unknown_name for unknown_name in unknown if not unknown_name.is_fatal)
    reject_fatal(unknown)
    check_named_files()
    _validate()


def _rows(unknown: Collection[str]) -> Iterator[_Row]:
    variables = upper_case_environment()
    for setting in SETTINGS.values():
        value, source = setting.lookup(variables)
        variable = alias_in_use(setting.variable, environment()) or setting.variable
        yield _Row(setting.key, variable, masked(value, is_secret=setting.is_secret), source)
    for key, variable in FLAG_VARIABLES.items():
        if value := flag_variable(key):
            yield _Row(key, variable, value, Source.ENVIRONMENT)
    for table in (*COMMAND_TABLES, *JOB_TABLES):
        for name, value in masked(file_table(table)).items():
            if (key := f"{table}.{name}") not in unknown and not flag_variable(key):
                yield _Row(key, None, value, Source.FILE)


def _text(value: Any) -> str:
    if value is None:
        return "-"
    return (
        str(value) if value and isinstance(value, str) else json.dumps(value, default=str, ensure_ascii=False)
    )


def _validate() -> None:
    usually_flags = {"node", "kafka"} - GatewayConfig.configured().keys()
    gateway = GatewayConfig.load(**dict.fromkeys(usually_flags, "unset"))
    read_telemetry(None, gateway.log_format or "text", gateway.log_level or "info")
    OrderSettings.load()
    topic_names(gateway.topic_prefix)
    if gateway.kafka_config:
        load_connection(gateway.kafka, gateway.kafka_config)
    try:
        gateway.load_certificates()
    except CertificateFilesError as error:
        raise ConfigurationError(str(error)) from None
