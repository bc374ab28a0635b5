"""A persistent client with overlapping filters gets each message from the downlink or the log, never both."""

from collections.abc import Sequence
from itertools import product
from typing import cast

from hypothesis import given
from hypothesis import strategies as st

from edge.gateway.matching.local import Subscription
from edge.mqtt.packets import Publish
from sluicemq.contracts.persisted_log import Repeats
from sluicemq.contracts.persisted_record import Message
from sluicemq.contracts.route_table import DEVICE, NODE, NODE0, routes_of, takes
from sluicemq.contracts.subscription_record import DEVICE_KIND, SubscriptionRecord
from sluicemq.formats.topics import matches
from tests.edge.gateway.delivery.devices.client import FakeConnection
from tests.edge.gateway.delivery.devices.test_feed import Setting as FeedSetting
from tests.edge.gateway.delivery.test_fanout import HELD, FakeClient, Sent, Setting, by, record_of, shown


class KeptClient(FakeConnection):
    """A client of both delivery paths."""

    is_persistent = True
    is_slow = False
    outflow = None

    def __init__(self) -> None:
        super().__init__(receive_maximum=65_535)


def routed(
    sent: Sequence[Sent], held: dict[str, Subscription], order: Sequence[str]
) -> tuple[list[tuple[Sent, str]], list[tuple[Sent, str]]]:
    """What a router writes for the client: (to its gateway's downlink, to the log)."""
    downlink: list[tuple[Sent, str]] = []
    log: list[tuple[Sent, str]] = []
    for message in sent:
        for filter in order:
            if filter in held and matches(filter, message.topic):
                record = SubscriptionRecord("c", filter, "gw", held[filter].qos, kind=DEVICE_KIND)
                kinds = {kind for kind, _ in routes_of(record) if takes(kind, message.qos)}
                assert kinds <= {NODE, NODE0, DEVICE}
                (log if DEVICE in kinds else downlink).extend([(message, filter)] if kinds else [])
    return downlink, log


MESSAGES = st.lists(
    st.tuples(st.sampled_from(["a/b", "a/c", "b"]), st.integers(0, 2), st.sampled_from("cp"), st.booleans()),
    max_size=8,
).map(lambda fields: [Sent((0, number), *field) for number, field in enumerate(fields)])
ORDERS = st.permutations(["a/b", "a/+", "a/#", "#", "+/b", "b"])


@given(MESSAGES, HELD, ORDERS, ORDERS, st.integers(0, 8), st.integers(0, 40))
async def test_overlapping_filters_give_one_copy_across_both_paths(
    sent: list[Sent],
    held: dict[str, Subscription],
    first: list[str],
    second: list[str],
    again: int,
    behind: int,
) -> None:
    """A second router writes all from some message on once more; the log is some records ahead or behind."""
    client = KeptClient()
    here = Setting(cast(FakeClient, client))
    for filter, subscription in held.items():
        here.subscribe("c", filter, subscription)
    client.find = lambda topic, filter: here.local.counting(client, topic, filter)
    feed = FeedSetting(client=client)
    feed.load([])
    routers = [routed(sent, held, first), routed(sent[again:], held, second)]
    downlink = [record for router in routers for record in router[0]]
    log = [record for router in routers for record in router[1]]
    for message, filter in downlink[:behind]:
        here.take(message, filter)
    repeats = Repeats()
    for offset, (message, filter) in enumerate(log):
        if not repeats.is_repeat(*message.place, "c", filter):
            record = record_of(message, filter)
            feed.take(
                Message(offset, "c", *message.place, message.topic, filter, record.value(), record.headers())
            )
    for message, filter in downlink[behind:]:
        here.take(message, filter)
    came = [shown(packet) for packet in client.packets() if isinstance(packet, Publish)]
    terms_of = {message: terms for message in sent if (terms := by(held, "c", message)) is not None}
    queued_values = [message for message, (qos, *_) in terms_of.items() if message.retain and qos]
    # The log can send a newer value before the downlink brings an older one at QoS 0, which is then left out.
    outdated = {
        message
        for message, newer in product(sent, queued_values)
        if message.retain and not message.qos and message.topic == newer.topic and message.place < newer.place
    }
    wanted = {message: (b"%d:%d" % message.place, *terms) for message, terms in terms_of.items()}
    assert sorted(came) == [
        copy for message, copy in wanted.items() if copy in came or message not in outdated
    ]
    for in_log in (True, False):
        payloads = [payload for payload, qos, *_ in came if bool(qos) is in_log]
        assert payloads == sorted(payloads)
