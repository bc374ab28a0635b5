"""Checks each delivery as it arrives, against what was published. No I/O.

A session must receive every message published after its SUBACK, with first copies in order. A persistent session spans
all of a client's connections. A clean session may end at any time, so only gaps count, unless it is the last one.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from bench.chaos.messages import Message, Published

FINDING_KINDS = MISSING, REPEATED, LATE, WRONG = "missing", "repeated", "late", "wrong"


@dataclass(frozen=True, slots=True)
class Arrival:
    """A PUBLISH that a subscriber received."""

    topic: str
    number: int
    """-1 for a payload that nobody published."""
    qos: int
    at: float
    connection: int


@dataclass
class Finding:
    """A violation for one message. `missing` becomes `late` if the message arrives after all."""

    kind: str
    topic: str
    number: int


@dataclass
class SubscriberResult:
    """The result for one subscriber, over all its sessions."""

    name: str
    expected: int = 0
    deliveries: list[tuple[Message, Arrival]] = field(default_factory=list)
    """The first copy of each message in each session."""
    again: int = 0
    """Permitted QoS 1 duplicates."""
    overtaken: int = 0
    """Permitted reorderings: see `Message.may_follow`."""
    findings: list[Finding] = field(default_factory=list)

    @property
    def delivered(self) -> int:
        """The number of first copies."""
        return len(self.deliveries)

    def count(self, kind: str) -> int:
        """The number of findings of a kind."""
        return sum(finding.kind == kind for finding in self.findings)


@dataclass
class _Progress:
    """One topic in one session."""

    next: int | None = None
    """The next required number; None before the SUBACK."""
    highest: int = -1
    connections: dict[int, list[int]] = field(default_factory=dict)
    """By number, the connection of each copy."""
    skipped: set[int] = field(default_factory=set)
    """Required numbers below `next` that may still arrive."""
    missing: dict[int, Finding] = field(default_factory=dict)


class SessionCheck:
    """Checks one session's deliveries and adds the results to a verdict.

    Args:
        verdict: The subscriber's.
        wanted: The delivery QoS of each topic that it subscribes to.
        published: Grows during the run.
        on_finding: Called as soon as a violation is certain.
    """

    def __init__(
        self,
        verdict: SubscriberResult,
        wanted: Mapping[str, int],
        published: Published,
        on_finding: Callable[[Finding], None],
    ) -> None:
        self.is_subscribed = False
        self._verdict = verdict
        self._wanted = wanted
        self._published = published
        self._on_finding = on_finding
        self._topics = {topic: _Progress() for topic in wanted}

    @property
    def is_complete(self) -> bool:
        """Whether every required message has arrived or been reported."""
        return all(
            progress.next == len(self._published[topic]) and not progress.skipped
            for topic, progress in self._topics.items()
        )

    def subscribed(self) -> None:
        """Require every message published from now on (I2). Earlier ones are optional."""
        self.is_subscribed = True
        for topic, progress in self._topics.items():
            progress.next = len(self._published[topic])

    def receive(self, arrival: Arrival) -> None:
        """Check one delivery."""
        topic, number = arrival.topic, arrival.number
        if number < 0 or arrival.qos != self._wanted.get(topic):
            self._report(WRONG, topic, number)
            return
        message, progress = self._published[topic][number], self._topics[topic]
        copies = progress.connections.setdefault(number, [])
        copies.append(arrival.connection)
        if len(copies) == 1:
            self._verdict.deliveries.append((message, arrival))
            self._check_order(message, progress)
            self._check_gaps(message, progress)
        # The broker may resend only after a reconnect [MQTT-4.4.0-1], so no failover excuses a duplicate (I4).
        elif arrival.qos == 2 or copies.count(arrival.connection) > message.max_copies:
            self._report(REPEATED, topic, number)
        else:
            self._verdict.again += 1

    def finish(self) -> None:
        """Report the acknowledged messages that have not arrived by the end of the run."""
        for topic, progress in self._topics.items():
            messages = self._published[topic]
            self._require(progress, len(messages))
            for number in sorted(progress.skipped):
                if messages[number].acknowledged_at is not None:
                    self._report(MISSING, topic, number)

    def _check_order(self, message: Message, progress: _Progress) -> None:
        number = message.number
        if number > progress.highest:
            progress.highest = number
        elif number in progress.missing:
            progress.missing[number].kind = LATE
        elif number in progress.skipped:
            self._verdict.overtaken += 1
        elif message.max_copies == 1:  # Otherwise its first copy may have preceded the subscription.
            later = self._published[message.topic][number + 1 :]
            if all(message.may_follow(one) for one in later if one.number in progress.connections):
                self._verdict.overtaken += 1
            else:
                self._report(LATE, message.topic, number)

    def _check_gaps(self, message: Message, progress: _Progress) -> None:
        self._require(progress, message.number + 1)
        progress.skipped.discard(message.number)
        for number in sorted(progress.skipped):
            if number < message.number and not self._published[message.topic][number].may_follow(message):
                progress.skipped.remove(number)
                progress.missing[number] = self._report(MISSING, message.topic, number)

    def _require(self, progress: _Progress, end: int) -> None:
        if progress.next is not None and end > progress.next:
            progress.skipped.update(range(progress.next, end))
            self._verdict.expected += end - progress.next
            progress.next = end

    def _report(self, kind: str, topic: str, number: int) -> Finding:
        finding = Finding(kind, topic, number)
        self._verdict.findings.append(finding)
        self._on_finding(finding)
        return finding
