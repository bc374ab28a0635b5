"""The table of subcommands. Each is imported when it is used: all together would add 20 MiB to an edge."""

from collections import UserDict
from functools import cache
from importlib import import_module
from typing import Any

import typer

from admin.cli.auditing import add_auditing
from admin.cli.config_option import add_config_option
from admin.cli.help import Group, use_plain_help

_BY_TASK = {
    "Run on this machine": {
        "up": "up:up",
        "demo": "demo:demo",
        "notebooks": "notebooks:notebooks",
    },
    "Run a component": {
        "gateway": "gateway:gateway",
        "coordinator": "coordinator:coordinator",
        "submit": "submit:submit",
        "integrate": "integrate:integrate",
        "admin": "administration:administration",
    },
    "Observe": {
        "status": "status:status",
        "explain": "explain:explain",
        "trace": "trace:trace",
        "messages": "messages:messages",
        "dead-letters": "dead_letters:app",
    },
    "Manage the cluster": {
        "topics": "topics:app",
        "cluster": "cluster:app",
        "nodes": "nodes:app",
        "share": "share:app",
        "hooks": "hooks:app",
        "config": "config:app",
        "backup": "backup:backup",
        "restore": "backup:restore",
    },
    "Control access": {
        "credentials": "credentials:app",
        "tenants": "tenants:app",
        "acl": "acl:app",
        "sessions": "sessions:app",
        "blocked": "blocked:app",
        "unauthorized": "unauthorized:app",
        "users": "users:app",
        "audit": "audit:app",
    },
}
_COMMANDS = {name: place for commands in _BY_TASK.values() for name, place in commands.items()}
"""By name, a module of this package and its function or Typer app."""


class Commands(Group):
    """The top-level command group."""

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self.commands = _LazyCommands(dict.fromkeys(_COMMANDS))

    def heading(self, name: str) -> str:
        """The command's task."""
        return next(task for task, commands in _BY_TASK.items() if name in commands)


class _LazyCommands(UserDict[str, Any]):
    def __getitem__(self, name: str) -> Any:
        return _load(name)


@cache
def _load(name: str) -> Any:
    module_name, _, attribute = _COMMANDS[name].partition(":")
    module = import_module(f"admin.cli.{module_name}")
    command = getattr(module, attribute)
    parent = typer.Typer(rich_markup_mode=None)
    if isinstance(command, typer.Typer):
        parent.add_typer(command, name=name)
    elif name == "submit":  # passes unknown options on
        parent.command(name, context_settings=module.CONTEXT_SETTINGS, add_help_option=False)(command)
    else:
        parent.command(name)(command)
    use_plain_help(parent)
    add_auditing(parent)
    add_config_option(parent, except_for=("submit", "config"))  # These two read the option themselves.
    return typer.main.get_group(parent).commands[name]
