"""Withholds an edge's acknowledgements while its lease may have expired without its knowing (I3).

An edge acknowledges a publish once its uplink has it. Suppose that it was frozen or cut off for longer than its lease.
It would acknowledge what has waited, and only then learn that its sessions were released. Its clients would connect
elsewhere at once, and their next messages could overtake those that are still in the uplink.

A coordinator answers a query only while the lease lasts. So after a long silence, the edge asks one first.
"""

import time
from functools import partial

from sluicemq.contracts.link.leases import ClusterInfo, DescribeCluster, LeaseExpired
from sluicemq.contracts.link.port import FENCED, Done, Link, Result


class LeaseDoubt:
    """For one incarnation."""

    def __init__(self, link: Link, lease_seconds: float) -> None:
        self._link = link
        self._longest_silence = lease_seconds / 2  # Kafka's reports arrive later than its records.
        self._written_at = time.monotonic()
        self._silences = self._cleared_silences = 0
        self._held: list[Done] = []
        link.listen(LeaseExpired, lambda _: self._settle(FENCED))

    def note_write(self) -> bool:
        """Call it for each record that Kafka has reported. Returns whether the lease is in doubt."""
        now = time.monotonic()
        if now - self._written_at > self._longest_silence:
            self._silences += 1
            self._link.ask(DescribeCluster(), partial(self._answered, self._silences))
        self._written_at = now
        return self._cleared_silences < self._silences

    def hold(self, done: Done) -> None:
        """Report a durable publish once the doubt has ended."""
        self._held.append(done)

    def _answered(self, silence: int, _answer: ClusterInfo) -> None:
        if silence == self._silences:
            self._cleared_silences = silence
            self._settle(Result())

    def _settle(self, result: Result) -> None:
        held = self._held
        self._held = []
        for done in held:
            done(result)
