"""The lag of consumer groups, the router and sinks."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass

from admin.cluster.kafka import Group, KafkaObserver
from admin.cluster.overview import UNKNOWN, router_state, summary
from admin.cluster.sinks import Sinks
from admin.cluster.states import StateView
from sluicemq.contracts import session_census
from sluicemq.contracts.consumer_groups import (
    forwarders_group,
    intake_group,
    schedulers_group,
    sessions_group,
    shares_group,
)
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.session_census import Census
from sluicemq.kafka_io.offsets import Partition

ROUTER = "router"


@dataclass(frozen=True)
class PartitionLag:
    """A consumer's lag in one partition."""

    topic: str
    partition: int
    offset: int | None
    """The next offset to read; null if nothing has been read."""
    end: int
    lag: int


@dataclass(frozen=True)
class Reader:
    """A consumer group, the router or a sink."""

    name: str
    kind: str
    """`sessions`, `shares`, `delayed`, `intake`, `forwarding`, `application_share`, `router`, `sink` or `other`."""
    state: str
    members: list[str] | None
    """Null for the router and sinks, which are not consumer groups."""
    lag: int | None
    """The sum over all partitions; null if unknown."""
    partitions: list[PartitionLag]


class Readers:
    """Lists consumers. Queries can raise `KafkaUnavailableError`."""

    def __init__(self, kafka: KafkaObserver, names: KafkaTopics, states: StateView, sinks: Sinks) -> None:
        self._kafka = kafka
        self._names = names
        self._states = states
        self._sinks = sinks

    def names(self, search: str = "") -> list[str]:
        """The matching names: the router, sinks with a configured database, then consumer groups."""
        found = [ROUTER, *self._sinks.names(), *self._kafka.group_names()]
        return [name for name in found if search.casefold() in name.casefold()]

    def describe(self, names: Collection[str]) -> list[Reader]:
        """Describe consumers in the given order."""
        sinks = self._sinks.names()
        groups = {
            group.name: group
            for group in self._kafka.groups([name for name in names if name != ROUTER and name not in sinks])
        }
        partitions = {name: len(found) for name, found in self._kafka.partitions().items()}
        ends = self._kafka.ends(self._partitions_read(groups.values(), partitions, names))
        found = []
        for name in names:
            if name == ROUTER:
                found.append(self._router(ends, partitions))
            elif name in sinks:
                found.append(self._sink(name, sinks[name], ends, partitions))
            elif name in groups:
                found.append(self._group(groups[name], ends))
        return found

    def census(self) -> Census:
        """Count the cluster's sessions."""
        total = Census()
        for group in self._kafka.groups([sessions_group(self._names.prefix)]):
            for (topic, _), (_, metadata) in group.offsets.items():
                if topic == self._names.session_requests:
                    total += session_census.decode(metadata)
        return total

    def kind(self, name: str) -> str:
        """Classify a consumer group by its name."""
        prefix = self._names.prefix
        kinds = {
            sessions_group(prefix): "sessions",
            shares_group(prefix): "shares",
            schedulers_group(prefix): "delayed",
            intake_group(prefix): "intake",
            forwarders_group(prefix): "forwarding",
        }
        if name in kinds:
            return kinds[name]
        return "application_share" if name.startswith(f"{prefix}.share.") else "other"

    def _partitions_read(
        self, groups: Iterable[Group], partitions: Mapping[str, int], names: Collection[str]
    ) -> set[Partition]:
        places = {place for group in groups for place in group.offsets}
        topics = {topic for name, topic in self._sinks.names().items() if name in names}
        topics |= {self._names.publishes} if ROUTER in names else set()
        places |= {(topic, number) for topic in topics for number in range(partitions.get(topic, 0))}
        # Committed offsets can outlive a deleted topic.
        return {(topic, number) for topic, number in places if number < partitions.get(topic, 0)}

    def _group(self, group: Group, ends: Mapping[Partition, int]) -> Reader:
        lags = [
            _lag(place, offset, ends[place])
            for place, (offset, _) in sorted(group.offsets.items())
            if place in ends
        ]
        kind = self.kind(group.name)
        # A gateway's member name is `<node>:<process>`.
        members = [name if kind == "other" else name.partition(":")[0] for name in group.members]
        return Reader(group.name, kind, group.state, members, sum(partition.lag for partition in lags), lags)

    def _router(self, ends: Mapping[Partition, int], partitions: Mapping[str, int]) -> Reader:
        """The router's lag as of the latest probes, which slightly overstates it under load."""
        topic = self._names.publishes
        router = self._states.router()
        known = [state.router.routed for state in self._states.running_nodes()]
        known += [router[0].routed] if router is not None else []
        lags = []
        for number in range(partitions.get(topic, 0)):
            offset = max((routed[number] for routed in known if number < len(routed)), default=None)
            lags.append(_lag((topic, number), offset, ends.get((topic, number), 0)))
        state = UNKNOWN if router is None else router_state(*router)
        return Reader(ROUTER, ROUTER, state, None, summary(self._states).backlog, lags)

    def _sink(
        self, name: str, topic: str, ends: Mapping[Partition, int], partitions: Mapping[str, int]
    ) -> Reader:
        numbers = range(partitions.get(topic, 0))
        positions = self._sinks.positions(name, numbers)
        if positions is None:
            return Reader(name, "sink", "database unavailable", None, None, [])
        lags = [_lag((topic, number), positions[number], ends.get((topic, number), 0)) for number in numbers]
        return Reader(name, "sink", "", None, sum(partition.lag for partition in lags), lags)


def _lag(place: Partition, offset: int | None, end: int) -> PartitionLag:
    return PartitionLag(*place, offset, end, max(0, end - (offset or 0)))
