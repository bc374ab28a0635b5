"""An index of `tbmq.msg.retained` for the administration. Payloads are read from Kafka on demand."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace

import msgspec

from admin.clients.names import SortedNames
from admin.clients.search import matcher
from sluicemq.contracts import retained_record
from sluicemq.contracts.hooked_record import NOTICE_PREFIX
from sluicemq.contracts.publish_record import NO_PROPERTIES, MessageProperties
from sluicemq.contracts.retained_record import HookStamp
from sluicemq.contracts.retained_view import Retained, RetainedEffect, RetainedView, charged_bytes
from sluicemq.formats.mount_points import MountPoint
from sluicemq.formats.system_topics import SYSTEM_PREFIX

_PAYLOAD, _NO_PAYLOAD = b"-", b""


class Place(msgspec.Struct, frozen=True, gc=False):
    """A retained message's record in `tbmq.msg.retained`."""

    partition: int
    offset: int
    size: int
    """Bytes of its payload."""
    at_ms: int
    """The record's timestamp."""


@dataclass(frozen=True, slots=True)
class RetainedMessage:
    """A retained message without its payload."""

    topic: str
    qos: int
    client_id: str
    node: str
    expires_at_ms: int | None
    place: Place


SORTS: dict[str, Callable[[Place], int] | None] = {
    "topic": None,
    "size": lambda place: place.size,
    "published_at_ms": lambda place: place.at_ms,
}
"""Sort keys; None keeps the order by topic."""


@dataclass(frozen=True, slots=True)
class RetainedQuery:
    """The filters and sort order of a list of retained messages."""

    search: str = ""
    """A `search.matcher` pattern for topics."""
    filter: str | None = None
    """An MQTT topic filter."""
    sort: str = "topic"
    descending: bool = False
    system: bool = True
    """Whether to include `$SYS` topics."""
    tenant: MountPoint | None = None
    withheld: bool = True
    """Whether to include the messages that have yet to pass the transformations."""


class RetainedMessages:
    """Topic → message. Not thread-safe."""

    def __init__(self) -> None:
        self._view = RetainedView()
        self._names = SortedNames()
        self._places: dict[str, Place] = {}

    def __len__(self) -> int:
        return len(self._places)

    def take(
        self,
        place: tuple[int, int],
        at_ms: int,
        key: bytes | None,
        value: bytes | None,
        headers: Sequence[tuple[str, bytes | None]],
        now_ms: int,
    ) -> None:
        """Apply the log's next record, given its (partition, offset) and its timestamp `at_ms`.

        Raises:
            RecordError: The record is malformed.
        """
        if (key or b"").startswith(NOTICE_PREFIX):
            return
        found = retained_record.decode(key, value, headers)
        record = found.record
        size = len(found.record.payload)
        charged = charged_bytes(record, found.stamp)
        if found.stamp is not None:
            found = replace(found, stamp=HookStamp(found.stamp.digest))
        record.payload = _PAYLOAD if size else _NO_PAYLOAD
        if (properties := record.properties) is not NO_PROPERTIES:
            record.properties = MessageProperties(properties.message_expiry, properties.published_at_ms)
        verdict = self._view.take(found, now_ms, size=charged)
        if verdict is RetainedEffect.STALE:
            return
        topic = found.topic
        if found.is_deletion:
            self._forget(topic)
        elif self._view.get(topic) is not None:
            if topic not in self._places:
                self._names.add(topic)
            self._places[topic] = Place(*place, size, at_ms)

    def expire(self, now_ms: int) -> None:
        """Remove expired messages."""
        for gone in self._view.expire(now_ms):
            self._forget(gone.topic)

    def get(self, topic: str) -> RetainedMessage | None:
        """A topic's retained message."""
        held = self._view.get(topic)
        return None if held is None else self._message(held)

    @property
    def has_transformations(self) -> bool:
        """Whether the router has announced any."""
        return bool(self._view.transformations)

    def is_withheld(self, topic: str) -> bool:
        """Whether a topic has a message that has yet to pass the transformations."""
        held = self._view.get(topic)
        return held is not None and self._view.withholds(held)

    @property
    def tenants(self) -> Iterable[str]:
        """Those whose clients have published any."""
        return self._view.tenant_messages

    def of_tenant(self, tenant: str) -> tuple[int, int]:
        """The messages and bytes that count towards a tenant's limits."""
        return self._view.tenant_messages[tenant], self._view.tenant_bytes[tenant]

    def find(self, query: RetainedQuery, offset: int, limit: int) -> tuple[int, list[RetainedMessage]]:
        """The number of matches, and one page of them."""
        if query.filter is None:
            names = self._names.ordered(self._places)
        else:
            names = sorted(held.topic for held in self._view.find(query.filter) if held is not None)
        if query.tenant is not None:
            names = list(filter(query.tenant.own_topic, names))
        if not query.withheld:
            names = [name for name in names if not self.is_withheld(name)]
        if not query.system:
            names = [name for name in names if not name.startswith(SYSTEM_PREFIX)]
        if query.search:
            names = list(filter(matcher(query.search), names))
        if (by := SORTS[query.sort]) is not None:
            names = sorted(names, key=lambda name: by(self._places[name]), reverse=query.descending)
        elif query.descending:
            names = names[::-1]
        return len(names), [message for name in names[offset : offset + limit] if (message := self.get(name))]

    def _message(self, held: Retained) -> RetainedMessage:
        place = self._places[held.topic]
        return RetainedMessage(held.topic, held.qos, held.client_id, held.node, held.expires_at_ms, place)

    def _forget(self, topic: str) -> None:
        if self._places.pop(topic, None) is not None:
            self._names.remove(topic)
