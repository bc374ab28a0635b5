"""The options of a run, its publishers and subscribers, and what each must receive. Pure data."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from random import Random

from edge.mqtt.protocol import ProtocolVersion
from sluicemq.formats.topics import matches, parse_share

V4, V5 = ProtocolVersion.V3_1_1, ProtocolVersion.V5
_ROOT = "chaos"
WILLS = "wills"
"""The first level of every will's topic."""
_APPLICATION = "app-"
GATEWAY_SETTINGS = {"SLUICEMQ_APPLICATION_CLIENTS": f"{_APPLICATION}.*"}
"""Identifies APPLICATION clients by their id."""
_GROUPS = 4
"""Publishers are divided into groups, so that subscribers receive different messages."""


@dataclass(frozen=True)
class Options:
    """The options of a run."""

    seed: int = 1
    seconds: float = 600.0
    """No fault starts after this time. The final drain is extra."""
    publishers: int = 20
    rate: float = 2.0
    """Messages per second and publisher."""
    window: int = 50
    """The most unacknowledged messages of one publisher."""
    timeout: float = 120.0
    """Timeout in seconds for a recovery, and for each step of the final drain."""
    is_roaming: bool = True
    """Whether clients reconnect at random; otherwise they stay connected and have wills."""
    faults: Sequence[str] = ()
    """TARGET:KIND of faults to inject once each, in order. Empty: all faults, shuffled by the seed."""

    def random(self, user: str) -> Random:
        """A generator for one user, whose choices then do not depend on the timing of the others."""
        return Random(f"{self.seed} {user}")  # noqa: S311 - nothing is secret  # nosec B311


@dataclass(frozen=True)
class PublisherPlan:
    """A publisher with a persistent session. Each topic has its own sequence numbers."""

    name: str
    version: ProtocolVersion
    topics: tuple[tuple[str, int], ...]
    """(topic, QoS)."""
    home: str | None = None
    """The only node that it connects to; None if it roams."""


@dataclass(frozen=True)
class SubscriberPlan:
    """One subscriber."""

    name: str
    filter: str
    """Only one, so that no message matches twice."""
    qos: int
    is_persistent: bool
    version: ProtocolVersion

    def wanted(self, topics: Mapping[str, int]) -> dict[str, int]:
        """Given the publish QoS of all topics, return the delivery QoS of the matching ones."""
        share = parse_share(self.filter)
        filter = share.filter if share else self.filter
        return {topic: min(qos, self.qos) for topic, qos in topics.items() if matches(filter, topic)}


def publisher_plans(count: int) -> list[PublisherPlan]:
    """The roaming publishers; half of them use MQTT 5."""
    return [
        PublisherPlan(f"publisher-{number}", V5 if number % 2 else V4, _topics(number, str(number), (1, 2)))
        for number in range(count)
    ]


def resident_plans(edge: str, levels: Sequence[int]) -> list[PublisherPlan]:
    """Two publishers that use only one spooling edge, at the QoS levels that it acknowledges offline."""
    return [
        PublisherPlan(f"resident-{edge}-{number}", version, _topics(number, edge, levels), edge)
        for number, version in enumerate((V4, V5))
    ]


def _topics(number: int, name: str, levels: Sequence[int]) -> tuple[tuple[str, int], ...]:
    return tuple((f"{_ROOT}/{number % _GROUPS}/{name}/q{qos}", qos) for qos in levels)


def subscriber_plans() -> list[SubscriberPlan]:
    """Persistent DEVICEs, persistent APPLICATIONs and clean subscribers, with filters of each kind."""
    plans = []
    for group in range(_GROUPS):
        version, other = (V5, V4) if group % 2 else (V4, V5)
        plans.append(SubscriberPlan(f"device-{group}", f"{_ROOT}/{group}/#", 2, True, version))
        plans.append(SubscriberPlan(f"clean-{group}", f"{_ROOT}/{group}/+/q2", 2, False, other))
        plans.append(SubscriberPlan(f"{_APPLICATION}{group}", f"{_ROOT}/{group}/#", 2, True, other))
    return [
        *plans,
        SubscriberPlan("device-exact", f"{_ROOT}/0/0/q2", 2, True, V5),
        SubscriberPlan("device-plus", f"{_ROOT}/+/+/q2", 2, True, V4),
        SubscriberPlan("device-all", f"{_ROOT}/#", 1, True, V5),
        SubscriberPlan(f"{_APPLICATION}all", f"{_ROOT}/#", 1, True, V4),
        SubscriberPlan("clean-all", f"{_ROOT}/#", 1, False, V4),
    ]


def shared_subscriber_plans() -> list[SubscriberPlan]:
    """Groups of one member, which must get everything as long as it stays connected."""
    return [
        SubscriberPlan("shared-device", f"$share/devices/{_ROOT}/0/#", 2, True, V5),
        SubscriberPlan("shared-clean", f"$share/clean/{_ROOT}/1/#", 1, False, V5),
    ]


def topics_of(publishers: Iterable[PublisherPlan]) -> dict[str, int]:
    """The publish QoS of every topic."""
    return {topic: qos for publisher in publishers for topic, qos in publisher.topics}
