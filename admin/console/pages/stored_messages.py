"""The topics of the message store, and their messages by offset."""

from urllib.parse import quote

from nicegui import ui

from admin.console.fields import number_field
from admin.console.listing import Action, Cell, Column, Listing, PageRequest, Row, paged
from admin.console.pages.clients import client_cell
from admin.console.pages.message_dialog import show_message
from admin.console.shell import console_page
from admin.console.view import View
from admin.console.widgets import facts, link, page_head
from admin.formatting import size, timestamp

_PATH = "/stored-messages"  # in the console and in the API
_PREVIEW_CHARS = 80


@console_page(_PATH, "Stored messages")
async def stored_messages(view: View) -> None:
    """List the topics, or with `?topic=` the messages of one."""
    buttons = page_head("Stored messages", "The message store keeps QoS 1 and 2 messages, numbered by topic.")
    if topic := view.query.get("topic"):
        with buttons:
            link("All topics", _PATH)
        facts([("Topic", Cell(topic, mono=True))])
        await _Messages(view, topic).show(newest=True)
        return
    await view.calls.get(f"{_PATH}/topics", limit=1)  # without a store, the reason replaces the table
    await Listing(
        view,
        "stored topics",
        paged(view, f"{_PATH}/topics"),
        (Column("Topic", _topic), Column("Last offset", lambda row: str(row["last_offset"]), number=True)),
        empty="No stored messages.",
        search="Search by topic",
    ).refresh()


class _Messages:
    """A topic's messages. It pages by offset, because row numbers shift as messages are added and deleted."""

    def __init__(self, view: View, topic: str) -> None:
        self._view = view
        self._topic = topic
        self._range: dict[str, int] = {}
        self._start = self._end = 1  # the offsets on display, half-open
        self._listing = Listing(
            view,
            "stored messages",
            self._fetch,
            (
                Column("Offset", lambda row: str(row["offset"])),
                Column("Published", lambda row: timestamp(row["published_at_ms"])),
                Column("Payload", lambda row: row["preview"]),
                Column("Size", lambda row: size(row["size"]), number=True),
                Column("QoS", lambda row: str(row["qos"])),
                Column("Publisher", lambda row: client_cell(row["client_id"]) if row["client_id"] else ""),
            ),
            (Action("Read", self._read),),
            empty="No stored messages in this range.",
            search=None,
        )
        self._listing.pager.set_visibility(False)
        with self._listing.tools:
            self._wanted = number_field("From offset", None, low=1).on("keydown.enter", self._jump)
            jump = ui.button("Show", on_click=self._jump)
            self._older = ui.button("Older", on_click=lambda: self.show(to_offset=self._start, newest=True))
            self._newer = ui.button("Newer", on_click=lambda: self.show(from_offset=self._end))
            newest = ui.button("Newest", on_click=lambda: self.show(newest=True))
            self._stored = ui.label().classes("soft")
        for button in (jump, self._older, self._newer, newest):
            button.props("outline no-caps")

    async def show(self, **wanted: int) -> None:
        """Display the page that these API parameters select."""
        self._range = wanted
        await self._listing.refresh()

    async def _jump(self) -> None:
        await self.show(from_offset=int(self._wanted.value or 1))

    async def _fetch(self, request: PageRequest) -> tuple[int, list[Row]]:
        asked = self._range
        page = await self._view.calls.get(_PATH, topic=self._topic, limit=request.limit, **asked)
        rows = page["items"]
        first = page["first_offset"]
        last = page["last_offset"]
        if asked is self._range:  # otherwise a newer request supersedes this one
            self._end = page["next_offset"]
            self._start = rows[0]["offset"] if rows else self._end
            self._older.set_enabled(first is not None and first < self._start)
            self._newer.set_enabled(last is not None and last >= self._end)
            self._stored.set_text("" if first is None else f"Stored: offsets {first} to {last}")
        for row in rows:  # the listing keeps several pages in memory
            row["preview"] = _preview(row.pop("payload")["text"])
            del row["properties"]
        return len(rows), rows

    async def _read(self, row: Row) -> None:
        offset = row["offset"]
        with self._view.showing_errors():
            page = await self._view.calls.get(
                _PATH, topic=self._topic, from_offset=offset, to_offset=offset + 1
            )
            if page["items"]:
                show_message(f"Message {offset} of {self._topic}", page["items"][0])
            else:
                ui.notify("The message has expired from the store.", type="warning")


def _topic(row: Row) -> Cell:
    return Cell(row["topic"], href=f"{_PATH}?topic={quote(row['topic'], safe='')}", mono=True)


def _preview(text: str | None) -> Cell:
    if text is None:
        return Cell("binary", tone="quiet")
    return Cell(text[:_PREVIEW_CHARS] + ("…" if len(text) > _PREVIEW_CHARS else ""), mono=True)
