"""A click reaches the row that was seen, though the list has changed meanwhile."""

from admin.console.listing import ShownRows


def test_a_click_resolves_to_the_displayed_row() -> None:
    rows = ShownRows()
    before = rows.show([{"name": "a"}, {"name": "b"}])
    now = rows.show([{"name": "b"}])
    assert rows.seen(before, 0) == {"name": "a"}
    assert rows.seen(before, 1) == {"name": "b"}
    assert rows.seen(now, 0) == {"name": "b"}


def test_old_versions_are_dropped() -> None:
    """The history is bounded, because a page may refresh for days."""
    rows = ShownRows()
    first = rows.show([{"name": "a"}])
    numbers = [rows.show([{"name": str(turn)}]) for turn in range(100)]
    assert rows.seen(first, 0) is None
    assert rows.seen(numbers[-1], 0) == {"name": "99"}
    assert rows.seen(numbers[-10], 0) == {"name": "90"}
