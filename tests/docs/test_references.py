"""The files, headings, commands and tests that the documentation refers to exist, and it describes one release."""

import re
from pathlib import Path

import pytest
from typer.main import get_command

from admin.cli.main import app
from admin.stack import wheel

ROOT = Path(__file__).parents[2]
PAGES = sorted(
    page
    for folder in (".", "docs/**", "notebooks", "bench", "deploy")
    for page in ROOT.glob(f"{folder}/*.md")
)
HISTORY = (ROOT / "CHANGELOG.md", ROOT / "docs/upgrading.md")

pytestmark = pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))


@pytest.fixture(scope="module")
def commands():
    return get_command(app).commands


@pytest.fixture(scope="module")
def earlier_releases():
    """The versions and abbreviated commits in the changelog's headings, except the current version."""
    headings = " ".join(re.findall(r"^## .+", (ROOT / "CHANGELOG.md").read_text("utf-8"), re.MULTILINE))
    names = set(re.findall(r"\d+\.\d+\.\d+|\b[0-9a-f]{7}", headings))
    return names - {wheel.settings()["metadata"]["version"]}


def anchors(page):
    headings = re.findall(r"^#+ (.+)$", page.read_text("utf-8"), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def test_links_resolve(page):
    for target, anchor in re.findall(r"\]\(([^)#:]*)(?:#([^)]*))?\)", page.read_text("utf-8")):
        linked = page.parent / target if target else page
        assert linked.exists()
        assert not anchor or anchor in anchors(linked)


def test_cited_commands_exist(page, commands):
    for name, subcommand in re.findall(
        r"`sluicemq ([a-z][a-z-]*)(?: ([a-z][a-z-]*))?", page.read_text("utf-8")
    ):
        assert name in commands
        if subcommand and hasattr(commands[name], "commands"):
            assert subcommand in commands[name].commands


def test_only_the_changelog_and_the_upgrade_page_name_earlier_releases(page, earlier_releases):
    text = page.read_text("utf-8")
    # Not within an address such as 192.0.2.0.
    named = {name for name in earlier_releases if re.search(rf"(?<![\d.]){re.escape(name)}", text)}
    assert bool(named) == (page in HISTORY), named


def test_cited_tests_exist(page):
    named = set(re.findall(r"`(?:tests/)?([\w/]+\.py)::(test_\w+)`", page.read_text("utf-8")))
    missing = [
        (file, test)
        for file, test in named
        if f"def {test}(" not in (ROOT / "tests" / file).read_text("utf-8")
    ]
    assert missing == []
