"""Slows the new subscribers of a filter while its pending routes fill a message's header (ADR 2).

A *crowd* is a filter's routes that grow with its subscribers: those to persistent clients and to share groups. A node
may add a few bytes to each crowd on credit, and then asks its coordinator whether there is room for more. So the first
subscribers of a filter cost no query, and all nodes together exceed the budget by no more than their credits.
"""

import asyncio
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from functools import partial
from itertools import islice

from sluicemq.contracts.link.port import Done, Link, Result
from sluicemq.contracts.link.subscriptions import CheckCrowd, CrowdChecked
from sluicemq.formats.topics import is_exclusive, parse_share

_CREDIT_BYTES = 32 << 10  # of one filter's routes that the coordinator has not seen: about 400 devices
_CHECKED_BYTES = 4 << 10  # fewer are not worth a query
_ROW_BYTES = 40  # what a header adds to a route's filter and target
_POLL_SECONDS = 0.5  # between the queries about a full crowd
_WOKEN_AT_ONCE = 50  # subscribers per loop iteration
_KEPT_BYTES = 2 << 20  # of memory for crowds that nobody waits for
_CROWD_BYTES = 250  # of that for each, besides its filter


def crowd_joined(filter: str, qos: int, *, is_persistent: bool) -> str | None:
    """The filter whose crowd a subscription joins; None if it needs only the route to its node."""
    if (share := parse_share(filter)) is not None:
        return share.filter
    return filter if is_persistent and qos and not is_exclusive(filter) else None


@dataclass(slots=True)
class _Crowd:
    writing: int = 0
    """Bytes of routes whose records are not durable yet."""
    unchecked: int = 0
    """Bytes of durable ones that no answer has covered."""
    is_full: bool = False
    is_checking: bool = False
    waiting: dict[asyncio.Event, Callable[[], bool]] = field(default_factory=dict)
    """In order of arrival, each with its `is_hurried`."""

    @property
    def has_room(self) -> bool:
        return not self.is_full and self.writing + self.unchecked < _CREDIT_BYTES


class Crowds:
    """For all connections of a node."""

    def __init__(self, link: Link) -> None:
        self._link = link
        self._crowds: dict[str, _Crowd] = {}
        self._added_bytes = 0

    def lacking_room(self, filters: Iterable[str]) -> str | None:
        """The first of these filters that can take no subscriber now."""
        crowds = self._crowds
        return next((filter for filter in filters if filter in crowds and not crowds[filter].has_room), None)

    async def wait(self, filters: Sequence[str], is_hurried: Callable[[], bool]) -> None:
        """Wait until all have room, or the subscriber may wait no longer. Then `add` it before the next `await`."""
        while (filter := self.lacking_room(filters)) is not None and not is_hurried():
            woken = asyncio.Event()
            crowd = self._crowds[filter]
            crowd.waiting[woken] = is_hurried
            self._advance(filter, crowd)
            await woken.wait()

    def add(self, filter: str, subscriber_bytes: int) -> Done:
        """Count a subscription's record. Call the result when its write has ended."""
        crowd = self._crowds.get(filter) or self._create(filter)
        size = _ROW_BYTES + subscriber_bytes
        crowd.writing += size
        return partial(self._written, filter, crowd, size)

    def _create(self, filter: str) -> _Crowd:
        self._added_bytes += _CROWD_BYTES + len(filter)
        if self._added_bytes > _KEPT_BYTES:  # a forgotten one merely gets new credit
            self._added_bytes = 0
            self._crowds = {
                name: crowd
                for name, crowd in self._crowds.items()
                if crowd.writing or crowd.is_checking or crowd.waiting
            }
        crowd = self._crowds[filter] = _Crowd()
        return crowd

    def _written(self, filter: str, crowd: _Crowd, size: int, _result: Result) -> None:
        crowd.writing -= size
        crowd.unchecked += size
        self._advance(filter, crowd)

    def _advance(self, filter: str, crowd: _Crowd) -> None:
        if crowd.waiting and crowd.has_room:
            _wake(crowd, islice(crowd.waiting, _WOKEN_AT_ONCE))
            asyncio.get_running_loop().call_soon(self._advance, filter, crowd)  # they may leave some room
        is_worth_asking = crowd.unchecked >= _CHECKED_BYTES or (crowd.is_full and crowd.waiting)
        if is_worth_asking and not crowd.is_checking:
            crowd.is_checking = True
            self._link.ask(CheckCrowd(filter), partial(self._checked, filter, crowd, crowd.unchecked))

    def _checked(self, filter: str, crowd: _Crowd, covered: int, answer: CrowdChecked) -> None:
        def go_on() -> None:
            crowd.is_checking = False
            self._advance(filter, crowd)

        crowd.unchecked -= covered
        crowd.is_full = answer.is_full
        if answer.is_full:
            _wake(crowd, (woken for woken, is_hurried in crowd.waiting.items() if is_hurried()))
            asyncio.get_running_loop().call_later(_POLL_SECONDS, go_on)
        else:
            go_on()


def _wake(crowd: _Crowd, waiting: Iterable[asyncio.Event]) -> None:
    for woken in list(waiting):
        del crowd.waiting[woken]
        woken.set()
