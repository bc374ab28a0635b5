"""The form that imports credentials from CSV, and the report of an import."""

from collections.abc import Awaitable, Callable
from http import HTTPStatus
from typing import Any

from nicegui import ui
from nicegui.events import UploadEventArguments

from admin.console.calls import ApiError
from admin.console.fields import lines_field, text_field, typed
from admin.console.view import View, sentence
from admin.console.widgets import notice
from sluicemq.formats.text_files import MIB, TextFileError, decode_text
from sluicemq.identity.imports.csv_rows import MAX_IMPORT_BYTES

Report = dict[str, Any]
"""The answer of `POST /credentials/import`."""

_MAX_EDITABLE_BYTES = 128 << 10  # The browser sends the whole text in one WebSocket message at each edit.
_MAX_SHOWN_LINES = 20
_ACCEPTED = f"a CSV file of at most {MAX_IMPORT_BYTES // MIB} MiB"


class ImportForm:
    """Imports a file or pasted text. Rights widen only after the form has shown how."""

    def __init__(self, view: View, done: Callable[[Report], Awaitable[None]]) -> None:
        """`done` is called after the credentials are stored."""
        self._view = view
        self._done = done
        self._large_file: str | None = None
        self._reviewed: list[str] = []

    def fill(self) -> None:
        """Create the fields."""
        ui.label(
            "All rows are imported, or none. The header names the columns: Name, Client ID, Username, Password,"
            " Publish filters, Subscribe filters and more. Existing credentials are updated; missing columns keep"
            " their stored values."
        ).classes("soft")
        upload = ui.upload(
            label=f"Choose {_ACCEPTED}",
            on_upload=self._load,
            on_rejected=lambda: self._show_error(f"the file was rejected: choose {_ACCEPTED}"),
            auto_upload=True,
            max_file_size=MAX_IMPORT_BYTES,
        )
        upload.props('accept=".csv,.tsv,.txt,text/csv" flat bordered').style("width: 100%")
        upload.on("uploaded", upload.reset, args=[])  # so that a corrected file can be chosen
        self._text = lines_field("Or paste CSV", rows=7)
        self._mount_point = text_field("Mount point", hint="The tenant of all rows. Empty: as the file says")
        self._allow_no_password = ui.checkbox("Accept new credentials without a password")
        ui.button("Dry run", on_click=self._dry_run).props("outline no-caps").style("align-self: start")
        self._result = ui.element("div").classes("notices").props("aria-live=polite")

    async def submit(self) -> None:
        """Import, unless that would widen rights that the user has not seen yet."""
        text = self._source()
        report = await self._send(text, dry_run=True)
        if report["widened"] and report["widened"] != self._reviewed:
            self._review(report)
            raise ApiError(HTTPStatus.CONFLICT, "this import widens rights: review them, then import again")
        await self._done(await self._send(text, dry_run=False))

    async def _load(self, event: UploadEventArguments) -> None:
        data = await event.file.read()
        text = ""
        try:
            text = decode_text(data)
        except TextFileError as error:
            self._show_error(str(error))
        else:
            with self._result.clear():
                notice(f"Loaded {event.file.name}.")
        self._large_file = text if len(data) > _MAX_EDITABLE_BYTES else None
        self._text.set_value("" if self._large_file else text)
        self._text.set_visibility(not self._large_file)

    async def _dry_run(self) -> None:
        try:
            self._review(await self._send(self._source(), dry_run=True))
        except ApiError as problem:
            self._show_error(problem.detail)

    def _source(self) -> str:
        return self._large_file or self._text.value or ""

    async def _send(self, text: str, *, dry_run: bool) -> Report:
        report: Report = await self._view.calls.send_text(
            "/credentials/import",
            text,
            "text/csv",
            allow_no_password=self._allow_no_password.value,
            mount_point=typed(self._mount_point.value),
            dry_run=dry_run,
        )
        return report

    def _review(self, report: Report) -> None:
        self._reviewed = report["widened"]
        with self._result.clear():
            notice(
                f"Would add {report['added']:,} and replace {report['replaced']:,}. Nothing is stored yet."
            )
            show_findings(report)

    def _show_error(self, detail: str) -> None:
        with self._result.clear():
            notice(sentence(detail), "bad")


def show_findings(report: Report) -> None:
    """Show the widened rights and the warnings of an import."""
    for label, lines in (("Rights widen", report["widened"]), ("Warning", report["warnings"])):
        for line in lines[:_MAX_SHOWN_LINES]:
            notice(f"{label}: {line}", "warn")
        if (more := len(lines) - _MAX_SHOWN_LINES) > 0:
            notice(
                f"{label}: {more:,} more. The command sluicemq credentials import --dry-run lists all.",
                "warn",
            )
