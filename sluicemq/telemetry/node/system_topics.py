"""A node's `$SYS` values, and the publisher of its `$SYS` messages."""

from collections.abc import Callable, Iterable, Iterator
from datetime import UTC, datetime
from typing import override

from sluicemq.contracts.link.port import InboundMessage, Result
from sluicemq.contracts.publish_record import PublishRecord, encode_headers
from sluicemq.contracts.state_record import GatewayState
from sluicemq.formats.headers import Headers
from sluicemq.formats.system_topics import BROKERS
from sluicemq.telemetry.counters import dropped

DESCRIPTION = "SluiceMQ, a distributed MQTT broker over Kafka and Spark"
_OVERHEAD = 400  # bytes of memory per message, besides its topic and payload


def values_of(state: GatewayState, uptime: float) -> Iterator[tuple[str, str]]:
    """The topics and payloads that describe a node; `uptime` is in seconds."""
    counters = state.counters
    values = {
        "version": state.version,
        "role": state.role,
        "uptime": int(uptime),
        "datetime": datetime.fromtimestamp(state.at_ms / 1_000, UTC).isoformat(timespec="seconds"),
        "sysdescr": DESCRIPTION,
        "stats/connections/count": state.connections,
        "stats/connections/max": state.peak_connections,
        "stats/subscriptions/count": state.subscriptions,
        "metrics/client/connected": counters["connects"],
        "metrics/messages/received": counters["publishes"],
        "metrics/messages/sent": counters["deliveries"],
        "metrics/messages/dropped": dropped(counters),
        **{f"metrics/gateway/{name}": number for name, number in counters.items()},
    }
    for name, value in values.items():
        yield f"{BROKERS}/{state.node}/{name}", str(value)


class SystemPublisher:
    """Publishes at QoS 0 without a client."""

    def __init__(self, node: str, publish: Callable[[InboundMessage], None], *, retain: bool) -> None:
        self.unsettled_bytes = 0
        """The caller must bound it, by dropping messages."""
        self._publish = publish
        self._retain = retain
        self._headers = encode_headers(PublishRecord("", b"", node=node, retain=retain))

    def publish(self, topic: str, payload: bytes) -> None:
        """Publish one message."""
        message = _SystemMessage(self, topic, payload, self._retain, list(self._headers))
        self.unsettled_bytes += message.size
        self._publish(message)

    def settled(self, message: _SystemMessage, result: Result) -> None:  # noqa: ARG002 - QoS 0 is not retried
        """One of its messages is durable, or has been dropped."""
        self.unsettled_bytes -= message.size


class ChangedValues(SystemPublisher):
    """Publishes a node's retained values when they change, so an idle node writes few of them (I28)."""

    def __init__(self, node: str, publish: Callable[[InboundMessage], None]) -> None:
        super().__init__(node, publish, retain=True)
        self._published: dict[str, bytes] = {}
        """By topic, the least recently published first."""

    def update(self, values: Iterable[tuple[str, str]]) -> None:
        """Publish those that have changed, and the oldest other one: somebody may have deleted it."""
        if self._published:
            del self._published[next(iter(self._published))]
        for topic, value in values:
            payload = value.encode()
            if self._published.get(topic) != payload:
                self._published.pop(topic, None)
                self._published[topic] = payload
                self.publish(topic, payload)

    def forget(self) -> None:
        """Make the next update publish every value."""
        self._published.clear()

    @override
    def settled(self, message: _SystemMessage, result: Result) -> None:
        super().settled(message, result)
        if result.error is not None:
            self._published.pop(message.topic, None)


class _SystemMessage(InboundMessage):
    __slots__ = ("_publisher", "size")

    def __init__(
        self, publisher: SystemPublisher, topic: str, payload: bytes, retain: bool, headers: Headers
    ) -> None:
        super().__init__(topic, payload, 0, retain, headers)
        self._publisher = publisher
        self.size = len(topic) + len(payload) + _OVERHEAD

    def settle(self, result: Result) -> None:
        self._publisher.settled(self, result)
