"""The order and settings of authentication providers."""

from typing import Any

from nicegui import ui

from admin.cluster.notices import access_notices
from admin.console.dialogs import confirm, confirm_removal, form_dialog
from admin.console.listing import Action, Cell, Column, Listing, Row, from_rows
from admin.console.pages.provider_form import ProviderForm
from admin.console.shell import console_page
from admin.console.view import View, sentence
from admin.console.widgets import heading, notice, page_head
from admin.formatting import listed
from sluicemq.identity.roles import UserRole
from sluicemq.identity.settings import ENVIRONMENT


@console_page("/providers", "Authentication")
async def providers(view: View) -> None:
    """List the stored providers and those in effect on each node."""
    page_head(
        "Authentication",
        "Providers are tried in this order until one accepts or rejects the client.",
    )
    content = ui.element("div").style("display: grid; gap: 16px")

    async def refresh() -> None:
        with view.showing_errors():
            found = await view.calls.get("/authentication")
            with content.clear():
                await _Order(view, found, refresh).show()

    await refresh()


class _Order:
    def __init__(self, view: View, found: dict[str, Any], refresh: Any) -> None:
        self._view = view
        self._refresh = refresh
        self._enabled: list[str] | None = found["providers"]
        self._available: list[Row] = found["available"]
        self._nodes: list[dict[str, Any]] = found["nodes"]
        self._revision: int = found["revision"]

    async def show(self) -> None:
        """Add the notices and both tables to the page."""
        show_open_access(self._nodes)
        overriding = [node["node"] for node in self._nodes if node["source"] == ENVIRONMENT]
        if overriding:
            notice(
                f"The environment or configuration file sets the providers of {listed(overriding)}."
                " An order stored here does not apply there."
            )
        elif self._enabled is None:
            notice("No order is stored: each gateway uses the providers set in its environment.")
        elif not self._enabled:
            notice("No provider is enabled: all clients are accepted.", "warn")
        for node in self._nodes:
            if node["error"]:
                notice(f"{node['node']}: {sentence(node['error'])}", "bad")
        may = self._view.may(UserRole.ADMINISTRATOR)
        listing = Listing(
            self._view,
            "providers",
            from_rows(self._sorted()),
            (
                Column("Provider", lambda row: row["name"]),
                Column("State", lambda row: provider_state(row["name"], self._enabled, self._nodes)),
                Column("Stored position", lambda row: str(self._position(row) or "")),
                Column("Stored settings", _stored_settings),
            ),
            self._actions() if may else (),
            empty="No providers.",
            search=None,
        )
        await listing.refresh()
        if may and self._enabled is not None:
            with ui.element("div").classes("buttons"):
                ui.button("Reset to the gateways' environment", on_click=self._forget).props(
                    "outline no-caps"
                )
        heading(2, "Providers in effect")
        shown = Listing(
            self._view,
            "nodes",
            from_rows(self._nodes),
            _NODE_COLUMNS,
            empty="No running gateways.",
            search=None,
        )
        await shown.refresh()

    def _sorted(self) -> list[Row]:
        used = [*(self._enabled or ()), *(name for node in self._nodes for name in node["providers"])]
        rows = {row["name"]: row for row in self._available}
        return [rows[name] for name in dict.fromkeys([*used, *sorted(rows)]) if name in rows]

    def _position(self, row: Row) -> int:
        enabled = self._enabled or []
        return enabled.index(row["name"]) + 1 if row["name"] in enabled else 0

    def _actions(self) -> tuple[Action, ...]:
        return (
            Action("Settings", self._edit),
            Action(
                "Enable",
                lambda row: self._order([*(self._enabled or []), row["name"]]),
                applies=lambda row: not self._position(row),
            ),
            Action("Move up", self._move_up, applies=lambda row: self._position(row) > 1),
            Action("Disable", self._disable, danger=True, applies=lambda row: self._position(row) > 0),
        )

    async def _order(self, names: list[str]) -> None:
        with self._view.showing_errors():
            await self._view.calls.send(
                "PUT", "/authentication/order", {"providers": names}, revision=self._revision
            )
            await self._refresh()

    async def _move_up(self, row: Row) -> None:
        names = list(self._enabled or [])
        at = names.index(row["name"])
        names[at - 1], names[at] = names[at], names[at - 1]
        await self._order(names)

    def _disable(self, row: Row) -> None:
        left = [name for name in self._enabled or [] if name != row["name"]]

        async def act() -> None:
            order = {"providers": left} if left else {"providers": left, "let_everybody_in": True}
            await self._view.calls.send("PUT", "/authentication/order", order, revision=self._revision)
            await self._refresh()

        consequence = (
            f"Clients will be authenticated by {listed(left)} only."
            if left
            else "This is the last provider. Without it, all clients are accepted without authentication."
        )
        confirm(f"Disable {row['name']}?", consequence, "Disable", act)

    def _forget(self) -> None:
        confirm_removal(
            self._view,
            "Reset the provider order?",
            "Each gateway will use the providers set in its environment.",
            "/authentication/order",
            self._refresh,
            verb="Reset",
        )

    async def _edit(self, row: Row) -> None:
        with self._view.showing_errors():
            provider = await self._view.calls.get(f"/authentication/providers/{row['name']}")
            form = ProviderForm(self._view, provider, self._refresh)
            form_dialog(f"Settings of {row['name']}", "Save", form.fill, form.submit)


def show_open_access(nodes: list[Row]) -> None:
    """Add a banner if anybody can connect to some of the `nodes` of `/authentication`."""
    for text in access_notices({node["node"]: node["providers"] for node in nodes}):
        notice(text, "warn")


def provider_state(name: str, stored: list[str] | None, nodes: list[Row]) -> Cell:
    """Whether a provider is in effect, by the reports of the running gateways and then the stored order."""
    using = [node for node in nodes if name in node["providers"]]
    overriding = [node for node in nodes if node["source"] == ENVIRONMENT]
    if using:
        note = "by the environment" if all(node in overriding for node in using) else None
        if len(using) < len(nodes):
            return Cell(f"Enabled on {len(using)} of {len(nodes)} gateways", tone="warn", note=note)
        positions = {node["providers"].index(name) + 1 for node in using}
        position = f"position {positions.pop()}" if len(positions) == 1 else "in different positions"
        return Cell(f"Enabled, {position}", tone="good", note=note)
    if stored and name in stored:
        if nodes and len(overriding) == len(nodes):
            return Cell("Overridden", tone="warn", note="the gateways' environment leaves it out")
        return Cell(
            f"Enabled, position {stored.index(name) + 1}", tone="warn", note="no gateway reports it yet"
        )
    if not nodes:
        return Cell("Unknown", tone="quiet", note="no gateway reports its providers")
    return Cell("Disabled", tone="quiet")


def _stored_settings(row: Row) -> str:
    return ", ".join(sorted([*row["settings"], *(name for name, is_set in row["secrets"].items() if is_set)]))


_NODE_COLUMNS = (
    Column("Node", lambda row: row["node"]),
    Column("Providers", lambda row: listed(row["providers"]) or "none: all clients are accepted"),
    Column(
        "Source",
        lambda row: row["source"],
    ),
)
