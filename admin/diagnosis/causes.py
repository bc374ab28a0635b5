"""Names the first thing that keeps a message from a client, in the order in which the message meets them; pure."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Literal, NamedTuple

from admin.diagnosis.logins import login_notes, login_refusal
from admin.diagnosis.near_misses import nearest_miss
from admin.formatting import ago, counted, first_few
from sluicemq.contracts.client_activity import SUBSCRIBE, ClientActivity, Traffic
from sluicemq.contracts.hook_trial import TrialResult
from sluicemq.contracts.session_record import CONNECTED, SessionRecord
from sluicemq.contracts.subscription_record import SubscriptionRecord
from sluicemq.formats.errors import TopicError
from sluicemq.formats.topics import is_exclusive, matches
from sluicemq.identity.rules import plain_filter

Outcome = Literal["yes", "later", "maybe", "no"]


@dataclass(frozen=True)
class Question:
    """Would this client get this message?"""

    client_id: str
    topic: str
    qos: int = 1
    publisher: str | None = None
    payload: str | None = None
    """Only hooks look at it."""


@dataclass
class Facts:
    """What the cluster knows. Whatever could not be learned keeps its default, and has a line in `notes`."""

    now_ms: int
    session: SessionRecord | None = None
    similar_id: str | None = None
    """Of a session whose client id differs only in case."""
    subscriptions: Sequence[SubscriptionRecord] = ()
    other_members: Mapping[str, Sequence[SubscriptionRecord]] = field(default_factory=dict)
    """By each of the client's shared filters."""
    activity: ClientActivity = field(default_factory=ClientActivity)
    trial: TrialResult | None = None
    """None without hooks."""
    is_queue_full: bool = False
    notes: list[str] = field(default_factory=list)


@dataclass(frozen=True)
class Explanation:
    """Whether a client would get a message, and why."""

    client_id: str
    topic: str
    outcome: Outcome
    """`later`: it waits in a queue; `maybe`: another member of a share group can get it instead."""
    cause: str
    """`subscribed`, `no_session`, `other_login`, `hook`, `denied`, `refused`, `case`, `slash`, `space`, `dollar`,
    `level`, `not_subscribed`, `no_local`, `other_member`, `offline_qos_0`, `offline`, `full_queue`, `full_window` or
    `slow`."""
    sentence: str
    notes: list[str]
    """What else matters, and what could not be checked."""


class _Verdict(NamedTuple):
    outcome: Outcome
    cause: str
    reason: str


def explain(question: Question, facts: Facts) -> Explanation:
    """Answer the question."""
    notes = list(facts.notes)
    topic = routed_topic(question, facts.trial)
    if topic != question.topic:
        notes.insert(0, f"A transformation changes the topic to {topic!r}.")
    verdict = _judge(question, topic, facts)
    if facts.session is not None and verdict.cause != "other_login":
        notes += login_notes(facts.session, facts.now_ms)
    sentence = f"{verdict.outcome.capitalize()}: {verdict.reason}."
    return Explanation(question.client_id, question.topic, verdict.outcome, verdict.cause, sentence, notes)


def routed_topic(question: Question, trial: TrialResult | None) -> str:
    """The topic that subscriptions must match."""
    return question.topic if trial is None or trial.routed_topic is None else trial.routed_topic


def _judge(question: Question, topic: str, facts: Facts) -> _Verdict:
    if facts.session is None:
        return _no_session(question, facts)
    if locked_out := _locked_out(facts.session, facts.now_ms):
        return locked_out
    if dropped := _dropped_by_hook(question, facts.trial):
        return dropped
    # An exclusive claim delivers nothing; its holder also has the plain filter.
    subscriptions = [held for held in facts.subscriptions if not is_exclusive(held.filter)]
    matching = [held for held in subscriptions if matches(held.filter, topic)]
    if not matching and (refused := _refused(topic, facts)):
        return refused
    if facts.activity.traffic and not facts.activity.traffic.is_topic_allowed:
        return _Verdict("no", "denied", f"the client's access rules do not allow it to receive {topic!r}")
    if not matching:
        return _unmatched(topic, subscriptions)
    if question.publisher == question.client_id:
        first = matching[0]
        matching = [held for held in matching if not held.no_local]
        if not matching:
            reason = f"the client is the publisher, and its subscription to {first.filter!r} has No Local"
            return _Verdict("no", "no_local", reason)
    # A subscription of its own delivers whatever the groups decide.
    chosen = max(matching, key=lambda held: (held.share_group is None, held.qos))
    delivery = _delivery(question, chosen, facts.session, facts)
    return _shared(chosen, delivery, facts) or delivery


def _no_session(question: Question, facts: Facts) -> _Verdict:
    reason = f"no client has a session with the id {question.client_id!r}"
    if facts.similar_id is not None:
        return _Verdict("no", "no_session", f"{reason}, but one has {facts.similar_id!r}")
    advice = "its CONNECT is rejected or never arrives, or its session has ended. A trace of the client shows which"
    return _Verdict("no", "no_session", f"{reason}: {advice}")


def _locked_out(session: SessionRecord, now_ms: int) -> _Verdict | None:
    """Whoever has used the client id last is probably the device in question. Otherwise a refusal is only a note."""
    if session.state == CONNECTED or session.refused is None or session.refused.at_ms < session.ended_at_ms:
        return None
    refusal = login_refusal(session, now_ms)
    return None if refusal is None else _Verdict("no", "other_login", refusal)


def _dropped_by_hook(question: Question, trial: TrialResult | None) -> _Verdict | None:
    if trial is None or (hook := next((hook for hook in trial.hooks if hook.dropped), None)) is None:
        return None
    if trial.is_recent:
        message = "the topic's latest message"
    else:
        message = "a message with an empty payload" if question.payload is None else "this message"
    how = f"fails with {hook.error} on" if hook.failed else "filters out"
    return _Verdict("no", "hook", f"the router's hook {hook.name} {how} {message}, so nobody receives it")


def _refused(topic: str, facts: Facts) -> _Verdict | None:
    for refusal in facts.activity.refusals:
        if refusal.action == SUBSCRIBE and _would_match(refusal.name, topic):
            asked = f"the client's SUBSCRIBE to {refusal.name!r}"
            when = ago(refusal.last_at_ms, facts.now_ms)
            if refusal.reason == "not_authorized":
                return _Verdict(
                    "no", "denied", f"{asked} was denied {when}: the access rules do not allow it"
                )
            return _Verdict("no", "refused", f"{asked} was rejected {when} with {refusal.reason}")
    return None


def _would_match(filter: str, topic: str) -> bool:
    try:
        return matches(plain_filter(filter), topic)
    except TopicError:  # a long one was cut
        return False


def _unmatched(topic: str, subscriptions: Sequence[SubscriptionRecord]) -> _Verdict:
    if miss := nearest_miss((held.filter for held in subscriptions), topic):
        return _Verdict("no", miss.mistake, f"the client's filter {miss.filter!r} {miss.detail}")
    filters = first_few([repr(held.subscribed_filter) for held in subscriptions])
    has = f"its filters are {filters}" if subscriptions else "it has no subscription at all"
    return _Verdict("no", "not_subscribed", f"the client is not subscribed to this topic: {has}")


def _shared(subscription: SubscriptionRecord, delivery: _Verdict, facts: Facts) -> _Verdict | None:
    """A group prefers its connected members, and queues for the others only if there is none."""
    others = facts.other_members.get(subscription.subscribed_filter, ())
    online = [member for member in others if member.online]
    group = f"the share group {subscription.share_group!r}"
    if online and not subscription.online:
        names = first_few([repr(member.client_id) for member in online])
        return _Verdict(
            "no", "other_member", f"the client is offline, so another member of {group} gets it: {names}"
        )
    rivals = online if subscription.online else others
    if rivals and delivery.outcome != "no":
        names = first_few([repr(member.client_id) for member in rivals])
        reason = f"{group} gives each message to one member, and another member can get it: {names}"
        return _Verdict("maybe", "other_member", reason)
    return None


def _delivery(
    question: Question, subscription: SubscriptionRecord, session: SessionRecord, facts: Facts
) -> _Verdict:
    qos = min(question.qos, subscription.qos)
    if qos and facts.is_queue_full:
        reason = "the client's queue is full, so each new message pushes out the oldest, which is lost"
        return _Verdict("later", "full_queue", reason)
    if session.state != CONNECTED:
        return _offline(question, subscription, session, facts.now_ms)
    if (traffic := facts.activity.traffic) and (held_up := _held_up(qos, traffic, facts.now_ms)):
        return held_up
    filter = subscription.subscribed_filter
    reason = f"the client is connected to {session.node}, and gets it at QoS {qos} for {filter!r}"
    return _Verdict("yes", "subscribed", reason)


def _offline(
    question: Question, subscription: SubscriptionRecord, session: SessionRecord, now_ms: int
) -> _Verdict:
    offline = f"the client went offline {ago(session.ended_at_ms, now_ms)}"
    if not session.is_persistent:
        return _Verdict("no", "offline", f"{offline}, and its session keeps no messages")
    if not question.qos:
        return _Verdict("no", "offline_qos_0", f"{offline}, and a message at QoS 0 is not queued")
    if not subscription.qos:
        reason = f"{offline}, and nothing is queued for its subscription to {subscription.filter!r} at QoS 0"
        return _Verdict("no", "offline_qos_0", reason)
    return _Verdict("later", "offline", f"{offline}, and the message is queued until it resumes its session")


def _held_up(qos: int, traffic: Traffic, now_ms: int) -> _Verdict | None:
    if not qos and traffic.is_slow:
        return _Verdict("no", "slow", "the client does not read its socket fast enough, so QoS 0 is dropped")
    if qos and traffic.oldest is not None and traffic.in_flight >= traffic.window:
        oldest = f"the oldest, on {traffic.oldest.topic!r}, was sent {ago(traffic.oldest.since_ms, now_ms)}"
        unacknowledged = counted(traffic.in_flight, "message")
        reason = f"the client's window is full, because it has not acknowledged {unacknowledged}: {oldest}"
        return _Verdict("later", "full_window", reason)
    return None
