"""Every console page on a running stack."""

from collections.abc import Callable, Iterator
from urllib.parse import quote

import paho.mqtt.client as paho
import pytest
from paho.mqtt.enums import CallbackAPIVersion
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties
from playwright.sync_api import Browser, expect

from admin.console.navigation import MENU
from admin.stack.administration import Administration
from admin.stack.embedded import Stack
from admin.stack.gateway import MqttAddress
from tests.browser import Visitor
from tests.live.consoles import PASSWORD, USER
from tests.sluicemq.stores.servers import eventually
from tools.browser import TIMEOUT_MS

pytestmark = [pytest.mark.long, pytest.mark.timeout(600), pytest.mark.only_real("a browser")]
expect.set_options(timeout=TIMEOUT_MS)


@pytest.fixture
def lamps(stack: Stack, unique: Callable[[str], str]) -> Iterator[list[str]]:
    """Some clients, which subscribe and publish; their ids."""
    clients = {}
    for number in range(8):
        client_id = unique("lamp")
        clients[client_id] = _lamp(client_id, stack.mqtt[number % len(stack.mqtt)])
    yield list(clients)
    for client in clients.values():
        client.disconnect()
        client.loop_stop()


def _lamp(client_id: str, gateway: MqttAddress) -> paho.Client:
    client = paho.Client(CallbackAPIVersion.VERSION2, client_id, protocol=paho.MQTTv5)
    kept = Properties(PacketTypes.CONNECT)  # type: ignore[no-untyped-call]
    kept.SessionExpiryInterval = 3600
    client.connect(gateway.host, gateway.port, keepalive=60, properties=kept)
    client.loop_start()
    client.subscribe([(f"lamps/{client_id}/set", 1), ("lamps/all", 1)])
    for number in range(30):
        told = client.publish(
            f"lamps/{client_id}/state", f'{{"on": true, "level": {number}}}', qos=1, retain=True
        )
        told.wait_for_publish(TIMEOUT_MS / 1000)
    return client


def test_every_page_loads_without_errors(
    browser: Browser, administration: Administration, lamps: list[str]
) -> None:
    """The only expected errors are the unconfigured statistics and message stores."""
    visitor = Visitor(browser, administration.url)
    visitor.log_in(USER, PASSWORD)
    paths = [place.path for _, places in MENU for place in places]
    search = f"/clients?search={quote(lamps[0])}"  # other tests' sessions can fill the first page
    paths += [search, f"/client?id={quote(lamps[0])}", "/node?name=gw1"]
    for path in paths:
        visitor.go(path)
        if path == search:
            expect(visitor.row(lamps[0])).to_be_visible()
        for problem in visitor.page.locator(".notice-bad").all_inner_texts():
            assert "SLUICEMQ_STATISTICS_STORE" in problem or "SLUICEMQ_MESSAGE_STORE" in problem, (
                path,
                problem,
            )
    visitor.leave()


def test_the_overview_opens_with_its_history(browser: Browser, administration: Administration) -> None:
    visitor = Visitor(browser, administration.url)
    visitor.log_in(USER, PASSWORD, "/tokens")
    recent = f"{administration.url}/api/v1/overview/recent"
    eventually(lambda: len(visitor.page.request.get(recent).json()) >= 4)
    visitor.go("/")
    line = visitor.page.get_by_role("img", name="Chart: Sessions").locator(
        'path[stroke="#0d8c99"][fill="none"]'
    )
    assert line.first.get_attribute("d").count("L") >= 3
    visitor.leave()


def test_trace_and_delayed_messages(
    browser: Browser, administration: Administration, stack: Stack, unique: Callable[[str], str]
) -> None:
    client_id = unique("lamp")
    topic, lamp = f"lamps/{client_id}/set", _lamp(client_id, stack.mqtt[0])
    visitor = Visitor(browser, administration.url)
    visitor.log_in(USER, PASSWORD, f"/trace?filter={topic}")
    visitor.button("Start").click()

    def is_traced() -> bool:  # the gateways learn of the trace through Kafka
        lamp.publish(topic, "on", qos=1).wait_for_publish(TIMEOUT_MS / 1000)
        visitor.page.wait_for_timeout(500)
        return visitor.row(f"{client_id} acknowledged it").count() > 0

    eventually(is_traced)
    visitor.button("Stop").click()
    expect(visitor.page.get_by_text("The trace has ended")).to_be_visible()

    lamp.publish(f"$delayed/86400/{topic}", "off", qos=1).wait_for_publish(TIMEOUT_MS / 1000)
    visitor.go("/delayed")
    expect(visitor.row(topic)).to_contain_text("3 Bytes")
    lamp.disconnect()
    lamp.loop_stop()
    visitor.leave()
