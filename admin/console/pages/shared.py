"""Share groups, and the shared-subscription topics for APPLICATION clients."""

from urllib.parse import quote

from nicegui import ui

from admin.console.dialogs import confirm, confirm_removal, form_dialog
from admin.console.fields import number_field, text_field
from admin.console.listing import Action, Cell, Column, Listing, Row, paged
from admin.console.shell import console_page
from admin.console.view import View
from admin.console.widgets import heading, page_head, primary_button
from admin.formatting import counted
from admin.share_entities import DEFAULT_PARTITIONS
from sluicemq.formats.topics import SHARE_PREFIX

_REFRESH_SECONDS = 5.0


@console_page("/shared-subscriptions", "Shared subscriptions")
async def shared_subscriptions(view: View) -> None:
    """List the groups; list, create, remove and reconcile the topics."""
    buttons = page_head(
        "Shared subscriptions",
        "Persistent applications need a Kafka topic for each shared filter. Devices do not.",
    )
    heading(2, "Groups")
    groups = Listing(
        view,
        "share groups",
        paged(view, "/share-groups"),
        (
            Column("Group", lambda row: row["group"]),
            Column("Filter", lambda row: Cell(row["filter"], mono=True)),
            Column("Members", _members, number=True),
            Column("Online", lambda row: f"{row['online_members']:,}", number=True),
            Column("Applications", lambda row: f"{row['applications']:,}", number=True),
        ),
        empty="No client has a shared subscription.",
        search="Search by group or filter",
        by_tenant=True,
    )
    heading(2, "Kafka topics for applications")

    def add() -> None:
        form: dict[str, ui.input | ui.number] = {}

        def fill() -> None:
            form["filter"] = text_field("Filter", required=True, mono=True, hint="Without $share/<group>/")
            form["partitions"] = number_field(
                "Partitions",
                DEFAULT_PARTITIONS,
                low=1,
                hint="Limits a group's parallel consumers",
            )

        async def submit() -> None:
            given = {"filter": form["filter"].value or "", "partitions": int(form["partitions"].value or 0)}
            await view.calls.send("POST", "/shared-subscriptions", given)
            await listing.refresh()

        form_dialog("New shared subscription", "Create", fill, submit)

    def remove(row: Row) -> None:
        confirm_removal(
            view,
            f"Remove {row['filter']}?",
            "Its Kafka topic is deleted, including unconsumed messages.",
            "/shared-subscriptions",
            listing.refresh,
            filter=row["filter"],
        )

    def reconcile() -> None:
        async def act() -> None:
            done = await view.calls.send("POST", "/shared-subscriptions/reconcile")
            await listing.refresh()
            made = counted(len(done["made"]), "Kafka topic")
            stored = counted(len(done["stored"]), "entry", "entries")
            ui.notify(f"{made} created, {stored} stored, {len(done['unknown']):,} unknown.", type="positive")

        confirm(
            "Reconcile Kafka and the database?",
            "Creates missing Kafka topics and stores missing database entries. Nothing is deleted.",
            "Reconcile",
            act,
            is_destructive=False,
        )

    if view.may_change:
        with buttons:
            ui.button("Reconcile", on_click=reconcile).props("outline no-caps")
            primary_button("New shared subscription", add)
    listing = Listing(
        view,
        "shared subscriptions",
        paged(view, "/shared-subscriptions"),
        (
            Column("Filter", lambda row: Cell(row["filter"] or "unknown", mono=bool(row["filter"]))),
            Column("State", _state),
            Column("Partitions", lambda row: str(row["partitions"]), number=True),
            Column("Kafka topic", lambda row: Cell(row["kafka_topic"], mono=True)),
        ),
        (Action("Remove", remove, danger=True, applies=lambda row: row["filter"] is not None),)
        if view.may_change
        else (),
        empty="No shared-subscription topics.",
        search="Search by filter",
    )
    await groups.refresh()
    await listing.refresh()
    ui.timer(_REFRESH_SECONDS, groups.refresh, immediate=False)


def _members(row: Row) -> Cell:
    subscribed = quote(f"{SHARE_PREFIX}{row['group']}/{row['filter']}", safe="")
    return Cell(f"{row['members']:,}", href=f"/subscriptions?search={subscribed}")


def _state(row: Row) -> Cell:
    return (
        Cell("Differs", tone="warn", note=row["difference"])
        if row["difference"]
        else Cell("Ready", tone="good")
    )
