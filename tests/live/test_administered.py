"""The admin API on a running stack: an operator's actions have the same effect as the client's own."""

import asyncio
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from fastapi.testclient import TestClient

from admin.api.app import PREFIX, create_app
from admin.api.services import Services
from admin.clients.administered import open_clients
from admin.stack.embedded import Stack
from admin.stack.gateway import MqttAddress
from edge.mqtt.properties import Properties
from sluicemq.formats.message_topics import DEFAULT_PREFIX
from sluicemq.identity.database import open_database
from sluicemq.identity.roles import UserRole
from sluicemq.stores import open_store
from tests.live.conftest import Connecting
from tests.live.peers import TIMEOUT, Peer

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600), pytest.mark.only_real("the admin server")]

KEPT = Properties(session_expiry_interval=3600)


class Operator:
    """An API client with an operator's token."""

    def __init__(self, http: TestClient) -> None:
        self._http = http

    async def ask(self, method: str, path: str, **fields: Any) -> Any:
        """Send a request without checking its status."""
        return await asyncio.to_thread(self._http.request, method, path, **fields)

    async def do(self, method: str, path: str, **fields: Any) -> Any:
        """Send a request that must succeed, and return its result."""
        answer = await self.ask(method, path, **fields)
        assert answer.is_success, answer.text
        return answer.json() if answer.content else None

    async def until(self, holds: Callable[[Any], bool], path: str, **params: str) -> dict[str, Any]:
        """Poll a path until the response satisfies `holds`."""
        async with asyncio.timeout(2 * TIMEOUT):
            while True:
                answer = await self.ask("GET", path, params=params)
                if holds(answer):
                    found: dict[str, Any] = answer.json()
                    return found
                await asyncio.sleep(0.05)

    async def client(self, client_id: str) -> dict[str, Any]:
        """Wait until the API shows a client, and return it."""
        return await self.until(lambda answer: answer.status_code == 200, "/client", client_id=client_id)


@pytest.fixture
def operator(stack: Stack, tmp_path: Path) -> Iterator[Operator]:
    """An operator on the test's own API instance."""
    database = open_database(f"sqlite:///{tmp_path}/identity.db")
    store = stack.store
    assert store is not None
    cluster = open_clients(stack.kafka, DEFAULT_PREFIX, lambda: open_store(store))
    services = Services(database, clients=cluster)
    services.users.add("ann", "a-long-password", UserRole.ADMINISTRATOR)
    services.users.add("op", "a-long-password", UserRole.OPERATOR)
    token = services.logins.open("op", 3_600, "test")
    with TestClient(
        create_app(services), base_url=f"http://test{PREFIX}", headers={"Authorization": f"Bearer {token}"}
    ) as http:
        yield Operator(http)
    cluster.close()
    database.close()


@pytest.mark.roles("edge+combined")
async def test_operator_actions_reach_clients(
    operator: Operator, connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str,
    unique: Callable[[str], str],
) -> None:  # fmt: skip
    name = unique("dev/ü")
    await operator.until(lambda answer: answer.json()["state"] == "up", "/view")
    where = {"client_id": name}

    # The API shows a connected client.
    peer = await connect(gw1, client_id=name, user_name="ann", keep_alive=50, properties=KEPT)
    seen = await operator.client(name)
    assert (seen["node"], seen["user_name"], seen["keep_alive"], seen["address"]) == (
        gw1.node, "ann", 50, "127.0.0.1",
    )  # fmt: skip
    listed = await operator.do("GET", "/clients", params={"search": name, "connected": True})
    assert [item["client_id"] for item in listed["items"]] == [name]

    # A subscription is effective from the response on, for any publisher (I2).
    publisher = await connect(gw2)
    for number in range(5):
        filter = f"{topic}/{number}"
        await operator.do("PUT", "/client/subscriptions", params=where, json={"filter": filter, "qos": 1})
        if number % 2:
            await publisher.publish(filter, f"client {number}")
        else:
            given = {"topic": filter, "payload": f"operator {number}", "qos": 1}
            assert (await operator.do("POST", "/messages", json=given))["is_published"]
    expected = ["operator 0", "client 1", "operator 2", "client 3", "operator 4"]
    assert await peer.payloads(5) == expected

    # A retained message reaches new subscribers until it is deleted.
    await operator.do("POST", "/messages", json={"topic": f"{topic}/r", "payload": "kept", "retain": True})
    shown = await operator.do("GET", "/retained/message", params={"topic": f"{topic}/r"})
    assert shown["payload"]["text"] == "kept"
    await peer.subscribe(f"{topic}/r")
    assert await peer.payloads() == ["kept"]
    await operator.do("DELETE", "/retained/message", params={"topic": f"{topic}/r"})
    late = await connect(gw2)
    await late.subscribe(f"{topic}/r")
    await publisher.publish(f"{topic}/r", "live")
    assert await late.payloads() == ["live"]
    assert [message.payload for message in await peer.take(2)] == [b"", b"live"]

    await sent_away_and_cleared(operator, connect, peer, (gw1, gw2), topic)


async def sent_away_and_cleared(
    operator: Operator, connect: Connecting, peer: Peer, gateways: tuple[MqttAddress, MqttAddress], topic: str
) -> None:
    """The client is disconnected, reconnects for its queued messages, and has its session cleared."""
    gw1, gw2 = gateways
    where, publisher = {"client_id": peer.client_id}, await connect(gw2)
    await operator.do("POST", "/client/disconnect", params=where)
    assert await peer.client.ended == 0x98
    assert (await operator.client(peer.client_id))["state"] == "offline"
    again = await operator.ask("POST", "/client/disconnect", params=where)
    assert again.status_code == 409

    given = {"filter": f"{topic}/away/#", "qos": 1}
    await operator.do("PUT", "/client/subscriptions", params=where, json=given)
    await publisher.publish(f"{topic}/away/1", "waits")
    # The sink takes it with its next batch.
    await operator.until(lambda answer: answer.json()["messages"]["stored"] == 1, "/client", **where)

    back = await connect(gw1, client_id=peer.client_id, clean_start=False, properties=KEPT)
    assert back.client.connected.result().session_present
    assert await back.payloads() == ["waits"]
    gone = {**where, "filter": f"{topic}/away/#"}
    await operator.do("DELETE", "/client/subscriptions", params=gone)
    assert (await operator.ask("DELETE", "/client/subscriptions", params=gone)).status_code == 404

    await operator.do("DELETE", "/client", params=where)
    assert await back.client.ended == 0x98
    assert (await operator.ask("GET", "/client", params=where)).status_code == 404
    fresh = await connect(gw2, client_id=peer.client_id, clean_start=False)
    assert not fresh.client.connected.result().session_present
