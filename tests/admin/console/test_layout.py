"""Every console page is complete, labelled and fits its width."""

import pytest
from playwright.sync_api import expect

from admin.console.navigation import MENU
from sluicemq.identity.block_list import Block, Subject
from sluicemq.identity.blocked import BlockedClients
from sluicemq.identity.imports.credentials_file import import_credentials
from sluicemq.identity.roles import UserRole
from sluicemq.identity.stored_credentials import StoredCredentials
from tests.admin.console.conftest import Console, Visit
from tools.browser import TIMEOUT_MS

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]
expect.set_options(timeout=TIMEOUT_MS)

PATHS = [place.path for _, places in MENU for place in places] + ["/client?id=lamp-00", "/node?name=gw1"]
_DARK = ("/", "/clients", "/client?id=lamp-00")

UNNAMED = """() => [...document.querySelectorAll("input, textarea, select, button, a")]
    .filter((one) => one.checkVisibility() && !one.labels?.length && !one.textContent.trim()
        && !one.getAttribute("aria-label") && !one.getAttribute("title"))
    .map((one) => one.outerHTML)"""
"""Finds controls without an accessible name."""


@pytest.fixture(scope="module", autouse=True)
def furnished(console: Console) -> None:
    """Add sample credentials and a blocked client."""
    rows = ["Name,Client ID,Username,Password,Pub auth rule patterns,Sub auth rule patterns\n"]
    rows += [f"room-{n},,room-{n},a-long-secret-{n},lamps/{n}/.*,lamps/{n}/set;lamps/all\n" for n in range(4)]
    import_credentials(StoredCredentials(console.database), rows)
    BlockedClients(console.database).put([Block(Subject.ADDRESS, "192.0.2.99", False, "Tries passwords")])


@pytest.mark.parametrize("kind", ["", "narrow", "dark"])
def test_every_page_is_accessible_and_fits_its_width(visit: Visit, kind: str) -> None:
    """Each page has one heading, labelled controls, no errors and no horizontal overflow."""
    visitor = visit(UserRole.ADMINISTRATOR, narrow=kind == "narrow", dark=kind == "dark")
    page = visitor.page
    for path in PATHS if kind != "dark" else _DARK:
        visitor.go(path)
        expect(page.locator("h1")).to_have_count(1)
        assert page.locator(".notice-bad").all_inner_texts() == [], path
        assert page.evaluate(UNNAMED) == [], path
        assert page.evaluate("document.documentElement.scrollWidth - innerWidth") <= 0, path
