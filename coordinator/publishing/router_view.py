"""The router's progress, derived only from the answers to this node's probes.

Pure data. A probe goes through every partition of `tbmq.msg.all`, and each is answered once for every partition of
`tbmq.client.subscriptions`. A version counts only when all source partitions have answered with at least that.
"""

from collections import deque
from collections.abc import Container

from sluicemq.contracts.probe_record import ProbeAnswer

_MAX_OUTSTANDING = 100  # bounds memory while the router is down
_LATENCIES = 100  # recent probes whose latency is kept
_RETIRE_SECONDS = 5.0  # two running generations can find a new partition leader a few seconds apart


class RouterView:
    """The route table's version that every responsive task of the router is proven to use."""

    def __init__(self, source_partitions: int, table_partitions: int) -> None:
        self._sources = range(source_partitions)
        self.tables = range(table_partitions)
        """The partitions of `tbmq.client.subscriptions`."""
        self._sent: dict[int, float] = {}  # probe -> when it was sent
        # (generation, source, table partition) -> version
        self._versions: dict[tuple[int, int, int], int] = {}
        # generation -> since when it has been silent while another answers; None if it is not
        self._generations: dict[int, float | None] = {}
        # probe -> generation -> the (source, table partition)s that it answered for
        self._answered: dict[int, dict[int, set[tuple[int, int]]]] = {}
        self._written: dict[int, int] = {}  # source partition -> offset of the newest probe there
        self._routed: dict[int, int] = {}  # source partition -> offset of the newest probe that was answered
        self.latencies: deque[float] = deque(maxlen=_LATENCIES)
        """The round-trip times of completed probes in seconds, oldest first, without the wait for the first router."""
        self.latency: float | None = None
        """That of the last completed probe; None before the first."""
        self._first_timed = 0  # the first probe that counts for `latencies`
        self.generation: int | None = None
        """The generation that last completed a probe."""
        self.completed = 0
        """How many probes a generation has answered in full."""
        self.waiting_since: float | None = None
        """When the oldest incomplete probe was sent."""

    @property
    def outstanding(self) -> int:
        """Probes sent, and not yet answered in full. It grows while the router is down."""
        return len(self._sent)

    @property
    def backlog(self) -> int | None:
        """Records before the newest probes that are not confirmed as routed; None if unknown."""
        if len(self._routed) < len(self._sources):
            return None
        return sum(max(0, self._written.get(source, 0) - self._routed[source]) for source in self._sources)

    @property
    def routed(self) -> tuple[int, ...]:
        """For each source partition, the offset before which all is routed; empty while not known."""
        if len(self._routed) < len(self._sources):
            return ()
        return tuple(self._routed[source] + 1 for source in self._sources)

    @property
    def versions(self) -> tuple[int, ...]:
        """`version` of each table partition; empty while none has answered."""
        return tuple(map(self.version, self.tables)) if self._generations else ()

    def written(self, partition: int, offset: int) -> None:
        """A probe is durable."""
        self._written[partition] = max(offset, self._written.get(partition, 0))

    def sent(self, sequence: int, at: float) -> None:
        """Record a probe sent to each source partition."""
        self._sent[sequence] = at
        self._answered[sequence] = {}
        if len(self._sent) > _MAX_OUTSTANDING:
            oldest = next(iter(self._sent))
            del self._sent[oldest], self._answered[oldest]
        if self.waiting_since is None:
            self.waiting_since = at

    def answered(self, answer: ProbeAnswer, at: float) -> bool:
        """Record an answer; True when a generation has answered its probe in full: `version` may have risen."""
        key = (answer.generation, answer.source_partition, answer.table_partition)
        self._versions[key] = max(answer.table_version, self._versions.get(key, 0))
        source = answer.source_partition
        self._routed[source] = max(answer.source_offset, self._routed.get(source, 0))
        self._generations[answer.generation] = None
        by_generation = self._answered.get(answer.sequence)
        if by_generation is None:
            return False  # already complete, an edge's, or from an earlier incarnation
        parts = by_generation.setdefault(answer.generation, set())
        parts.add((answer.source_partition, answer.table_partition))
        if len(parts) < len(self._sources) * len(self.tables):
            return False
        if not self.completed and len(self._sent) > 1:  # they have queued up while the router started
            self._first_timed = max(self._sent) + 1
        self.latency = at - self._sent[answer.sequence]
        if answer.sequence >= self._first_timed:
            self.latencies.append(self.latency)
        self.generation = answer.generation
        self.completed += 1
        for old in [sequence for sequence in self._sent if sequence <= answer.sequence]:
            del self._sent[old], self._answered[old]  # superseded
        self.waiting_since = next(iter(self._sent.values()), None)
        self._retire(by_generation, at)
        return True

    def version(self, table_partition: int) -> int:
        """All routes of this partition before this offset are in the table of every task, of every live generation."""
        return min(
            (
                self._versions.get((generation, source, table_partition), 0)
                for generation in self._generations
                for source in self._sources
            ),
            default=0,
        )

    def _retire(self, answering: Container[int], now: float) -> None:
        """Forget silent generations. Safety does not depend on the delay: it spares a slow one from being fenced."""
        for generation, silent_since in list(self._generations.items()):
            if generation in answering:
                continue
            if silent_since is None:
                self._generations[generation] = now
            elif now - silent_since >= _RETIRE_SECONDS:
                del self._generations[generation]
                for key in [key for key in self._versions if key[0] == generation]:
                    del self._versions[key]
