"""Describes the Typer commands and the Spark jobs' argparse parsers in one form."""

import argparse
import inspect
from collections.abc import Iterator
from contextlib import suppress
from enum import Enum
from runpy import run_path
from typing import Any, NamedTuple, get_args, get_type_hints
from unittest.mock import patch

from admin.stack.submission import Job
from tools.reference.markdown import literal


class Option(NamedTuple):
    """An option or argument, as Markdown."""

    usage: str
    default: str
    description: str


class Command(NamedTuple):
    """A command, a group of commands, or a job."""

    name: str
    description: str
    options: list[Option]


def subcommands(group: Any, prefix: str) -> Iterator[Command]:
    """The visible commands below a Typer group, depth first. Typer does not export their base types."""
    for name, command in sorted(getattr(group, "commands", {}).items()):
        if not command.hidden:
            hints = get_type_hints(inspect.unwrap(command.callback)) if command.callback else {}
            options = [
                _typer_option(each, hints.get(each.name)) for each in command.params if not each.hidden
            ]
            yield Command(f"{prefix} {name}", inspect.cleandoc(command.help or ""), options)
            yield from subcommands(command, f"{prefix} {name}")


def job_command(job: Job) -> Command:
    """Describe a job by the parser that answers its `--help`. This starts no JVM."""
    with (
        patch.object(argparse.ArgumentParser, "print_help", autospec=True) as print_help,
        suppress(SystemExit),
    ):
        run_path(str(job.file))["main"](["--help"])
    parser = print_help.call_args.args[0]
    options = [
        _job_option(action)
        for action in parser._actions
        if argparse.SUPPRESS not in (action.default, action.help)
    ]
    return Command(f"sluicemq submit {job}", parser.description, options)


def _choices(hint: object) -> list[str]:
    """The values of an enum or `Literal`. Typer's own attribute for them differs between its versions."""
    if isinstance(hint, type) and issubclass(hint, Enum):
        return [member.value for member in hint]
    return (
        [hint] if isinstance(hint, str) else [choice for part in get_args(hint) for choice in _choices(part)]
    )


def _typer_option(parameter: Any, hint: object) -> Option:
    choices = "|".join(_choices(hint))
    if parameter.param_type_name == "argument":
        usage = (choices or parameter.metavar or parameter.name.upper()) + (
            "..." if parameter.nargs < 0 else ""
        )
    else:
        usage = ", ".join([*parameter.opts, *parameter.secondary_opts])
        if not parameter.is_flag:
            usage += f" {choices or parameter.metavar or 'VALUE'}"
    if parameter.required:
        default = "required"
    elif isinstance(parameter.show_default, str):
        default = parameter.show_default
    else:
        default = (
            literal(parameter.default) if parameter.show_default and parameter.default is not False else ""
        )
    return Option(literal(usage), default, parameter.help or "")


def _job_option(action: argparse.Action) -> Option:
    usage = ", ".join(action.option_strings)
    if action.nargs != 0:
        usage += f" {'|'.join(map(str, action.choices or ())) or action.metavar or 'VALUE'}"
    default = "required" if action.required else literal(action.default)
    return Option(literal(usage), default, (action.help or "") % vars(action))
