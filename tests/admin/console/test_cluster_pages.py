"""Browser tests of the client and cluster pages, on a fake cluster."""

import re

import pytest
from playwright.sync_api import expect

from sluicemq.identity.roles import UserRole
from tests.admin.console.conftest import Visit
from tools.browser import TIMEOUT_MS

pytestmark = [pytest.mark.system, pytest.mark.timeout(600)]
expect.set_options(timeout=TIMEOUT_MS)


def test_inspect_and_manage_a_client(visit: Visit) -> None:
    """Find a client, view it, add a subscription, disconnect it and clear its session."""
    visitor = visit(UserRole.OPERATOR, "/clients")
    page = visitor.page
    expect(page.get_by_text("1–50 of 62")).to_be_visible()
    page.get_by_label("Search by client ID").fill("LAMP-07")
    expect(page.get_by_text("1 in total")).to_be_visible()
    page.get_by_role("link", name="lamp-07").click()
    visitor.wait_ready()
    expect(page.get_by_text("Connected to gw2 from 192.0.2.7 for")).to_contain_text(
        "expires 1 hour after it disconnects"
    )
    expect(page.get_by_text("12 messages are queued")).to_be_visible()

    visitor.button("Subscribe").click()
    form = visitor.dialog()
    form.get_by_label("Filter").fill("lamps/#/x")
    form.get_by_role("button", name="Subscribe").click()
    expect(form.get_by_role("alert")).to_be_visible()
    form.get_by_label("Filter").fill("lamps/07/dim")
    form.get_by_role("button", name="Subscribe").click()
    expect(visitor.row("lamps/07/dim").get_by_role("cell").nth(1)).to_have_text("1")
    visitor.button("Change: lamps/07/dim").click()
    form.get_by_label("QoS").click()
    page.get_by_role("option", name="2: exactly once").click()
    form.get_by_role("button", name="Save").click()
    expect(visitor.row("lamps/07/dim").get_by_role("cell").nth(1)).to_have_text("2")
    visitor.button("Remove: lamps/07/dim").click()
    form.get_by_role("button", name="Remove").click()
    expect(visitor.row("lamps/07/dim")).to_be_hidden()

    visitor.button("Disconnect").click()
    expect(form).to_contain_text("A persistent session is kept")
    form.get_by_role("button", name="Disconnect").click()
    expect(page.locator(".chip").filter(has_text="Offline")).to_be_visible()
    expect(visitor.button("Disconnect")).to_be_hidden()
    visitor.button("Clear session").click()
    form.get_by_role("button", name="Clear").click()
    expect(page).to_have_url(re.compile("/clients$"))
    page.get_by_label("Search by client ID").fill("lamp-07")
    expect(page.get_by_text("No results for “lamp-07”.")).to_be_visible()


def test_sorting_and_filtering(visit: Visit) -> None:
    visitor = visit(UserRole.VIEWER, "/clients")
    page = visitor.page
    first = page.get_by_role("row").nth(1)
    page.get_by_role("button", name="Client ID").click()
    expect(first).to_contain_text("away")
    page.get_by_role("button", name="Client ID").click()
    expect(first).to_contain_text("lamp-59")
    expect(page.get_by_role("columnheader", name="Client ID")).to_have_attribute("aria-sort", "descending")
    page.get_by_role("combobox", name="Type").click()
    page.get_by_role("option", name="Application").click()
    expect(page.get_by_text("1 in total")).to_be_visible()
    expect(first).to_contain_text("billing")


def test_retained_messages(visit: Visit) -> None:
    """One is read, and deleted; another is published."""
    visitor = visit(UserRole.OPERATOR, "/retained")
    page = visitor.page
    visitor.button("Read: lamps/1/state").click()
    expect(visitor.dialog()).to_contain_text('"level": 1')
    visitor.dialog().get_by_role("button", name="Close").click()
    visitor.button("Delete: lamps/1/state").click()
    expect(visitor.dialog()).to_contain_text("New subscribers will no longer receive it")
    visitor.dialog().get_by_role("button", name="Delete").click()
    expect(visitor.row("lamps/1/state")).to_be_hidden()

    visitor.go("/publish?retain=1")
    page.get_by_label("Topic", exact=True).fill("lamps/9/state")
    page.get_by_label("Payload").fill("off")
    visitor.button("Publish").click()
    expect(page.get_by_text("Published on lamps/9/state")).to_be_visible()
    visitor.go("/retained")
    expect(visitor.row("lamps/9/state")).to_contain_text("3 Bytes")


def test_route_test(visit: Visit) -> None:
    visitor = visit(UserRole.VIEWER, "/route-test?topic=lamps/00/set")
    visitor.button("Test").click()
    expect(visitor.page.get_by_text("1 client would receive it.")).to_be_visible()
    expect(visitor.row("lamp-00")).to_contain_text("Connected")
    visitor.page.get_by_label("Topic").fill("jobs/1")
    visitor.button("Test").click()
    expect(visitor.page.get_by_text("1 share group would receive it.")).to_be_visible()
    visitor.page.get_by_label("Topic").fill("jobs/#")
    visitor.button("Test").click()
    expect(visitor.page.locator(".q-notification")).to_be_visible()
    expect(visitor.page.locator(".q-notification button")).to_have_css("color", "rgb(255, 255, 255)")


def test_the_chart_updates(visit: Visit) -> None:
    visitor = visit(UserRole.VIEWER)
    chart = visitor.page.get_by_role("img", name="Chart: Messages per second, over")
    expect(chart.locator("svg path").first).to_be_attached()
    before = chart.inner_html()
    while chart.inner_html() == before:  # the test's timeout ends this
        visitor.page.wait_for_timeout(200)
    figure = visitor.page.locator(".figure").filter(has_text="Messages in")
    expect(figure.locator("dd")).to_contain_text("16")  # the fake cluster reports 160 to 169 a second


def test_history_and_cluster_pages(visit: Visit) -> None:
    visitor = visit(UserRole.VIEWER, "/history")
    page = visitor.page
    chart = page.get_by_role("img", name="Chart: Messages, per second")
    expect(chart.locator("svg path").first).to_be_attached()
    visitor.go("/nodes")
    expect(visitor.row("gw3")).to_contain_text("Stopped")
    for node, role in (("gw1", "Combined"), ("edge1", "Edge"), ("co1", "Coordinator")):
        expect(visitor.row(node)).to_contain_text(role)
    page.get_by_role("link", name="gw1").click()
    expect(page.get_by_text("Counters since startup")).to_be_visible()
    for node, shown, hidden in (
        ("edge1", "1,200 messages", "Router probes"),
        ("co1", "Router probes", "Listener"),
    ):
        visitor.go(f"/node?name={node}")
        expect(page.get_by_text(shown)).to_be_visible()
        expect(page.get_by_text(hidden)).to_have_count(0)
    visitor.go("/router")
    expect(visitor.row("east")).to_contain_text("Active")
    expect(visitor.row("west")).to_contain_text("Standby")
    visitor.go("/kafka-topics")
    page.get_by_label("Search by name").fill("tbmq.msg.all")
    visitor.button("Settings: tbmq.msg.all").click()
    expect(visitor.dialog()).to_contain_text("retention.ms")


def test_authentication_providers(visit: Visit) -> None:
    """The order is stored, and disabling the last provider needs confirmation."""
    visitor = visit(UserRole.ADMINISTRATOR, "/providers")
    page = visitor.page
    visitor.button("Settings: jwt").click()
    expect(visitor.dialog().get_by_role("button", name="Save")).to_be_visible()
    page.keyboard.press("Escape")
    visitor.button("Enable: basic").click()
    expect(visitor.row("basic").first).to_contain_text("Enabled, position 1")
    visitor.button("Disable: basic").click()
    expect(visitor.dialog()).to_contain_text("all clients are accepted")
    visitor.dialog().get_by_role("button", name="Disable").click()
    expect(page.get_by_text("No provider is enabled: all clients are accepted.")).to_be_visible()


@pytest.mark.parametrize("console", [["it has stalled"]], indirect=True)
def test_failing_components(visit):
    visitor = visit(UserRole.VIEWER)
    page = visitor.page
    expect(page.get_by_text("Kafka is slow: a round trip takes 2.1 s from gw2.").first).to_be_visible()
    page.get_by_text("7 warnings").click()
    for component in ("Gateway gw1", "Router east", "Sink sluicemq-sink"):
        expect(page.get_by_text(f"{component} fails its work check: it has stalled.")).to_be_visible()
    expect(page.get_by_text("0.0.0.0:1883 without authentication")).to_be_visible()
    expect(page.get_by_text("Failing", exact=True)).to_be_visible()
    expect(page.locator("dl.facts div").filter(has_text="queue full").first).to_contain_text("3,990")
    expect(page.locator("dl.facts dd").filter(has_text="<b>billing</b>")).to_contain_text("3,990 dropped")
    visitor.go("/node?name=gw2")
    expect(page.get_by_text("4,200").first).to_be_visible()
    visitor.go("/nodes")
    expect(visitor.row("2,100 ms")).to_contain_text("Kafka is slow")
    expect(visitor.row("gw1")).to_contain_text("Failing")
    for place in ("/node?name=gw1", "/router"):
        visitor.go(place)
        expect(page.get_by_text("It has stalled")).to_be_visible()


@pytest.mark.parametrize("console", [["it has stalled"]], indirect=True)
def test_integrations_are_listed_and_a_stopped_one_is_forgotten(visit):
    visitor = visit(UserRole.OPERATOR, "/integrations")
    for text in ("Running", "standby: h2", "1,200", "HTTP 503 <b>[red]busy"):
        expect(visitor.row("alarms")).to_contain_text(text)
    expect(visitor.button("Forget: alarms")).to_have_count(0)
    visitor.button("Forget: retired").click()
    visitor.dialog().get_by_role("button", name="Forget").click()
    expect(visitor.row("retired")).to_be_hidden()


@pytest.mark.long
def test_dead_letters_are_paged_read_as_text_and_resent(visit):
    visitor = visit(UserRole.OPERATOR, "/integrations")
    visitor.row("alarms").get_by_role("link").click()
    expect(visitor.row("a/<i>59")).to_contain_text("answered <u>400")
    visitor.wait_ready()
    visitor.button("Older").click()
    visitor.button("Read: 9").click()
    expect(visitor.dialog()).to_contain_text("<b>9")
    visitor.dialog().get_by_role("button", name="Close").click()
    for button, result in ("Resend: 8", "Queued 1 message."), ("Resend all", "Queued 60 messages."):
        expect(visitor.dialog()).to_be_hidden()
        visitor.button(button).click()
        visitor.dialog().get_by_role("button", name="Resend").click()
        expect(visitor.page.get_by_text(result)).to_be_visible()


def test_system_topics_are_hidden_until_asked_for(visit: Visit) -> None:
    visitor = visit(UserRole.VIEWER, "/retained")
    expect(visitor.row("lamps/0/state")).to_be_visible()
    expect(visitor.row("$SYS")).to_have_count(0)
    visitor.page.get_by_role("checkbox", name="Show $SYS").click()
    expect(visitor.row("$SYS/brokers/gw1/uptime")).to_be_visible()


def test_a_session_links_to_its_credentials(visit: Visit) -> None:
    link = visit(UserRole.VIEWER, "/client?id=away").page.get_by_role("link", name="room-1")
    expect(link).to_have_attribute("href", "/console/credentials?search=room-1")


def test_the_node_list_shows_an_edges_spool(visit: Visit) -> None:
    expect(visit(UserRole.VIEWER, "/nodes").row("edge1")).to_contain_text("1,200")


def test_share_groups_of_devices_are_listed(visit: Visit) -> None:
    visitor = visit(UserRole.VIEWER, "/shared-subscriptions")
    visitor.row("jobs/#").get_by_role("link", name="1").click()
    expect(visitor.row("$share/g/jobs/#")).to_contain_text("lamp-00")


@pytest.mark.long
def test_a_drain_is_listed_in_the_audit_trail(visit: Visit) -> None:
    visitor = visit(UserRole.ADMINISTRATOR, "/nodes")
    visitor.button("Drain: gw1").click()
    visitor.dialog().get_by_label("Clients per second").fill("25")
    visitor.dialog().get_by_role("button", name="Drain").click()
    expect(visitor.row("gw1")).to_contain_text("25 clients a second")
    visitor.button("End drain: gw1").click()
    visitor.dialog().get_by_role("button", name="End drain").click()
    expect(visitor.row("gw1")).not_to_contain_text("Draining")
    visitor.go("/audit")
    expect(visitor.row("Began to drain gw1")).to_contain_text(re.compile('console.*node="gw1" rate=25'))
    expect(visitor.row("Ended the drain of gw1")).to_be_visible()


def test_a_delayed_message_is_cancelled(visit: Visit) -> None:
    visitor = visit(UserRole.OPERATOR, "/delayed")
    visitor.button("Cancel: lamps/hall/off").click()
    visitor.button("Do not publish").click()
    expect(visitor.row("No delayed messages")).to_be_visible()


@pytest.mark.long
def test_stored_messages_are_paged_by_offset_and_shown_as_text(visit: Visit) -> None:
    visitor = visit(UserRole.VIEWER, "/stored-messages")
    page = visitor.page

    def shows(first, last):
        expect(page.locator("td[data-label=Payload]")).to_have_text(
            [f"<b>{n}</b>" for n in range(first, last + 1)]
        )

    page.get_by_role("link", name="lamps/<i>&log").click()
    shows(71, 120)
    visitor.wait_ready()
    expect(visitor.button("Newer")).to_be_disabled()
    for button, first, last in (("Older", 21, 70), ("Older", 1, 20), ("Newer", 21, 70), ("Newest", 71, 120)):
        visitor.button(button).click()
        shows(first, last)
    page.get_by_label("From offset").fill("118")
    visitor.button("Show").click()
    shows(118, 120)
    visitor.button("Read: 119").click()
    expect(visitor.dialog()).to_contain_text("<b>119</b>")
