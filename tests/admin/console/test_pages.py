"""Browser tests of the pages that need no broker."""

import re
from importlib.metadata import version

import pytest
from playwright.sync_api import expect

from sluicemq.identity.answers import Rules
from sluicemq.identity.credentials import X509Credentials
from sluicemq.identity.roles import UserRole
from sluicemq.identity.stored_credentials import StoredCredentials
from tests.admin.console.conftest import PASSWORD, Console, Visit
from tools.browser import TIMEOUT_MS

pytestmark = [pytest.mark.system, pytest.mark.timeout(600)]
expect.set_options(timeout=TIMEOUT_MS)


def test_first_run_login_and_logout(visit: Visit, console: Console) -> None:
    """The first run shows instructions, and a login continues to the requested page."""
    visitor = visit(None)
    page = visitor.page
    page.goto(f"{console.url}/")
    expect(page.get_by_text("sluicemq users add")).to_be_visible()
    visit(UserRole.ADMINISTRATOR)  # the first user
    page.goto(f"{console.url}/console/credentials?search=x")
    expect(page).to_have_url(re.compile("/console/login"))
    expect(page.get_by_text("sluicemq users add")).to_be_hidden()
    page.get_by_label("Name").fill("administrator")
    page.get_by_label("Password").fill("not this")
    page.get_by_label("Password").press("Enter")
    expect(page.get_by_role("alert")).to_contain_text("name or password is wrong")
    page.get_by_label("Password").fill(PASSWORD)
    page.get_by_label("Password").press("Enter")
    expect(page.get_by_label("Search by name")).to_have_value("x")
    visitor.wait_ready()
    visitor.button("Log out").click()
    expect(page).to_have_url(re.compile("/console/login"))
    page.goto(f"{console.url}/console/users")
    expect(page).to_have_url(re.compile("/console/login"))


def test_the_console_names_its_version(visit: Visit, console: Console) -> None:
    page = visit(UserRole.VIEWER).page
    page.goto(f"{console.url}/console/")
    expect(page.locator(".wordmark")).to_contain_text(version("sluicemq"))


def test_no_open_redirect(visit: Visit, console: Console) -> None:
    page = visit(None).page
    page.goto(f"{console.url}/console/login?next=//example.invalid/")
    page.get_by_label("Name").fill("administrator")
    page.get_by_label("Password").fill(PASSWORD)
    page.get_by_label("Password").press("Enter")
    expect(page).to_have_url(f"{console.url}/console/")


def test_credentials(visit: Visit) -> None:
    """Create, search, test, change and remove credentials; the form shows errors."""
    visitor = visit(UserRole.OPERATOR, "/credentials")
    page = visitor.page
    visitor.button("New credentials").click()
    form = visitor.dialog()
    form.get_by_label("Name", exact=True).fill("lamp")
    form.get_by_label("User name").fill("lamp")
    form.get_by_role("button", name="Create").click()
    expect(form.get_by_role("alert")).to_contain_text("The password is missing")
    form.get_by_label("Password", exact=True).fill("light-and-shade")
    form.get_by_label("May publish to", exact=True).click()
    page.get_by_role("option", name="Topics matching RE2 patterns").click()
    form.get_by_label("May publish to: patterns").fill("lamps/.*")
    form.get_by_role("button", name="Create").click()
    expect(form).to_be_hidden()
    expect(visitor.row("lamps/.*")).to_contain_text("user name lamp")

    page.get_by_label("Search by name").fill("nobody")
    expect(page.get_by_text("No results for “nobody”.")).to_be_visible()
    page.get_by_label("Search by name").fill("LAMP")
    expect(visitor.row("lamps/.*")).to_be_visible()

    visitor.button("Change: lamp").click()
    form = visitor.dialog()
    form.get_by_label("May publish to: patterns").fill("lamps/.*\ncolours/.*")
    form.get_by_role("button", name="Save").click()
    expect(visitor.row("lamps/.*")).to_contain_text("colours/.*")

    visitor.go("/authorization?credentials=lamp")
    page.get_by_label("Client ID").fill("lamp-1")
    page.get_by_label("Topic or filter").fill("colours/red")
    page.get_by_label("Topic or filter").press("Enter")
    expect(page.get_by_text("Allowed by rule colours/.*")).to_be_visible()
    page.get_by_label("Topic or filter").fill("doors/1")
    visitor.button("Test").click()
    expect(page.get_by_text("Denied")).to_be_visible()

    visitor.go("/credentials")
    visitor.button("Limits: lamp").click()
    form = visitor.dialog()
    form.get_by_label("Connections").fill("two")
    form.get_by_role("button", name="Save").click()
    expect(form.get_by_role("alert")).to_contain_text("whole number")
    form.get_by_label("Connections").fill("2")
    form.get_by_label("Publish rate").fill("10:1")
    form.get_by_role("button", name="Save").click()
    expect(form).to_be_hidden()
    expect(visitor.row("lamps/.*")).to_contain_text("connections 2")
    for verb in ("Disable", "Enable"):
        visitor.button(f"{verb}: lamp").click()
        visitor.dialog().get_by_role("button", name=verb).click()
        expect(visitor.dialog()).to_be_hidden()
        expect(visitor.row("lamps/.*")).to_contain_text(f"{verb}d")
    visitor.button("Remove: lamp").click()
    expect(visitor.dialog()).to_contain_text("cannot connect")
    visitor.dialog().get_by_role("button", name="Cancel").click()
    expect(visitor.dialog()).to_be_hidden()
    expect(visitor.row("lamps/.*")).to_be_visible()
    visitor.button("Remove: lamp").click()
    visitor.dialog().get_by_role("button", name="Remove").click()
    expect(page.get_by_text("There are no credentials yet.")).to_be_visible()


def test_import(visit: Visit) -> None:
    """An import is atomic, and long lists are paginated."""
    visitor = visit(UserRole.OPERATOR, "/credentials")
    page = visitor.page
    lines = ["Name,Username,Pub auth rule patterns"] + [f"bulk-{n:03},bulk-{n},a" for n in range(120)]
    visitor.button("Import").click()
    form = visitor.dialog()
    form.locator("input[type=file]").set_input_files(
        {"name": "credentials.csv", "mimeType": "text/csv", "buffer": "\n".join(lines).encode()}
    )
    expect(form.get_by_label("Or paste CSV")).to_have_value(re.compile("bulk-119"))
    form.get_by_role("button", name="Import").click()
    expect(form.get_by_role("alert")).to_contain_text("assword")
    form.get_by_role("checkbox").click()
    form.get_by_role("button", name="Import").click()
    expect(page.get_by_text("1–50 of 120")).to_be_visible()
    visitor.button("Next").click()
    expect(visitor.row("bulk-050")).to_be_visible()
    visitor.button("Previous").click()
    expect(visitor.row("bulk-000")).to_be_visible()


def test_users_tokens_and_blocks(visit: Visit) -> None:
    visitor = visit(UserRole.ADMINISTRATOR, "/users")
    page = visitor.page
    visitor.button("New user").click()
    form = visitor.dialog()
    form.get_by_label("Name").fill("carol")
    form.get_by_label("Password").fill("short")
    form.get_by_role("button", name="Create").click()
    expect(form.get_by_role("alert")).to_be_visible()
    form.get_by_label("Password").fill(PASSWORD)
    form.get_by_role("button", name="Create").click()
    expect(visitor.row("carol")).to_contain_text("Viewer")

    visitor.go("/tokens")
    visitor.button("New token").click()
    visitor.dialog().get_by_label("Name").fill("ci")
    visitor.dialog().get_by_role("button", name="Create").click()
    expect(page.get_by_text("Copy it now")).to_be_visible()
    visitor.button("Done").click()
    expect(visitor.row("ci")).to_contain_text("administrator")

    visitor.go("/blocked")
    visitor.button("Block a client").click()
    visitor.dialog().get_by_label("Value").fill("intruder")
    visitor.dialog().get_by_role("button", name="Block").click()
    expect(visitor.row("intruder")).to_contain_text("never")
    visitor.button("Unblock: intruder").click()
    visitor.dialog().get_by_role("button", name="Unblock").click()
    expect(page.get_by_text("No blocked clients.")).to_be_visible()


def test_a_viewer_changes_nothing(visit: Visit) -> None:
    visitor = visit(UserRole.VIEWER, "/credentials")
    page = visitor.page
    expect(visitor.button("New credentials")).to_be_hidden()
    expect(page.get_by_role("link", name="Users")).to_be_hidden()
    visitor.go("/users")
    expect(page.get_by_text("This requires the administrator role")).to_be_visible()


def test_keyboard_navigation(visit: Visit) -> None:
    """The first tab stop skips to the content; a dialog takes focus, Enter submits it, Escape closes it."""
    visitor = visit(UserRole.ADMINISTRATOR, "/blocked")
    page = visitor.page
    page.keyboard.press("Tab")
    expect(page.locator(":focus")).to_have_text("Skip to the content")
    page.keyboard.press("Enter")
    page.keyboard.press("Tab")
    expect(page.locator(":focus")).to_have_text("Block a client")
    page.keyboard.press("Enter")
    expect(visitor.dialog()).to_be_visible()
    page.keyboard.press("Escape")
    expect(visitor.dialog()).to_be_hidden()
    visitor.button("Block a client").press("Enter")
    visitor.dialog().get_by_label("Value").fill("by-keyboard")
    visitor.dialog().get_by_label("Value").press("Enter")
    expect(visitor.row("by-keyboard")).to_be_visible()


@pytest.mark.long
def test_the_theme_persists(visit: Visit) -> None:
    visitor = visit(UserRole.VIEWER)
    page = visitor.page
    expect(page.locator("body")).to_have_class(re.compile("body--light"))
    page.get_by_role("combobox", name="Theme").click()
    page.get_by_role("option", name="Theme: dark").click()
    expect(page.locator("body")).to_have_class(re.compile("body--dark"))
    page.wait_for_function("document.cookie.includes('sluicemq_theme=dark')")
    visitor.go("/tokens")
    expect(page.locator("body")).to_have_class(re.compile("body--dark"))


@pytest.mark.long
def test_a_name_with_a_slash_through_filters_import_and_removal(visit, console):
    stored = StoredCredentials(console.database)
    stored.add(X509Credentials(name="hall/1", common_name="hall"))
    visitor = visit(UserRole.OPERATOR, "/credentials?search=hall")
    visitor.button("Change: hall/1").click()
    form = visitor.dialog()
    form.get_by_label("May publish to", exact=True).click()
    visitor.page.get_by_role("option", name="Topics matching MQTT filters").click()
    form.get_by_label("May publish to: filters").fill("hall/+")
    form.get_by_role("button", name="Save").click()
    expect(form).to_be_hidden()

    visitor.button("Import").click()
    wider = "Name\tPublish filters\nhall/1\thall/#".ljust(100_000, "\n").encode("utf-16")
    form.locator("input[type=file]").set_input_files(
        {"name": "a.txt", "mimeType": "text/plain", "buffer": wider}
    )
    expect(form).to_contain_text("Loaded a.txt")
    form.get_by_role("button", name="Import").click()
    expect(form).to_contain_text("'hall/1' may publish to hall/#")
    assert stored.get("hall/1").rules.publish == ("(?filter)hall/+",)
    form.get_by_role("button", name="Import").click()
    expect(form).to_be_hidden()
    assert stored.get("hall/1").rules.publish == ("(?filter)hall/#",)

    visitor.button("Remove: hall/1").click()
    visitor.dialog().get_by_role("button", name="Remove").click()
    expect(visitor.row("hall/1")).to_be_hidden()


@pytest.mark.long
def test_rules_of_all_kinds_are_shown_and_edited_without_markers(visit, console):
    stored = StoredCredentials(console.database)
    rules = Rules(("(?filter)a/#", "b/.*", "(?deny)a/secret"), ())
    stored.add(X509Credentials(name="mixed", common_name="mixed", rules=rules))
    visitor = visit(UserRole.OPERATOR, "/credentials?search=mixed")
    expect(visitor.row("mixed")).to_contain_text("denied: a/secret")
    expect(visitor.row("mixed")).not_to_contain_text("(?")
    visitor.button("Change: mixed").click()
    form = visitor.dialog()
    for field, text in (("filters", "a/#"), ("patterns", "b/.*"), ("except", "a/secret")):
        expect(form.get_by_label(f"May publish to: {field}")).to_have_value(text)
    form.get_by_label("May publish to: except").fill("a/secret\nb/secret")
    form.get_by_role("button", name="Save").click()
    expect(form).to_be_hidden()
    assert stored.get("mixed").rules == Rules((*rules.publish, "(?deny)b/secret"), ())
    stored.remove("mixed")


@pytest.mark.long
def test_the_withhold_rule_survives_an_edit(visit, console):
    stored = StoredCredentials(console.database)
    stored.add(X509Credentials(name="hub", common_name="hub", rules=Rules((), ("(?filter)a", "(?withhold)"))))
    visitor = visit(UserRole.OPERATOR, "/credentials?search=hub")
    expect(visitor.row("hub")).to_contain_text("withheld")
    visitor.button("Change: hub").click()
    form = visitor.dialog()
    form.get_by_label("May subscribe to: filters").fill("b")
    form.get_by_role("button", name="Save").click()
    expect(form).to_be_hidden()
    assert stored.get("hub").rules == Rules((), ("(?filter)b", "(?withhold)"))
    stored.remove("hub")
