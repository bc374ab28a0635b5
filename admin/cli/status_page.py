"""Renders the page of `sluicemq status`, which fits 80 columns. No I/O."""

import heapq
import time
from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, datetime

from rich.box import SIMPLE_HEAD
from rich.console import Group, RenderableType
from rich.padding import Padding
from rich.table import Column, Table
from rich.text import Text

from admin.cli.cells import plain, point_in_time
lazy from admin.cluster.disk import outlook, space
lazy from admin.cluster.drops import Drops, MostDropped, amount
lazy from admin.cluster.integrations import IntegrationSummary
lazy from admin.cluster.nodes import Node, RouterDetails
lazy from admin.cluster.overview import FAILING, Overview, SinkSummary
lazy from admin.cluster.routers import RouterInstance
lazy from admin.formatting import counted, listed, node_kind, size
lazy from sluicemq.contracts.state_record import COMBINED, COORDINATOR, EDGE

_BARS = " ▁▂▃▄▅▆▇█"
_HISTORY = 60
"""Samples shown in the sparklines."""
_MOST_DROPPED = 5
"""Clients and share groups shown; the JSON has all."""
_MOST_NODES = 30
"""Rows shown. More would push the warnings off the screen, and thousands take seconds to render."""
_STYLES = {
    "living": "green",
    "running": "green",
    "rolling_over": "green",
    "standby": "green",
    "starting": "yellow",
    "draining": "yellow",
}
_LABELS = {"living": "running", "silent": "unresponsive"}
"""For the states whose names in the API are not the standard terms."""
_BAD = "bold red"
_MIN_CHART_WIDTH = 10
_FULL_WIDTH = 76
"""Width needed for all node columns; narrower terminals omit CPU and memory."""
_ROLE_WIDTH = 14
_LABEL_WIDTH = 12
_VALUE_WIDTH = 30


class Page:
    """The latest cluster state, and the rate history for the sparklines."""

    def __init__(self) -> None:
        self._received: deque[float] = deque(maxlen=_HISTORY)
        self._sent: deque[float] = deque(maxlen=_HISTORY)
        self._latest: tuple[Overview, Sequence[Node], RouterDetails] | None = None

    def take(self, overview: Overview, nodes: Sequence[Node], router: RouterDetails) -> None:
        """Record the latest sample."""
        self._latest = overview, nodes, router
        self._received.append(overview.messages.in_per_s)
        self._sent.append(overview.messages.out_per_s)

    def render(self, width: int = 80) -> RenderableType:
        """Render the page for a terminal of this width."""
        if self._latest is None:
            return Text("")
        overview, nodes, router = self._latest
        versions = _versions(nodes, overview.routers)
        shown = _most_notable(nodes)
        parts: list[RenderableType] = [
            _title(overview, versions),
            Text(""),
            self._numbers(overview, router, width),
            _nodes(shown, width),
            *_omitted(len(nodes) - len(shown)),
            *map(_drops, overview.drops),
            *map(dropped_of_one, overview.most_dropped[:_MOST_DROPPED]),
            *_connects(shown),
            *_spools(shown),
            *map(_integration, overview.integrations),
            *_last_failures(overview, router),
        ]
        if len(versions) > 1:  # an upgrade is under way
            parts += [plain(f"version {version}: {listed(names)}") for version, names in versions.items()]
        parts += [Text.assemble(("! ", _BAD), plain(warning)) for warning in overview.warnings]
        parts += [
            Text.assemble(("! ", "yellow"), plain(warning))
            for warning in overview.security_warnings + overview.notices
        ]
        return Group(*parts)

    def _numbers(self, overview: Overview, router: RouterDetails, width: int) -> Table:
        chart = max(_MIN_CHART_WIDTH, min(_HISTORY, width - _LABEL_WIDTH - _VALUE_WIDTH - 4))
        table = Table.grid(padding=(0, 2))
        table.add_column(style="bold", width=_LABEL_WIDTH)
        table.add_column(width=_VALUE_WIDTH)
        table.add_column()
        messages = overview.messages
        sessions = overview.sessions
        table.add_row("in", f"{number(messages.in_per_s)} messages/s", _chart(self._received, chart))
        table.add_row("out", f"{number(messages.out_per_s)} messages/s", _chart(self._sent, chart))
        dropped = Text(f"{number(messages.dropped_per_s)} messages/s")
        if messages.dropped_per_s:
            dropped.stylize(_BAD)
        in_all = sum(drops.count for drops in overview.drops)
        table.add_row("dropped", dropped, f"{number(in_all)} in all" if in_all else "")
        total = "?" if sessions.total is None else number(sessions.total)
        table.add_row(
            "sessions",
            f"{number(sessions.connected)} connected of {total}",
            f"{number(overview.subscriptions)} subscriptions",
        )
        state = _state(router)
        generation = "" if router.generation is None else f", generation {router.generation}"
        rolled = f"{counted(router.rollovers, 'rollover')}, {counted(router.restarts, 'restart')}"
        table.add_row("router", Text.assemble(state, generation), rolled)
        for listed_router in overview.routers if len(overview.routers) > 1 else ():
            table.add_row(
                "",
                plain(listed_router.router_id),
                Text("active", "green") if listed_router.is_active else _state(listed_router),
            )
        p50, p99 = (_ms(value) for value in (router.latency_p50_ms, router.latency_p99_ms))
        backlog = "?" if router.backlog is None else number(router.backlog)
        table.add_row("latency", f"p50 {p50}, p99 {p99}", f"{backlog} messages behind")
        if disk := overview.disk:
            table.add_row("Kafka's disk", space(disk), outlook(disk))
        for sink in overview.sinks:
            table.add_row(
                "sink", Text.assemble(plain(sink.name), " ", _state(sink)), counted(sink.restarts, "restart")
            )
        return table


def _state(component: Node | RouterDetails | RouterInstance | SinkSummary | IntegrationSummary) -> Text:
    state = FAILING if component.failing and component.state in _STYLES else component.state
    if state == "living" and isinstance(component, Node) and component.drain_rate:
        state = "draining"
    text = plain(_LABELS.get(state) or state.replace("_", " "))
    text.stylize(_STYLES.get(state, _BAD))
    return text


def _versions(nodes: Sequence[Node], routers: Sequence[RouterInstance]) -> dict[str, list[str]]:
    """The running nodes and routers by their version."""
    running = [(node.version, node.node) for node in nodes if node.state in _STYLES]
    running += [(router.version, router.router_id) for router in routers if router.state in _STYLES]
    found: dict[str, list[str]] = {}
    for version, name in sorted(running):
        if version:
            found.setdefault(version, []).append(name)
    return found


def _last_failures(overview: Overview, router: RouterDetails) -> list[Text]:
    """Why jobs have restarted, unless a warning says so."""
    reasons = {sink.name: sink.last_failure for sink in overview.sinks if sink.restarts}
    if router.restarts:
        reasons["the router"] = router.last_failure
    return [
        plain(f"last failure of {name}: {reason}")
        for name, reason in reasons.items()
        if reason and not any(reason.rstrip(".") in warning for warning in overview.warnings)
    ]


def _title(overview: Overview, versions: Iterable[str]) -> Text:
    nodes = overview.nodes
    at = datetime.fromtimestamp(overview.at_ms / 1000, UTC)
    running = ", ".join(counted(count, node_kind(role)) for role, count in sorted(nodes.roles.items()))
    product = plain(f"SluiceMQ {', '.join(versions)}".rstrip())
    product.stylize("bold")
    title = Text.assemble(product, "  ", plain(running or "0 gateways"), f"  {at:%Y-%m-%d %H:%M:%SZ}  ")
    return title + (Text("needs attention", _BAD) if overview.warnings else Text("healthy", "green"))


def _most_notable(nodes: Sequence[Node]) -> list[Node]:
    """In their order. Coordinators are chosen first, then nodes in trouble, then the busiest."""

    def rank(node: Node) -> tuple[bool, bool, float, int]:
        is_well = node.state in ("living", "stopped") and not node.failing
        traffic = node.messages.in_per_s + node.messages.out_per_s
        return node.role == EDGE, is_well, -traffic, -node.connections

    chosen = {node.node for node in heapq.nsmallest(_MOST_NODES, nodes, key=rank)}
    return [node for node in nodes if node.node in chosen]


def _omitted(count: int) -> list[Text]:
    return [Text(f"and {counted(count, 'more node')}; --json lists all\n")] if count else []


def _nodes(nodes: Sequence[Node], width: int) -> Table:
    has_roles = any(node.role != COMBINED for node in nodes)
    is_narrow = width < _FULL_WIDTH + _ROLE_WIDTH * has_roles
    names = ["clients", "in/s", "out/s", *([] if is_narrow else ["CPU", "memory"]), "up"]
    labels = ["node", "role", "state"] if has_roles else ["gateway", "state"]
    columns = [Column(name, no_wrap=True, overflow="ellipsis") for name in labels]
    columns += [Column(name, justify="right", no_wrap=True) for name in names]
    table = Table(*columns, box=SIMPLE_HEAD, pad_edge=False, width=min(width, 100))
    for node in nodes:
        state = _state(node)
        if node.state == "living":
            traffic = node.connections, node.messages.in_per_s, node.messages.out_per_s
            cells = ["" if node.role == COORDINATOR else number(value) for value in traffic]
            cells += [] if is_narrow else [f"{node.cpu_percent:.0f} %", _bytes(node.memory_bytes)]
            cells.append(_span(time.time() - node.started_at_ms / 1000))
        else:
            cells = [""] * (len(names) - 1) + [f"{_span(node.seen_ms_ago / 1000)} ago"]
        table.add_row(plain(node.node), *([plain(node.role)] if has_roles else []), state, *cells)
    return table


def _drops(drops: Drops) -> Text:
    line = f"{amount(drops.reason, drops.count)}  {drops.description} ({listed(list(drops.by_name))})"
    return Text.assemble(("dropped ", "bold"), plain(line))


def dropped_of_one(drops: MostDropped) -> Text:
    """What one client or share group has lost, and why."""
    return Text.assemble(
        (f"{drops.kind} ", "bold"),
        plain(f"{drops.name!r}: {amount(drops.reason, drops.count)} dropped, last at "),
        point_in_time(drops.last_at_ms),
        "\n  ",
        plain(drops.description),
    )


def _connects(nodes: Sequence[Node]) -> Iterator[Text]:
    for node in nodes:
        admission = node.admission
        turned_away = node.counters.get("connects_turned_away", 0)
        if node.state == "living" and admission and (admission.waiting or turned_away):
            line = (
                f"{number(admission.waiting)} waiting, oldest {_span(admission.longest_wait_s)},"
                f" {admission.in_progress} in progress, {number(turned_away)} turned away"
            )
            yield Text.assemble(("connects ", "bold"), plain(node.node), f": {line}")


def _spools(nodes: Sequence[Node]) -> Iterator[Text]:
    for node in nodes:
        if spool := node.spool:
            line = (
                f"{counted(spool.records, 'message')}, {size(spool.size_bytes)} of {size(spool.limit_bytes)}"
            )
            if spool.records:
                line += f", oldest {_span(spool.oldest_age_s)}"
            if node.state != "living":
                line += f" (as of {_span(node.seen_ms_ago / 1000)} ago)"
            yield Text.assemble(("spool ", "bold"), plain(node.node), f": {line}")


def _integration(integration: IntegrationSummary) -> Group:
    head = Text.assemble(
        ("integration ", "bold"),
        plain(f"{integration.name} ({integration.kind}, {integration.target}): "),
        _state(integration),
    )
    workers = f"worker {integration.worker}" if integration.worker else "no active worker"
    details = [
        plain(f"{workers}, standby {listed(integration.standbys)}" if integration.standbys else workers),
        Text(
            f"backlog {'?' if integration.backlog is None else number(integration.backlog)},"
            f" forwarded {number(integration.forwarded)},"
            f" dead letters {number(integration.dead_letters)}, dropped {number(integration.dropped)}"
        ),
    ]
    details += [plain(f"refused {check.name}: {check.reason}") for check in integration.refused]
    if integration.last_error:
        details.append(
            plain(f"last error {point_in_time(integration.last_error_at_ms)}: {integration.last_error}")
        )
    return Group(head, Padding.indent(Group(*details), 2))


def number(value: float) -> str:
    """A number in five characters or so: 950, 12.3 k, 4.56 M."""
    for bound, unit in ((1e6, "M"), (1e4, "k")):
        if value >= bound:
            return f"{value / (1e6 if unit == 'M' else 1e3):.3g} {unit}"
    return f"{value:.0f}" if value >= 10 or value == int(value) else f"{value:.1f}"


def _chart(values: Sequence[float], width: int) -> Text:
    shown = list(values)[-width:]
    highest = max(shown, default=0.0)
    bars = "".join(_BARS[round((len(_BARS) - 1) * value / highest)] if highest else " " for value in shown)
    return Text(bars.rjust(width), "cyan")


def _ms(value: float | None) -> str:
    if value is None:
        return "?"
    return f"{value:.3g} ms" if value < 1000 else f"{value / 1000:.3g} s"


def _bytes(value: int | None) -> str:
    return "?" if value is None else f"{value / (1 << 20):.0f} MiB"


def _span(seconds: float) -> str:
    for length, unit in ((86_400, "d"), (3_600, "h"), (60, "min")):
        if seconds >= length:
            return f"{seconds / length:.0f} {unit}"
    return f"{max(0.0, seconds):.0f} s"
