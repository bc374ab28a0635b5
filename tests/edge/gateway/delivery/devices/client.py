"""A client of a feed: the real MQTT core on both ends, without a socket."""

import asyncio
from collections.abc import Iterator, Mapping

from edge.gateway.delivery.requeuing import Requeuing
from edge.gateway.matching.local import LocalSubscriptions, Subscription
from edge.mqtt.events import DeliveryCompleted, DeliveryReceived
from edge.mqtt.limits import ServerLimits
from edge.mqtt.packets import Connect, Packet
from edge.mqtt.properties import Properties
from edge.mqtt.protocol import ProtocolVersion
from edge.mqtt.server import ServerConnection
from sluicemq.contracts import routed_record
from sluicemq.contracts.persisted_record import Message
from sluicemq.contracts.publish_record import MessageProperties, PublishRecord, encode_headers
from sluicemq.formats.headers import FILTER, ID, Headers
from tests.edge.mqtt.connection_pair import packet_bytes, receive
from tests.edge.mqtt.test_reading import read_all

LIMITS = ServerLimits(maximum_in_flight=10)


class FakeConnection:
    """A feed's view of a connection; the test controls the client side."""

    tracer = handle = history = held_messages = mount = move = value_order = None
    filters = ()
    feed = None
    is_fenced = is_congested = fills_socket = has_initial_messages = False
    drains = buffered_bytes = 0
    id = "connection"

    def __init__(
        self, client_id: str = "c", receive_maximum: int = 10, version: ProtocolVersion = ProtocolVersion.V5
    ) -> None:
        self.client_id = client_id
        self.has_changed = asyncio.Event()
        self.core = ServerConnection(LIMITS, 0.0)
        connect = Connect(
            client_id, version, clean_start=False, properties=Properties(receive_maximum=receive_maximum)
        )
        self.core.receive_data(packet_bytes(connect, version), 1.0)
        self.core.events_received()
        self.core.accept(True, is_persistent=True)
        self.core.data_to_send()
        self.subscriptions: dict[str, Subscription] = {"a": Subscription(2)}
        self.requeuing = Requeuing(self, None, lambda _group: True, None)  # It never leaves a group.

    def changed(self) -> None:
        """There may be something to send."""
        self.has_changed.set()

    def send_first(self, progress):
        self.progress = progress

    def write_output(self):
        self.is_congested = self.fills_socket

    def drain_socket(self):
        self.is_congested, self.drains = False, self.drains + 1
        self.feed.pump()

    def disconnect(self, reason):
        self.core.disconnect(reason)

    def find(self, topic: str | None, filter: str) -> Mapping[str, Subscription]:
        """The subscription options that apply to a message."""
        local: LocalSubscriptions[str] = LocalSubscriptions()
        for held, subscription in self.subscriptions.items():
            local.add(self.client_id, held, subscription)
        return local.counting(self.client_id, topic, filter)

    def packets(self) -> list[Packet]:
        """What the client gets."""
        return read_all(self.core.data_to_send(), self.core.version)

    def answer(self, *packets: Packet) -> Iterator[DeliveryCompleted | DeliveryReceived]:
        """Send from the client; returns the events for the feed."""
        for event in receive(self.core, *packets):
            if isinstance(event, DeliveryCompleted | DeliveryReceived):
                yield event


def message_headers(
    source: tuple[int, int],
    qos: int = 1,
    topic: str = "a",
    filter: str = "a",
    properties: MessageProperties | None = None,
    publisher: str = "p",
) -> Headers:
    """The headers of a record in the persisted log, as the router writes them."""
    record = PublishRecord(topic, b"", publisher, "gw", qos, properties=properties or MessageProperties())
    return [
        *encode_headers(record),
        (routed_record.TOPIC, topic.encode()),
        (ID, routed_record.encode_id(*source)),
        (FILTER, filter.encode()),
    ]


def message(offset: int, value: bytes = b"", qos: int = 1, client_id: str = "c", **more: object) -> Message:
    """A message in the log; its source offset is its own."""
    headers = message_headers((0, offset), qos, **more)  # type: ignore[arg-type]
    return Message(
        offset, client_id, 0, offset, "a", str(more.get("filter", "a")), value or b"%d" % offset, headers
    )
