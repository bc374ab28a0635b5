"""The files, headings, commands and tests that the documentation refers to exist."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from typer.main import get_command

from admin.cli.main import app

ROOT = Path(__file__).parents[2]
PAGES = sorted([*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md"), *ROOT.glob("notebooks/*.md")])

pytestmark = pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))


@pytest.fixture(scope="module")
def commands():
    return get_command(app).commands


def anchors(page):
    headings = re.findall(r"^#+ (.+)$", page.read_text("utf-8"), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def test_links_resolve(page):
    for target, anchor in re.findall(r"\]\(([^)#:]*)(?:#([^)]*))?\)", page.read_text("utf-8")):
        linked = page.parent / target if target else page
        assert linked.exists()
        assert not anchor or anchor in anchors(linked)


def test_cited_commands_exist(page, commands):
    for name, subcommand in re.findall(r"`sluicemq ([a-z]+)(?: ([a-z][a-z-]*))?", page.read_text("utf-8")):
        assert name in commands
        if subcommand and hasattr(commands[name], "commands"):
            assert subcommand in commands[name].commands


def test_cited_tests_exist(page):
    named = set(re.findall(r"`(?:tests/)?([\w/]+\.py)::(test_\w+)`", page.read_text("utf-8")))
    missing = [
        (file, test)
        for file, test in named
        if f"def {test}(" not in (ROOT / "tests" / file).read_text("utf-8")
    ]
    assert missing == []
