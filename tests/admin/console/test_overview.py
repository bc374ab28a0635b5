"""The overview page in an outage, and the banner of a cluster without authentication."""

import pytest
from playwright.sync_api import expect

from admin.console.pages.overview import REFRESH_SECONDS
from sluicemq.identity.roles import UserRole
from tools.browser import TIMEOUT_MS

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]
expect.set_options(timeout=TIMEOUT_MS)

FAILURES = [f"<b>failure {number}</b> " + "with a long reason " * 10 for number in range(15)]


@pytest.mark.parametrize("console", [FAILURES], indirect=True, ids=["outage"])
def test_the_worst_problem_and_the_figures_need_no_scrolling(visit):
    page = visit(UserRole.VIEWER).page
    expect(page.get_by_role("status").filter(has_text="Kafka is slow: a round trip")).to_be_in_viewport(
        ratio=1
    )
    expect(page.locator(".figures")).to_be_in_viewport(ratio=1)
    last = page.get_by_text("Gateway gw1 fails its work check: <b>failure 14</b>")
    expect(last).to_be_hidden()

    page.get_by_text("49 warnings: Kafka is slow (1), Checks fail (45)").click()
    expect(last).to_be_visible()
    # The list stays open when the page replaces its contents.
    last.element_handle().wait_for_element_state("hidden", timeout=1000 * REFRESH_SECONDS + TIMEOUT_MS)
    expect(last).to_be_visible()


@pytest.mark.parametrize("console", [FAILURES], indirect=True, ids=["outage"])
def test_pages_say_that_anybody_can_connect(visit):
    visitor = visit(UserRole.ADMINISTRATOR)
    for place in ("/", "/credentials", "/providers"):
        visitor.go(place)
        expect(visitor.page.get_by_text("Authentication is off on gw1")).to_be_in_viewport()
