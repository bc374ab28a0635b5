"""Every normative statement has a test or a reason, and docs/development/conformance.md says which."""

import pytest

from tests.conformance.collection import Shown, gather
from tests.conformance.document import PATH, document
from tests.conformance.statements import Statement, read_pending, read_statements

pytestmark = pytest.mark.integration


@pytest.fixture(scope="module")
def shown(request: pytest.FixtureRequest) -> Shown:
    return gather(request.session)


@pytest.fixture(scope="module")
def statements() -> list[Statement]:
    return read_statements()


def test_the_statement_lists_are_complete(statements: list[Statement]) -> None:
    """As many as the standards have, in appendix B."""
    assert [sum(statement.edition == edition for statement in statements) for edition in ("v3", "v5")] == [
        141,
        251,
    ]


def test_every_statement_has_a_test_or_a_reason(statements: list[Statement], shown: Shown) -> None:
    pending = read_pending()
    bare = [
        f"{statement.edition}:{statement.id} ({statement.says})"
        for statement in statements
        if statement.key not in shown and statement.key not in pending and not statement.does_not_apply
    ]
    assert not bare, "tag a test that shows each, or write in its line why it does not apply"


def test_no_statement_has_both(statements: list[Statement], shown: Shown) -> None:
    pending = read_pending()
    both = [
        statement.key
        for statement in statements
        if statement.key in shown and (statement.does_not_apply or statement.key in pending)
    ]
    assert not both, "these have a test: take the reason out, or the line in pending.toml"


def test_marks_name_only_existing_statements(statements: list[Statement], shown: Shown) -> None:
    known = {statement.key for statement in statements}
    unknown = {key: tests for key, tests in shown.items() if key not in known}
    assert not unknown
    assert not read_pending().keys() - known


def test_the_page_is_up_to_date(
    statements: list[Statement], shown: Shown, request: pytest.FixtureRequest
) -> None:
    page = document(statements, shown, read_pending())
    if request.config.getoption("--write-conformance", default=False):
        PATH.write_text(page)
    assert PATH.exists(), "run make conformance"
    assert PATH.read_text() == page, "run make conformance"
