"""Finds out whether anything but spooling edges still uses a cluster.

A report proves little: a killed component leaves one that looks alive, and clocks differ. So this listens for new
reports, for as long as a running component may take to write one. An edge's reports need a coordinator, so an edge
shows itself by its heartbeats instead.
"""

import time
from collections.abc import Iterable
from contextlib import closing, suppress

import msgspec

from admin.errors import AdminError
from admin.formatting import first_few
from admin.upgrade.context import Cluster, Progress
from admin.upgrade.producer import upgrade_producer
from sluicemq.contracts.consumer_groups import sessions_group
from sluicemq.contracts.link.envelope import read_envelope
from sluicemq.contracts.link.leases import LONGEST_HEARTBEAT_SECONDS, Leave
from sluicemq.contracts.state_record import COMBINED, EDGE
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_io import Message
from sluicemq.kafka_io.edge_records import read_edges
from sluicemq.kafka_io.groups.members import GroupDescriber
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.records import record_headers

_SHORTEST_SECONDS = 8.0  # routers and sinks report every 5 s, and several sinks can share a key
_HEARTBEAT_SECONDS = LONGEST_HEARTBEAT_SECONDS + 3.0
_LONGEST_SECONDS = 60.0  # a node that reports more rarely, or not at all, is found in its consumer group
_GROUP_SECONDS = 20.0  # for Kafka to remove a member that was killed
_INTERVALS = 3  # that a component may miss
_POLL_SECONDS = 0.5


class _Report(msgspec.Struct):
    """What the reports of all components and releases have in common."""

    at_ms: int
    interval_s: float
    version: str = ""
    is_stopped: bool = False
    state: str = ""
    role: str = COMBINED
    spool: object = None

    @property
    def has_ended(self) -> bool:
        return self.is_stopped or self.state in ("stopped", "failed")

    @property
    def seconds_until_overdue(self) -> float:
        age = max(0.0, (epoch_ms() - self.at_ms) / 1_000)
        return min(_INTERVALS * self.interval_s - age, _LONGEST_SECONDS)


class Standstill:
    """Its methods block, and raise `AdminError` if a component runs, or `KafkaException`."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._kafka = cluster.kafka
        self._topics = cluster.topics
        self._offsets = Offsets(cluster.kafka, committed=False)
        self._reader = RangeReader(cluster.kafka)
        self._existing = self._offsets.topics()
        self._next_offset = 0

    def establish(self, progress: Progress) -> None:
        """Wait until it is certain that nothing runs, and that what was killed has left no open transaction."""
        reports = self._read_reports()
        # A report without a version only announces a sink.
        unended = {
            key: report
            for key, report in reports.items()
            if not report.has_ended and report.role != EDGE and report.version
        }
        edges = self._leases_without_spool(reports)
        uplink_ends = {node: self._offsets.end(self._topics.uplink(node)) for node in edges}
        seconds = _HEARTBEAT_SECONDS if edges else _SHORTEST_SECONDS
        seconds = max([seconds, *(report.seconds_until_overdue for report in unended.values())])
        progress(f"Listening for running components for {seconds:.0f} s")
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            time.sleep(_POLL_SECONDS)
            self.confirm()
        _refuse(
            f"gateway/{node} (an edge without a spool)"
            for node, incarnation in edges.items()
            if self._has_written(node, incarnation, uplink_ends[node])
        )
        _refuse(f"gateway/{node}" for node in self._lasting_members())
        if unended:
            progress(
                f"These have ended without a clean stop, and must not resume: {first_few(list(unended))}"
            )
        self._await_transactions(progress)

    def confirm(self) -> None:
        """Check that no component has reported since the last look."""
        _refuse(key for key, report in self._read_reports().items() if not report.has_ended)

    def _read_reports(self) -> dict[str, _Report]:
        """By key, the last of those that are new."""
        end = self._offsets.end(self._topics.states)
        records = self._reader.latest(self._topics.states, 0, self._next_offset, end)
        self._next_offset = end
        reports = {}
        for record in records:
            with suppress(msgspec.DecodeError):  # the topic also has settings and tombstones
                key = (record.key() or b"").decode(errors="replace")
                reports[key] = msgspec.json.decode(record.value() or b"", type=_Report)
        return reports

    def _leases_without_spool(self, reports: dict[str, _Report]) -> dict[str, str]:
        """The incarnation by node id."""
        if self._topics.edges not in self._existing:
            return {}
        return {
            node: edge.state.boot
            for node, edge in read_edges(self._kafka, self._topics).items()
            if edge.state.lease_ms and self._topics.uplink(node) in self._existing
            if (report := reports.get(f"gateway/{node}")) and report.spool is None
        }

    def _has_written(self, node: str, incarnation: str, start: int) -> bool:
        """Whether an incarnation has written to its uplink from this offset on, and has not left since."""
        uplink = self._topics.uplink(node)
        end = self._offsets.end(uplink)
        last = self._reader.first(uplink, 0, max(start, end - 1), end)
        return last is not None and _is_sign_of_life(last, incarnation)

    def _lasting_members(self) -> set[str]:
        """The gateways and coordinators that stay in the session owners' group."""
        deadline = time.monotonic() + _GROUP_SECONDS
        group = sessions_group(self._topics.prefix)
        with closing(GroupDescriber(self._kafka, group, self._topics.session_requests)) as describer:
            found = describer.describe()
            while (found is None or found.client_ids) and time.monotonic() < deadline:
                time.sleep(_POLL_SECONDS)
                found = describer.describe()
        if found is None or not found.is_stable:  # a rebalance also waits for the dead
            return set()
        return {member.partition(":")[0] for member in found.client_ids}

    def _await_transactions(self, progress: Progress) -> None:
        """Kafka aborts them when they time out. Until then, a step could not read to the end of their topics."""
        partitions = [
            (topic.name, number)
            for topic in self._topics.shared()
            if topic.name != self._topics.inbox  # users' jobs write there
            for number in range(self._existing.get(topic.name, 0))
        ]
        ends = self._offsets.ends_of(partitions)
        stable = Offsets(self._kafka)
        is_announced = False
        while any(end < ends[partition] for partition, end in stable.ends_of(partitions).items()):
            if not is_announced:
                progress("Waiting until Kafka has aborted the transactions that are still open")
                is_announced = True
                upgrade_producer(self._cluster)  # that of a killed upgrade would take much longer
            time.sleep(_POLL_SECONDS)


def _is_sign_of_life(record: Message, incarnation: str) -> bool:
    try:
        envelope = read_envelope(record_headers(record))
    except RecordError:
        return False
    return envelope.boot == incarnation and envelope.kind != Leave.__name__


def _refuse(running: Iterable[str]) -> None:
    if names := sorted(running):
        raise AdminError(
            f"The cluster is not upgraded, because it is in use by {first_few(names)}. Stop all its components"
            " except the edges with a spool, and run `sluicemq cluster upgrade` again."
        )
