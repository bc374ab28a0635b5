"""The options of a run, and its clients. Pure data."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, replace
from itertools import count, islice, product
from random import Random

from edge.mqtt.protocol import ProtocolVersion
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.sharing import Sharing
from sluicemq.formats.system_topics import PRESENCE
from sluicemq.formats.topics import parse_share
from tests.chaos.history import Limits, Node

V4, V5 = ProtocolVersion.V3_1_1, ProtocolVersion.V5
_ROOT = "chaos"
WILLS = "wills"
"""The first level of every will's topic."""
MOVED, DERIVED = "moved/", "derived/"
"""In a run with hooks, a transformation removes the first from a topic. A rule copies a message without the second."""
_APPLICATION = "app-"
GATEWAY_SETTINGS = {"SLUICEMQ_APPLICATION_CLIENTS": f"{_APPLICATION}.*", "SLUICEMQ_PRESENCE": "true"}
"""Identifies APPLICATION clients by their id, and switches presence on."""
SHARING = Sharing(fewest_devices=2, longest_list=3, smallest_body=1)
"""So that a few clients and small messages meet lists of recipients and shared bodies."""
_TWINS = {"device-away": 2, "device-exact": 1, "device-behind": 1, "device-changing-1": 1}
_PARTITIONS = 12  # twins share a partition at every count that divides this
SMALL_LIMITS = Limits(stored=20, in_flight=10, queued=50)
"""The usual traffic overflows these within seconds."""
SMALL_SETTINGS = {
    "MQTT_PERSISTENT_SESSION_DEVICE_PERSISTED_MESSAGES_LIMIT": str(SMALL_LIMITS.stored),
    "MQTT_MAX_IN_FLIGHT_MSGS": str(SMALL_LIMITS.in_flight),
    "MQTT_MAX_QUEUED_MSGS": str(SMALL_LIMITS.queued),
    "MQTT_MAX_QUEUED_BYTES": "4608",  # a little more than a full queue, and less than a forwarder's records of it
}
"""For every component."""
_GROUPS = 4
"""Publishers are divided into groups, so that subscribers receive different messages."""
RETAINED_FILTER = "state/#"
"""Matches the topics that have retained values."""
QOS_1_GROUP = f"$share/qos1/{_ROOT}/0/+/q1"
"""A share group of DEVICEs, whose dispatcher writes without transactions."""
APPLICATIONS_FILTER = f"{_ROOT}/3/3/#"
"""The cluster needs `sluicemq share create` for it."""
_LONG = (5.0, 60.0)  # seconds online, for clients whose reconnects would mostly add Kafka transactions
_SLOW = 0.25  # seconds per message: about what a slow subscriber is sent, so its queue comes and goes


@dataclass(frozen=True)
class Options:
    """The options of a run."""

    seed: int = 1
    seconds: float = 600.0
    """No fault starts after this time. The final drain is extra."""
    calm: float = 30.0
    """Seconds of traffic before that time begins. No failure excuses anything in them."""
    publishers: int = 20
    rate: float = 2.0
    """Messages per second and publisher."""
    window: int = 50
    """The most unacknowledged messages of one publisher."""
    timeout: float = 120.0
    """Timeout in seconds for a recovery, and for each step of the final drain."""
    is_roaming: bool = True
    """Whether clients reconnect and change subscriptions at random; otherwise they stay, and all have wills."""
    faults: Sequence[str] = ()
    """TARGET:KIND of faults to inject once each, in order. Empty: all faults, shuffled by the seed."""
    backup: bool = False
    """Whether to take a backup between two faults."""
    storm_devices: int = 2_000
    """The devices of a storm. With 0, the shuffled faults include none."""
    namespace: str = ""
    """Letters and digits that set its client ids and topics apart from those of earlier runs on the same cluster."""
    presence: bool = False
    """Whether to check presence. The cluster must publish it and accept any user name, and have no load balancer."""
    small_limits: bool = False
    """Whether the cluster has `SMALL_SETTINGS`. More clients then overflow their queues, and drops are checked."""

    def scoped(self, filter: str) -> str:
        """A topic or filter, which may be shared, in the run's namespace."""
        share = parse_share(filter)
        plain = share.filter if share else filter
        return filter.removesuffix(plain) + self.namespace + plain

    def random(self, user: str) -> Random:
        """A generator for one user, whose choices then do not depend on the timing of the others."""
        return Random(f"{self.seed} {user}")


@dataclass(frozen=True)
class ClientPlan:
    """A client that only connects and leaves."""

    name: str
    version: ProtocolVersion
    _: KW_ONLY
    is_persistent: bool = True
    online: tuple[float, float] = (2.0, 20.0)
    """The range of seconds for which it stays."""
    offline: tuple[float, float] = (0.0, 8.0)
    home: str | None = None
    """The only node that it connects to; None if it roams."""
    has_will: bool = False
    will_delay: int = 0
    """The Will Delay Interval in seconds, which needs MQTT 5 and a persistent session."""
    pause: float | None = None
    """If set, it has Receive Maximum 1 and waits so many seconds before it acknowledges the next message."""
    partner: str | None = None
    """A client with which it takes turns: it leaves only while that one is connected."""
    has_identifiers: bool = False
    """Whether most of its SUBSCRIBEs have a Subscription Identifier, which needs MQTT 5."""
    has_options: bool = False
    """Whether they also have No Local and Retain As Published at random. It then asks for no retained copies."""

    @property
    def is_application(self) -> bool:
        """Whether its type is APPLICATION."""
        return self.name.startswith(_APPLICATION)

    @property
    def receive_maximum(self) -> int | None:
        """For its CONNECT."""
        return None if self.pause is None else 1

    @property
    def user_name(self) -> str:
        """Its client type, because a cluster with passwords takes the type from the credentials."""
        return "APPLICATION" if self.is_application else "DEVICE"


@dataclass(frozen=True)
class PublisherPlan(ClientPlan):
    """A publisher. Each topic has its own sequence numbers."""

    topics: tuple[tuple[str, int], ...]
    """(topic, QoS)."""
    _: KW_ONLY
    online: tuple[float, float] = (10.0, 60.0)
    offline: tuple[float, float] = (0.0, 1.0)
    pace: float = 1.0
    """Its rate, as a multiple of `Options.rate`."""
    retained: float = 0.0
    """The share of its messages that have RETAIN."""
    delay: int = 0
    """Seconds for `$delayed/`."""
    prefix: str = ""
    """`MOVED` or `DERIVED`, if it publishes under that."""
    expiry: int = 0
    """The Message Expiry Interval in seconds, which needs MQTT 5."""


@dataclass(frozen=True)
class SubscriberPlan(ClientPlan):
    """A subscriber, with the subscription that each of its sessions begins with."""

    filter: str
    qos: int
    _: KW_ONLY
    changes: tuple[tuple[str, int | None], ...] = ()
    """(filter, QoS) of the changes that it chooses from while connected; None unsubscribes."""
    between_changes: tuple[float, float] = (3.0, 15.0)


@dataclass(frozen=True)
class PresencePlan(SubscriberPlan):
    """The subscriber to all presence messages."""


def client_plans(options: Options, nodes: Mapping[str, Node]) -> list[ClientPlan]:
    """All clients of a run."""
    plans = [_in_namespace(options, plan) for plan in _plans(options, nodes)]
    for name, number in _TWINS.items():
        plans += [
            twin for plan in plans if plan.name == name + options.namespace for twin in twins(plan, number)
        ]
    if options.presence:
        name = _witness(options, f"presence{options.namespace}")
        plans.append(PresencePlan(name, V5, PRESENCE, 1, online=_LONG))
    return plans


def twins(plan: ClientPlan, number: int) -> Iterator[ClientPlan]:
    """Further clients in its partition of the persisted log, so that they share its lists of recipients."""
    partition = partition_of(plan.name.encode(), _PARTITIONS)
    names = (plan.name.replace("-", f"-twin{index}-", 1) for index in count())
    own = (name for name in names if partition_of(name.encode(), _PARTITIONS) == partition)
    return (replace(plan, name=name) for name in islice(own, number))


def _witness(options: Options, subject: str) -> str:
    """The name of a subscriber that must miss nothing. An APPLICATION's queue has no limit."""
    return (_APPLICATION if options.small_limits else "device-") + subject


def _in_namespace(options: Options, plan: ClientPlan) -> ClientPlan:
    if isinstance(plan, PublisherPlan):
        plan = replace(plan, topics=tuple((options.scoped(topic), qos) for topic, qos in plan.topics))
    elif isinstance(plan, SubscriberPlan):
        changes = tuple((options.scoped(filter), qos) for filter, qos in plan.changes)
        plan = replace(plan, filter=options.scoped(plan.filter), changes=changes)
    partner = plan.partner and plan.partner + options.namespace
    return replace(plan, name=plan.name + options.namespace, partner=partner)


def _plans(options: Options, nodes: Mapping[str, Node]) -> list[ClientPlan]:
    plans = [*_steady_subscribers(), *_publishers(options.publishers, nodes)]
    witness = SubscriberPlan(_witness(options, "wills"), V5, f"{WILLS}/#", 2, online=_LONG)
    if options.small_limits:
        plans += _overflowing(options)
    if options.is_roaming:
        return [*plans, *_members(), *_changers(), *_retained_readers(), *_delayed(), *_with_wills(), witness]
    plans += [  # Groups of one member, which must get everything as long as it stays connected.
        SubscriberPlan("shared-device", V5, f"$share/devices/{_ROOT}/0/#", 2),
        SubscriberPlan("shared-clean", V5, f"$share/clean/{_ROOT}/1/#", 1, is_persistent=False),
    ]
    plans.append(SubscriberPlan("device-state", V5, RETAINED_FILTER, 2))  # Every topic needs a lasting one.
    return [*(replace(plan, has_will=True) for plan in plans), witness]


def _publishers(count: int, nodes: Mapping[str, Node]) -> Iterator[ClientPlan]:
    """Roaming ones, one of retained values, and two for each spooling edge at the QoS that it acknowledges offline."""
    for number in range(count):
        yield PublisherPlan(
            f"publisher-{number}", V5 if number % 2 else V4, _topics(number, str(number), (1, 2))
        )
    states = tuple((f"state/{number}", qos) for number, qos in enumerate((1, 1, 1, 1, 1, 2)))
    yield PublisherPlan("publisher-state", V5, states, retained=0.3)
    for edge, node in nodes.items():
        for number, version in enumerate((V4, V5) if node.spools else ()):
            yield PublisherPlan(
                f"resident-{edge}-{number}", version, _topics(number, edge, node.spools), home=edge
            )


def _topics(number: int, name: str, levels: Sequence[int]) -> tuple[tuple[str, int], ...]:
    return tuple((f"{_ROOT}/{number % _GROUPS}/{name}/q{qos}", qos) for qos in levels)


def _steady_subscribers() -> Iterator[ClientPlan]:
    """Persistent DEVICEs, persistent APPLICATIONs and clean subscribers, with filters of each kind."""
    for group in range(_GROUPS):
        version, other = (V5, V4) if group % 2 else (V4, V5)
        yield SubscriberPlan(f"device-{group}", version, f"{_ROOT}/{group}/#", 2)
        yield SubscriberPlan(f"clean-{group}", other, f"{_ROOT}/{group}/+/q2", 2, is_persistent=False)
        yield SubscriberPlan(f"{_APPLICATION}{group}", other, f"{_ROOT}/{group}/#", 2)
    yield SubscriberPlan("device-exact", V5, f"{_ROOT}/0/0/q2", 2)
    yield SubscriberPlan("device-plus", V4, f"{_ROOT}/+/+/q2", 2)
    yield SubscriberPlan("device-all", V5, f"{_ROOT}/#", 1)
    yield SubscriberPlan(f"{_APPLICATION}all", V4, f"{_ROOT}/#", 1)
    yield SubscriberPlan("clean-all", V4, f"{_ROOT}/#", 1, is_persistent=False)
    yield SubscriberPlan("clean-state", V4, RETAINED_FILTER, 2, is_persistent=False)
    # These are away for several of the sink's batches, so their messages come from the store, or are in a backup.
    for name in ("device-away", f"{_APPLICATION}away"):
        yield SubscriberPlan(name, V5, f"{_ROOT}/1/1/#", 2, online=(2.0, 5.0), offline=(20.0, 50.0))


def _members() -> Iterator[ClientPlan]:
    """In each share group, the first member never unsubscribes, so that the group lasts."""
    for name, group, qos, pause in (
        ("member-qos1", QOS_1_GROUP, 1, _SLOW),
        ("member-qos2", f"$share/qos2/{_ROOT}/1/1/q2", 2, _SLOW * 10),
        (f"{_APPLICATION}member", f"$share/apps/{APPLICATIONS_FILTER}", 2, _SLOW * 4),
    ):
        # With Receive Maximum 1, each QoS 2 message would wait for a Kafka write, and the group would fall behind.
        yield SubscriberPlan(f"{name}-0", V5, group, qos, pause=0.0 if qos == 1 else None, online=_LONG)
        yield SubscriberPlan(
            f"{name}-1",
            V5,
            group,
            qos,
            pause=pause,
            online=(2.0, 12.0),
            offline=(2.0, 14.0),
            changes=_rejoining(group, qos),
        )
    group = f"$share/mixed/{_ROOT}/2/2/#"
    yield SubscriberPlan("member-mixed-0", V4, group, 2, online=_LONG)
    for qos, version in ((1, V4), (2, V5)):
        yield SubscriberPlan(
            f"member-mixed-{qos}", version, group, qos, is_persistent=False, changes=_rejoining(group, qos)
        )


def _overflowing(options: Options) -> Iterator[ClientPlan]:
    """Clients that read less than half of what they are sent, and a witness for the delayed messages."""
    pause, group = 2 / options.rate, f"$share/rolling/{_ROOT}/2/+/q1"
    for number in (0, 1):  # A rolling restart: each passes its backlog to the other.
        yield SubscriberPlan(
            f"member-rolling-{number}",
            V5,
            group,
            1,
            pause=pause,
            online=(8.0, 16.0),
            offline=(1.0, 4.0),
            partner=f"member-rolling-{1 - number}",
        )
    yield SubscriberPlan("device-behind", V5, f"{_ROOT}/3/+/q1", 1, pause=pause, online=(15.0, 30.0))
    yield SubscriberPlan(
        "clean-behind", V5, f"{_ROOT}/0/#", 1, is_persistent=False, pause=pause, online=(15.0, 30.0)
    )
    yield SubscriberPlan(_witness(options, "delayed"), V4, "later/#", 2, online=_LONG)


def _rejoining(filter: str, qos: int) -> tuple[tuple[str, int | None], ...]:
    return (filter, None), (filter, qos), (filter, qos)


def _changers() -> Iterator[ClientPlan]:
    """Each keeps one filter at a changing QoS, while two that overlap it come and go."""
    clients = (("device-", V5, 1), ("device-", V4, 2), (_APPLICATION, V5, 2), ("clean-", V5, 2))
    for group, (kind, version, published_qos) in enumerate(clients):
        kept = f"{_ROOT}/{group}/{group}/q{published_qos}"
        others = f"{_ROOT}/{group}/{group}/#", f"{_ROOT}/{group}/+/q{published_qos}"
        # Weighted so that the highest QoS is 0 about a quarter of the time.
        changes = (*product([kept], (0, 0, 0, 0, 1, 2)), *product(others, (None, None, None, 0, 1, 2)))
        yield SubscriberPlan(
            f"{kind}changing-{group}",
            version,
            kept,
            0,
            is_persistent=kind != "clean-",
            online=_LONG,
            offline=(0.0, 4.0),
            changes=changes,
            between_changes=(0.1, 4.0),
        )


def _retained_readers() -> Iterator[ClientPlan]:
    state, rejoining = RETAINED_FILTER, _rejoining(RETAINED_FILTER, 1)
    yield SubscriberPlan(
        "clean-state-slow", V5, state, 1, is_persistent=False, pause=_SLOW, changes=rejoining
    )
    yield SubscriberPlan("device-state-slow", V5, state, 1, pause=_SLOW, changes=rejoining)
    yield SubscriberPlan(f"{_APPLICATION}state", V4, state, 2, changes=((state, 2),), online=_LONG)


def _delayed() -> Iterator[ClientPlan]:
    yield PublisherPlan("publisher-delayed", V5, (("later/q1", 1), ("later/q2", 2)), pace=0.25, delay=4)
    yield SubscriberPlan("device-delayed", V5, "later/#", 2, online=_LONG, pause=0.0)


def _with_wills() -> Iterator[ClientPlan]:
    """They have no traffic, because a socket that is closed with unread data can lose its DISCONNECT."""
    for number in range(6):
        yield ClientPlan(
            f"will-{number}",
            V5 if number % 2 else V4,
            is_persistent=number < 2,
            has_will=True,
            online=_LONG,
            offline=(0.0, 2.0),
        )
