"""Reads a member's queue in portions, each for one transaction."""

from array import array
from bisect import bisect_left
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from contextlib import closing, suppress
from heapq import merge
from itertools import groupby

from coordinator.context import CoordinatorContext
from coordinator.forwarding.backlogs import Backlogs, Queue
from coordinator.sessions.returns.state import Portion, Read
from sluicemq.contracts.application_progress import offsets_of, unfinished
from sluicemq.contracts.link.application_shares import parse_group
from sluicemq.contracts.persisted_log import Repeats
from sluicemq.contracts.persisted_record import Message, decode, encode_key
from sluicemq.contracts.session_event import APPLICATION
from sluicemq.contracts.shared_record import is_group
from sluicemq.formats.errors import RecordError, TopicError
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io import KafkaException
from sluicemq.kafka_io.batches import offset_of
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.records import record_headers
from sluicemq.kafka_io.topic_cache import MISSING

PORTION, PORTION_BYTES = 2_000, 4 << 20
"""The most messages that one read looks at. CONNECTs wait for their transaction."""


class QueueReader:
    """Blocks; any thread may call it."""

    def __init__(
        self, context: CoordinatorContext, backlogs: Backlogs | None, is_cancelled: Callable[[], bool]
    ) -> None:
        """`backlogs` is None without a session store."""
        self._topics = context.topics
        self._cache = context.topic_cache
        self._backlogs = backlogs
        # Past open transactions, in which a dispatcher may have chosen the member.
        self._offsets = Offsets(context.kafka, committed=False, is_cancelled=is_cancelled)
        self._ranges = RangeReader(context.kafka, is_cancelled=is_cancelled)

    def first_portions(self, reads: Sequence[Read]) -> Iterator[tuple[Read, Portion]]:
        """Answer some reads that need a listing, one for each client, in one pass. Raises as `read` does."""
        if self._backlogs is None:
            yield from ((read, Portion()) for read in reads)
            return
        by_key = {read.key: read for read in reads}
        queues = self._backlogs.read_some(list(by_key))
        if any(queue.shared for queue in queues.values()):
            self._require_shares_topic()
        for key, queue in queues.items():
            yield by_key[key], _first_portion(by_key[key], queue)

    def read(self, read: Read) -> Portion:
        """The next portion of any other read.

        Raises:
            KafkaException, KafkaNotReadyError, StoreUnavailableError: The queue cannot be read, or a group's Kafka
                topic is unavailable, which would hold up the owner's transaction (I11).
        """
        if read.wanted.client_type != APPLICATION:
            portion = self._of_device(read, self._backlogs) if self._backlogs else Portion()
            if portion.returned:
                self._require_shares_topic()
            return portion
        with closing(self._of_application(read)) as queue:
            portion = _portion(read, queue)
        groups = set(filter(self._has_topic, {message.filter for message in portion.returned}))
        portion.without_topic = tuple(
            message.filter for message in portion.returned if message.filter not in groups
        )
        portion.returned = [message for message in portion.returned if message.filter in groups]
        return portion

    def _of_device(self, read: Read, backlogs: Backlogs) -> Portion:
        key = read.key
        wanted = read.wanted
        fetch = backlogs.messages
        floor = wanted.progress.floor
        end = wanted.end or 0
        if wanted.has_ended and wanted.end is not None:
            fetch = backlogs.logged  # The store has deleted what was cleared.
        if read.offsets is None and wanted.has_ended:
            offsets = backlogs.cleared_shares(key, range(floor, end))
        elif read.offsets is None:  # a connection has declined them
            offsets = sorted(offsets_of((floor, *wanted.progress.acked, end)))
        elif read.overflow is not None:
            trimmed = backlogs.trimmed_shares(key, read.overflow)
            offsets = array("q", (offset for offset, _ in groupby(merge(trimmed, read.offsets))))
        else:
            offsets = read.offsets
        portion = _portion(read, fetch(key, offsets[bisect_left(offsets, floor) :]))
        portion.offsets = offsets
        return portion

    def _require_shares_topic(self) -> None:
        if not self._exists(self._topics.shares):
            raise KafkaNotReadyError(f"The Kafka topic {self._topics.shares} is missing")

    def _of_application(self, read: Read) -> Generator[Message]:
        topic = self._topics.application(read.client_id)
        key = encode_key(read.client_id)
        wanted = read.wanted
        if not self._exists(topic):
            return
        end = self._offsets.end(topic, 0)
        end = end if wanted.end is None else min(end, wanted.end)
        with closing(self._ranges.records(topic, 0, wanted.progress.floor, end)) as records:
            for record in records:
                with suppress(RecordError):  # such as the router's markers
                    found = decode(offset_of(record), key, record.value(), record_headers(record))
                    if isinstance(found, Message):
                        yield found

    def _has_topic(self, group: str) -> bool:
        try:
            return self._exists(self._topics.application_share(parse_group(group).filter))
        except TopicError:
            return False

    def _exists(self, topic: str) -> bool:
        """False only if both the listing and a new lookup lack the topic. Raises if it is unavailable."""
        problem = self._cache.problem(topic)
        if problem is not None and problem.code() != MISSING.code():
            raise KafkaNotReadyError(f"The Kafka topic {topic} is unavailable: {problem.str()}")
        try:
            self._offsets.partition_count(topic)
        except KafkaException as error:
            if problem is None or error.args[0].code() != MISSING.code():
                raise
            return False
        return True


def _first_portion(read: Read, queue: Queue) -> Portion:
    floor = read.wanted.progress.floor
    if queue.overflow is not None and queue.overflow.shared:  # It has the oldest messages.
        return Portion(floor, is_last=False, offsets=queue.shared, overflow=queue.overflow)
    portion = _portion(read, (message for message in queue.messages if is_group(message.filter)))
    portion.end = max(portion.end, floor)
    portion.is_last = not queue.shared or queue.shared[-1] < portion.end
    portion.offsets = queue.shared
    return portion


def _portion(read: Read, queue: Iterable[Message]) -> Portion:
    wanted = read.wanted
    portion = Portion()
    size = 0
    is_unfinished = unfinished(wanted.progress)
    sent = set(read.session.sent if read.session else ())
    repeats = Repeats.from_json(wanted.progress.marks)
    for count, message in enumerate(queue):
        if count == PORTION or size > PORTION_BYTES:
            portion.is_last = False
            break
        offset = message.offset
        group = message.filter
        portion.end = offset + 1
        if wanted.has_ended and not is_group(group):
            is_repeat = repeats.is_repeat(message.source_partition, message.source_offset, "", group)
            if not is_repeat and is_unfinished(offset, group):
                portion.discarded += 1
        if not is_group(group) or group in read.kept_groups or not is_unfinished(offset, group):
            continue
        size += message.memory_bytes
        if offset in sent:
            portion.sent.append(message)  # its next connection resends it [MQTT-4.4.0-1]
        elif wanted.may_have_sent(message):
            portion.sent.append(message)  # [MQTT-4.8.2-4], [MQTT-4.8.2-5]
        else:
            portion.returned.append(message)
    portion.marks = repeats.to_json() if wanted.has_ended else None
    return portion
