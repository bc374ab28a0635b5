"""Gives every command `--config`, and its flags their defaults from the environment and that file."""

import functools
import inspect
from collections.abc import Callable, Collection
from pathlib import Path
from typing import Annotated, Any

import typer

from sluicemq.configuration.sources import FILE_HELP, FILE_VARIABLE
lazy from sluicemq.configuration import startup
lazy from sluicemq.configuration.catalog import COMMAND_TABLES, SETTINGS


def add_config_option(app: typer.Typer, *, except_for: Collection[str] = ()) -> None:
    """Add the option to the commands registered so far, and to their subcommands."""
    for command in app.registered_commands:
        if command.callback and command.name not in except_for:
            command.callback = _with_config(command.callback)
    for group in app.registered_groups:
        if group.typer_instance and group.name not in except_for:
            add_config_option(group.typer_instance)


def table_flags(context: typer.Context, names: Collection[str]) -> dict[str, set[str]]:
    """The valid keys of each table that belongs to a command: its flags that are not shared settings."""
    commands = getattr(context.find_root().command, "commands", {})
    tables = {
        name: {
            parameter.name
            for command in getattr(commands[name], "commands", {name: commands[name]}).values()
            for parameter in command.params
            if str(parameter.envvar) not in SETTINGS
        }
        - {*startup.SHARED_FLAGS, "config"}
        for name in COMMAND_TABLES
        if name in names and name in commands
    }
    # The shared `kafka` never makes `up` start a second router on a cluster; its own does.
    tables.get("up", set()).add("kafka")
    return tables


def _apply(context: typer.Context, file: Path | None) -> None:
    """Runs before the other flags are read."""
    top = context.parent if context.parent and context.parent.parent else context
    table = top.info_name or ""
    tables = table_flags(context, [table])
    unknown = startup.load_configuration(file, tables)
    log_format = startup.configured_text("SLUICEMQ_LOG_FORMAT")
    startup.warn_unknown(unknown, log_format)
    defaults: dict[str, Any] = {}
    for parameter in context.command.params:
        name = parameter.name or ""
        variable = str(parameter.envvar)
        if variable in SETTINGS:
            # A function, which --help does not print: a URL may have a password.
            if (value := startup.configured_text(variable)) is not None:
                defaults[name] = lambda value=value: value
        elif name in tables.get(table, ()) and (
            values := startup.configured_flag(table, name, repeatable=parameter.multiple)
        ):
            defaults[name] = values if parameter.multiple else values[0]
    context.default_map = defaults


_ConfigFile = Annotated[
    Path | None,
    typer.Option(
        "--config", envvar=FILE_VARIABLE, metavar="FILE", help=FILE_HELP, is_eager=True, callback=_apply
    ),
]


def _with_config(command: Callable[..., Any]) -> Callable[..., Any]:
    if "config" in inspect.signature(command).parameters:
        return command  # its group was loaded before

    @functools.wraps(command)
    def configured(**options: Any) -> Any:
        del options["config"]
        return command(**options)

    signature = inspect.signature(command, eval_str=True)
    option = inspect.Parameter("config", inspect.Parameter.KEYWORD_ONLY, default=None, annotation=_ConfigFile)
    configured.__signature__ = signature.replace(parameters=[*signature.parameters.values(), option])  # type: ignore[attr-defined]
    return configured
