"""Decides the effects of an inbox partition's or an uplink's records. No I/O."""

import logging
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import override

from coordinator.intake.records import Entry, LogRecord, read_inbox, read_uplink
from coordinator.publishing.records import Prepared
from sluicemq.contracts import session_event, state_record
from sluicemq.contracts.cluster_version import VERSION, describe
from sluicemq.contracts.hooked_record import Notice
from sluicemq.contracts.link import messages
from sluicemq.contracts.link.envelope import Envelope, SpoolPosition
from sluicemq.contracts.link.leases import (
    LONGEST_HEARTBEAT_SECONDS,
    UNORDERED_KINDS,
    EdgeRecord,
    Fence,
    Heartbeat,
    Join,
    LeaseExpired,
    Leave,
    OtherVersion,
    Serving,
)
from sluicemq.contracts.link.messages import Event
from sluicemq.contracts.link.monitoring import GetCoordinatorStatus
from sluicemq.contracts.link.port import BEST_EFFORT, FENCED, InboundMessage, Log, Result
from sluicemq.contracts.retained_record import RetainedRecord
from sluicemq.contracts.session_event import ConnectionEnded, DisconnectWanted
from sluicemq.contracts.state_record import EDGE, FailingCheck, GatewayState
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.errors import ContractError
from sluicemq.formats.system_topics import BROKERS
from sluicemq.kafka_io import Message

log = logging.getLogger(__name__)

MAX_FENCED = 1_000
"""An edge that leaves more takeovers unanswered loses its lease, which keeps its record small."""
MAX_STREAMS = 32
"""A restored spool is deduplicated if its messages are from the edge's last so many runs."""
_PERIODIC_KINDS = frozenset({Heartbeat.__name__, GetCoordinatorStatus.__name__, Log.STATES, Log.HISTORY})
_PATIENT_LEASE_MS = 15_000  # with a shorter one, a late heartbeat could make the edge look unresponsive
_ACCEPTED = Result()
_UNKNOWN_INCARNATION = "fenced"  # the owner then keeps the will, and assumes that a full window was in flight


@dataclass
class Effects:
    """The effects of one batch from one source."""

    publishes: list[Prepared] = field(default_factory=list)
    retained: list[RetainedRecord | Notice] = field(default_factory=list)
    """Values that have passed the transformations, and notices of the messages that leave none."""
    records: list[LogRecord] = field(default_factory=list)
    subscriptions: list[tuple[int, LogRecord]] = field(default_factory=list)
    """With their sequence numbers."""
    results: dict[int, Result] = field(default_factory=dict)
    spooled: SpoolPosition | None = None
    """The last spooled message that has taken effect, now or earlier."""
    events: list[Event] = field(default_factory=list)
    disconnects: list[DisconnectWanted] = field(default_factory=list)
    reports: list[LogRecord] = field(default_factory=list)
    """Best-effort records, written after the commit."""
    requests: list[tuple[Envelope, bytes]] = field(default_factory=list)
    """Handled after the commit."""
    needs_commit: bool = False
    """False if there were only requests: a successor that reads them again drops them by their epoch."""
    has_expired: bool = False
    can_answer: bool = True
    """False while the edge's own topics are unavailable; nothing is written to them then."""
    taken: int = 0
    rejected: int = 0
    dropped: int = 0
    """The QoS 0 messages of fenced connections."""


class Source:
    """A partition of the inbox, and the base of the other sources."""

    def __init__(self, topic: str, partition: int, next_offset: int) -> None:
        self.topic = topic
        self.partition = partition
        self.next_offset = next_offset
        self.paused_until = 0.0
        """By `time.monotonic`. Reading then resumes at `next_offset`."""

    def read(self, record: Message) -> list[Entry]:
        """Validate a record."""
        return [read_inbox(record)]

    def is_duplicate(self, entry: Entry) -> bool:  # noqa: ARG002 - the inbox has none
        """Whether an earlier batch has published the same message."""
        return False

    def can_wait(self, entry: Entry) -> bool:  # noqa: ARG002 - the inbox has only messages
        """Whether it is a periodic record, which no client waits for."""
        return False

    def apply(self, entry: Entry, prepared: Prepared | Result, effects: Effects) -> None:
        """Add the next entry's effects; `prepared` is the publisher's verdict if the entry is a message."""
        self.next_offset = entry.offset + 1
        effects.taken += 1
        if not isinstance(entry.content, bytes):
            effects.needs_commit = True
        self._apply(entry, prepared, effects)

    def _apply(self, entry: Entry, prepared: Prepared | Result, effects: Effects) -> None:
        self._publish(entry, prepared, effects)

    def _publish(self, entry: Entry, prepared: Prepared | Result, effects: Effects) -> Result:
        """Accept a message, or count and skip an entry that is invalid."""
        if not isinstance(prepared, Result):
            effects.publishes.append(prepared)
            return _ACCEPTED
        error = (prepared.error or str(entry.content))[:200]
        if not effects.rejected:  # one line for each batch
            log.warning("Skipped record %d:%d of %s: %s", self.partition, entry.offset, self.topic, error)
        effects.rejected += 1
        return Result(error)


class Uplink(Source):
    """One edge's log, lease and fenced connections."""

    def __init__(
        self,
        topic: str,
        node: str,
        state: EdgeRecord,
        coordinator: str,
        is_clean_at: Callable[[str, bytes], bool],
    ) -> None:
        """`is_clean_at` says whether a subscription key holds a clean session's subscription on a node."""
        super().__init__(topic, 0, state.next_offset)
        self.node = node
        self.state = state
        self.is_announced = not state.lease_ms
        """False while a live edge does not know that this coordinator serves it."""
        self.heard_at = self.checked_at = time.monotonic()
        self.unanswerable_since: float | None = None
        self._coordinator = coordinator
        self._is_clean_at = is_clean_at

    @override
    def read(self, record: Message) -> list[Entry]:
        return read_uplink(record, self.node)

    @override
    def is_duplicate(self, entry: Entry) -> bool:
        position = entry.envelope.spooled
        return position is not None and position.sequence <= self.state.streams.get(position.stream, 0)

    @override
    def can_wait(self, entry: Entry) -> bool:
        if self.state.lease_ms < _PATIENT_LEASE_MS or entry.envelope.boot != self.state.boot:
            return False
        if isinstance(entry.content, InboundMessage):
            return entry.content.retain and entry.content.topic.startswith(BROKERS)
        return entry.envelope.kind in _PERIODIC_KINDS

    def announce(self, effects: Effects) -> None:
        """Begin a new epoch."""
        self.state.epoch += 1
        self.is_announced = effects.can_answer
        effects.needs_commit = True
        effects.events = [Serving(self._coordinator, VERSION)]
        effects.requests = [_as_request(Fence("", connection_id)) for connection_id in self.state.fenced]

    def expire(self, effects: Effects) -> None:
        """End the lease; the session owners then release the edge's sessions."""
        log.warning("The lease of edge %s has expired", self.node)
        self.state.lease_ms = 0
        self.state.fenced = set()
        effects.events.append(LeaseExpired())
        effects.needs_commit = True
        effects.has_expired = True

    def _apply(self, entry: Entry, prepared: Prepared | Result, effects: Effects) -> None:
        _, envelope, content = entry
        if isinstance(content, Fence):
            self._fence(envelope.boot, content, effects)
            return
        if isinstance(content, Join) and envelope.boot != self.state.boot:
            self._join(envelope.boot, content, effects)
        is_latest = envelope.boot == self.state.boot
        if is_latest:
            self.heard_at = time.monotonic()
        if envelope.spooled is not None:
            # That of an earlier incarnation is still in the spool, unless the latest has sent it too.
            if is_latest and self._advance_stream(envelope.spooled, effects):
                self._publish(entry, prepared, effects)
            return
        if is_latest and envelope.kind == Heartbeat.__name__:
            self._heartbeat(envelope.epoch, effects)
        elif is_latest and envelope.sequence and envelope.kind not in UNORDERED_KINDS:
            if envelope.sequence <= self.state.sequence:
                return  # a producer that has lost its id may repeat records
            self.state.sequence = envelope.sequence
        result = self._take(entry, prepared, effects, has_lease=is_latest and self.state.lease_ms > 0)
        if is_latest and envelope.wants_result:
            effects.results[envelope.sequence] = result

    def _join(self, incarnation: str, join: Join, effects: Effects) -> None:
        self.state = EdgeRecord(incarnation, epoch=self.state.epoch, streams=self.state.streams)
        effects.results.clear()
        effects.spooled = None
        if join.version == VERSION:
            self.state.lease_ms = join.lease_ms
            self.announce(effects)
        else:
            log.warning("Edge %s is not served, because it has %s", self.node, describe(join.version))
            self.state.refused_version = join.version
            effects.events = []
            self._refuse(join.version, effects)

    def _refuse(self, version: int, effects: Effects) -> None:
        """Tell the edge, and list it in the status: without a lease, its own reports are dropped."""
        if OtherVersion(VERSION) in effects.events:
            return
        effects.events.append(OtherVersion(VERSION))
        now_ms = epoch_ms()
        remedy = "upgrade the cluster" if version > VERSION else "upgrade the edge"
        reason = (
            f"it has {describe(version)} and the cluster version {VERSION}, so it is not served: {remedy}"
        )
        failing = (FailingCheck("version", reason, now_ms),)
        report = GatewayState(
            self.node, now_ms, LONGEST_HEARTBEAT_SECONDS, self.state.boot, now_ms, role=EDGE, failing=failing
        )
        effects.reports.append(LogRecord(Log.STATES, *state_record.encode(report), []))

    def _advance_stream(self, position: SpoolPosition, effects: Effects) -> bool:
        """Note a spooled message's position; False if it must be skipped."""
        streams = self.state.streams
        last = streams.get(position.stream, 0)
        if position.sequence > last + 1 and not position.is_oldest:
            return False  # Kafka has rejected or deleted an earlier one; the edge sends both again
        effects.spooled = position
        if position.sequence <= last:
            return False
        streams[position.stream] = position.sequence
        if len(streams) > MAX_STREAMS:
            del streams[next(iter(streams))]
        return True

    def _heartbeat(self, epoch: int, effects: Effects) -> None:
        """Repeat what the edge evidently does not know: its events may have outlived their topic's retention."""
        effects.needs_commit = True  # share dispatchers watch the edge's record
        # After `LeaseExpired`, an edge joins again at once. That helps only if the cluster has been upgraded since.
        if (version := self.state.refused_version) is not None and version != VERSION:
            self._refuse(version, effects)
            return
        missed = Serving(self._coordinator, VERSION) if self.state.lease_ms else LeaseExpired()
        if (not self.state.lease_ms or epoch != self.state.epoch) and missed not in effects.events:
            effects.events.append(missed)

    def _take(
        self, entry: Entry, prepared: Prepared | Result, effects: Effects, *, has_lease: bool
    ) -> Result:
        _, envelope, content = entry
        is_fenced = not has_lease or envelope.connection_id in self.state.fenced
        if isinstance(content, InboundMessage) and is_fenced and envelope.connection_id and not content.qos:
            effects.dropped += 1  # its client may have published newer ones elsewhere (I3)
            return FENCED
        if isinstance(content, InboundMessage | ContractError):
            # A message that did not wait for its result may have been acknowledged, so it is never dropped.
            return FENCED if is_fenced and envelope.wants_result else self._publish(entry, prepared, effects)
        if isinstance(content, LogRecord):
            self.state.fenced.discard(content.ended_connection)
            if is_fenced and not self._passes_fence(content, has_lease=has_lease):
                return FENCED
            if content.log is Log.SUBSCRIPTIONS:
                effects.subscriptions.append((envelope.sequence, content))
            else:
                (effects.reports if content.log in BEST_EFFORT else effects.records).append(content)
        elif has_lease and isinstance(content, Leave):
            self.state.lease_ms = 0
        elif has_lease and isinstance(content, bytes) and envelope.epoch == self.state.epoch:
            effects.requests.append((envelope, content))
        return _ACCEPTED

    def _passes_fence(self, record: LogRecord, *, has_lease: bool) -> bool:
        """Whether the record only cleans up after a superseded connection."""
        is_tombstone = record.log is Log.SUBSCRIPTIONS and record.value is None
        return has_lease and is_tombstone and self._is_clean_at(self.node, record.key)

    def _fence(self, incarnation: str, fence: Fence, effects: Effects) -> None:
        """End a connection on the edge's behalf. All that it wrote before the fence has taken effect."""
        state = self.state
        if incarnation != state.boot or not state.lease_ms or fence.connection_id in state.fenced:
            return
        state.fenced.add(fence.connection_id)
        ended = ConnectionEnded(self.node, _UNKNOWN_INCARNATION, fence.connection_id, None, epoch_ms())
        effects.records.append(
            LogRecord(Log.SESSION_EVENTS, fence.client_id.encode(), session_event.encode(ended), [])
        )
        effects.disconnects.append(DisconnectWanted(fence.client_id, fence.connection_id, is_lost=True))
        effects.requests.append(_as_request(fence))
        if len(state.fenced) > MAX_FENCED:
            self.expire(effects)


def _as_request(fence: Fence) -> tuple[Envelope, bytes]:
    """Services learn of a fence as they do of a request."""
    return Envelope(Fence.__name__, ""), messages.encode(fence)
