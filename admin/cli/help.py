"""Plain help pages, with commands and flags grouped by task."""

from collections.abc import Mapping
from typing import Any

import typer
from typer.core import TyperCommand, TyperGroup

from admin.cli.local_stack import database_hint

_FLAGS = {
    "Listeners": ("--listen", "--host", "--port", "--ws-port", "--admin"),
    "Components": (
        "--gateways",
        "--edges",
        "--coordinators",
        "--routers",
        "--spark-workers",
        "--integrations",
    ),
    "Routing": ("--hooks", "--rollover", "--batch-seconds", "--ordering-rule"),
    "Access rules": ("--publish", "--subscribe", "--no-publish", "--no-subscribe"),
    "Sizing": ("--devices", "-partitions", "-heap", "--replication-factor", "--max-packet-size"),
    "Storage": ("--data", "--store", "--spool", "--retention", "--disk-reserve"),
    "History": ("--archive", "--message-store", "--statistics"),
    "Kafka": ("--kafka", "--topic-"),
    "Logs": ("--log-",),
}
"""A flag is under the first heading that has a part of its name."""
_MOST_UNGROUPED = 12
_FLAG_COLUMN = 24

Rows = list[tuple[str, str]]


class Command(TyperCommand):
    """A command. Typer does not export the types of its context and formatter."""

    def format_options(self, ctx: Any, formatter: Any) -> None:
        """Write the arguments and flags."""
        sections: dict[str, Rows] = {title: [] for title in ("Arguments", "Options", *_FLAGS)}
        for parameter in self.get_params(ctx):
            if row := parameter.get_help_record(ctx):
                sections[self._heading(parameter.opts[0])].append(row)
        _write(formatter, sections)

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Accept `-h`. If `--database` is missing, also name that of a stack in this folder."""
        if ctx.ignore_unknown_options:  # as a short flag, it would also match within -Dhadoop.home=…
            args = ["--help" if word == "-h" else word for word in args]
        try:
            return super().parse_args(ctx, args)
        except typer.BadParameter as error:
            if error.param and error.param.name == "database" and not error.message:
                error.message = database_hint()
            raise

    def _heading(self, name: str) -> str:
        if not name.startswith("-"):
            return "Arguments"
        groups = _FLAGS.items() if len(self.params) > _MOST_UNGROUPED else ()
        return next((title for title, parts in groups if any(part in name for part in parts)), "Options")


class Group(TyperGroup):
    """A command with subcommands."""

    def heading(self, _name: str) -> str:
        """The heading that a subcommand is listed under."""
        return "Commands"

    def format_commands(self, ctx: Any, formatter: Any) -> None:  # noqa: ARG002 - Typer's signature
        """Write each subcommand's whole first sentence."""
        sections: dict[str, Rows] = {}
        for name, command in self.commands.items():
            if not command.hidden:
                sections.setdefault(self.heading(name), []).append((name, command.get_short_help_str(200)))
        _write(formatter, sections)


def use_plain_help(app: typer.Typer) -> None:
    """Apply these classes to the commands registered so far, and to their subcommands."""
    for command in app.registered_commands:
        command.cls = Command
    for group in app.registered_groups:
        group.cls = Group
        if group.typer_instance:
            use_plain_help(group.typer_instance)


def _write(formatter: Any, sections: Mapping[str, Rows]) -> None:
    for title, rows in sections.items():
        if rows:
            with formatter.section(title):
                formatter.write_dl(rows, col_max=_FLAG_COLUMN)
