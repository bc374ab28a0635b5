"""The router's transformations and rules, with their counts and errors."""

from nicegui import ui

from admin.console.calls import ApiError
from admin.console.listing import Cell, Column, Listing, Row, from_rows
from admin.console.shell import console_page
from admin.console.view import View, sentence
from admin.console.widgets import notice, page_head
from admin.formatting import counted

REFRESH_SECONDS = 5.0


@console_page("/hooks", "Hooks")
async def hooks(view: View) -> None:
    """List the hooks. Counting runs a small job in the router, so it is not repeated unasked."""
    buttons = page_head(
        "Hooks", "The router applies them in this order. Rules see what the transformations leave."
    )
    notices = ui.element("div").classes("notices")
    status = ui.label().classes("soft").props("role=status")
    rows: list[Row] = []
    counts: dict[str, Row] = {}
    columns = (
        Column("Hook", _name),
        Column("Definition", lambda row: Cell(row["definition"], mono=True, multiline=True)),
        _count("Saw", "messages"),
        _count("Changed", "changed"),
        _count("Dropped", "dropped"),
        _count("Added", "derived"),
        Column("Failures since the start", _failures),
    )
    listing = Listing(view, "hooks", from_rows(rows), columns, empty="No hooks.", search=None)

    async def refresh() -> None:
        with view.showing_errors():
            found = await view.calls.get("/hooks")
            rows[:] = [hook | {"counts": counts.get(hook["name"])} for hook in found["hooks"]]
            with notices.clear():
                if found["problem"]:
                    notice(sentence(found["problem"]), "warn")
                elif not found["has_file"]:
                    notice("The router has no hooks file. Start it with --hooks.")
            await listing.refresh()

    async def count() -> None:
        if not rows:
            return
        status.set_text("Counting …")
        try:
            found = await view.calls.get("/hooks/counts")
        except ApiError as problem:
            status.set_text(f"No counts: {problem.detail.rstrip('.')}.")
        else:
            counts.update({hook["name"]: hook for hook in found})
            seen = max((hook["messages"] for hook in found), default=0)
            await refresh()
            status.set_text(f"The counts are of the latest {counted(seen, 'message')}.")

    with buttons:
        ui.button("Count again", on_click=count).props("outline no-caps")
    await refresh()
    ui.timer(0, count, once=True)
    ui.timer(REFRESH_SECONDS, refresh, immediate=False)


def _name(row: Row) -> Cell:
    if row["kafka_topic"]:
        return Cell(row["name"], note=f"writes to the Kafka topic {row['kafka_topic']}")
    return Cell(row["name"], note="drops a message on which it fails" if row["drops_on_error"] else None)


def _count(label: str, field: str) -> Column:
    return Column(label, lambda row: f"{row['counts'][field]:,}" if row["counts"] else "", number=True)


def _failures(row: Row) -> Cell:
    if not row["failures"]:
        return Cell("none", tone="good")
    error = row["last_error"].replace(".", " ")  # lets Spark's long names wrap
    return Cell(f"{row['failures']:,}", tone="bad", note=f"last: {error} on {row['last_error_topic']}")
