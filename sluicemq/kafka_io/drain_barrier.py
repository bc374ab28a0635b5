"""The drain barrier: proves, from Kafka alone, how far a router generation has written.

A marker is a probe from the router, a coordinator or a backup. Its answer follows all that its source partition's task
wrote to that target partition earlier. Markers are answered in every downlink, in every partition of the persisted and
share logs, and in every application topic. In a shared one and in `tbmq.msg.hooked`, only the partition that the source
partition maps to answers.
Once all answers from all source partitions have arrived, everything before the markers is routed. The answers in
downlinks also report the generation's table version, like those to any other probe.

No topic in use may be omitted, because Kafka's producer preserves order only within a partition. An application's
record can still be waiting for a leader or a retry after a later answer has reached a downlink. Stopping the generation
then would lose it, since the successor starts at the markers. So each proof writes a few records to every application
topic and waits for them.

The topic of an ended session is omitted: its messages are void, and a marker that met its deletion would block the
router. If the client returns during a proof, its topic is proven like one that was created meanwhile.

A producer's first write to a topic blocks its task for milliseconds while it fetches metadata. So application topics
and downlinks are introduced a few at a time, first to one task and then to the others, and messages flow in between.
For the same reason a proof goes in rounds, each of a bounded size at any number of edges and partitions (I28).
"""

import itertools
import math
import time
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from sluicemq.contracts import probe_record
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.publish_record import routes_header
from sluicemq.contracts.routed_record import decode_route
from sluicemq.formats.errors import RecordError
from sluicemq.formats.headers import PROBE, ROUTES, Headers
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.kafka_io import Consumer, Kafka, KafkaException, Message, TopicPartition
from sluicemq.kafka_io.batches import offset_of, poll_batch
from sluicemq.kafka_io.clients import new_consumer
from sluicemq.kafka_io.ended_applications import EndedApplications
from sluicemq.kafka_io.metadata_requests import request_leaders
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.records import record_headers
from sluicemq.kafka_io.writing import Record, driver_writer

SEQUENCE = 0
"""The number of a marker; coordinators count their own probes from 1."""
_POLL_SECONDS = 0.1
_ROUND_TRIPS = 16
"""A marker and its answer are each written and fetched, and each of the four can wait behind other requests."""
_CONSUMER = {
    "auto.offset.reset": "latest",
    "isolation.level": "read_uncommitted",  # a dispatcher's open transaction must not hold answers back
    "fetch.wait.max.ms": 10,  # a new assignment waits for the fetch in flight
}
_APPLICATIONS_PER_MARKER = 1_000
"""Keeps a marker's in-band routes at about 60 KiB, far below the record limit of `tbmq.msg.all`."""
_DOWNLINKS_PER_ROUND = 100
"""Each takes a marker in every source partition, and a message that follows them waits for their answers."""
_MARKERS_PER_ROUND = 10_000
"""Bounds a round's memory if there are many source partitions."""
UNKNOWN_PER_MARKER = 10
"""Topics without cached metadata. Each costs 3 to 10 ms, growing with the number already cached."""
_PERHAPS_UNKNOWN_PER_MARKER = 50
"""Topics cached by one task's producer, and therefore by all tasks in its process."""
_KNOWN_SECONDS = 240.0
"""How long metadata is certainly cached after a write; Kafka's producer evicts topics that are idle for 300 s."""

Audience = tuple[str, ...]
"""The topics that answer one marker: a downlink, the persisted or share log, or several application topics."""
Markers = dict[tuple[Audience, int], int]
"""(audience, source partition) → the marker's offset."""
Round = tuple[Sequence[Audience], Sequence[int]]
"""Audiences, and the source partitions that their markers go through."""
Answer = tuple[str, int, int, int]
"""The answer's topic and partition, then the marker's source partition and offset."""


class _MarkerTimeoutError(Exception):
    """The generation did not answer in time."""


@dataclass
class DrainBarrier:
    """Sends markers and waits for their answers. Not thread-safe."""

    bootstrap: Kafka
    topics: KafkaTopics
    cancelled: Callable[[], bool]
    """Polled while waiting; true aborts the wait."""
    skipped: Collection[str] = ()
    """Topics that the generation does not write to, and that get no markers."""
    known_until: dict[str, float] = field(default_factory=dict)
    """Until when the router's producers have each topic's metadata cached. Updated in place."""

    def __post_init__(self) -> None:
        self._offsets = Offsets(self.bootstrap, committed=False, is_cancelled=lambda: self.cancelled())
        self._round_trip = round_trip(self.bootstrap)
        self._ended = EndedApplications(self.bootstrap, self.topics)
        self._consumer: Consumer | None = None
        self._unanswered_since = math.inf
        self._probed: str | None = None
        self._partitions: Mapping[str, int] = {}
        self.answering: set[int] = set()
        """The generations seen answering any probe since `close`. They are writing, however far behind they are."""
        self.later_markers = 0
        """How many markers it has written behind the last result of `passed`."""

    def close(self) -> None:
        """Disconnect; a later call reconnects.

        Call it after a success, since a consumer keeps refreshing every topic that it has read. After a timeout the
        next attempt uses the same consumer (I17).
        """
        if self._consumer is not None:
            self._consumer.close()
        self._consumer = None
        self._unanswered_since = math.inf
        self.answering.clear()

    def passed(self, generation: int, seconds: float) -> dict[int, int] | None:
        """Offsets by source partition before which a generation has written everything.

        Args:
            generation: Its number.
            seconds: The timeout for each round of markers on a quick Kafka; a slow one extends it.

        Returns:
            None on a timeout or a Kafka error, or if there is no gateway.
        """
        try:
            self._introduce(self._targets_in_use(), generation, seconds)
            targets = self._targets_in_use()
            if not any(map(self._is_node, targets)):
                return None
            for removed in self.known_until.keys() - targets:
                del self.known_until[removed]
            earlier_markers = self.later_markers
            offsets = self._prove(targets, generation, seconds)
            # A topic created meanwhile may get records from before the markers. One created later cannot.
            if late := self._targets_in_use() - targets:
                self._introduce(late, generation, seconds)
                self._prove(late, generation, seconds)
        except KafkaException, _MarkerTimeoutError:
            return None
        self.later_markers -= earlier_markers
        return offsets

    def past_markers(self, proven: Mapping[int, int]) -> dict[int, int]:
        """Advance the result of `passed` to the end of each partition that has nothing but markers after it."""
        topic = self.topics.publishes
        reached = dict(proven)
        reader = RangeReader(self.bootstrap, is_cancelled=self.cancelled)
        with suppress(KafkaException):
            for partition, end in self._offsets.ends(topic, proven).items():
                with closing(reader.records(topic, partition, proven[partition], end)) as records:
                    if all(map(_is_marker, records)):
                        reached[partition] = end
        return reached

    def are_queues_routed(self, seconds: float) -> bool:
        """Whether the messages so far reach all targets other than downlinks in time; False after a Kafka error."""
        try:
            self._prove(set(itertools.filterfalse(self._is_node, self._targets_in_use())), None, seconds)
        except KafkaException, _MarkerTimeoutError:
            return False
        return True

    def routed_to(self, logs: set[str], seconds: float) -> dict[int, int]:
        """Offsets by source partition before which these logs of sessions have everything; none if all have ended.

        Raises:
            KafkaException: Kafka is unavailable.
            TimeoutError: No generation has answered.
        """
        if has_applications := any(map(self._is_application, logs)):
            logs = logs & self._targets_in_use()
        try:
            offsets = self._prove(logs, None, seconds) if logs else {}
        except _MarkerTimeoutError:
            raise TimeoutError("the router does not answer") from None
        if has_applications:
            self.known_until.clear()
            self.close()
        return offsets

    def introduce(self, applications: set[str], seconds: float) -> None:
        """Have the router's producers load these topics' metadata. It gives up on a timeout or a Kafka error."""
        with suppress(KafkaException, _MarkerTimeoutError):
            self._introduce(applications & self._targets_in_use(), None, seconds)

    def is_live(self, generation: int, seconds: float) -> bool:
        """Whether a generation has caught up: as `probe`, but False if Kafka is unavailable."""
        try:
            return self.probe(seconds, generation)
        except KafkaException:
            return False

    def probe(self, seconds: float, generation: int | None = None) -> bool:
        """Whether a generation, or any, answers a marker in each source partition in time; True without a gateway.

        Raises:
            KafkaException: Kafka is unavailable.
        """
        try:
            if (downlink := self._probed_downlink()) is not None:
                self._probed = None  # unless it answers, the topics are listed again
                self._prove({downlink}, generation, seconds)
                self._probed = downlink
        except _MarkerTimeoutError:
            return False
        return True

    def has_node(self) -> bool:
        """Whether there is a downlink for answers. Raises as `probe` does."""
        return self._probed_downlink() is not None

    def output_size(self, others: Iterable[str]) -> int:
        """The sum of the end offsets of all downlinks and of other targets. Raises as `probe` does."""
        targets = self._targets()
        counted = set(filter(self._is_node, targets)) | targets.intersection(others)
        return sum(end.offset for end in self._ends(counted))

    def _targets(self) -> set[str]:
        """List the Kafka topics, and return those that the generation writes to."""
        self._partitions = self._offsets.topics()
        return {name for name in self._partitions if self.topics.is_target(name)} - set(self.skipped)

    def _targets_in_use(self) -> set[str]:
        ended = self._ended.read()  # before the listing, because a topic leaves that log after its deletion
        return self._targets() - ended

    def _probed_downlink(self) -> str | None:
        """The downlink for single markers. The one that has answered last spares a listing of all topics (I28)."""
        if self._probed is not None and self._probed not in self.skipped and not self._is_edge(self._probed):
            return self._probed
        downlinks = filter(self._is_node, self._targets())
        return min(downlinks, key=lambda name: (self._is_edge(name), name), default=None)

    def _is_edge(self, downlink: str) -> bool:
        """Whether it is that of a remote edge, whose link may be slow or metered."""
        return self.topics.uplink(downlink.removeprefix(self.topics.downlink_prefix)) in self._partitions

    def _is_node(self, name: str) -> bool:
        return name.startswith(self.topics.downlink_prefix)

    def _is_application(self, name: str) -> bool:
        """Whether it is an application's topic, or one that applications share."""
        return name.startswith(self.topics.application_prefix)

    def _is_shared(self, name: str) -> bool:
        return name.startswith(self.topics.application_share_prefix)

    def _introduce(self, targets: set[str], generation: int | None, seconds: float) -> None:
        """Load the metadata of application topics and downlinks into every task's producer."""
        now = time.monotonic()
        unknown = {name for name in targets if self.known_until.get(name, 0.0) < now}
        downlinks = set(filter(self._is_node, unknown))
        applications = set(filter(self._is_application, unknown))
        if len(downlinks) <= UNKNOWN_PER_MARKER:
            downlinks.clear()  # the proof itself can introduce so few
        if not downlinks and not applications:
            return
        first, *others = self._sources()
        rounds = _rounds(downlinks, applications, [first], UNKNOWN_PER_MARKER)
        if others:  # Tasks in one process share a producer, which has the metadata by now.
            rounds += _rounds(downlinks, applications, others, _PERHAPS_UNKNOWN_PER_MARKER)
        self._answered(downlinks | applications, generation, seconds, rounds)

    def _prove(self, targets: set[str], generation: int | None, seconds: float) -> dict[int, int]:
        """Offsets by source partition before which the generation has written everything for these targets."""
        applications = set(filter(self._is_application, targets))
        rounds = _rounds(targets - applications, applications, self._sources(), _APPLICATIONS_PER_MARKER)
        return self._answered(targets, generation, seconds, rounds)

    def _sources(self) -> list[int]:
        return list(range(self._partition_count(self.topics.publishes)))

    def _partition_count(self, topic: str) -> int:
        return self._partitions.get(topic) or self._offsets.partition_count(topic)

    def _answered(
        self, targets: set[str], generation: int | None, seconds: float, rounds: Sequence[Round]
    ) -> dict[int, int]:
        """Send markers one round at a time, so that messages flow between the rounds.

        Returns:
            The offset of the first marker in each source partition.

        Raises:
            _MarkerTimeoutError: A round was not answered within `seconds`.
        """
        first: dict[int, int] = {}
        ends = self._ends(targets)
        partitions = Counter(end.topic for end in ends)
        consumer = self._connected()
        try:
            for audiences, sources in rounds:
                is_over = partial(self._is_over, time.monotonic(), seconds)
                # Assign only this round's topics, because each fetch lists every assigned partition.
                asked = set(itertools.chain.from_iterable(audiences))
                consumer.assign([end for end in ends if end.topic in asked])
                self._request_leaders(consumer, asked, is_only_round=len(rounds) == 1)
                markers = self._send(audiences, sources, partitions, is_over)
                self.later_markers += len(markers)
                self._await_answers(consumer, self._expected(markers, partitions), generation, is_over)
                for (_, source), offset in markers.items():
                    first[source] = min(offset, first.get(source, offset))
                self.known_until.update(dict.fromkeys(asked, time.monotonic() + _KNOWN_SECONDS))
        finally:
            consumer.unassign()
        return first

    def _request_leaders(self, consumer: Consumer, topics: set[str], *, is_only_round: bool) -> None:
        """Otherwise each of many small rounds would take a second."""
        for topic in topics:
            if self._is_application(topic):
                is_needed = len(topics) <= UNKNOWN_PER_MARKER
            else:
                is_needed = not is_only_round and self._is_node(topic)
            if is_needed:
                request_leaders(consumer, topic)

    def _connected(self) -> Consumer:
        if time.monotonic() - self._unanswered_since > self._round_trip.patience(2 * _ROUND_TRIPS):
            self.close()  # its metadata may be stale for good
        if self._consumer is None:
            self._consumer = new_consumer(self.bootstrap, _CONSUMER)
        return self._consumer

    def _is_over(self, began_at: float, seconds: float) -> bool:
        return time.monotonic() - began_at > self._round_trip.limit(seconds, _ROUND_TRIPS) or self.cancelled()

    def _await_answers(
        self,
        consumer: Consumer,
        expected: set[Answer | None],
        generation: int | None,
        is_over: Callable[[], bool],
    ) -> None:
        self._unanswered_since = min(self._unanswered_since, time.monotonic())
        while expected:
            if is_over():
                raise _MarkerTimeoutError
            if (batch := poll_batch(consumer, 1_000, _POLL_SECONDS)) is not None:
                # Most records are messages, whose payload is cheaper to test than their headers.
                expected -= {
                    self._answer(record, generation) for record in batch.records if not record.value()
                }
        self._unanswered_since = math.inf

    def _expected(self, markers: Markers, partitions: Mapping[str, int]) -> set[Answer | None]:
        """The answers that the markers must produce."""
        return {
            (topic, partition, source, offset)
            for (audience, source), offset in markers.items()
            for topic in audience
            for partition in self._answering(topic, source, partitions[topic])
        }

    def _answering(self, topic: str, source: int, partitions: int) -> Iterable[int]:
        if self._is_application(topic) or topic == self.topics.hooked:
            return (partition_of(str(source).encode(), partitions),)  # keyed by source partition
        return range(partitions)

    def _answer(self, message: Message, generation: int | None) -> Answer | None:
        """Decode a record as this generation's answer to a marker; None for anything else."""
        headers: Any = message.headers()
        if not headers or not probe_record.is_answer(headers):
            return None
        topic = str(message.topic())
        try:
            if not self._is_node(topic):
                # Any generation's answer is a proof: each writes without gaps from a proven position.
                route = decode_route(headers)
                return topic, message.partition() or 0, route.partition, route.offset
            answer = probe_record.decode_answer(headers)
        except RecordError:
            return None
        if generation is not None:
            self.answering.add(answer.generation)
        if answer.sequence != SEQUENCE or generation not in (None, answer.generation):
            return None
        return topic, 0, answer.source_partition, answer.source_offset

    def _ends(self, targets: set[str]) -> list[TopicPartition]:
        """The targets' end offsets, after which the answers will come."""
        partitions = []
        logs = self.topics.persisted, self.topics.shares, self.topics.hooked
        for name in targets:
            is_wide = name in logs or self._is_shared(name)
            partitions += [(name, number) for number in range(self._partition_count(name) if is_wide else 1)]
        return [
            TopicPartition(*partition, end) for partition, end in self._offsets.ends_of(partitions).items()
        ]

    def _send(
        self,
        audiences: Sequence[Audience],
        sources: Sequence[int],
        partitions: Mapping[str, int],
        is_over: Callable[[], bool],
    ) -> Markers:
        """Write a marker for each audience to each given source partition.

        Args:
            audiences: The topics that must answer.
            sources: Partitions of `tbmq.msg.all`.
            partitions: The partition count of each topic.
            is_over: Ends the wait for Kafka.

        Raises:
            KafkaException: A marker could not be written.
        """
        places = list(itertools.product(audiences, sources))
        headers = {audience: self._headers(audience, partitions) for audience in audiences}
        key = probe_record.PROBE_KEY.encode()
        records = [
            Record(self.topics.publishes, key, b"", headers[audience], source) for audience, source in places
        ]
        written = driver_writer(self.bootstrap).write_all(records, is_over)
        return dict(zip(places, map(offset_of, written), strict=True))

    def _headers(self, audience: Audience, partitions: Mapping[str, int]) -> Headers:
        first = audience[0]
        if first == self.topics.persisted:
            return probe_record.encode_persisted_headers(partitions[first])
        if first == self.topics.shares:
            return probe_record.encode_share_headers(partitions[first])
        if first == self.topics.hooked:
            return probe_record.encode_hooked_headers(first)
        if self._is_node(first):
            node = first.removeprefix(self.topics.downlink_prefix)
            headers = probe_record.encode_headers(node, SEQUENCE)
            if self._is_edge(first):
                # A new query skips the old markers that have routes. It would look up each edge's topic first.
                headers.append(routes_header([]))
            return headers
        prefix = self.topics.application_prefix
        share_prefix = self.topics.application_share_prefix
        return probe_record.encode_application_headers(
            (name.removeprefix(prefix) for name in audience if not self._is_shared(name)),
            (name.removeprefix(share_prefix) for name in audience if self._is_shared(name)),
        )


def _is_marker(record: Message) -> bool:
    headers = dict(record_headers(record))
    is_probe = record.key() == probe_record.PROBE_KEY.encode()
    return is_probe and (ROUTES in headers or headers.get(PROBE) == b"%d" % SEQUENCE)


def _rounds(others: set[str], applications: set[str], sources: Sequence[int], size: int) -> list[Round]:
    """Rounds of at most `size` topics. Applications share a marker, and each other topic has its own."""
    others_size = max(1, min(size, _DOWNLINKS_PER_ROUND, _MARKERS_PER_ROUND // len(sources)))
    others_batches = itertools.batched(sorted(others), others_size, strict=False)
    applications_batches = itertools.batched(sorted(applications), size, strict=False)
    rounds: list[Round] = [([(name,) for name in some], sources) for some in others_batches]
    return rounds + [([some], sources) for some in applications_batches]
