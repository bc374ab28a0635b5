"""Checks that each delivery has the Subscription Identifiers and the RETAIN flag that its subscriptions ask for.

No Local needs no check of its own: `receptions` takes such a subscription for none.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import product
from typing import NamedTuple

from tests.chaos.history import NEVER, NO_OPTIONS, Arrival, Change, Message, SubscriptionOptions
from tests.chaos.verdict.cases import Case, Guarantee
from tests.chaos.verdict.health import DUE
from tests.chaos.verdict.periods import Period
from tests.chaos.verdict.receivers import Evidence, Subscriber
from tests.chaos.verdict.subscriptions import Reception


class _Version(NamedTuple):
    """One filter's subscription."""

    options: SubscriptionOptions | None
    """None if there is none."""
    period: Period
    """When it may have been in effect."""


_Choice = Sequence[SubscriptionOptions]
"""The subscriptions that have together caused a delivery."""


def check_options(evidence: Evidence) -> Iterator[Case]:
    """Each filter counts in one of the versions that it may have had while the message was on its way."""
    for subscriber in evidence.subscribers:
        for reception in subscriber.receptions:
            has_asked = any(change.options != NO_OPTIONS for change in reception.changes)
            if has_asked or any(
                arrival.identifiers or arrival.keeps_retain for arrival in reception.arrivals
            ):
                yield from _check_topic(evidence, subscriber, reception)


def _check_topic(evidence: Evidence, subscriber: Subscriber, reception: Reception) -> Iterator[Case]:
    case, filters = Case(Guarantee.SUBSCRIPTIONS, "options"), _versions_by_filter(reception.changes)
    for arrival in reception.arrivals:
        message = reception.messages[arrival.number]
        since = _asked_at(subscriber, reception, arrival) if arrival.retain else message.sent_at
        possible = [
            {version.options for version in versions if version.period.overlaps(since, arrival.at)}
            for versions in filters
        ]
        choices = _of_one_filter(possible) if arrival.retain else _of_all_filters(possible)
        # What was routed before an UNSUBSCRIBE may still be delivered [MQTT-3.10.4-3], and has no options then.
        may_lack_any = _has_unsubscribed(reception, since, arrival.at)
        if any(_explains(choice, message, arrival) for choice in choices if choice or may_lack_any):
            yield case
            continue
        without_retain = replace(message, retain=False)
        if _may_lack_retain(evidence, reception, message) and any(
            _explains(choice, without_retain, arrival) for choice in _of_all_filters(possible)
        ):
            yield case
            continue
        yield case.violated(
            f"{message.described} reached {subscriber.session.receiver(arrival)} with the identifiers"
            f" {list(arrival.identifiers)} and retain={arrival.retain or arrival.keeps_retain:d},"
            " which its subscriptions did not ask for"
        )


def _may_lack_retain(evidence: Evidence, reception: Reception, value: Message) -> bool:
    """A value that reaches the cluster after a newer one loses RETAIN, and so does the newer one's repeat."""
    pairs = (sorted((value, other), key=lambda message: message.number) for other in reception.messages)
    return any(
        older is not newer and older.retain and newer.retain and evidence.health.may_follow(older, newer)
        for older, newer in pairs
    )


def _versions_by_filter(changes: Sequence[Change]) -> list[list[_Version]]:
    """A version lasts from its packet until the acknowledgement of a later one for its filter."""
    versions: dict[str, list[_Version]] = defaultdict(list)
    replaced_at: dict[str, float] = defaultdict(lambda: NEVER)
    for change in reversed(changes):
        options = None if change.qos is None else change.options
        versions[change.filter].append(_Version(options, Period(change.sent_at, replaced_at[change.filter])))
        replaced_at[change.filter] = min(replaced_at[change.filter], change.acknowledged_at)
    return [[*own, _Version(None, Period(-NEVER, replaced_at[filter]))] for filter, own in versions.items()]


def _asked_at(subscriber: Subscriber, reception: Reception, copy: Arrival) -> float:
    """The time of the earliest SUBSCRIBE that a retained copy can answer."""
    times = (change.sent_at for change in reception.changes if change.qos is not None)
    return min(
        copy.at, next((at for at in times if copy.at <= subscriber.deadlines.clock.after(at, DUE)), NEVER)
    )


def _has_unsubscribed(reception: Reception, start: float, end: float) -> bool:
    return any(
        change.qos is None and change.sent_at <= end and start <= change.acknowledged_at
        for change in reception.changes
    )


def _of_one_filter(possible: Sequence[set[SubscriptionOptions | None]]) -> Iterator[_Choice]:
    """Each filter has its own copy of a retained message [MQTT-3.8.4-4]."""
    for options in set[SubscriptionOptions | None]().union(*possible):
        yield () if options is None else (options,)


def _of_all_filters(possible: Sequence[set[SubscriptionOptions | None]]) -> Iterator[_Choice]:
    """A live message comes once, for all matching subscriptions [MQTT-3.3.4-4]."""
    for versions in product(*possible):
        yield [options for options in versions if options is not None]


def _explains(choice: _Choice, message: Message, arrival: Arrival) -> bool:
    identifiers = [options.identifier for options in choice if options.identifier is not None]
    # [MQTT-3.3.1-12], [MQTT-3.3.1-13]
    keeps_retain = message.retain and any(options.retain_as_published for options in choice)
    return sorted(identifiers) == sorted(arrival.identifiers) and keeps_retain == arrival.keeps_retain
