"""The consumer-group loop. Its thread only polls: loads and batches run on others, so neither costs the membership.

A role, such as the sessions' owner, keeps state for each of its partitions, and Kafka may move a partition to another
member at any time. The new member must continue from exactly what the old one has committed.

For example, gw1 is in the middle of a batch for partition 3 when gw2 joins the group. gw1 delays the revocation until
that batch and the role's last writes have ended, for at most `_HANDOVER` seconds. gw2 keeps the partition paused until
it has loaded its state, and then reads on from the committed offset. If gw1 is frozen instead, gw2 takes over without
it, and Kafka rejects gw1's transaction when it wakes. A failed batch may have changed the state in memory, so that
state is never used again: the partition is loaded anew.

Members are static (KIP-345). A dead coordinator is replaced only after the members' sessions have timed out, so they
rejoin with new member ids. The instance id lets the new coordinator hand each its partitions back at once, instead of
waiting for the old ids to expire and then rebalancing.
"""

import logging
import math
import threading
import time
import uuid
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import closing, suppress

from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition

from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.kafka_io.batches import offset_of, poll_batch
from sluicemq.kafka_io.clients import group_settings, new_consumer
from sluicemq.kafka_io.gaps import deleted_unread, may_be_gap
from sluicemq.kafka_io.groups.assignment import Assignment
from sluicemq.kafka_io.groups.rejoining import await_recovery
from sluicemq.kafka_io.groups.role import GroupBatch, GroupRole, GroupSpec, PartitionState
from sluicemq.kafka_io.groups.stalls import Stalls
from sluicemq.kafka_io.metadata_requests import request_leaders
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.telemetry.health import Failure

log = logging.getLogger(__name__)

BATCH = 1_000
"""The most records in a batch."""
_BATCH_BYTES = 8 << 20  # that may gather during a slow batch; a single poll is bounded by its fetches
_TICK = 0.02  # seconds that a poll may wait while the loop also waits for another thread
_SLOW = 1.0  # seconds after which polling continues alongside a batch
_STUCK = 60.0  # seconds without a commit after which polling stops, so that other members take over
_HANDOVER = 10.0  # seconds that a revocation waits for the role's last writes; below max.poll.interval.ms
_LEAVE = 4.0  # seconds to leave the group; a new group's first rebalance takes 3 s by default
_JOIN_ROUND_TRIPS = 30  # to connect to a broker and to the coordinator, and for a rebalance's two rounds
_JOIN_POLL_INTERVALS = 2  # how long to wait for an assignment; a rebalance takes at most one
_REFRESH, _REFRESH_ROUND_TRIPS = 2.0, 15  # seconds between metadata requests, which hold up a fetch
_MEMBERSHIP, _BATCH = "membership", "batch"
_SETTINGS = {
    "coordinator.query.interval.ms": 2_000,  # a frozen coordinator sends no error that would prompt a query
    "fetch.wait.max.ms": 300,  # a partition that has just loaded waits for the fetch in flight
}


class _JoinTimeoutError(KafkaNotReadyError):
    """A consumer without partitions has not joined its group in time."""


class _InterruptedError(KafkaNotReadyError):
    """A consumer has failed while it may have owed the group the second half of a rebalance.

    In the first half, members give up the partitions that move. Only their next join has those assigned. A consumer
    that returns as the same instance causes no rebalance, so these partitions would be left without an owner.
    """


class _CutOffError(KafkaNotReadyError):
    """See `GroupSpec.is_cut_off`."""


class GroupWorker[State: PartitionState]:
    """Runs a role as a member of a consumer group, and rejoins after any failure."""

    def __init__(
        self, spec: GroupSpec, role: GroupRole[State], after: GroupWorker[State] | None = None
    ) -> None:
        """`after` is a worker with the same transactional ids, which has to end before this one joins."""
        self.stopping = threading.Event()
        """Set it to stop without waiting."""
        self.loaded = threading.Event()
        """Set once the first assignment has been loaded, or by `stop`."""
        self._spec = spec
        self._role = role
        self._after = after
        self._stalls = Stalls(spec.name, spec.retriable, limit=round_trip(spec.kafka).limit)
        self._thread = threading.Thread(target=self._run, name=spec.name, daemon=True)

    def start(self) -> None:
        """Join the group."""
        self._thread.start()

    def stop(self) -> None:
        """Finish the current batch and leave the group, so that others take over at once. Blocks."""
        self.stopping.set()
        self.loaded.set()
        if self._thread.is_alive():
            self._thread.join()

    def failure(self) -> Failure | None:
        """Why the role is stalled, if it is; a `sluicemq.telemetry.health.Check`."""
        return None if self.stopping.is_set() else self._stalls.failure()

    def _run(self) -> None:
        spec = self._spec
        if self._after is not None:
            self._after.stop()
            self._after = None
        settings = group_settings(spec.group, spec.client_id, spec.session_timeout_ms) | _SETTINGS
        settings["enable.partition.eof"] = spec.with_ends
        poll_interval = settings["max.poll.interval.ms"] / 1000
        while not self.stopping.wait(self._stalls.backoff(_MEMBERSHIP)):
            settings.setdefault("group.instance.id", uuid.uuid4().hex)
            try:
                with closing(new_consumer(spec.kafka, settings, logged=True)) as consumer:
                    member = _Member(
                        spec, self._role, consumer, self._stalls, _JOIN_POLL_INTERVALS * poll_interval
                    )
                    member.run(self.stopping, self.loaded)
            except _CutOffError:
                log.warning("%s: left the group %s, because Kafka does not answer", spec.name, spec.group)
                self._role.rebalanced(is_lost=True)
                self._stalls.end(_MEMBERSHIP)  # it serves no partition, and the node reports Kafka itself
                await_recovery(spec, self.stopping)
            except Exception as error:
                if not _may_keep_instance(error):
                    del settings["group.instance.id"]
                self._stalls.failed([_MEMBERSHIP], f"left the group {spec.group}", error)
                self._role.rebalanced(is_lost=True)


def _may_keep_instance(error: Exception) -> bool:
    """Whether to rejoin as the same instance, which saves waiting for the old one to expire."""
    if isinstance(error, _InterruptedError):
        return False
    # A join that is retried during a failover can fence itself. librdkafka reports the original error only as text.
    is_fenced = KafkaError(KafkaError.FENCED_INSTANCE_ID).str() in str(error)
    return is_fenced or isinstance(error, _JoinTimeoutError)


class _Member[State: PartitionState]:
    """The life of one consumer."""

    def __init__(
        self, spec: GroupSpec, role: GroupRole[State], consumer: Consumer, stalls: Stalls, join_timeout: float
    ) -> None:
        self._spec = spec
        self._role = role
        self._consumer = consumer
        self._stalls = stalls
        self._assignment = Assignment(spec, role, consumer, stalls)
        self._processor = ThreadPoolExecutor(1, f"{spec.name} batch")
        self._processing: Future[None] | None = None
        self._has_joined = False
        self._round_trip = round_trip(spec.kafka)
        self._join_timeout = join_timeout
        self._joining_since = math.inf
        self._is_rebalancing = False
        self._refreshed_at = time.monotonic()

    def run(self, stopping: threading.Event, loaded: threading.Event) -> None:
        self._await_assignment()
        self._consumer.subscribe(
            [self._spec.topic], on_assign=self._assigned, on_revoke=self._revoked, on_lost=self._lost
        )
        try:
            while not stopping.is_set():
                if self._has_joined and self._assignment.is_settled:
                    loaded.set()
                self._step()
                if self._spec.is_cut_off():
                    raise _CutOffError
                self._check_joined()
            self._hand_over()
        finally:
            self._processor.shutdown()
            self._assignment.close()
            with suppress(KafkaException, _InterruptedError):
                self._leave()

    def _step(self) -> None:
        assignment = self._assignment
        assignment.advance()
        assignment.resume()
        is_idle = self._has_joined and assignment.is_settled
        seconds = self._role.idle_seconds(assignment.states.values()) if is_idle else _TICK
        self._poll(0 if assignment.waiting else seconds)
        batch = assignment.batch()
        uncopied = [] if batch.records else assignment.uncopied()
        processing = self._processing = self._processor.submit(self._process, batch, uncopied)
        if not self._await(processing, time.monotonic() + _SLOW):
            self._poll_during(processing, batch)
        if (error := processing.exception()) is None:
            self._stalls.processed()
            return
        suspects = batch.changed or batch.states.keys()  # if the role has named none, any may be damaged
        # A partition that was revoked meanwhile has no state, or a newer one, which the batch has not touched.
        current = assignment.states
        replaced = {number for number, state in batch.states.items() if current.get(number) is not state}
        failed = [number for number in suspects if number in assignment and number not in replaced]
        self._stalls.failed(failed, "a batch failed", error)
        assignment.reload(failed)

    def _process(self, batch: GroupBatch[State], uncopied: list[TopicPartition]) -> None:
        spec = self._spec
        if uncopied:
            batch.commit(uncopied, lambda _: None)
            batch.changed.clear()
        for number, records in batch.records.items():
            first = min(map(offset_of, records))
            position = batch.states[number].next_offset
            if first < position:
                raise KafkaNotReadyError(f"The offsets of {spec.topic} partition {number} went back")
            if spec.count_deleted and may_be_gap(position, first):
                spec.count_deleted(deleted_unread(Offsets(spec.kafka), spec.topic, number, position))
        self._role.process(batch)

    def _poll_during(self, processing: Future[None], batch: GroupBatch[State]) -> None:
        """Serve rebalances until a slow batch ends. If it loses a partition, Kafka rejects its transaction."""
        try:
            while wait([processing], _TICK).not_done:
                idle = time.monotonic() - batch.progressed_at
                if idle < _SLOW:
                    self._stalls.end(_BATCH)
                else:
                    self._stalls.begin(_BATCH, "a batch makes no progress; check Kafka and the session store")
                if idle < self._round_trip.limit(_STUCK, 20):
                    before = self._assignment.waiting
                    self._poll(0)
                    waiting = self._assignment.waiting
                    is_too_large = waiting > before and self._assignment.waiting_bytes >= _BATCH_BYTES
                    if waiting >= BATCH or is_too_large:
                        self._assignment.pause()
                    self._assignment.advance()
                    self._assignment.update_membership()
        finally:
            self._stalls.end(_BATCH)

    def _poll(self, seconds: float) -> None:
        self._refresh_leaders()
        room = max(BATCH - self._assignment.waiting, 1)
        # Before the poll, because a fatal error also takes the partitions away.
        may_owe_rebalance = self._is_rebalancing or not self._assignment.is_empty
        try:
            polled = poll_batch(self._consumer, room, seconds, self._round_trip.seconds)
        except KafkaException as fatal:
            if may_owe_rebalance:
                raise _InterruptedError(str(fatal)) from fatal
            raise
        if polled is None:
            return
        for error in polled.errors:
            if error.code() == KafkaError._MAX_POLL_EXCEEDED:
                raise _InterruptedError(error.str())
            log.warning("%s: %s", self._spec.name, error.str())
        self._assignment.take(polled)

    def _refresh_leaders(self) -> None:
        """Ask for the topic's metadata without waiting for it: a fetch from a lost machine only times out.

        Unlike librdkafka's periodic refresh, this does not involve the group (`group_settings`).
        """
        if time.monotonic() - self._refreshed_at >= self._round_trip.limit(_REFRESH, _REFRESH_ROUND_TRIPS):
            self._refreshed_at = time.monotonic()
            request_leaders(self._consumer, self._spec.topic, 0)

    def _leave(self) -> None:
        """A static member leaves on `unsubscribe` but not on `close`, and only once it has a member id."""
        consumer = self._consumer
        deadline = time.monotonic() + self._round_trip.limit(_LEAVE)
        while not self._has_joined and time.monotonic() < deadline:
            self._poll(_TICK)
        consumer.unsubscribe()
        while consumer.memberid() and time.monotonic() < deadline:
            self._poll(_TICK)

    def _check_joined(self) -> None:
        """After a broker has stalled, librdkafka can stay outside the group forever without reporting an error."""
        waited = time.monotonic() - self._joining_since
        if waited < self._join_timeout:
            return
        if waited < self._round_trip.limit(self._join_timeout, _JOIN_ROUND_TRIPS):  # Kafka is slow
            return
        error = _InterruptedError if self._is_rebalancing else _JoinTimeoutError
        raise error(f"no assignment within {waited:.0f} s (member id: {self._consumer.memberid() or 'none'})")

    def _await_assignment(self, *, is_rebalancing: bool = False) -> None:
        self._joining_since = time.monotonic()
        self._is_rebalancing = is_rebalancing
        self._stalls.begin(_MEMBERSHIP, f"cannot join the group {self._spec.group} on {self._spec.topic}")

    def _assigned(self, consumer: Consumer, partitions: list[TopicPartition]) -> None:
        # Any explicit offset will do: it avoids lookups that would race with the seek after loading.
        consumer.incremental_assign(
            [TopicPartition(partition.topic, partition.partition, 0) for partition in partitions]
        )
        consumer.pause(partitions)
        self._assignment.add(partition.partition for partition in partitions)
        self._has_joined = True
        self._joining_since = math.inf
        self._stalls.end(_MEMBERSHIP)
        self._role.rebalanced(is_lost=False)

    def _revoked(self, _consumer: Consumer, partitions: list[TopicPartition]) -> None:
        self._hand_over()
        self._assignment.remove(partition.partition for partition in partitions)
        self._await_assignment(is_rebalancing=True)

    def _hand_over(self) -> None:
        """Wait for the running batch, because nothing fences what it writes outside its transaction."""
        deadline = time.monotonic() + _HANDOVER
        if (processing := self._processing) is None or not self._await(processing, deadline):
            return
        if processing.exception() is None and self._assignment.states:
            last = self._processor.submit(self._role.hand_over, self._assignment.batch(is_empty=True))
            self._await(last, deadline)

    def _await(self, work: Future[None], deadline: float) -> bool:
        """Whether the role's work ends in time. Its commits need the generation, which changes without a poll."""
        while wait([work], _TICK).not_done:
            if time.monotonic() > deadline:
                return False
            self._assignment.update_membership()
        return True

    def _lost(self, _consumer: Consumer, partitions: list[TopicPartition]) -> None:
        self._assignment.remove(partition.partition for partition in partitions)
        self._await_assignment()
        self._role.rebalanced(is_lost=True)
