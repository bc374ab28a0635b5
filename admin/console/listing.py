"""A searchable, sortable, paginated table."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import asdict, dataclass
from typing import Any

from nicegui import ui
from nicegui.events import GenericEventArguments

from admin.console.fields import text_field
from admin.console.static_files import STATIC
from admin.console.view import HOME, View
from admin.formatting import ago, timestamp
from sluicemq.contracts.wall_clock import epoch_ms

Row = dict[str, Any]
PAGE_SIZE = 50
_MAX_VERSIONS = 16
"""The number of earlier table versions whose rows can still be clicked."""


@dataclass(frozen=True)
class Cell:
    """A table cell."""

    text: str
    href: str | None = None
    """A link target within the console."""
    tone: str | None = None
    """good, warn, bad or quiet: shown as a chip."""
    note: str | None = None
    """Secondary text below the value."""
    hint: str | None = None
    """A tooltip."""
    mono: bool = False
    multiline: bool = False
    """Whether line breaks in the text and the note are kept."""
    indent: int = 0
    """Its depth in a tree."""


@dataclass(frozen=True)
class Column:
    """A column's heading and cell renderer."""

    label: str
    cell: Callable[[Row], Cell | str]
    number: bool = False
    sort: str | None = None
    """The API's sort key; None if the column is not sortable."""


@dataclass(frozen=True)
class Action:
    """A button on each row that it applies to."""

    label: str
    run: Callable[[Row], Awaitable[None] | None]
    danger: bool = False
    applies: Callable[[Row], bool] = lambda _: True


class _Table(ui.element, component=STATIC / "listing.js"):
    pass


@dataclass(frozen=True)
class PageRequest:
    """The search text, range and sort order of a page."""

    search: str
    offset: int
    limit: int
    sort: str | None
    descending: bool
    tenant: str = ""


Fetch = Callable[[PageRequest], Awaitable[tuple[int, list[Row]]]]
"""Returns the total count and one page of rows."""


class ShownRows:
    """Recent versions of a table, so that a click during a refresh acts on the row that the user saw."""

    def __init__(self) -> None:
        self._number = 0
        self._states: dict[int, Sequence[Row]] = {}

    def show(self, rows: Sequence[Row]) -> int:
        """Record the displayed rows and return their version number."""
        self._number += 1
        self._states[self._number] = rows
        self._states.pop(self._number - 1 - _MAX_VERSIONS, None)
        return self._number

    def seen(self, number: int, index: int) -> Row | None:
        """Return a row of a version; None if that version is too old."""
        return self._states[number][index] if number in self._states else None


class Listing:
    """A table on a page; `await refresh()` fills it."""

    def __init__(
        self,
        view: View,
        caption: str,
        fetch: Fetch,
        columns: Sequence[Column],
        actions: Sequence[Action] = (),
        *,
        empty: str,
        search: str | None = "Search",
        by_tenant: bool = False,
    ) -> None:
        """`caption` names the rows for screen readers; `empty` is shown if there are none."""
        self._view = view
        self._fetch = fetch
        self._columns = columns
        self._actions = {action.label: action for action in actions}
        self._empty = empty
        self._offset = 0
        self._total = 0
        self._sort: str | None = None
        self._descending = False
        self._shown = ShownRows()
        self._asked = 0
        self._search: ui.input | None = None
        self._tenant: ui.input | None = None
        with ui.element("div").classes("tools") as self.tools:
            if search is not None:
                self._search = ui.input(search, value=view.query.get("search", ""))
                self._search.props("outlined dense clearable debounce=300 type=search")
                self._search.on_value_change(self.reload)
            if by_tenant:
                self._tenant = text_field("Tenant", view.query.get("tenant", ""))
                self._tenant.classes("short").props("clearable debounce=300").on_value_change(self.reload)
        with ui.element("div").classes("panel"):
            self._table = _Table().on("act", self._act).on("sort", self._toggle_sort)
        self._table.props["caption"] = caption
        self._table.props["rows"] = []
        self._table.props["state"] = self._shown.show([])
        self._table.props["columns"] = [
            {"label": column.label, "number": column.number, "sort": column.sort} for column in columns
        ]
        self._table.props["actions"] = {
            action.label: {"label": action.label, "danger": action.danger} for action in actions
        }
        self._pager()

    def _pager(self) -> None:
        with ui.element("div").classes("pager") as self.pager:
            self._count = ui.label().props("aria-live=polite")
            with ui.element("div").classes("buttons") as self._turns:
                self._back = ui.button("Previous", on_click=lambda: self._turn(-1)).props(
                    "outline dense no-caps padding='2px 12px'"
                )
                self._on = ui.button("Next", on_click=lambda: self._turn(1)).props(
                    "outline dense no-caps padding='2px 12px'"
                )

    async def refresh(self) -> None:
        """Fetch and display the current page."""
        needle = (self._search.value or "") if self._search else ""
        self._asked = asked = self._asked + 1
        with self._view.showing_errors():
            total, rows = await self._fetch(self._request(needle))
            if not rows and self._offset and asked == self._asked:
                self._offset = max(0, (total - 1) // PAGE_SIZE * PAGE_SIZE)
                total, rows = await self._fetch(self._request(needle))
            if asked == self._asked:  # otherwise a newer request supersedes this one
                self._show(needle, total, rows)

    def _request(self, needle: str) -> PageRequest:
        tenant = (self._tenant.value or "").strip() if self._tenant else ""
        return PageRequest(needle, self._offset, PAGE_SIZE, self._sort, self._descending, tenant)

    def _show(self, needle: str, total: int, rows: Sequence[Row]) -> None:
        self._total = total
        self._table.props["empty"] = f"No results for “{needle}”." if needle else self._empty
        self._table.props["rows"] = [self._render_row(index, row) for index, row in enumerate(rows)]
        self._table.props["state"] = self._shown.show(rows)
        self._table.props["sorted"] = self._sort
        self._table.props["descending"] = self._descending
        self._table.update()
        first = self._offset + 1
        last = self._offset + len(rows)
        many = self._total > PAGE_SIZE
        self._count.set_text(
            f"{first:,}–{last:,} of {self._total:,}" if many else f"{self._total:,} in total"
        )
        self._turns.set_visibility(many)
        self._back.set_enabled(self._offset > 0)
        self._on.set_enabled(last < self._total)

    def _render_row(self, index: int, row: Row) -> dict[str, Any]:
        cells = [column.cell(row) for column in self._columns]
        items = [asdict(cell if isinstance(cell, Cell) else Cell(cell)) for cell in cells]
        for item in items:
            item["href"] = item["href"] and HOME + item["href"]
        able = [label for label, action in self._actions.items() if action.applies(row)]
        return {"key": index, "title": items[0]["text"], "cells": items, "actions": able}

    async def reload(self) -> None:
        """Reload from the first page after the search or a filter changes."""
        self._offset = 0
        await self.refresh()

    async def _toggle_sort(self, event: GenericEventArguments) -> None:
        self._descending = not self._descending if self._sort == event.args else False
        self._sort = str(event.args)
        await self.reload()

    async def _turn(self, pages: int) -> None:
        self._offset = max(0, self._offset + pages * PAGE_SIZE)
        await self.refresh()

    async def _act(self, event: GenericEventArguments) -> None:
        row = self._shown.seen(event.args["state"], event.args["key"])
        action = self._actions[event.args["action"]]
        if row is None:
            ui.notify("The list has changed. Select the row again.", type="warning")
            return
        done = action.run(row)
        if done is not None:
            await done


def paged(view: View, path: str, **query: Any) -> Fetch:
    """Fetch from a paginated route. Callable values in `query` are evaluated for each request."""

    async def fetch(request: PageRequest) -> tuple[int, list[Row]]:
        order = {"sort": request.sort, "descending": request.descending} if request.sort else {}
        asked = {name: value() if callable(value) else value for name, value in query.items()}
        asked["tenant"] = request.tenant or None
        found = await view.calls.get(
            path, search=request.search or None, offset=request.offset, limit=request.limit, **order, **asked
        )
        return found["total"], found["items"]

    return fetch


def from_rows(rows: Sequence[Row]) -> Fetch:
    """Paginate rows that are already loaded."""

    async def fetch(request: PageRequest) -> tuple[int, list[Row]]:
        return len(rows), list(rows[request.offset : request.offset + request.limit])

    return fetch


def unpaged(view: View, path: str, *names: str) -> Fetch:
    """Fetch from an unpaginated route, and search the fields `names` locally."""

    async def fetch(request: PageRequest) -> tuple[int, list[Row]]:
        needle = request.search.casefold()
        found = [
            row
            for row in await view.calls.get(path)
            if any(needle in str(row[name] or "").casefold() for name in names)
        ]
        return len(found), found[request.offset : request.offset + request.limit]

    return fetch


def time_cell(at_ms: int) -> Cell:
    """A relative time, with the exact one as its tooltip."""
    return Cell(ago(at_ms, epoch_ms()), hint=timestamp(at_ms))


def expiry_cell(at_ms: int | None) -> Cell:
    """When something expires."""
    if at_ms is None:
        return Cell("never")
    return Cell("expired", tone="quiet") if at_ms <= epoch_ms() else time_cell(at_ms)
