"""The pages for Kafka topics and consumer groups."""

from nicegui import ui

from admin.console.dialogs import show_dialog
from admin.console.listing import Action, Cell, Column, Listing, Row, paged
from admin.console.shell import console_page
from admin.console.view import View
from admin.console.widgets import facts, page_head
from admin.formatting import counted, exact_duration, listed, size


@console_page("/kafka-topics", "Kafka topics")
async def kafka_topics(view: View) -> None:
    """All topics with the broker's prefix."""
    page_head("Kafka topics", "The cluster's topics, checked against their expected configuration.")
    listing = Listing(
        view,
        "Kafka topics",
        paged(view, "/kafka/topics"),
        (
            Column("Name", lambda row: Cell(row["name"], mono=True)),
            Column("Purpose", lambda row: row["role"].replace("_", " ")),
            Column("State", _difference),
            Column("Partitions", lambda row: str(row["partitions"]), number=True),
            Column("Replicas", lambda row: str(row["replicas"]), number=True),
            Column("Records", _records, number=True),
            Column(
                "Size", lambda row: "" if row["size_bytes"] is None else size(row["size_bytes"]), number=True
            ),
            Column("Retention", _kept),
        ),
        (Action("Settings", _settings),),
        empty="No topics.",
        search="Search by name",
    )
    with listing.tools:
        ui.button("Refresh", on_click=listing.refresh).props("outline no-caps")
    await listing.refresh()


def _difference(row: Row) -> Cell:
    if not row["differences"]:
        return Cell("OK", tone="good")
    if row["partitions"] == 0:
        return Cell("Missing", tone="bad", note="Run `sluicemq topics create`")
    items = [
        f"{difference['setting']}: {difference['found']} instead of {difference['wanted']}"
        for difference in row["differences"]
    ]
    return Cell("Differs", tone="bad", note="; ".join(items))


def _records(row: Row) -> str:
    return f"{'≤ ' if row['is_compacted'] else ''}{row['records']:,}"


def _kept(row: Row) -> str:
    if row["is_compacted"]:
        return "compacted"
    retention_ms = row["retention_ms"]
    if retention_ms is None:
        return ""
    return "unlimited" if retention_ms < 0 else exact_duration(retention_ms / 1000)


def _settings(row: Row) -> None:
    _dialog(
        f"Settings of {row['name']}",
        [(name, Cell(value, mono=True)) for name, value in sorted(row["config"].items())],
    )


def _dialog(title: str, items: list[tuple[str, Cell | str]]) -> None:
    def fill() -> None:
        with ui.element("div").classes("payload").props("tabindex=0"):
            facts(items)

    show_dialog(title, fill)


@console_page("/kafka-groups", "Consumer groups")
async def kafka_groups(view: View) -> None:
    """List consumers and their lag."""
    page_head("Consumer groups", "The lag of the router, sinks and consumer groups.")
    listing = Listing(
        view,
        "consumer groups",
        paged(view, "/kafka/groups"),
        (
            Column("Name", lambda row: Cell(row["name"], mono=True)),
            Column("Purpose", lambda row: row["kind"].replace("_", " ")),
            Column("State", lambda row: row["state"] or ""),
            Column("Members", lambda row: "" if row["members"] is None else listed(row["members"])),
            Column("Partitions", lambda row: str(len(row["partitions"])), number=True),
            Column("Lag", _lag, number=True),
        ),
        (Action("Partitions", _partitions, applies=lambda row: bool(row["partitions"])),),
        empty="No consumers.",
        search="Search by name",
    )
    with listing.tools:
        ui.button("Refresh", on_click=listing.refresh).props("outline no-caps")
    await listing.refresh()


def _lag(row: Row) -> str:
    return "unknown" if row["lag"] is None else f"{row['lag']:,}"


def _partitions(row: Row) -> None:
    items: list[tuple[str, Cell | str]] = [
        (f"{partition['topic']} {partition['partition']}", _progress(partition))
        for partition in row["partitions"]
    ]
    _dialog(f"Partitions of {row['name']}", items)


def _progress(partition: Row) -> str:
    if partition["offset"] is None or partition["lag"] is None:
        return "nothing read yet"
    return f"offset {partition['offset']:,} of {partition['end']:,}, {counted(partition['lag'], 'record')} behind"
