"""Writes the changes that a command makes (`identity.changes`) to the audit trail, in the identity database."""

import functools
import getpass
import inspect
import os
import socket
from collections.abc import Callable, Mapping
from contextlib import ExitStack, closing
from typing import Annotated, Any

import typer

from admin.cli.console import notify
from admin.errors import AdminError
lazy from admin.cli.identity_database import audit_days, dry_run_database, open_or_create, plain_errors
lazy from sluicemq.configuration.errors import ConfigurationError
lazy from sluicemq.identity.audit import CLI, AuditTrail
lazy from sluicemq.identity.changes import Recorder, recording

UNAUDITED = {
    "admin", "coordinator", "demo", "gateway", "integrate", "notebooks", "submit", "up",
    "acl check", "acl list", "audit list", "blocked list", "cluster show", "config show", "credentials list",
    "credentials show", "hooks check", "messages", "share list", "topics acls", "topics check", "topics describe",
    "unauthorized list", "users list", "dead-letters list", "dead-letters show", "explain", "tenants list",
}  # fmt: skip
"""The commands that run a component or only read. A backup, an export and a trace reveal enough to be audited."""

_AuditDatabase = Annotated[
    str | None,
    typer.Option(
        "--database",
        envvar="SLUICEMQ_DATABASE",
        help="The identity database, whose audit trail records the change.",
        show_default=False,
    ),
]


def add_auditing(app: typer.Typer, group: str = "") -> None:
    """Wrap the audited commands that are registered so far, and give `--database` to those without it."""
    for command in app.registered_commands:
        if callback := command.callback:
            name = command.name or callback.__name__.replace("_", "-")
            action = f"{group} {name}".strip()
            if action not in UNAUDITED and not hasattr(callback, "__signature__"):  # not wrapped yet
                command.callback = _audited(callback, action)
    for child in app.registered_groups:
        if child.typer_instance:
            add_auditing(child.typer_instance, str(child.name))


def _audited(command: Callable[..., Any], action: str) -> Callable[..., Any]:
    signature = inspect.signature(command, eval_str=True)
    parameters = dict(signature.parameters)

    @functools.wraps(command)
    def audited(**options: Any) -> None:
        url = options["database"] if "database" in parameters else options.pop("database")
        # Several clusters may share one identity database.
        cluster = {name: options[name] for name in ("kafka", "topic_prefix") if options.get(name)}
        with ExitStack() as stack:
            if url and options.get("dry_run") and "database" in parameters:
                options["database"] = stack.enter_context(dry_run_database(url))
            if url:
                stack.enter_context(recording(_recorder(url, action, cluster, stack)))
            command(**options)

    added = inspect.Parameter(
        "database", inspect.Parameter.KEYWORD_ONLY, default=None, annotation=_AuditDatabase
    )
    listed = [*parameters.values(), *([] if "database" in parameters else [added])]
    audited.__signature__ = signature.replace(parameters=listed)  # type: ignore[attr-defined]
    return audited


def _recorder(url: str, action: str, cluster: Mapping[str, object], stack: ExitStack) -> Recorder:
    """The database is opened for the first entry, and closed with the stack."""

    @functools.cache
    def trail() -> AuditTrail:
        return AuditTrail(stack.enter_context(closing(open_or_create(url))), audit_days())

    def record(summary: str, details: Mapping[str, object]) -> None:
        try:
            with plain_errors():
                trail().record(_user(), CLI, socket.gethostname(), action, {**details, **cluster}, summary)
        except (AdminError, ConfigurationError) as error:
            notify(f"Warning: the command has taken effect, but the audit trail lacks it: {error}")

    return record


def _user() -> str:
    try:
        user = getpass.getuser()
    except KeyError, OSError:  # a container's user may have no name
        user = f"uid {os.getuid()}"
    return f"{invoker} as {user}" if (invoker := os.environ.get("SUDO_USER")) else user
