"""Answers in records that Kafka takes: a session may have more subscriptions than fit into one."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from contracts.session_event import Granted, SessionAnswer, Subscription

_PART = 256 << 10  # estimated bytes in one record; six times as many (JSON's longest escape) still fit
_OPTIONS = 150  # bytes of a subscription's JSON without its filter and floors
_FLOOR = 20  # bytes of an offset in JSON, at most


def parts_of(answer: SessionAnswer) -> list[SessionAnswer]:
    """The answer in parts of bounded size; all but the last are marked as partial."""
    if not isinstance(answer, Granted) or not answer.subscriptions:
        return [answer]
    portions = list(portions_of(answer.subscriptions))
    partial = [
        replace(answer, subscriptions=portion, inbound=(), sent=(), application=None, is_partial=True)
        for portion in portions[:-1]
    ]
    return [*partial, replace(answer, subscriptions=portions[-1])]


def portions_of(subscriptions: tuple[Subscription, ...]) -> Iterator[tuple[Subscription, ...]]:
    """The subscriptions, in order, in portions of bounded size."""
    portion: list[Subscription] = []
    size = 0
    for subscription in subscriptions:
        own = _OPTIONS + len(subscription.filter) + _FLOOR * len(subscription.floors)
        size += own
        if portion and size > _PART:
            yield tuple(portion)
            portion, size = [], own
        portion.append(subscription)
    if portion:
        yield tuple(portion)
