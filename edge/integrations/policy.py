"""Decides whether a refusal is the fault of the target, of a topic or of one message. No I/O.

After an unclear refusal, a topic's oldest message is a *suspect*. It is diverted only if it keeps failing while the
target is *working*: the target has accepted a message that was sent after the latest suspect first failed. In an outage
nothing is accepted, so nothing is diverted. That proof expires: a success allows only a few diversions (`Allowance`).
"""

import math
from dataclasses import dataclass

from edge.integrations import retries
from edge.integrations.allowance import Allowance
from edge.integrations.refusals import Refusal, Scope
from sluicemq.telemetry.integrations import IntegrationStats

PATIENCE_SECONDS = 20.0
"""How long a suspect fails before it is diverted. This outlasts a deploy or a reload of access rules."""
_FAILURES = 3  # of a suspect, while the target is working
_LUCK, _LUCK_SECONDS = (
    5,
    600.0,
)  # or so many times those of a suspect that was accepted in the end, for this long
_SUCCESSORS = 5  # that are tried in turn, because the first may be bad too
_LONGEST_TRIAL_PAUSE = 300.0  # seconds
_MEMORY_SECONDS = 60.0  # an answer that has caused a diversion this recently gets no patience
_REFUSED_TOPIC = 2  # diversions in a row, after which a topic's messages get one attempt each
_PROOFS, _PROOF_SECONDS = 3, 600.0
"""A topic that keeps failing while so many other messages pass needs no allowance, until this long after the last."""
_UNSENT_TOPIC, _UNSENT_SECONDS = (
    10,
    5.0,
)  # and after which they get one in this time, if it costs the connection


@dataclass(slots=True)
class _Suspect:
    since: float
    refusal: Refusal
    passed_before: int
    failures: int = 0
    """While the target was working."""
    disconnects: int = 0
    has_failed_successor: bool = False


@dataclass(frozen=True, slots=True)
class _Diversions:
    """A topic's latest messages, all diverted for the same answer."""

    refusal: Refusal
    count: int
    at: float
    passed_before: int = 0


class RefusalPolicy:
    """For one target. It outlives connections. Times are those of the event loop."""

    def __init__(
        self,
        stats: IntegrationStats,
        part: str,
        *,
        max_disconnects: int | None = None,
        is_sluicemq: bool = False,
    ) -> None:
        """SluiceMQ always counts as working: if it is not, the dead letter fails too, and the message stays."""
        self._stats = stats
        self._part = part
        self._max_disconnects = max_disconnects
        self._is_sluicemq = is_sluicemq
        self.attempts = 0
        """The callers number their attempts with it."""
        self.is_working = True
        self.is_looking_ahead = False
        """Whether the suspects will return on the next connection even if they are diverted."""
        self.recovered_at = -math.inf
        """When a suspect was last accepted."""
        self._suspects: dict[str, _Suspect] = {}
        self._earlier_suspects: dict[str, _Suspect] = {}
        self._diverted: dict[str, _Diversions] = {}
        self._allowance = Allowance()
        self._passed = 0
        """The accepted messages that were no suspects."""
        self._passed_at = -math.inf
        self._is_failing = False
        self._needed = _FAILURES
        self._suspected_attempt = 0
        self._trials = 0
        self._next_trial_at = 0.0
        self._suspected_at = self._target_failed_at = self._restarted_at = -math.inf
        self._last_diversion = _Diversions(Refusal(Scope.TARGET, ""), 0, -math.inf)

    def restart(self, now: float) -> None:
        """The queue begins again, so the suspects will probably return."""
        self._earlier_suspects = self._suspects
        self._suspects = {}
        self._restarted_at = now
        self.is_looking_ahead = False
        self._report_recovery()

    # outcomes

    def accepted(self, topic: str, attempt: int, now: float) -> None:
        """The target has accepted a topic's oldest message."""
        self._works(attempt, now, may_grow=True)
        if topic not in self._suspects:
            self._passed = self._passed + 1
            self._passed_at = now
        if self._diverted:
            self._diverted.pop(topic, None)
        if self._is_failing:
            if suspect := self._suspects.pop(topic, None):
                self._needed = max(self._needed_failures(now), _LUCK * suspect.failures)
                self.recovered_at = now
                self._allowance.shrink()
            self._report_recovery()

    def successor_accepted(self, topic: str, attempt: int, now: float) -> None:
        """The target has accepted a message that follows a suspect, so it does not refuse the whole topic."""
        refusal = self.last_refusal(topic)
        self._works(attempt, now, may_grow=refusal is not None and refusal.scope.blames_message)

    def successor_failed(self, topic: str) -> None:
        """The target has refused a message that follows a suspect."""
        if suspect := self._suspects.get(topic):
            suspect.has_failed_successor = True

    def failed(self, refusal: Refusal, now: float) -> None:
        """An attempt has failed that was not one message's alone, or for a reason in the target."""
        self._report(refusal.text, None)
        if refusal.scope is Scope.TARGET:
            self.target_failed(now)

    def target_failed(self, now: float) -> None:
        """The time that the suspects have failed until now proves nothing."""
        self._target_failed_at = now

    def diverts(self, topic: str, attempt: int, refusal: Refusal, now: float) -> bool:
        """A topic's oldest message was refused alone. Returns whether to give it up; if not, it is a suspect."""
        is_believed = not self._allowance.is_spent or (self._is_overdue(now) and not self.is_looking_ahead)
        is_invalid = refusal.scope is Scope.CONTENT and is_believed
        if refusal.scope is Scope.MESSAGE or (is_invalid and not refusal.ends_connection):
            if is_invalid:
                self._use_allowance(now, self._passed)
            self._suspects.pop(topic, None)
            self._report_recovery()
            return True
        count = self._diversions(topic, refusal, now)
        known = (
            self._diverted[topic] if count else self._suspects.get(topic) or self._earlier_suspects.get(topic)
        )
        passed_before = known.passed_before if known else self._passed
        is_refused_topic = count >= _REFUSED_TOPIC and self._is_to_blame(topic, refusal)
        if not is_invalid and not is_refused_topic:
            suspect = self._suspect(topic, attempt, refusal, now)
            is_to_blame = self._is_to_blame(topic, refusal)
            if is_to_blame:
                suspect.failures += 1
            if refusal.ends_connection:
                suspect.disconnects += 1
            is_proven = (
                is_to_blame
                and suspect.failures >= self._needed_failures(now)
                and self._has_waited(suspect, 1.0, now)
            )
            if not is_proven and suspect.disconnects != self._max_disconnects:
                self._report(refusal.text, topic)
                return False
            if suspect.has_failed_successor:
                count += 1
        self._use_allowance(now, passed_before)
        self._suspects.pop(topic, None)
        self._diverted.pop(topic, None)  # reinserted, so the oldest comes first
        self._last_diversion = self._diverted[topic] = _Diversions(refusal, count + 1, now, passed_before)
        while now - self._diverted[oldest := next(iter(self._diverted))].at > _MEMORY_SECONDS:
            del self._diverted[oldest]
        self._report_recovery()
        return True

    # what to try

    def last_refusal(self, topic: str) -> Refusal | None:
        """The latest refusal of a topic whose next message will probably fail too."""
        known = self._suspects.get(topic) or self._diverted.get(topic) or self._earlier_suspects.get(topic)
        return known.refusal if known else None

    def refuses_unsent(self, topic: str, now: float) -> bool:
        """Whether to divert a message without an attempt, which would end the connection once more. The caller must."""
        diverted = self._diverted.get(topic)
        if diverted is None or not diverted.refusal.ends_connection or not self.is_working:
            return False
        if refuses := diverted.count >= _UNSENT_TOPIC and now - diverted.at < _UNSENT_SECONDS:
            self._use_allowance(now, diverted.passed_before)
        return refuses

    def pause(self, now: float) -> float:
        """Before a suspect's next attempt. It stays short, because they may have to take turns."""
        longest = retries.RECONNECT_SECONDS if self.is_working else retries.LONGEST_PAUSE_SECONDS / 3
        return max(retries.FIRST_PAUSE_SECONDS, min((now - self._suspected_at) / 4, longest))

    def successor_to_try(self, topic: str, now: float) -> int | None:
        """Which of a suspect's successors to try now, from 0, because nothing else shows whether the target works.

        It overtakes the suspect if an outage ends at that very moment, so these trials become ever rarer.
        """
        suspect = self._suspects[topic]
        if self._is_to_blame(topic, suspect.refusal) or not self._has_waited(suspect, 0.5, now):
            return None
        if self._trials and now < self._next_trial_at:
            return None
        self._trials += 1
        self._next_trial_at = now + min(max(PATIENCE_SECONDS, now - suspect.since) / 2, _LONGEST_TRIAL_PAUSE)
        if suspect.refusal.scope is Scope.CONTENT and self._trials % 2:
            return -1  # the newest, because many in a row have been invalid
        return (self._trials - 1) % _SUCCESSORS

    def wants_other_topics(self, now: float) -> bool:
        """Whether even that has not shown it."""
        if not self._suspects:
            return False
        topic, newest = next(reversed(self._suspects.items()))
        is_settled = now - self._suspected_at > retries.RECONNECT_SECONDS
        return (
            is_settled
            and not self._is_to_blame(topic, newest.refusal)
            and self._has_waited(newest, 0.75, now)
        )

    def wants_to_divert(self, now: float) -> bool:
        """Whether looking ahead must end for that."""
        return self._is_overdue(now) and any(
            suspect.refusal.scope is Scope.CONTENT for suspect in self._suspects.values()
        )

    def _is_overdue(self, now: float) -> bool:
        """One invalid message a minute is diverted even in an outage, or a window full of them would never move."""
        return now - self._allowance.used_at >= _MEMORY_SECONDS

    def _works(self, attempt: int, now: float, *, may_grow: bool) -> None:
        if attempt > self._suspected_attempt:
            self.is_working = True
            self._trials = 0
            self._allowance.renew(now, may_grow=may_grow)

    def _use_allowance(self, now: float, passed_before: int) -> None:
        is_proven = self._passed - passed_before >= _PROOFS and now - self._passed_at < _PROOF_SECONDS
        if not is_proven and not self._is_sluicemq:
            self._allowance.use(now)
            if self._allowance.is_spent:
                self.is_working = False

    def _suspect(self, topic: str, attempt: int, refusal: Refusal, now: float) -> _Suspect:
        if now - self._restarted_at > _MEMORY_SECONDS:
            self._earlier_suspects.clear()
        suspect = self._suspects.get(topic) or self._earlier_suspects.pop(topic, None)
        if suspect is None:
            suspect = _Suspect(now, refusal, self._passed)
            self.is_working = self._is_sluicemq
            self._suspected_attempt = max(self._suspected_attempt, attempt)
            self._suspected_at = now
        self._suspects[topic] = suspect
        suspect.refusal = refusal
        return suspect

    def _diversions(self, topic: str, refusal: Refusal, now: float) -> int:
        diverted = self._diverted.get(topic)
        is_current = (
            diverted is not None and diverted.refusal == refusal and now - diverted.at < _MEMORY_SECONDS
        )
        return diverted.count if diverted and is_current else 0

    def _is_to_blame(self, topic: str, refusal: Refusal) -> bool:
        if self.is_working:
            return True
        is_only_suspect = self._suspects.keys() <= {topic}
        return refusal.scope is Scope.TOPIC and is_only_suspect and not self._allowance.is_spent

    def _needed_failures(self, now: float) -> int:
        return self._needed if now - self.recovered_at < _LUCK_SECONDS else _FAILURES

    def _has_waited(self, suspect: _Suspect, share: float, now: float) -> bool:
        """A target that fails as a whole, or accepts a suspect after all, may be doing so at random."""
        doubted_at = max(self._target_failed_at, self.recovered_at)
        last = self._last_diversion
        if last.refusal == suspect.refusal and max(doubted_at, now - _MEMORY_SECONDS) < last.at:
            return True
        return now - max(suspect.since, doubted_at) >= share * PATIENCE_SECONDS

    def _report(self, text: str, topic: str | None) -> None:
        self._is_failing = True
        self._stats.failed(self._part, text, topic)

    def _report_recovery(self) -> None:
        if self._is_failing and not self._suspects:
            self._is_failing = False
            self._stats.recovered(self._part)
