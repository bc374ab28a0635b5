"""Gives the members of share groups the list of messages that they may have been sent at QoS 2.

Up to 0.6.0 no node announced those. A session instead said whether it had ever had a group at QoS 2, so the list is
all that it had been sent, or its whole queue if that is unknown.
"""

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace

import msgspec

from admin.upgrade.context import Cluster, Progress
from admin.upgrade.producer import upgrade_producer
from sluicemq.contracts import session_record
from sluicemq.contracts.application_progress import ranges_of
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.session_event import APPLICATION
from sluicemq.contracts.session_record import CONNECTED, PendingReturn, ReturnPart, SessionRecord
from sluicemq.contracts.shared_record import is_group
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_io import Message
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.records import record_headers
from sluicemq.kafka_io.transactions import transaction


class _Fields(msgspec.Struct):
    """Those of any record that the conversion looks at."""

    qos: int = 0
    sent: list[int] = []
    is_sent_unknown: bool = False
    has_lowered_qos: bool = False
    below_qos_2: list[str] = []


_FIELDS = msgspec.json.Decoder(_Fields)


def convert_share_members(cluster: Cluster, _progress: Progress) -> None:
    """Raises `KafkaException` or `KafkaIOError`."""
    topic = cluster.topics.sessions
    producer = upgrade_producer(cluster)
    offsets = Offsets(cluster.kafka, committed=False)
    queues = _Queues(cluster, offsets)
    for number, end in offsets.ends(topic).items():
        records = [
            record for record in RangeReader(cluster.kafka).latest(topic, number, 0, end) if record.value()
        ]
        if converted := list(_converted(records, queues)):
            with transaction(producer, cluster.kafka) as opened:
                for key, record in converted:
                    opened.produce(
                        topic, session_record.encode(record), key, session_record.headers_of(record), number
                    )


class _Queues:
    def __init__(self, cluster: Cluster, offsets: Offsets) -> None:
        self._topics = cluster.topics
        self._offsets = offsets
        self._existing = offsets.topics()
        self._persisted_ends = offsets.ends(cluster.topics.persisted)

    def whole(self, client_id: str, client_type: str) -> tuple[int, ...]:
        """The range of all offsets in a client's queue."""
        if client_type != APPLICATION:
            return 0, self._persisted_ends[partition_of(client_id.encode(), len(self._persisted_ends))]
        topic = self._topics.application(client_id)
        return (0, self._offsets.end(topic)) if topic in self._existing else ()


def _converted(
    records: list[Message], queues: _Queues
) -> Iterator[tuple[bytes, SessionRecord | PendingReturn]]:
    members_at_qos_2 = set()
    for record in records:
        with suppress(RecordError, ValueError):  # the owner skips it too
            client_id, part = session_record.decode_key(record.key())
            if isinstance(part, str) and is_group(part) and _FIELDS.decode(record.value() or b"").qos == 2:
                members_at_qos_2.add(client_id)
    for record in records:
        with suppress(RecordError, ValueError):
            key = record.key() or b""
            value = record.value() or b""
            client_id, part = session_record.decode_key(key)
            if part is not None and not isinstance(part, ReturnPart):
                continue
            old = _FIELDS.decode(value)
            if part is None and not (old.has_lowered_qos or client_id in members_at_qos_2):
                continue
            stored = session_record.decode(key, value, record_headers(record))
            sent = ranges_of(sorted(old.sent))
            if isinstance(stored, SessionRecord) and not stored.announced:
                if old.is_sent_unknown or stored.state == CONNECTED:
                    sent = queues.whole(client_id, stored.client_type)
                if sent:
                    yield key, replace(stored, announced=sent)
            # A session that ended with a group below QoS 2 returns everything, so that nothing is lost.
            elif isinstance(stored, PendingReturn) and (sent or old.is_sent_unknown) and not old.below_qos_2:
                if old.is_sent_unknown:
                    sent = queues.whole(client_id, stored.client_type)
                yield key, replace(stored, sent_at_qos_2=sent)
