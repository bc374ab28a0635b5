"""Browser tests of the forms that could widen a login, or block another tenant's client."""

import pytest
from playwright.sync_api import expect

from sluicemq.identity.answers import Rules
from sluicemq.identity.blocked import BlockedClients
from sluicemq.identity.credentials import X509Credentials
from sluicemq.identity.roles import UserRole
from sluicemq.identity.stored_credentials import StoredCredentials
from sluicemq.identity.unauthorized import Unauthorized, UnauthorizedClients
from tools.browser import TIMEOUT_MS

pytestmark = [pytest.mark.system, pytest.mark.timeout(600)]
expect.set_options(timeout=TIMEOUT_MS)


def test_an_open_form_does_not_undo_a_newer_change(visit, console):
    stored = StoredCredentials(console.database)
    stored.add(X509Credentials(name="door", common_name="door"))
    visitor = visit(UserRole.OPERATOR, "/credentials")
    visitor.button("Change: door").click()
    form = visitor.dialog()
    expect(form).to_be_visible()
    stored.confine("door", "acme", None)
    [newer] = stored.change_rules({"door": lambda _: Rules(("(?filter)up/#",), ())}).values()
    form.get_by_role("button", name="Save").click()
    expect(form.get_by_role("alert")).to_contain_text("Somebody has changed")
    assert stored.get("door") == newer

    visitor.go("/credentials")
    visitor.button("Change: door").click()
    form.get_by_label("Mount point").fill("")
    form.get_by_role("checkbox", name="Sees all tenants").click()
    form.get_by_label("Existing rules").click()
    visitor.page.get_by_role("option", name="Translate them").click()
    form.get_by_role("button", name="Save").click()
    expect(visitor.row("acme/up/#")).to_contain_text("all tenants")


def test_block_on_a_failed_login_concerns_only_its_tenant(visit, console):
    client_ids = "$tenant:acme:sensor-1", "sensor-2"
    now_ms = console.database.now_ms()
    UnauthorizedClients(console.database).record(
        Unauthorized(name, "", None, "why", now_ms) for name in client_ids
    )
    visitor = visit(UserRole.OPERATOR, "/unauthorized")
    for client_id in client_ids:
        visitor.button(f"Block: {client_id}").click()
        visitor.dialog().get_by_role("button", name="Block").click()
        expect(visitor.dialog()).to_be_hidden()
    blocked = BlockedClients(console.database)
    assert [(block.value, block.mount_point) for block in blocked.list()] == [
        ("sensor-1", "acme"),
        ("sensor-2", ""),
    ]
    visitor.go("/blocked")
    visitor.button("Unblock: sensor-2").click()
    visitor.dialog().get_by_role("button", name="Unblock").click()
    expect(visitor.row("sensor-2")).to_be_hidden()
    expect(visitor.row("sensor-1")).to_contain_text("The tenant acme")
