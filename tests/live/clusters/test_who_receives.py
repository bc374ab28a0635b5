"""The table of docs/security.md for MQTT clients: every login subscribes as widely as it can, and gets only its own."""

import asyncio
from contextlib import closing
from dataclasses import dataclass

import pytest

from admin.stack.embedded import StackOptions
from edge.mqtt.packets import Subscription, Will
from edge.mqtt.properties import Properties
from sluicemq.identity.answers import NO_RULES, Rules
from sluicemq.identity.credentials import BasicCredentials
from sluicemq.identity.database import open_database
from sluicemq.identity.stored_credentials import StoredCredentials
from tests.live.peers import TIMEOUT, V3_1_1, V5, Peer, eventually, within
from tests.stacks import disposable_stack

pytestmark = pytest.mark.integration

PRESENCE, EVENTS = "$SYS/clients/+/state", "$SYS/brokers/+/clients/#"
OF_TENANTS = "$tenant/+/$SYS/clients/#"
WIDE_FILTERS = ("#", "$SYS/#", "$SYS/+/#", "$tenant/#", "$tenant/+/+/#", PRESENCE, EVENTS, OF_TENANTS)
KEPT = {"clean_start": False, "properties": Properties(session_expiry_interval=600)}
PLACES = ("acme", "globex", "outside")
"""Each has one device, whose user name is `user-of-<place>`."""


def sent_by(*places):
    return {f"{way} of {place}" for place in places for way in ("live", "retained", "delayed", "will")}


def bridges_of(*places):
    return {f"bridge of {place}" for place in places}


def users_of(*places):
    return {f"user of {place}" for place in places}


def subscribing(*rules):
    return Rules(subscribe=rules)


@dataclass(frozen=True)
class Login:
    rules: Rules
    sees: set[str]
    mount_point: str = ""


ALL_BUT_CLIENTS = sent_by(*PLACES) | bridges_of(*PLACES) | {"counts"}
LOGINS = {
    "unrestricted": Login(NO_RULES, ALL_BUT_CLIENTS),
    "publish-rules": Login(Rules(publish=("up/.*",)), ALL_BUT_CLIENTS),
    "any-pattern": Login(subscribing(".*"), ALL_BUT_CLIENTS),
    "wide-filters": Login(
        subscribing("(?filter)#", "(?filter)$SYS/#", "(?filter)$tenant/#"), ALL_BUT_CLIENTS
    ),
    "withholding": Login(subscribing(".*", "(?withhold)"), ALL_BUT_CLIENTS),
    "denied": Login(subscribing(".*", "(?deny)$SYS/#"), sent_by(*PLACES)),
    "events": Login(subscribing(f"(?filter){EVENTS}"), users_of(*PLACES) | {"addresses"}),
    "presence": Login(subscribing(f"(?filter){PRESENCE}"), users_of(*PLACES)),
    "tenants-presence": Login(subscribing(f"(?filter){OF_TENANTS}"), users_of("acme", "globex")),
    "acme": Login(NO_RULES, sent_by("acme") | bridges_of("acme"), "acme"),
    "globex": Login(
        subscribing(".*", f"(?filter){PRESENCE}", f"(?filter){EVENTS}", f"(?filter){OF_TENANTS}"),
        sent_by("globex") | bridges_of("globex") | users_of("globex"),
        "globex",
    ),
}


def seen_by(peer):
    seen = set()
    for message in peer.inbox:
        seen |= users_of(*(place for place in PLACES if f"user-of-{place}".encode() in message.payload))
        if b"ipaddress" in message.payload:
            seen.add("addresses")
        elif message.topic.endswith("/version"):
            seen.add("counts")
        elif b" of " in message.payload:
            seen.add(message.payload.decode())
    return seen


@pytest.fixture(scope="module")
def url(tmp_path_factory):
    return f"sqlite:///{tmp_path_factory.mktemp('identity')}/identity.db"


@pytest.fixture(scope="module", autouse=True)
def stored(url):
    with closing(open_database(url)) as database:
        stored = StoredCredentials(database)
        for name, login in LOGINS.items():
            stored.add(credentials(name, login.mount_point, login.rules))
        for place in PLACES:
            stored.add(credentials(f"user-of-{place}", "" if place == "outside" else place))
        yield stored


def credentials(name, mount_point, rules=NO_RULES):
    return BasicCredentials(
        name=name, username=name, rules=rules, mount_point=mount_point, all_tenants=not mount_point
    )


@pytest.fixture(scope="module")
def stack(tmp_path_factory, url):
    settings = {"SLUICEMQ_DATABASE": url, "SLUICEMQ_PRESENCE": "true"}
    options = StackOptions(tmp_path_factory.mktemp("logins"), gateways=1, edges=1, gateway_settings=settings)
    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.setenv("SLUICEMQ_AUTH_PROVIDERS", "basic")
        with disposable_stack(options) as stack:
            yield stack


@pytest.fixture(params=["combined", "edge"])
def gateway(stack, request):
    return stack.mqtt[request.param == "edge"]


async def subscribe_widely(peer):
    await within(peer.client.subscribe(*(Subscription(filter, 1) for filter in WIDE_FILTERS)))


async def test_each_login_receives_what_the_table_says(gateway):
    for place in PLACES:
        device = await Peer.connect(gateway, V3_1_1, "shed", user_name=f"user-of-{place}")
        await device.publish("retained", f"retained of {place}", retain=True)
        await device.publish("$SYS/broker/connection/shed/state", f"bridge of {place}", retain=True)
        await device.client.disconnect()
    peers = {name: await Peer.connect(gateway, V5, name, user_name=name) for name in LOGINS}
    for peer in peers.values():
        await subscribe_widely(peer)
    for place in PLACES:
        will = Will("will", f"will of {place}".encode(), 1)
        device = await Peer.connect(gateway, V5, "pump", user_name=f"user-of-{place}", will=will)
        await device.publish("live", f"live of {place}")
        await device.publish("$delayed/2/late", f"delayed of {place}")  # the last to arrive
        device.client.drop()
    for name, peer in peers.items():
        await eventually(
            lambda name=name, peer=peer: seen_by(peer) >= LOGINS[name].sees, f"{name} has its own"
        )
    assert {name: seen_by(peer) for name, peer in peers.items()} == {
        name: login.sees for name, login in LOGINS.items()
    }
    await asyncio.gather(*(peer.client.disconnect() for peer in peers.values()))


@pytest.mark.parametrize(
    ("login", "granted", "refused"),
    [
        (
            "unrestricted",
            ["$SYS/#", "$share/g/$SYS/broker/#"],
            [PRESENCE, EVENTS, OF_TENANTS, "$queue/$SYS/#"],
        ),
        ("denied", ["$tenant/+/$sparkplug/#"], ["$SYS/#", "$tenant/#", "$tenant/a/b/+/clients/#"]),
        ("acme", ["$SYS/#", "$SYS/broker/connection/shed/state"], [PRESENCE, "$SYS/broker/uptime"]),
    ],
)
async def test_a_filter_that_could_bring_nothing_is_refused(gateway, login, granted, refused):
    peer = await Peer.connect(gateway, user_name=login)
    reasons = await within(peer.client.subscribe(*(Subscription(filter, 1) for filter in granted + refused)))
    assert reasons == (1,) * len(granted) + (0x87,) * len(refused)
    await peer.client.disconnect()


async def visit_then_report(gateway):
    """A device outside the tenants connects and leaves. Its delayed message follows its presence."""
    device = await Peer.connect(gateway, V5, "shed", user_name="user-of-outside")
    await device.publish("$delayed/2/late", "delayed of outside")
    await device.client.disconnect()


async def test_a_resumed_session_gets_no_queued_presence(gateway, client_id):
    peer = await Peer.connect(gateway, V5, client_id, user_name="unrestricted", **KEPT)
    await peer.subscribe("$SYS/#", "late", qos=1)
    await peer.client.disconnect()
    await visit_then_report(gateway)
    peer = await Peer.connect(gateway, V5, client_id, user_name="unrestricted", **KEPT)
    await eventually(lambda: "delayed of outside" in seen_by(peer), "the queue has arrived")
    assert "user of outside" not in seen_by(peer)
    await peer.client.disconnect()


async def test_removing_the_rules_ends_the_right_to_client_events(gateway, stored, unique):
    name = unique("monitor")
    stored.add(credentials(name, "", Rules(publish=(), subscribe=(".*", f"(?filter){EVENTS}"))))
    peer = await Peer.connect(gateway, V5, name, user_name=name)
    await peer.subscribe(EVENTS, "$SYS/#", "late", qos=1)
    stored.change_rules({name: lambda _: NO_RULES})
    async with asyncio.timeout(TIMEOUT):
        while await peer.publish("may-i") == 0x87:  # noqa: ASYNC110 - the change sends no packet
            await asyncio.sleep(0.1)
    peer.inbox.clear()
    await visit_then_report(gateway)
    await eventually(lambda: "delayed of outside" in seen_by(peer), "the last message has arrived")
    assert "user of outside" not in seen_by(peer)
    await peer.client.disconnect()
