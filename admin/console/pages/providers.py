"""The order and settings of authentication providers."""

from __future__ import annotations

from typing import Any

from nicegui import ui

from admin.console.dialogs import confirm, confirm_removal, form_dialog
from admin.console.listing import Action, Cell, Column, Listing, Row, from_rows
from admin.console.pages.provider_form import ProviderForm
from admin.console.shell import console_page
from admin.console.view import View, sentence
from admin.console.widgets import heading, notice, page_head
from admin.formatting import listed
from identity.roles import Role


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
            content.clear()
            with content:
                await _Order(view, found, refresh).show()

    await refresh()


class _Order:
    def __init__(self, view: View, found: dict[str, Any], refresh: Any) -> None:
        self._view, self._refresh = view, refresh
        self._enabled: list[str] | None = found["providers"]
        self._available: list[Row] = found["available"]
        self._nodes: list[dict[str, Any]] = found["nodes"]

    async def show(self) -> None:
        """Add the notices and both tables to the page."""
        if self._enabled is None:
            notice("No order is stored: each gateway uses the providers set in its environment.")
        elif not self._enabled:
            notice("No provider is enabled: all clients are accepted.", "warn")
        for node in self._nodes:
            if node["error"]:
                notice(f"{node['node']}: {sentence(node['error'])}", "bad")
        may = self._view.may(Role.ADMINISTRATOR)
        listing = Listing(
            self._view,
            "providers",
            from_rows(self._sorted()),
            _columns(self._position),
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
        enabled = self._enabled or []
        return sorted(
            self._available, key=lambda row: (row["name"] not in enabled, self._position(row), row["name"])
        )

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
            await self._view.calls.send("PUT", "/authentication/order", {"providers": names})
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
            await self._view.calls.send("PUT", "/authentication/order", order)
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


def _columns(position: Any) -> tuple[Column, ...]:
    return (
        Column("Provider", lambda row: row["name"]),
        Column(
            "State",
            lambda row: (
                Cell(f"Enabled, position {position(row)}", tone="good")
                if position(row)
                else Cell("Disabled", tone="quiet")
            ),
        ),
        Column("Settings", lambda row: ", ".join(sorted(row["settings"])) or "defaults"),
    )


_NODE_COLUMNS = (
    Column("Node", lambda row: row["node"]),
    Column("Providers", lambda row: listed(row["providers"]) or "none: all clients are accepted"),
    Column(
        "Source",
        lambda row: row["source"],
    ),
)
