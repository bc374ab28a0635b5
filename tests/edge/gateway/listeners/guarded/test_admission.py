"""Admission on real sockets, in front of a fake gateway whose CONNECTs finish when the test says so."""

import asyncio
import time
from contextlib import asynccontextmanager
from functools import partial
from types import SimpleNamespace

import pytest
from websockets.frames import Frame, Opcode

from edge.gateway.access.admitted import Admitted
from edge.gateway.access.authenticator import Authenticator, Entry
from edge.gateway.admission import admission, limit, waiting_list
from edge.gateway.admission.limit import ConnectLimit
from edge.gateway.listeners.settings import ListenerSettings
from edge.mqtt.packets import Connect, PingReq, Publish, Subscribe, Subscription, Will
from edge.mqtt.reason_codes import ReasonCode
from edge.mqtt.writing import write_packet
from sluicemq.identity import waiting
from sluicemq.identity.answers import Skipped
from sluicemq.identity.chain import OPEN, Chain
from sluicemq.identity.providers.http_service import HttpProvider, ServiceCall
from tests.edge.gateway.access.harness import Quick
from tests.edge.gateway.listeners.fake_gateway import open_listeners
from tests.edge.gateway.listeners.guarded.test_proxied import LINE
from tests.edge.gateway.listeners.guarded.tls_clients import V5, client_context, heard, tls_client
from tests.edge.gateway.listeners.test_websocket import request
from tests.live.peers import eventually, within

PLACES = 4


def hello(client_id, *packets):
    connect = Connect(client_id, V5, will=Will("will", b""))
    return b"".join(write_packet(packet, V5) for packet in (connect, *packets))


class Node:
    def __init__(self, gateway, listeners, header):
        self.gateway, self.listeners, self.counters = gateway, listeners, gateway.counters
        self._header, self._writers = header, []
        self.started, self._unanswered, self._is_holding = [], [], True
        self._accept = gateway.start
        gateway.start = self._start

    def _start(self, connection, client_id):
        self.started.append(client_id)
        self._unanswered.append((connection, client_id))
        if not self._is_holding:
            self.answer()

    def answer(self):
        unanswered, self._unanswered = self._unanswered, []
        for connection, client_id in unanswered:
            self._accept(connection, client_id)

    def answer_from_now_on(self):
        self._is_holding = False
        self.answer()

    @property
    def state(self):
        return self.gateway.admission.state()

    async def send(self, data, address=None, source="127.0.0.1"):
        reader, writer = await asyncio.open_connection(
            *(address or self.listeners.tcp), local_addr=(source, 0)
        )
        self._writers.append(writer)
        writer.write(self._header + data)
        return reader, writer

    async def fill(self):
        """Take all places, and let a few sockets wait."""
        for number in range(PLACES + PLACES // 2):
            await self.send(hello(f"first{number}"))
        await self.until_waiting(PLACES // 2)

    async def until_waiting(self, count):
        await eventually(lambda: self.state.waiting == count, f"{count} are waiting")

    def close(self):
        for writer in self._writers:
            writer.close()


@asynccontextmanager
async def open_node(**settings):
    async with open_listeners(**settings) as (gateway, listeners):
        node = Node(gateway, listeners, LINE if settings.get("proxied") else b"")
        try:
            yield node
        finally:
            node.answer_from_now_on()
            node.close()
            await eventually(lambda: not any(port.connections for port in listeners._open), "all have closed")


@pytest.fixture(autouse=True)
def _few_places(monkeypatch):
    monkeypatch.setattr(limit, "INITIAL", PLACES)
    monkeypatch.setattr(ConnectLimit, "_next_value", lambda *_: PLACES)
    monkeypatch.setattr(ConnectLimit, "longest_hold", 600)


async def until_overdue(node):
    await eventually(
        lambda: node.state.longest_wait_s > waiting_list.RECENT_SECONDS + 0.2, "they are overdue"
    )


@pytest.mark.integration
async def test_only_so_many_connects_are_in_progress_and_all_get_in():
    async with open_node() as node:
        readers = [(await node.send(hello(f"c{number}")))[0] for number in range(200)]
        await node.until_waiting(200 - PLACES)
        assert len(node.started) == node.state.in_progress == PLACES
        assert node.counters.connections < 2 * PLACES  # the others have not been read
        node.answer_from_now_on()
        for reader in readers:
            assert (await within(reader.readexactly(4)))[::3] == b"\x20\x00"
        assert node.state == admission.AdmissionState(limit=PLACES)


@pytest.mark.integration
async def test_places_that_come_free_together_go_to_the_newest_clients():
    """No CONNECT is read in advance: it would wait as long as a connect takes, and then pass newer ones."""
    async with open_node() as node:
        for number in range(PLACES):
            await node.send(hello(f"first{number}"))
        await eventually(lambda: node.state.in_progress == PLACES, "all places are taken")
        for number in range(20):
            await node.send(hello(f"c{number}"))
            await node.until_waiting(number + 1)
        await eventually(lambda: not node.gateway.admission._ordinary._sockets._recent, "all are overdue")
        node.answer()
        await eventually(lambda: len(node.started) == 2 * PLACES, "the next connects")
        assert sorted(node.started[PLACES:]) == ["c16", "c17", "c18", "c19"]


@pytest.mark.integration
@pytest.mark.parametrize("proxied", [False, True])
async def test_a_client_that_has_left_is_not_started_unless_it_has_sent_more(proxied):
    async with open_node(proxied=proxied) as node:
        for number in range(PLACES):
            await node.send(hello(f"first{number}"))
        for number in range(20):
            (await node.send(hello(f"gone{number}")))[1].close()
        (await node.send(hello("sensor", Publish("t", b"reading"))))[1].close()
        await until_overdue(node)
        node.answer_from_now_on()
        assert (await within(node.gateway.published.get())).payload == b"reading"
        await node.until_waiting(0)
        assert node.started[PLACES:] == ["sensor"]
        assert (node.counters.connects_abandoned, node.counters.connects_turned_away) == (20, 0)


@pytest.mark.integration
async def test_one_clients_connections_keep_their_order_although_newer_sockets_go_first():
    async with open_node() as node:
        await node.fill()
        for number in range(10):
            (await node.send(hello("sensor", Publish("t", b"%d" % number))))[1].close()
        await until_overdue(node)
        await node.send(hello("sensor", Publish("t", b"10")))
        node.answer_from_now_on()
        assert [int((await within(node.gateway.published.get())).payload) for _ in range(11)] == list(
            range(11)
        )


async def test_a_client_that_reconnects_in_a_loop_keeps_nobody_out():
    async with open_node() as node:
        for _ in range(100):
            (await node.send(hello("loop", Publish("t", b""))))[1].close()
        await node.send(hello("other"))
        await eventually(lambda: "other" in node.started, "the other client has started")
        assert node.started == ["loop", "loop", "other"]


@pytest.mark.integration
@pytest.mark.parametrize("sent", [b"", b"\x10"], ids=["silent", "stalling"])
async def test_sockets_without_a_connect_keep_nobody_out(sent):
    async with open_node(connect_timeout=600) as node:
        for _ in range(100):
            await node.send(sent)
        await node.send(hello("other"))
        await eventually(lambda: node.started == ["other"], "the other client has started")
        assert node.state.in_progress == 1


@pytest.mark.integration
async def test_slow_handshakes_do_not_let_ever_more_begin():
    """Each costs CPU at both ends, so their number must follow what the node can go on to serve."""
    async with open_node(connect_timeout=600) as node:
        slow = [await node.send(hello(f"slow{number}")[:1]) for number in range(30)]
        await eventually(lambda: node.counters.connections == 30, "their handshakes have begun")
        for _ in range(30):
            await node.send(b"\x10")
        await eventually(lambda: node.counters.connections == 60, "and those of more")
        for number, (_, writer) in enumerate(slow):
            writer.write(hello(f"slow{number}")[1:])
        await node.until_waiting(30 - PLACES)
        await node.send(hello("next"))
        await until_overdue(node)
        await eventually(lambda: node.state.longest_wait_s > 2.5, "the CONNECTs are overdue too")
        assert node.counters.connections == 60


async def test_a_silent_socket_is_closed():
    async with open_node(connect_timeout=0.1) as node:
        reader, _ = await node.send(b"")
        assert await heard(reader) == b""


async def test_all_listeners_share_the_limit_and_handshakes_wait_too(authority, settings):
    async def over_tls():
        async with tls_client(node.listeners.tls, client_context(authority)) as client:
            await client.enter("tls")

    async with open_node(**settings | {"tcp_enabled": True, "ws_enabled": True}) as node:
        await node.fill()
        opened = node.counters.connections
        entering = asyncio.create_task(over_tls())
        upgraded, _ = await node.send(request(), node.listeners.websocket)
        await node.until_waiting(PLACES // 2 + 2)
        assert node.counters.connections == opened
        node.answer_from_now_on()
        assert b" 101 " in await within(upgraded.readuntil(b"\r\n\r\n"))
        await within(entering)


async def test_the_first_subscribe_takes_a_place_and_a_connected_client_is_answered():
    async with open_node() as node:
        node.answer_from_now_on()
        clients = [await node.send(hello(f"c{number}")) for number in range(PLACES)]
        await eventually(
            lambda: len(node.started) == PLACES and not node.state.in_progress, "all are accepted"
        )
        for _, writer in clients:
            writer.write(write_packet(Subscribe(1, (Subscription("t"),)), V5))
        await eventually(lambda: node.state.in_progress == PLACES, "their SUBSCRIBEs have the places")
        await node.send(hello("next"))
        await node.until_waiting(1)
        reader, writer = clients[0]
        writer.write(write_packet(PingReq(), V5))
        await within(reader.readuntil(b"\xd0\x00"))
        assert "next" not in node.started
        node.gateway.inside[0].core.confirm_subscribe(1, [0])
        node.gateway.inside[0].changed()
        await eventually(lambda: "next" in node.started, "the next client has started")
        for connection in node.gateway.inside:
            connection.disconnect(ReasonCode.SERVER_SHUTTING_DOWN)


async def test_stuck_connects_make_room(monkeypatch):
    monkeypatch.setattr(ConnectLimit, "longest_hold", 0.1)
    async with open_node() as node:
        for number in range(3 * PLACES):
            await node.send(hello(f"c{number}"))
        await eventually(lambda: len(node.started) == 3 * PLACES, "all have started")


@pytest.mark.parametrize("cause", ["timeout", "stop"])
async def test_waiting_clients_are_closed_without_a_connack(cause, monkeypatch):
    async with open_node() as node:
        readers = [(await node.send(hello(f"c{number}")))[0] for number in range(20)]
        await node.until_waiting(20 - PLACES)
        if cause == "stop":
            node.listeners.close()
        else:
            monkeypatch.setattr(admission, "LONGEST_WAIT", 0.1)
        assert [await heard(reader) for reader in readers[PLACES:]] == [b""] * (20 - PLACES)
        assert node.counters.connects_turned_away == 20 - PLACES


async def test_waiting_sockets_give_up_their_descriptors_oldest_first():
    async with open_node(connect_timeout=600) as node:
        node.listeners.descriptors.most = 10
        node.answer_from_now_on()
        silent = [(await node.send(b""))[0] for _ in range(30)]
        for number in range(10):
            reader, _ = await node.send(hello(f"c{number}"))
            await within(reader.readexactly(4))
        assert [await heard(reader) for reader in silent] == [b""] * 30
        reader, _ = await node.send(hello("too many"))
        assert await heard(reader) == b""
        assert (node.counters.connects_turned_away, node.counters.connections_over_limit) == (30, 1)


async def test_a_handshake_that_waits_for_its_client_holds_no_place(monkeypatch):
    """However little time has passed."""
    monkeypatch.setattr(admission, "time", SimpleNamespace(monotonic=lambda now=time.monotonic(): now))  # noqa: B008
    async with open_node(ws_enabled=True, connect_timeout=600) as node:
        for _ in range(3 * PLACES):
            reader, _ = await node.send(request(), node.listeners.websocket)
            assert b" 101 " in await within(reader.readuntil(b"\r\n\r\n"))


@pytest.mark.parametrize("preferred", ["10.0.0.0/8, 127.0.0.8/30", "WS"])
async def test_preferred_clients_pass_the_queue(preferred):
    async with open_node(ws_enabled=True, preferred_clients=preferred) as node:
        await node.fill()
        reader, writer = await node.send(request(), node.listeners.websocket, "127.0.0.9")
        await within(reader.readuntil(b"\r\n\r\n"))
        writer.write(Frame(Opcode.BINARY, hello("backend")).serialize(mask=True))
        await eventually(lambda: node.started[PLACES:] == ["backend"], "only the backend has started")


async def test_a_proxys_own_address_makes_nobody_preferred():
    async with open_node(proxied=True, preferred_clients="127.0.0.1") as node:
        await node.fill()
        assert node.gateway.admission._preferred.state().in_progress == 0


def test_an_unknown_preferred_client_is_named():
    with pytest.raises(ValueError, match="'backend-1' is neither a network nor a listener"):
        ListenerSettings(preferred_clients="tcp,backend-1")


@pytest.mark.parametrize("hangs", ["service", "database"])
async def test_a_provider_that_hangs_keeps_no_other_providers_client_out(hangs, monkeypatch):
    async def never(*_):
        await asyncio.Event().wait()

    async def closed():
        pass

    monkeypatch.setattr(waiting, "_SILENCE", 0 if hangs == "database" else 600)
    hanging = SimpleNamespace(name="hanging", authenticate=never, post_json=never, close=closed)
    if hangs == "service":
        hanging = HttpProvider(hanging, ServiceCall(url="unused", timeout=600))
    staff = Quick(lambda attempt: OPEN if attempt.client_id == "staff" else Skipped("unknown"))
    async with open_node() as node:
        gateway, accepted = node.gateway, []
        entry = Entry(
            Chain([staff, hanging]),
            Admitted(print),
            node.counters,
            lambda connection, _: accepted.append(connection),
            600,
            most_at_a_time=20,
        )
        authenticator = Authenticator(entry)
        gateway.ended = lambda connection, _: authenticator.ended(connection)
        gateway.connect_received = lambda connection, event: gateway.admission.connect_received(
            connection, event.packet.client_id, partial(authenticator.connect, connection, event)
        )
        for number in range(25):
            await node.send(hello(f"device{number}"))
        await eventually(lambda: node.counters.connects_turned_away == 5, "the oldest have given way")
        await node.send(hello("staff"))
        await eventually(lambda: accepted, "the other provider's client is accepted")
        accepted[0].turn_away()
        await authenticator.close()


async def test_first_publishes_take_a_place_but_later_traffic_does_not():
    async with open_node() as node:
        node.answer_from_now_on()
        reader, writer = await node.send(hello("c"))
        await eventually(lambda: node.started and not node.state.in_progress, "it is accepted")
        node.gateway.inside[0].held_bytes = 1  # a publish waits for Kafka
        places = []
        for _ in range(40):
            writer.write(write_packet(PingReq(), V5))
            await within(reader.readuntil(b"\xd0\x00"))
            places.append(node.state.in_progress)
        node.gateway.inside[0].held_bytes = 0
        assert (places[0], places[-1]) == (1, 0)
