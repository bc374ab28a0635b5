"""What clients do in a seed. A feature is a function from a random generator to its clients' plans.

A feature publishes below `ROOT/<its name>`, so that features cannot hide each other's losses.
"""

from dataclasses import replace
from itertools import product

from sluicemq.formats.system_topics import PRESENCE
from tests.chaos.plan import (
    DERIVED,
    MOVED,
    V4,
    V5,
    WILLS,
    ClientPlan,
    PresencePlan,
    PublisherPlan,
    SubscriberPlan,
    twins,
)
from tests.simulation.clients import (
    AdministeredPlan,
    CarelessPlan,
    ConversingPlan,
    ForgetfulPlan,
    HangingPlan,
    RestartingPlan,
    SweepingPlan,
)
from tests.simulation.hasty_clients import (
    FadingPlan,
    FicklePlan,
    HastyPublisherPlan,
    HastySubscriberPlan,
    PromptedPlan,
    RacingPlan,
    WaveringPlan,
)

ROOT = "sim"
APPLICATION = "app-"
"""Begins the client id of an APPLICATION."""
APPLICATIONS_FILTER = f"{ROOT}/appshares/#"
"""It needs a Kafka topic of its own."""
_STEADY = {"online": (10.0, 60.0), "offline": (0.0, 1.0)}
_HABITS = (
    {"online": (0.2, 2.0), "offline": (0.0, 0.5)},
    {"online": (1.0, 8.0), "offline": (0.0, 4.0)},
    {"online": (2.0, 6.0), "offline": (4.0, 14.0)},
    _STEADY,
)

FEATURES = {}


def feature(plans):
    FEATURES[plans.__name__] = plans
    return plans


def witness():
    """The verdict needs a subscriber that misses nothing. An APPLICATION's queue has no limit."""
    return SubscriberPlan(f"{APPLICATION}witness", V4, f"{ROOT}/#", 1, **_STEADY)


def _publisher(random, name, levels=(1, 2), plan=PublisherPlan, version=None, **fields):
    topics = tuple((f"{ROOT}/{name}/q{qos}", qos) for qos in levels)
    fields = {
        "pace": random.choice((1.0, 2.0, 4.0)),
        "online": random.choice(((1.0, 6.0), (5.0, 30.0))),
    } | fields
    return plan(f"publisher-{name}", version or random.choice((V4, V5)), topics, **fields)


def _subscriber(random, name, filter, qos, plan=SubscriberPlan, version=None, **fields):
    needs_mqtt_5 = "pause" in fields or "has_options" in fields or plan is RestartingPlan
    version = V5 if needs_mqtt_5 else version or random.choice((V4, V5))
    return plan(name, version, filter, qos, **(random.choice(_HABITS) | fields))


def _rejoining(filter, qos):
    return {"changes": ((filter, None), (filter, qos), (filter, qos)), "between_changes": (0.3, 5.0)}


def _perhaps_slow(random):
    return random.choice(({}, {"pause": 0.0}, {"pause": 0.1}, {"pause": 0.5}))


@feature
def devices(random):
    """Persistent DEVICEs of one partition, so that they share lists of recipients."""
    first = _subscriber(random, "device-1", f"{ROOT}/devices/#", random.choice((1, 2)))
    other = _subscriber(random, "device-2", f"{ROOT}/devices/+", 2)
    return [_publisher(random, "devices"), first, *twins(first, random.randrange(3)), other]


@feature
def applications(random):
    filter = f"{ROOT}/applications/#"
    return [
        _publisher(random, "applications"),
        *(_subscriber(random, f"{APPLICATION}{qos}", filter, qos, **_perhaps_slow(random)) for qos in (1, 2)),
    ]


@feature
def clean_sessions(random):
    filter = f"{ROOT}/clean/#"
    subscribers = (_subscriber(random, f"clean-{qos}", filter, qos, is_persistent=False) for qos in (0, 1, 2))
    return [_publisher(random, "clean"), *subscribers]


@feature
def qos_0(random):
    filter = f"{ROOT}/qos0/#"
    return [
        _publisher(random, "qos0", (0, 0, 1)),
        _subscriber(random, "device-qos0", filter, random.randrange(3)),
        _subscriber(random, "clean-qos0", filter, random.randrange(3), is_persistent=False),
    ]


@feature
def alternating_qos(random):
    """QoS 1 and 2 share one order, although only QoS 2 is published in a transaction."""
    topic = f"{ROOT}/alternating/both"
    publisher = _publisher(random, "alternating", plan=HastyPublisherPlan)
    return [
        replace(publisher, topics=((topic, 2), (topic, 1), (topic, 1))),
        _subscriber(random, "device-alternating", topic, 2),
    ]


@feature
def slow_readers(random):
    """They read less than they are sent."""
    filter, slow = f"{ROOT}/slow/#", {"pause": 0.4, "online": (8.0, 25.0)}
    return [
        _publisher(random, "slow", (1,), pace=4.0),
        _subscriber(random, "device-slow", filter, 1, **slow),
        _subscriber(random, "clean-slow", filter, 1, is_persistent=False, **slow),
    ]


@feature
def device_shares(random):
    """The first member never unsubscribes, so that the group lasts."""
    qos = random.choice((1, 2))
    group = f"$share/devices/{ROOT}/shares/#"
    return [
        _publisher(random, "shares", random.choice(((1,), (2,), (1, 2)))),
        _subscriber(random, "member-1", group, qos),
        _subscriber(random, "member-2", group, qos, **_perhaps_slow(random), **_rejoining(group, qos)),
    ]


@feature
def mixed_shares(random):
    group = f"$share/mixed/{ROOT}/mixed/#"
    clean = (
        _subscriber(
            random, f"member-clean-{qos}", group, qos, plan, is_persistent=False, **_rejoining(group, qos)
        )
        for qos, plan in ((1, SubscriberPlan), (2, HangingPlan))
    )
    # These do not unsubscribe, so a lost node is likely to have one, with messages in flight.
    steady = (
        _subscriber(random, f"member-steady-{qos}", group, qos, is_persistent=False, **_perhaps_slow(random))
        for qos in (1, 2)
    )
    return [_publisher(random, "mixed"), _subscriber(random, "member-mixed", group, 2), *clean, *steady]


@feature
def application_shares(random):
    qos, group = random.choice((1, 2)), f"$share/apps/{APPLICATIONS_FILTER}"
    return [
        _publisher(random, "appshares"),
        _subscriber(random, f"{APPLICATION}member-1", group, qos),
        _subscriber(
            random, f"{APPLICATION}member-2", group, qos, **_perhaps_slow(random), **_rejoining(group, qos)
        ),
    ]


@feature
def many_groups(random):
    """One backend in a busy group and many quiet ones."""
    quiet = [f"{ROOT}/groups/{number}" for number in range(random.choice((10, 40, 150)))]
    fields = {
        "other_filters": tuple(f"$share/backend/{topic}" for topic in quiet),
        "restarts": random.choice((0.0, 0.0, 0.4)),
        "online": (5.0, 12.0),
        "offline": (2.0, 8.0),
    }
    return [
        _publisher(random, "groups", (1,)),
        SweepingPlan("publisher-quiet", V5, tuple((topic, 1) for topic in quiet)),
        _subscriber(random, "backend", f"$share/backend/{ROOT}/groups/q1", 1, RestartingPlan, **fields),
    ]


@feature
def ending_sessions(random):
    filter = f"{ROOT}/ending/#"
    names = "device-ending", f"{APPLICATION}ending"
    return [
        _publisher(random, "ending"),
        *(_subscriber(random, name, filter, 2, RestartingPlan, **_perhaps_slow(random)) for name in names),
    ]


@feature
def ending_members(random):
    group = f"$share/ending/{ROOT}/members/#"
    return [
        _publisher(random, "members", (1,)),
        _subscriber(random, "member-lasting", group, 1),
        _subscriber(random, "member-ending", group, 1, RestartingPlan, **_perhaps_slow(random)),
    ]


@feature
def subscription_changes(random):
    """Each keeps one filter at a changing QoS, while two that overlap it come and go."""
    kept, others = f"{ROOT}/changes/q2", (f"{ROOT}/changes/#", f"{ROOT}/changes/+")
    changes = (*product([kept], (0, 0, 1, 2)), *product(others, (None, None, 0, 1, 2)))
    fields = {"changes": changes, "between_changes": (0.02, random.choice((0.5, 3.0)))}
    return [
        _publisher(random, "changes"),
        *(
            _subscriber(random, f"{kind}changing", kept, 0, is_persistent=kind != "clean-", **fields)
            for kind in random.sample(("device-", APPLICATION, "clean-"), 2)
        ),
    ]


@feature
def subscription_options(random):
    """They change No Local, Retain As Published and identifiers of overlapping filters, and hear themselves or not."""
    kept, narrow = f"{ROOT}/options/#", f"{ROOT}/options/+"

    def conversing(kind):
        own, is_persistent = f"{ROOT}/options/{kind}own", kind != "clean-"
        levels = random.choice(((1, 2), (0, 1, 2)))
        changes = (*product([kept], levels * 2), *product((narrow, own), (None, None, *levels)))
        fields = {
            "topics": ((own, random.choice((1, 2)) if is_persistent else 0),),
            "changes": changes,
            "between_changes": (0.02, random.choice((1.0, 4.0))),
            "is_persistent": is_persistent,
        }
        name = f"{kind}conversing"
        return _subscriber(random, name, kept, 1, ConversingPlan, retained=0.5, has_options=True, **fields)

    fading = {"online": (1.0, 5.0), "offline": (0.0, 1.0), "has_options": True} | _rejoining(narrow, 2)
    return [
        _publisher(random, "options", plan=HastyPublisherPlan, pace=1.0, retained=0.5),
        *map(conversing, random.sample(("device-", APPLICATION, "clean-"), 2)),
        _subscriber(
            random, f"{random.choice(('device-', APPLICATION))}options", kept, 1, FadingPlan, **fading
        ),
    ]


@feature
def shared_options(random):
    """Each member has its own options, and keeps changing them. The first also changes its QoS."""
    kind, qos = random.choice(("", "", APPLICATION)), random.choice((1, 2))
    folder = "appshares" if kind else "opted"
    group = f"$share/opted/{ROOT}/{folder}/#"
    replacing = {"changes": ((group, 1), (group, 2)), "between_changes": (0.3, 5.0), "has_options": True}
    rejoining = _rejoining(group, qos) | _perhaps_slow(random) | {"has_options": True}
    publisher = _publisher(random, "opted", retained=0.5)
    return [
        replace(publisher, topics=((f"{ROOT}/{folder}/opted", qos),)),
        _subscriber(random, f"{kind}member-opted-1", group, qos, **replacing),
        _subscriber(random, f"{kind}member-opted-2", group, qos, is_persistent=bool(kind), **rejoining),
        *([] if kind else [_subscriber(random, "member-opted-3", group, qos, **rejoining)]),
    ]


@feature
def retained(random):
    filter = f"{ROOT}/retained/#"

    def reader(kind):
        qos = random.choice((1, 2))
        fields = _rejoining(filter, qos) | _perhaps_slow(random)
        return _subscriber(random, f"{kind}retained", filter, qos, is_persistent=kind != "clean-", **fields)

    readers = map(reader, random.sample(("device-", APPLICATION, "clean-"), 2))
    return [_publisher(random, "retained", retained=random.choice((0.3, 1.0))), *readers]


@feature
def hasty_clients(random):
    """Each subscriber has a filter of its own, so that no other's route serves it."""
    own, wide = f"{ROOT}/hasty/q2", f"{ROOT}/hasty/#"
    brief = {"online": (0.3, 2.5), "offline": (0.0, 0.1)}
    absent = {"online": (2.0, 4.0), "offline": (8.0, 12.0), "pause": 0.1}
    device = brief | _rejoining(own, qos := random.randrange(3))
    return [
        _publisher(
            random, "hasty", plan=HastyPublisherPlan, pace=1.0, retained=random.choice((0, 1)), **brief
        ),
        _subscriber(random, "clean-hasty", wide, 1, HastySubscriberPlan, is_persistent=False, **brief),
        _subscriber(random, "device-hasty", own, qos, HastySubscriberPlan, **device),
        _subscriber(random, "device-returning", f"{ROOT}/hasty/q1", 1, HastySubscriberPlan, **absent),
    ]


@feature
def racing_changes(random):
    """They stay connected for long, because an absence excuses the loss of what may be delivered at QoS 0."""
    topic, name = f"{ROOT}/racing/q2", f"{random.choice(('device-', APPLICATION))}racing"
    changing = {"changes": tuple(product([topic], (0, 0, 1, 2))), "between_changes": (0.2, 1.5)}
    wavering = {"online": (2.0, 12.0), "offline": (0.2, 0.5)}
    return [
        _publisher(random, "racing", plan=HastyPublisherPlan, pace=1.0),
        _subscriber(random, name, topic, 0, RacingPlan, **_STEADY, **changing),
        _subscriber(random, "device-wavering", f"{ROOT}/racing/q1", 0, WaveringPlan, **wavering),
    ]


@feature
def racing_values(random):
    """A retained value is published just as its topic gets a subscriber. Most topics have no other."""
    topics = [f"{ROOT}/values/{number}" for number in range(30)]
    changing = {"changes": tuple(product(topics, [1])), "between_changes": (0.2, 1.5)} | _STEADY
    kind = random.choice(("device-", APPLICATION, "clean-"))
    return [
        _publisher(random, "values", (1,), pace=1.0),
        PromptedPlan("publisher-prompted", V5, tuple(product(topics, [random.choice((1, 2))])), retained=1.0),
        _subscriber(
            random, f"{kind}values", topics[0], 1, RacingPlan, is_persistent=kind != "clean-", **changing
        ),
    ]


@feature
def moving_values(random):
    """The publisher moves often, so an offline edge's spool holds values that are outdated when it returns."""
    filter = f"{ROOT}/moving/#"
    topics = tuple((f"{ROOT}/moving/{number}", 1) for number in range(8))
    reading = _STEADY | _rejoining(filter, 1) | {"between_changes": (0.5, 1.5)}
    kind = random.choice(("device-", "clean-"))
    return [
        PublisherPlan(
            "publisher-moving", V5, topics, online=(0.5, 2.0), offline=(0.0, 0.1), pace=4.0, retained=0.5
        ),
        _subscriber(random, f"{kind}moving", filter, 1, is_persistent=kind != "clean-", **reading),
    ]


@feature
def value_bursts(random):
    """Several values of one topic are in transit during each SUBSCRIBE, and a tree's copies take a while."""
    topic, tree = f"{ROOT}/bursts/hot", [f"{ROOT}/bursts/tree/{number}" for number in range(10)]
    racing = _STEADY | _rejoining(topic, 1) | {"between_changes": (0.3, 2.0)}
    slow = {"is_persistent": False, "pause": 0.05, "online": (3.0, 6.0), "offline": (0.0, 1.0)}
    return [
        _publisher(random, "bursts", (1,), pace=1.0),
        PromptedPlan("publisher-hot", V5, ((topic, 1),) * 3, retained=1.0),
        _subscriber(random, "clean-hot", topic, 1, RacingPlan, is_persistent=False, **racing),
        _subscriber(random, f"{random.choice(('device-', APPLICATION))}hot", topic, 1, RacingPlan, **racing),
        PromptedPlan("publisher-tree", V5, tuple(product(tree, [1])), retained=0.05),
        _subscriber(random, "clean-tree", f"{ROOT}/bursts/tree/#", 1, HastySubscriberPlan, **slow),
    ]


@feature
def values_across_qos(random):
    """A topic's values alternate between the two paths to a persistent client, and some watchers are slow."""
    topic = f"{ROOT}/mixed-values/state"
    publisher = _publisher(random, "mixed-values", pace=2.0, retained=1.0)
    levels = random.choice(((1, 0), (0, 1), (2, 0, 0), (0, 1, 1)))

    def watcher(kind):
        fields = random.choice(({}, {"pause": 0.05})) | {"online": (4.0, 20.0), "offline": (0.0, 2.0)}
        return _subscriber(random, f"{kind}watcher", topic, 1, is_persistent=kind != "clean-", **fields)

    return [
        replace(publisher, topics=tuple(product([topic], levels))),
        *map(watcher, ("device-", APPLICATION, "clean-")),
    ]


@feature
def lost_acknowledgements(random):
    names, brief = ("device-fading", f"{APPLICATION}fading"), {"online": (1.0, 5.0), "offline": (0.0, 1.0)}
    return [
        _publisher(random, "fading", plan=HastyPublisherPlan, pace=1.0),
        *(_subscriber(random, name, f"{ROOT}/fading/#", 2, FadingPlan, **brief) for name in names),
    ]


@feature
def changed_resends(random):
    """They unsubscribe or change their QoS while messages are unacknowledged, and must get those again unchanged."""
    filter = f"{ROOT}/fickle/#"
    fields = {
        "online": (0.5, 2.0),
        "offline": (0.0, 0.5),
        "changes": tuple(product([filter], (None, None, None, 0, 1, 2))),
    }
    return [
        _publisher(random, "fickle", plan=HastyPublisherPlan, pace=1.0, retained=0.3),
        *(
            _subscriber(random, f"{kind}fickle", filter, random.choice((1, 2)), FicklePlan, **fields)
            for kind in ("device-", APPLICATION)
        ),
    ]


@feature
def backlogs(random):
    """Slow clients that have unsent messages whenever they leave, or their forwarder changes."""
    filter, slow = f"{ROOT}/backlogs/#", {"pause": 0.8, "online": (2.0, 6.0)}
    group = f"$share/backlogs/{filter}"
    return [
        _publisher(random, "backlogs", (1,), pace=4.0),
        _subscriber(random, "device-behind", filter, 1, **slow, offline=(0.5, 2.0)),
        _subscriber(random, "member-steady", group, 1, **_STEADY),
        _subscriber(random, "member-behind", group, 1, RestartingPlan, **slow, offline=(6.0, 10.0)),
    ]


@feature
def backups(random):
    """The seed takes backups (backups.py). No member keeps up, so their messages keep moving between them."""
    kind, qos = random.choice(("", "", APPLICATION)), random.choice((1, 2))
    name = "appshares" if kind else "backups"
    group = f"$share/saved/{APPLICATIONS_FILTER if kind else f'{ROOT}/backups/#'}"
    slow = {"pause": 2.0, "online": (0.3, 2.0), "offline": (2.0, 7.0)}
    publisher, topic = _publisher(random, "saved", pace=2.0), f"{ROOT}/{name}/saved"
    return [
        replace(publisher, topics=((topic, qos),)),
        _subscriber(random, f"{kind}member-saved", group, qos, **slow),
        _subscriber(random, f"{kind}member-restarting", group, qos, RestartingPlan, **slow),
        _subscriber(random, f"{random.choice(('device-', APPLICATION))}saved", topic, 2, **slow),
    ]


def will_watcher():
    """A seed has only one, because the verdict counts each will once."""
    return SubscriberPlan(f"{APPLICATION}wills", V5, f"{WILLS}/#", 2, **_STEADY)


@feature
def wills(random):
    """They have no traffic, because a socket that is closed with unread data can lose its DISCONNECT."""
    clients = (
        ClientPlan(
            f"will-{number}", version, is_persistent=number < 2, has_will=True, **random.choice(_HABITS)
        )
        for number, version in enumerate((V4, V5, V4, V5))
    )
    return list(clients)


@feature
def delayed_wills(random):
    """They return within the delay, at about its end, and well after it."""
    habits = {"online": (0.5, 4.0), "offline": (0.0, 9.0), "will_delay": random.choice((2, 4))}
    clients = (ClientPlan(f"will-delayed-{number}", V5, has_will=True, **habits) for number in range(3))
    return list(clients)


@feature
def exclusive_subscriptions(random):
    """Three clients take one filter from each other. Each session begins with an ordinary one."""
    contested = f"$exclusive/{ROOT}/exclusive/q1"
    changing = {"changes": ((contested, 1), (contested, None)), "between_changes": (0.05, 2.0)}

    def claimant(kind):
        fields = {"is_persistent": kind != "clean-", "version": V5, **changing}
        return _subscriber(random, f"{kind}claimant", f"{ROOT}/exclusive/q2", 1, **fields)

    return [_publisher(random, "exclusive"), *map(claimant, ("device-", APPLICATION, "clean-"))]


@feature
def administration(random):
    """An administrator changes their subscriptions wherever they are, and disconnects them."""
    changed = f"{ROOT}/administered/q1"
    changing = _rejoining(changed, 1)
    return [
        _publisher(random, "administered"),
        *(
            _subscriber(random, name, f"{ROOT}/administered/q2", 2, AdministeredPlan, **changing)
            for name in ("device-administered", f"{APPLICATION}administered")
        ),
    ]


@feature
def delayed(random):
    publisher = _publisher(random, "delayed", pace=1.0, delay=random.choice((1, 4)))
    return [publisher, _subscriber(random, "device-delayed", f"{ROOT}/delayed/#", 2)]


@feature
def expiry(random):
    publisher = _publisher(random, "expiry", (1,), version=V5, expiry=random.choice((3, 6)))
    names = "device-expiry", f"{APPLICATION}expiry"
    return [publisher, *(_subscriber(random, name, f"{ROOT}/expiry/#", 1) for name in names)]


@feature
def presence(_random):
    return [PresencePlan(f"{APPLICATION}presence", V5, PRESENCE, 1, **_STEADY)]


@feature
def forgotten_acknowledgements(random):
    """With `wrapping_ids`, a later message needs the forgotten one's packet id. One at QoS 2 cannot take another."""
    filter = f"{ROOT}/forgotten/#"
    roaming, steady = random.sample(("device-forgetful", f"{APPLICATION}forgetful"), 2)
    return [
        _publisher(random, "forgotten", pace=3.0),
        _subscriber(random, roaming, filter, 1, ForgetfulPlan),
        _subscriber(random, steady, filter, 2, ForgetfulPlan, **_STEADY),
    ]


@feature
def bad_packets(random):
    publisher = _publisher(random, "careless", plan=CarelessPlan, online=(2.0, 10.0))
    return [publisher, _subscriber(random, "device-careless", f"{ROOT}/careless/#", 2)]


@feature
def hooks(random):
    """Every message of the seed passes a transformation. These also get another topic, or must be retained after it."""
    filter, kinds = f"{ROOT}/hooks/#", ("device-", APPLICATION, "clean-")

    def reader(kind):
        fields = _rejoining(filter, qos := random.choice((1, 2)))
        return _subscriber(random, f"{kind}hooks", filter, qos, is_persistent=kind != "clean-", **fields)

    def publisher(name, **fields):
        return replace(_publisher(random, f"hooks/{name}", **fields), name=f"publisher-{name}")

    return [
        publisher("kept", retained=random.choice((0.3, 1.0))),
        publisher("renamed", prefix=MOVED, pace=1.0, retained=random.choice((0.0, 0.5))),
        publisher("copied", prefix=DERIVED, pace=1.0),
        *map(reader, random.sample(kinds, 2)),
    ]


@feature
def spool(random):
    """The last edge has one, and this publisher never leaves it."""
    levels = random.choice(((1,), (1, 2)))
    publisher = _publisher(random, "spool", levels, home="spool")
    return [publisher, _subscriber(random, "device-spool", f"{ROOT}/spool/#", max(levels))]
