"""Both halves of the publish path, with a barrier and a producer that the test controls."""

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from types import SimpleNamespace

from confluent_kafka import KafkaError

from coordinator.publishing.decision import PublishDecision
from coordinator.publishing.delayed_publisher import DelayedPublisher
from coordinator.publishing.delayed_quota import DelayedQuota
from coordinator.publishing.hooked_retention import HookedRetention
from coordinator.publishing.publisher import Publisher
from coordinator.publishing.route_pruner import RoutePruner
from coordinator.retained.quota import RetainedQuota
from coordinator.subscriptions.pending_routes import PendingRoutes
from edge.gateway.limits.rate import Rate
from edge.gateway.publish.pipeline import PublishPipeline
from edge.mqtt.packets import Publish
from edge.mqtt.properties import NO_PROPERTIES, Properties
from edge.mqtt.protocol import ProtocolVersion
from edge.mqtt.states import State
from sluicemq.contracts.ordering import DEFAULT_RULES, TopicPartitioner
from sluicemq.contracts.retained_view import RetainedView
from sluicemq.formats.headers import Headers
from sluicemq.formats.message_topics import MAX_PACKET_BYTES
from sluicemq.identity.rules import Permissions
from sluicemq.kafka_config.timeouts import RoundTrip
from sluicemq.telemetry.counters import Counters
from tests.links import FakeLink


class FakeKafka:
    """An appender whose acknowledgements the test gives."""

    def __init__(self) -> None:
        self.appended: list[tuple[bytes | None, Headers, Callable[..., None]]] = []
        self.places: list[tuple[str, int, bytes]] = []
        self.is_full = False
        self.room: list[Callable[[], None]] = []

    def append(
        self,
        topic: str,
        value: bytes | None,
        key: bytes,
        headers: Headers,
        durable: Callable[..., None],
        partition: int = -1,
    ) -> None:
        assert (topic, key) != ("", b"")
        self.places.append((topic, partition, key))
        if self.is_full:
            raise BufferError
        self.appended.append((value, headers, durable))

    def enqueue(self, *record):
        if self.is_full:
            self.room.append(lambda: self.append(*record))
        else:
            self.append(*record)

    def when_room(self, resume: Callable[[], None]) -> None:
        self.room.append(resume)

    def acknowledge(
        self, position: int, error: KafkaError | None = None, place: tuple[int, int] | None = None
    ) -> None:
        self.appended[position][2](error, FakeReport(*(place or (0, position))))


@dataclass
class FakeReport:
    """Where Kafka has a record."""

    at_partition: int
    at_offset: int

    def partition(self) -> int:
        return self.at_partition

    def offset(self) -> int:
        return self.at_offset


class FakeConnection:
    """A connection that records its acknowledgements."""

    def __init__(self, id="handle") -> None:
        self.client_id = self.own_id = "c"
        self.mount = None
        self.headers: Headers = [("client-id", b"c")]
        self.held_bytes = 0
        self.is_fenced = False
        self.is_persistent = False
        self.permissions: Permissions | None = None
        self.incoming: tuple[Rate, ...] = ()
        self.state = State.CONNECTED
        self.ended_for: int | None = None
        self.id = id
        self.released = []
        self.confirm_release = self.released.append
        self.settled = None
        self.version = ProtocolVersion.V5
        self.unconfirmed = deque()
        self.confirmed: list[tuple[int, int]] = []
        self.is_reading = True
        self.core = self

    def confirm_publish(self, packet_id: int, reason: int = 0) -> None:
        self.confirmed.append((packet_id, reason))

    def disconnect(self, reason: int) -> None:
        self.state = State.CLOSED
        self.ended_for = reason

    def changed(self) -> None:
        pass

    react = changed

    def pause_reading(self) -> None:
        self.is_reading = False

    def resume_reading(self) -> None:
        self.is_reading = True


class Setting:
    """With `is_remote`, messages stay in `link.published`."""

    def __init__(
        self, max_held=1 << 20, *, on_durable=lambda *_: None, is_remote=False, spool=None, **options
    ):
        self.kafka, self.connection, self.counters = FakeKafka(), FakeConnection(), Counters()
        self.routes, self.quota = PendingRoutes(), DelayedQuota(2)
        self.retained = RetainedQuota(RetainedView(), 100, 0, self.counters)
        self.waiting = []  # at the barrier
        self.events, self.logged = [], []  # session events, and their callbacks
        self.fenced = []  # prepared messages for a transaction, and their callbacks
        self.watchdog = SimpleNamespace(check=lambda: None)
        self.link = FakeLink(is_remote=is_remote)
        if not is_remote:
            self.link.publish = self._publisher().publish
        config = {
            "max_held_bytes": max_held,
            "connection": "unused",
            "max_packet_size": MAX_PACKET_BYTES,
            "delayed_available": True,
            "sparkplug_aware": False,
            "check_payload_format": False,
        }
        self.pipeline = PublishPipeline(
            SimpleNamespace(
                config=SimpleNamespace(**config | options),
                link=self.link,
                counters=self.counters,
                spool=spool,
            ),
            on_durable,
            SimpleNamespace(active=None),
            SimpleNamespace(send=self._send),
            self.watchdog,
        )
        self.ingress = self.pipeline.ingress

    def _publisher(self):
        context = SimpleNamespace(
            topics=SimpleNamespace(publishes="publishes", delayed="delayed"),
            publish_appender=self.kafka,
            round_trip=RoundTrip(10),
            partitioner=TopicPartitioner(DEFAULT_RULES, 3),
        )
        return Publisher(
            context,
            self._barrier,
            self.routes,
            RoutePruner("publishes", 3, self.kafka, self.routes).make_room,
            PublishDecision(
                DelayedPublisher(context.partitioner, self.quota), HookedRetention(context, self.retained)
            ),
            SimpleNamespace(superseded=(), write=lambda _, *write: self.fenced.append(write)),
        )

    def _barrier(self, release):
        self._release = release
        return SimpleNamespace(asked_at=float("inf"), enter=lambda message, *_: self.waiting.append(message))

    def _send(self, _client_id, event, done):
        self.events.append(event)
        self.logged.append(done)

    def publish(
        self,
        packet_id: int,
        qos: int = 1,
        payload: bytes = b"",
        topic: str = "t",
        properties: Properties = NO_PROPERTIES,
        *,
        retain: bool = False,
    ) -> None:
        packet = Publish(topic, payload, qos, retain, packet_id=packet_id, properties=properties)
        self.submit(packet)

    def submit(self, packet: Publish) -> None:
        self.pipeline.admission.publish(self.connection, packet)

    def release(self) -> None:
        self._release(self.waiting[:])
        self.waiting.clear()
