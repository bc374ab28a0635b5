"""An in-browser MQTT client for testing over WebSocket."""

from nicegui import ui

from admin.console.calls import ApiError
from admin.console.shell import console_page
from admin.console.static_files import STATIC
from admin.console.view import View
from admin.console.widgets import page_head
from sluicemq.contracts.state_record import EDGE


class _MqttClient(
    ui.element, component=STATIC / "mqtt_client.js", esm={"sluicemq-mqtt": str(STATIC / "mqtt")}
):
    pass


@console_page("/mqtt-client", "MQTT client")
async def mqtt_client(view: View) -> None:
    """Embed the client. Its MQTT traffic never passes through the admin server."""
    page_head(
        "MQTT client",
        "It runs in this browser and connects to a gateway over WebSocket, as a web application does.",
    )
    client = _MqttClient()
    client.props["gateways"] = await _gateways(view)


async def _gateways(view: View) -> list[dict[str, str]]:
    """The WebSocket listeners. Remote edges come last, because the browser may not reach them."""
    try:
        nodes = await view.calls.get("/nodes")
    except ApiError:
        return []
    return [
        {"node": node["node"], "scheme": scheme, "address": node["listeners"][kind]}
        for node in sorted(nodes, key=lambda node: node["role"] == EDGE)
        if node["state"] == "living"
        for kind, scheme in (("ws", "ws"), ("wss", "wss"))
        if node["listeners"].get(kind)
    ]
