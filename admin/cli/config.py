"""`sluicemq config show`: the effective settings and where each comes from."""

from __future__ import annotations

import json
from collections.abc import Collection, Iterator
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Annotated, Any

import typer
from rich.table import Column, Table

from admin.cli.config_option import table_flags
from admin.cli.console import out
from admin.cli.telemetry import read_telemetry
from configuration.catalog import COMMAND_TABLES, JOB_TABLES, SETTINGS
from configuration.masking import masked
from configuration.model import Source, upper_case_environment
from configuration.sources import FILE_HELP, FILE_VARIABLE, file_table, select_file
from configuration.startup import reject_fatal, warn_unknown
from configuration.unknown_names import unknown_names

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

    It connects to nothing. The exit status is 2 if a security setting is misspelt or a gateway setting is invalid.
    """
    select_file(config)
    unknown = unknown_names(table_flags(context))
    rows = [
        row for row in _rows({one.name for one in unknown}) if not changed or row.source is not Source.DEFAULT
    ]
    if as_json:
        typer.echo(json.dumps([asdict(row) for row in rows], default=str))
    else:
        headers = ("Setting", "Value", "Source", "Variable")
        table = Table(*(Column(header, overflow="fold") for header in headers), box=None, pad_edge=False)
        for row in rows:
            table.add_row(row.key, _text(row.value), row.source.value, row.variable)
        out.print(table)
    warn_unknown(one for one in unknown if not one.is_fatal)
    reject_fatal(unknown)
    _validate()


def _rows(unknown: Collection[str]) -> Iterator[_Row]:
    variables = upper_case_environment()
    for setting in SETTINGS.values():
        value, source = setting.lookup(variables)
        yield _Row(setting.key, setting.variable, masked(value, is_secret=setting.is_secret), source)
    for table in (*COMMAND_TABLES, *JOB_TABLES):
        for name, value in masked(file_table(table)).items():
            if (key := f"{table}.{name}") not in unknown:
                yield _Row(key, None, value, Source.FILE)


def _text(value: Any) -> str:
    if value is None:
        return "-"
    return (
        str(value) if value and isinstance(value, str) else json.dumps(value, default=str, ensure_ascii=False)
    )


def _validate() -> None:
    from edge.gateway.settings.config import GatewayConfig  # Other commands must not wait for these imports.
    from identity.settings import OrderSettings

    usually_flags = {"node", "kafka"} - GatewayConfig.configured().keys()
    gateway = GatewayConfig.load(**dict.fromkeys(usually_flags, "unset"))
    read_telemetry(None, gateway.log_format or "text", gateway.log_level or "info")
    OrderSettings.load()
