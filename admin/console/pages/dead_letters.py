"""The dead letters of one bridge or webhook."""

from functools import partial
from typing import Any

from nicegui import ui

from admin.api.path_names import encode_name
from admin.console.dialogs import confirm
from admin.console.listing import Action, Cell, Column, Listing, PageRequest, Row
from admin.console.pages.message_dialog import show_message
from admin.console.shell import console_page
from admin.console.view import View
from admin.console.widgets import facts, link, page_head
from admin.formatting import counted, timestamp

PATH = "/dead-letters"
_CONSEQUENCE = (
    "Only this integration gets what is resent, after its newer messages. The list does not change."
)


@console_page(PATH, "Dead letters")
async def dead_letters(view: View) -> None:
    """Those of `?integration=`, newest first."""
    buttons = page_head(
        "Dead letters", "Messages that were refused while others were accepted, newest first."
    )
    with buttons:
        link("All integrations", "/integrations")
    if name := view.query.get("integration"):
        facts([("Integration", name)])
        await _Letters(view, name).show(None)
    else:
        ui.label("Choose an integration's dead letters in the list of integrations.")


class _Letters:
    """It pages by offset, because row numbers shift as letters are added."""

    def __init__(self, view: View, name: str) -> None:
        self._view = view
        self._name = name
        self._path = f"/integrations/{encode_name(name)}{PATH}"
        self._before: int | None = None
        self._next_before: int | None = None
        self._listing = Listing(
            view,
            "dead letters",
            self._fetch,
            (
                Column("Offset", lambda row: str(row["offset"])),
                Column("Diverted", lambda row: timestamp(row["diverted_at_ms"])),
                Column("Topic", _topic),
                Column("Reason", lambda row: row["error"]),
            ),
            (Action("Read", self._read), Action("Resend", self._ask)) if view.may_change else (),
            empty="No dead letters.",
            search=None,
        )
        self._listing.pager.set_visibility(False)
        with self._listing.tools:
            self._older = ui.button("Older", on_click=lambda: self.show(self._next_before))
            tools = [self._older, ui.button("Newest", on_click=lambda: self.show(None))]
            if view.may_change:
                tools.append(ui.button("Resend all", on_click=self._ask_for_all))
        for button in tools:
            button.props("outline no-caps")

    async def show(self, before: int | None) -> None:
        """Display the page that ends before an offset."""
        self._before = before
        await self._listing.refresh()

    async def _fetch(self, request: PageRequest) -> tuple[int, list[Row]]:
        page = await self._view.calls.get(self._path, before=self._before, limit=request.limit)
        self._next_before = page["next_before"]
        self._older.set_enabled(self._next_before is not None)
        return len(page["items"]), page["items"]

    async def _read(self, row: Row) -> None:
        with self._view.showing_errors():
            letter = await self._view.calls.get(f"{self._path}/{row['offset']}")
            about = [("Reason", letter["error"]), ("Id", letter["id"])]
            show_message(f"Dead letter on {letter['topic']}", letter, about)

    def _ask(self, row: Row) -> None:
        resend = partial(self._resend, {"from_offset": row["offset"], "to_offset": row["offset"] + 1})
        confirm(
            f"Resend the message on {row['topic']}?", _CONSEQUENCE, "Resend", resend, is_destructive=False
        )

    def _ask_for_all(self) -> None:
        consequence = f"This includes any that were resent before. {_CONSEQUENCE}"
        confirm(f"Resend all dead letters of {self._name}?", consequence, "Resend", partial(self._resend, {}))

    async def _resend(self, remaining: dict[str, Any] | None) -> None:
        count = 0
        while remaining is not None:
            answer = await self._view.calls.send("POST", f"{self._path}/resend", remaining)
            count = count + answer["count"]
            remaining = answer["remaining"]
        ui.notify(f"Queued {counted(count, 'message')}.", type="positive")


def _topic(row: Row) -> Cell:
    return Cell(row["topic"], mono=True, note="from the remote broker" if row["direction"] == "in" else None)
