"""The bridges, webhooks and Kafka integrations, from their workers' status records."""

from urllib.parse import quote

from nicegui import ui

from admin.api.path_names import encode_name
from admin.console.dialogs import confirm_removal
from admin.console.listing import Action, Cell, Column, Listing, Row, unpaged
from admin.console.pages import dead_letters
from admin.console.shell import console_page
from admin.console.view import View
from admin.console.widgets import page_head
from admin.formatting import ago, duration, listed
from sluicemq.contracts.wall_clock import epoch_ms

REFRESH_SECONDS = 5.0
_KINDS = {"bridge": "MQTT bridge", "webhook": "Webhook", "to_kafka": "To Kafka", "from_kafka": "From Kafka"}
_TONES = {"running": "good", "retrying": "bad"}
_ENDED = {"silent": "Unresponsive", "stopped": "Stopped"}


@console_page("/integrations", "Integrations")
async def integrations(view: View) -> None:
    """All integrations."""
    page_head("Integrations", "Bridges, webhooks and Kafka topics. The counts begin at the worker's start.")

    def forget(row: Row) -> None:
        confirm_removal(
            view,
            f"Forget {row['name']}?",
            "Its waiting messages are kept, and it reappears in the list if a worker runs it.",
            f"/integrations/{encode_name(row['name'])}",
            listing.refresh,
            verb="Forget",
        )

    listing = Listing(
        view,
        "integrations",
        unpaged(view, "/integrations", "name", "target"),
        (
            Column("Name", lambda row: Cell(row["name"], note=_KINDS.get(row["kind"], row["kind"]))),
            Column("Target", lambda row: Cell(row["target"], mono=True)),
            Column("State", _state),
            Column("Worker", _workers),
            _count("Backlog", "backlog"),
            _count("Forwarded", "forwarded"),
            Column("Dead letters", _dead_letters, number=True),
            _count("Dropped", "dropped"),
            Column("Last error", _last_error),
        ),
        (Action("Forget", forget, danger=True, applies=lambda row: row["state"] in _ENDED),)
        if view.may_change
        else (),
        empty="No integration has reported yet. Start one with: sluicemq integrate FILE",
        search="Search by name or target",
    )
    await listing.refresh()
    ui.timer(REFRESH_SECONDS, listing.refresh, immediate=False)


def _count(title: str, field: str) -> Column:
    return Column(title, lambda row: "" if row[field] is None else f"{row[field]:,}", number=True)


def _dead_letters(row: Row) -> Cell:
    place = f"{dead_letters.PATH}?integration={quote(row['name'], safe='')}"
    return Cell(f"{row['dead_letters']:,}", href=place if row["kind"] in ("bridge", "webhook") else None)


def _state(row: Row) -> Cell:
    if ended := _ENDED.get(row["state"]):
        return Cell(ended, tone="bad", note=f"for {duration(row['seen_ms_ago'] / 1000)}")
    refused = (
        f"refused: {listed([refusal['name'] for refusal in row['refused']])}" if row["refused"] else None
    )
    return Cell(row["state"].capitalize(), tone=_TONES.get(row["state"], "warn"), note=refused)


def _workers(row: Row) -> Cell:
    return Cell(
        row["worker"] or "none", note=f"standby: {listed(row['standbys'])}" if row["standbys"] else None
    )


def _last_error(row: Row) -> Cell | str:
    return Cell(row["last_error"], note=ago(row["last_error_at_ms"], epoch_ms())) if row["last_error"] else ""
