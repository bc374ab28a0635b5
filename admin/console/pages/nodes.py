"""The cluster's nodes, from their status records."""

from collections.abc import Callable
from typing import Any
from urllib.parse import quote

from nicegui import ui

from admin.api.path_names import encode_name
from admin.cluster.counter_labels import labelled
from admin.console.dialogs import confirm_removal, form_dialog
from admin.console.fields import number_field
from admin.console.listing import Action, Cell, Column, Listing, Row, unpaged
from admin.console.shell import console_page
from admin.console.view import View, sentence
from admin.console.widgets import card, facts, notice, page_head
from admin.formatting import ago, counted, duration, listed, node_kind, rate, size, timestamp
from sluicemq.contracts.state_record import BUSY_WAIT_SECONDS, COORDINATOR, EDGE
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.kafka_config.timeouts import SLOW_SECONDS

REFRESH_SECONDS = 5.0
NODE_STATES = {
    "living": ("Running", "good"),
    "silent": ("Unresponsive", "bad"),
    "stopped": ("Stopped", "quiet"),
}


@console_page("/nodes", "Nodes")
async def nodes(view: View) -> None:
    """All nodes."""
    page_head("Nodes", "Edges accept clients, coordinators manage sessions, and combined gateways do both.")

    def forget(row: Row) -> None:
        confirm_removal(
            view,
            f"Forget {row['node']}?",
            "It reappears in the list if it restarts.",
            f"/nodes/{encode_name(row['node'])}",
            listing.refresh,
            verb="Forget",
        )

    def drain(row: Row) -> None:
        fields: list[ui.number] = []

        def fill() -> None:
            ui.label("It rejects new clients and disconnects the others, which publishes their wills.")
            fields.append(number_field("Clients per second", 100, low=1))

        async def submit() -> None:
            await view.calls.send(
                "PUT", f"/nodes/{encode_name(row['node'])}/drain", {"rate": fields[0].value}
            )

        form_dialog(f"Drain {row['node']}?", "Drain", fill, submit, is_destructive=True)

    def cancel_drain(row: Row) -> None:
        path = f"/nodes/{encode_name(row['node'])}/drain"
        question = f"End the drain of {row['node']}?"
        confirm_removal(
            view,
            question,
            "It accepts clients again.",
            path,
            listing.refresh,
            verb="End drain",
            is_destructive=False,
        )

    listing = Listing(
        view,
        "nodes",
        unpaged(view, "/nodes", "node"),
        (
            Column("Node", lambda row: Cell(row["node"], href=f"/node?name={quote(row['node'], safe='')}")),
            Column("Role", _role),
            Column("State", _node_state),
            Column("Link", _link),
            Column("Spool", _spooled, number=True),
            _client_column("Clients", lambda row: f"{row['connections']:,}"),
            _client_column("Subscriptions", lambda row: f"{row['subscriptions']:,}"),
            _client_column("In/s", lambda row: rate(row["messages"]["in_per_s"])),
            _client_column("Out/s", lambda row: rate(row["messages"]["out_per_s"])),
            Column("CPU", lambda row: f"{row['cpu_percent']:.0f} %", number=True),
            Column(
                "Memory", lambda row: size(row["memory_bytes"]) if row["memory_bytes"] else "", number=True
            ),
            Column("Started", lambda row: ago(row["started_at_ms"], epoch_ms())),
        ),
        (
            Action("Drain", drain, applies=lambda row: row["state"] == "living" and row["drain_rate"] == 0),
            Action(
                "End drain",
                cancel_drain,
                applies=lambda row: row["state"] == "living" and bool(row["drain_rate"]),
            ),
            Action("Forget", forget, danger=True, applies=lambda row: row["state"] != "living"),
        )
        if view.may_change
        else (),
        empty="No node has reported yet.",
        search=None,
    )
    await listing.refresh()
    ui.timer(REFRESH_SECONDS, listing.refresh, immediate=False)


def _client_column(title: str, text: Callable[[Row], str]) -> Column:
    return Column(title, lambda row: "" if row["role"] == COORDINATOR else text(row), number=True)


def _role(row: Row) -> Cell:
    return Cell(row["role"].capitalize())


def _link(row: Row) -> Cell | str:
    """An edge's link to the cluster. Its reports use that link, so silence means that it or the edge is down."""
    if row["role"] != EDGE or row["state"] == "stopped":
        return ""
    if row["state"] != "living":
        return Cell("No contact", tone="bad")
    return Cell("Up", tone="good", note=f"via {row['coordinator']}" if row["coordinator"] else None)


def _spooled(row: Row) -> Cell | str:
    if not (spool := row["spool"]):
        return ""
    oldest = f"oldest {duration(spool['oldest_age_s'])}" if spool["records"] else None
    return Cell(f"{spool['records']:,}", note=oldest if row["state"] == "living" else "at its last report")


def _round_trip(row: Row) -> str:
    return f"{row['kafka_round_trip_ms']:,.0f} ms" if row["kafka_round_trip_ms"] else ""


def _node_state(row: Row) -> Cell:
    if row["state"] == "living" and row["drain_rate"]:
        return Cell("Draining", tone="warn", note=f"{row['drain_rate']:g} clients a second")
    if row["state"] == "living" and row["failing"]:
        return Cell("Failing", tone="bad", note=listed([check["name"] for check in row["failing"]]))
    if row["state"] == "living" and (row["kafka_round_trip_ms"] or 0) >= 1_000 * SLOW_SECONDS:
        return Cell("Kafka is slow", tone="warn", note=f"round trip {_round_trip(row)}")
    admission = row["admission"]
    if row["state"] == "living" and admission and admission["longest_wait_s"] >= BUSY_WAIT_SECONDS:
        return Cell("Busy", tone="warn", note=f"{admission['waiting']:,} waiting to connect")
    state, tone = NODE_STATES[row["state"]]
    return Cell(
        state,
        tone=tone,
        note=None if row["state"] == "living" else f"for {duration(row['seen_ms_ago'] / 1000)}",
    )


@console_page("/node", "Node")
async def node(view: View) -> None:
    """The node that `?name=` names."""
    name = view.query.get("name", "")
    page_head(name)
    content = ui.element("div").style("display: grid; gap: 14px")

    async def refresh() -> None:
        with view.showing_errors():
            found = await view.calls.get(f"/nodes/{encode_name(name)}")
            with content.clear():
                _show_node(found)

    await refresh()
    ui.timer(REFRESH_SECONDS, refresh, immediate=False)


def _show_node(found: dict[str, Any]) -> None:
    authentication = found["authentication"]
    for check in found["failing"]:
        notice(sentence(check["reason"]), "bad")
    if authentication["error"]:
        notice(sentence(authentication["error"]), "bad")
    with ui.element("div").classes("grid"):
        with card(node_kind(found["role"]).capitalize()):
            facts(_details(found))
        if found["admission"]:
            with card("Connects"):
                facts(_connects(found["admission"], found["counters"]))
        if found["spool"]:
            with card("Spool"):
                facts(_spool(found["spool"], found["seen_ms_ago"]))
        if found["role"] != EDGE:
            with card("Router probes"):
                facts(_routing(found["router"]))
    with card("Counters since startup"), ui.element("div").classes("counted"):
        facts(labelled(found["counters"]))


def _details(found: dict[str, Any]) -> list[tuple[str, Cell | str]]:
    details: list[tuple[str, Cell | str]] = [
        ("Role", _role(found)),
        ("State", _node_state(found)),
        ("Link", _link(found)),
        ("Kafka round trip", _round_trip(found)),
        ("Version", found["version"]),
        ("Started", timestamp(found["started_at_ms"])),
        ("CPU", f"{found['cpu_percent']:.1f} % of one core"),
        ("Memory", size(found["memory_bytes"]) if found["memory_bytes"] else ""),
    ]
    if found["role"] != COORDINATOR:
        details += [
            *((f"Listener ({kind})", Cell(at, mono=True)) for kind, at in found["listeners"].items()),
            ("Clients", f"{found['connections']:,}"),
            ("Subscriptions", f"{found['subscriptions']:,}"),
            (
                "Authentication",
                listed(found["authentication"]["providers"]) or "none: all clients are accepted",
            ),
        ]
    if strategies := found["share_strategies"]:
        shown = (f"{group or 'default'}: {name.replace('_', ' ')}" for group, name in strategies.items())
        details.append(("Share strategies", "; ".join(shown)))
    return details


def _connects(admission: dict[str, Any], counters: dict[str, int]) -> list[tuple[str, Cell | str]]:
    return [
        ("Waiting", f"{admission['waiting']:,}"),
        ("Longest wait", duration(admission["longest_wait_s"])),
        ("In progress", f"{admission['in_progress']:,}, with a limit of {admission['limit']:,}"),
        ("Turned away", f"{counters.get('connects_turned_away', 0):,}"),
        ("Left while waiting", f"{counters.get('connects_abandoned', 0):,}"),
    ]


def _spool(spool: dict[str, Any], seen_ms_ago: int) -> list[tuple[str, Cell | str]]:
    return [
        ("Queued", counted(spool["records"], "message")),
        ("Oldest", duration(spool["oldest_age_s"]) if spool["records"] else ""),
        ("Size", f"{size(spool['size_bytes'])} of {size(spool['limit_bytes'])}"),
        ("Reported", f"{duration(seen_ms_ago / 1000)} ago"),
    ]


def _routing(router: dict[str, Any]) -> list[tuple[str, Cell | str]]:
    latency = router["latency_ms"]
    measured = f"p50 {latency['p50']:.1f} ms" if latency else ""
    return [
        ("Generation", str(router["generation"] or "")),
        ("Latency", Cell(measured, note=f"p99 {latency['p99']:.1f} ms") if measured else ""),
        ("Unanswered probes", str(router["outstanding_probes"])),
        ("Backlog", counted(router["backlog"] or 0, "record")),
    ]
