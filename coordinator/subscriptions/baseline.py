"""The start of the subscription log, whose routes a starting coordinator leaves to the router's table (I22).

A fence makes that safe (ADR 2), so the baseline is only an estimate: one above the router's table costs a
restart of its query, and one below it costs memory until the routes are pruned.
"""

from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass

from sluicemq.contracts import state_record
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.state_record import COMBINED, GatewayState
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io import Kafka, KafkaException
from sluicemq.kafka_io.offsets import first_ends
from sluicemq.kafka_io.ranges import RangeReader

MOST_PENDING_RECORDS = 200_000
"""Records after the reported table that are loaded as pending routes, which take about 1 KiB for each."""
_REPORTS = 2_000  # offsets read from the end of the status reports


@dataclass(frozen=True)
class Baseline:
    """The default leaves nothing out."""

    versions: tuple[int, ...] = ()
    """By partition, the offset before which records add no pending route."""
    gateways: frozenset[bytes] = frozenset()
    """The other combined gateways. Each answers for its own subscriptions, so their locations need not be kept."""

    def covers(self, partition: int, offset: int) -> bool:
        """Whether a record precedes the baseline."""
        return partition < len(self.versions) and offset < self.versions[partition]


def choose_baseline(node: str, ends: Mapping[int, int], reports: Collection[GatewayState]) -> Baseline:
    """The newest table that a coordinator has seen; the log's `ends` if that would leave too much pending."""
    tables = [
        report.router.table_version for report in reports if len(report.router.table_version) == len(ends)
    ]
    seen = [max((table[number] for table in tables), default=0) for number in range(len(ends))]
    versions = tuple(min(version, ends[number]) for number, version in enumerate(seen))
    if sum(ends.values()) - sum(versions) > MOST_PENDING_RECORDS:
        versions = tuple(ends[number] for number in range(len(ends)))
    others = (report.node for report in reports if report.role == COMBINED and report.node != node)
    return Baseline(versions, frozenset(name.encode() for name in others))


def read_baseline(kafka: Kafka, topics: KafkaTopics, node: str, partitions: int) -> Baseline:
    """Blocks; raises `KafkaNotReadyError`."""
    ends = first_ends(kafka, topics.subscriptions, partitions)
    if not any(ends.values()):
        return Baseline()
    try:
        return choose_baseline(node, ends, list(_latest_reports(kafka, topics.states)))
    except KafkaException as error:
        raise KafkaNotReadyError(
            f"Cannot read {topics.states}: {error.args[0].str()}. Check Kafka at {kafka}."
        ) from None


def _latest_reports(kafka: Kafka, topic: str) -> Iterator[GatewayState]:
    end = first_ends(kafka, topic, 1)[0]
    for record in RangeReader(kafka).latest(topic, 0, max(0, end - _REPORTS), end):
        with suppress(RecordError):  # also a tombstone
            if isinstance(state := state_record.decode(record.key(), record.value()), GatewayState):
                yield state
