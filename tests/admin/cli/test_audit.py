"""The audit trail of the command line."""

import getpass
import json

import typer

from admin.cli.auditing import CHANGING
from admin.cli.main import app

READING = {
    "acl list", "acl check", "audit list", "blocked list", "cluster show", "credentials list", "credentials show",
    "share list", "topics acls", "topics check", "topics describe", "unauthorized list", "users list",
    "messages",
}  # fmt: skip
WITHOUT_A_CLUSTER_CHANGE = {
    "up",
    "demo",
    "notebooks",
    "gateway",
    "coordinator",
    "admin",
    "submit",
    "integrate",
    "hooks",
    "config",
}


def test_every_command_is_known_to_change_something_or_not():
    root, found = typer.main.get_command(app), set()
    context = typer.Context(root)
    for name in set(root.list_commands(context)) - WITHOUT_A_CLUSTER_CHANGE:
        children = getattr(root.get_command(context, name), "commands", None)
        found |= {f"{name} {child}" for child in children} if children else {name}
    assert found - READING == {
        f"{group} {name}".strip() for group, names in CHANGING.items() for name in names
    }


def test_changes_are_listed_as_text_and_without_secrets(sluicemq):
    reason = "[red]x\x1b[2J"
    sluicemq.works("credentials add lamp --username lamp --password-stdin", stdin="never-to-be-shown\n")
    sluicemq.works("credentials list")
    sluicemq.works("blocked add lamp --reason", reason)
    sluicemq.fails("credentials remove nobody", status=1)

    listed = [json.loads(line) for line in sluicemq.works("audit list --json").out.splitlines()]
    assert [(one["action"], one["source"]) for one in listed] == [
        ("blocked add", "cli"),
        ("credentials add", "cli"),
    ]
    assert listed[0]["user"].endswith(getpass.getuser())
    assert listed[0]["details"]["reason"] == reason
    assert "lamp" in listed[1]["details"].values()
    shown = sluicemq.works("audit list").out
    assert "[red]" in shown
    assert "\x1b" not in shown
    assert "never-to-be-shown" not in shown + json.dumps(listed)
