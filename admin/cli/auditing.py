"""Records the commands that change something in the audit trail, which is in the identity database."""

from __future__ import annotations

import functools
import getpass
import inspect
import os
import re
import socket
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from typing import Annotated, Any

import typer

from admin.cli.console import notify
from admin.errors import AdminError

CHANGING = {
    "acl": ("add", "everything", "import", "nothing", "remove"),
    "blocked": ("add", "import", "remove", "tidy"),
    "cluster": ("set",),
    "credentials": (
        "add",
        "add-scram",
        "add-x509",
        "export",
        "import",
        "import-mosquitto",
        "password",
        "remove",
    ),
    "nodes": ("drain", "remove"),
    "share": ("create", "mend", "reconcile", "remove"),
    "topics": ("create", "repair"),
    "unauthorized": ("clear", "remove"),
    "users": ("add", "password", "remove", "role"),
    "": ("backup", "restore", "status", "trace"),
}
"""By group. A backup, an export and a trace change nothing, but reveal secrets or messages."""

_HIDDEN = re.compile(r"password|secret|hash|token|^database$|^config$")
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
    """Wrap the changing commands that are registered so far, and give `--database` to those without it."""
    for command in app.registered_commands:
        if callback := command.callback:
            name = command.name or callback.__name__.replace("_", "-")
            if name in CHANGING.get(group, ()) and not hasattr(callback, "__signature__"):  # not wrapped yet
                command.callback = _audited(callback, f"{group} {name}".strip())
    for child in app.registered_groups:
        if child.typer_instance:
            add_auditing(child.typer_instance, str(child.name))


def _audited(command: Callable[..., Any], action: str) -> Callable[..., Any]:
    signature = inspect.signature(command, eval_str=True)
    parameters = dict(signature.parameters)

    @functools.wraps(command)
    def audited(**options: Any) -> None:
        url = options["database"] if "database" in parameters else options.pop("database")
        details = {
            name: value
            for name, value in options.items()
            if value not in (None, parameters[name].default) and (value is True or not _HIDDEN.search(name))
        }
        if options.get("dry_run") or (
            action == "status" and not any(name.startswith("forget_") for name in details)
        ):
            command(**options)
            return
        with ExitStack() as recording:
            recording.callback(_record, url, action, details)
            try:
                command(**options)
            except (typer.Exit, KeyboardInterrupt) as ended:  # such as an import of which some rows failed
                details["exit_status"] = getattr(ended, "exit_code", 130)
                raise
            except BaseException:
                recording.pop_all()
                raise

    added = inspect.Parameter(
        "database", inspect.Parameter.KEYWORD_ONLY, default=None, annotation=_AuditDatabase
    )
    listed = [*parameters.values(), *([] if "database" in parameters else [added])]
    audited.__signature__ = signature.replace(parameters=listed)  # type: ignore[attr-defined]
    return audited


def _record(url: str | None, action: str, details: Mapping[str, Any]) -> None:
    if not url:
        return
    from admin.cli.identity_database import identity_database
    from identity.audit import CLI

    try:
        with identity_database(url) as stored:
            stored.audit.record(_user(), CLI, socket.gethostname(), action, details)
    except AdminError as error:
        notify(f"Warning: the command has taken effect, but the audit trail lacks it: {error}")


def _user() -> str:
    try:
        user = getpass.getuser()
    except (KeyError, OSError):  # a container's user may have no name
        user = f"uid {os.getuid()}"
    return f"{invoker} as {user}" if (invoker := os.environ.get("SUDO_USER")) else user
