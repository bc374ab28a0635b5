"""Splits a grant into records: a session may have more subscriptions than fit into one."""

from __future__ import annotations

from dataclasses import replace

from contracts.session_event import Granted, SessionAnswer
from contracts.session_subscriptions import portions_of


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
