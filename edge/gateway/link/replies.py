"""Turns the link's callbacks into futures."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import TypeVar

from contracts.link.messages import AnswerT, Query
from contracts.link.port import Link

_T = TypeVar("_T")


def reply(start: Callable[[Callable[[_T], None]], None]) -> asyncio.Future[_T]:
    """Call `start` with a callback that resolves the returned future, unless that has been cancelled."""
    future: asyncio.Future[_T] = asyncio.get_running_loop().create_future()
    start(lambda value: None if future.done() else future.set_result(value))
    return future


def ask(link: Link, query: Query[AnswerT]) -> asyncio.Future[AnswerT]:
    """Send a query now; returns its answer."""
    return reply(lambda answered: link.ask(query, answered))
