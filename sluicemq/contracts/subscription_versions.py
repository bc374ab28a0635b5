"""Decides by which versions of a session's subscriptions a message may have been routed (ADR 18). No I/O.

A gateway uses this rule to deliver the message, and a backup to save it. For each change, a message's position in
`tbmq.msg.all` tells which subscriptions the router had:

    the old ones ──► the change's start ──► either ──► its end ──► the new ones

A publish can get the old routes and still be appended after the end. Its `routes-version` header reveals that.
Coordinators add the header only while a persistent session subscribes at QoS 0, so its absence is evidence too.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple, Protocol

from sluicemq.contracts.publish_record import is_older_version
from sluicemq.contracts.routed_record import includes


class SubscriptionOptions(Protocol):
    """What the rule reads of a `session_event.Subscription`, or of a gateway's own form of it."""

    @property
    def qos(self) -> int:
        """The granted QoS."""

    @property
    def floors(self) -> tuple[int, ...]:
        """Messages up to these offsets predate the subscription."""


class ChangeBounds(Protocol):
    """What the rule reads of a `session_event.StoredChange`, or of a gateway's own form of it."""

    @property
    def start(self) -> tuple[int, ...]:
        """Messages up to these offsets were routed before the change."""

    @property
    def end(self) -> tuple[int, ...] | None:
        """Later messages were appended after the change. None if that is not known."""

    @property
    def routes_version(self) -> tuple[int, ...]:
        """The lowest `routes-version` that has the change."""


class MessageOrigin(NamedTuple):
    """A message's position in `tbmq.msg.all`, and its `routes-version` header if it has one."""

    partition: int
    offset: int
    routes_version: Sequence[int] | None

    def is_up_to(self, offsets: tuple[int, ...]) -> bool:
        """Whether the message is at or before its partition's offset."""
        return includes(offsets, self.partition, self.offset)

    def may_precede(self, change: ChangeBounds) -> bool:
        """Whether the position or the header allows that the message was routed before the change."""
        if change.end is None or self.is_up_to(change.end):
            return True
        if self.routes_version is None:
            return False
        return is_older_version(self.routes_version, change.routes_version)


def possible_versions[Subscription: SubscriptionOptions, Change: ChangeBounds](
    message: MessageOrigin,
    current: Mapping[str, Subscription],
    changes: Iterable[tuple[Change, Mapping[str, Subscription | None]]],
) -> Iterator[tuple[Change | None, Mapping[str, Subscription]]]:
    """Undo one change after another, for as long as the message may have been routed before it.

    Args:
        message: A message at QoS 1 or 2.
        current: By filter, the subscriptions that match the message now.
        changes: Those that concern matching filters, newest first. Each comes with what its filters had before it:
            a subscription, or None if the change added the filter.

    Yields:
        Each version that may have routed the message, newest first. It comes with the last change that was undone
        to get it, which is None for the current version.
    """
    version = current
    last_undone: Change | None = None
    is_possible = True
    lacks_header = message.routes_version is None
    for change, before in changes:
        may_precede = message.may_precede(change)
        # Had this version routed the message, its subscription at QoS 0 would have caused the header.
        header_rules_out_version = lacks_header and has_qos_0(version)
        if not (may_precede or header_rules_out_version):
            break
        if is_possible and not message.is_up_to(change.start):
            yield last_undone, version
            if not has_qos_0(version) and is_queued_by(version, message):
                lacks_header = (
                    False  # This version explains its absence, so that is no reason to look further.
                )
        version = _undo(version, before)
        last_undone = change
        is_possible = may_precede or any(subscription.qos > 0 for subscription in version.values())
    if is_possible:
        yield last_undone, version


def may_be_taken(
    message: MessageOrigin, start: tuple[int, ...], taken: Iterable[tuple[bool, int, int]], *, by_log: bool
) -> bool:
    """Whether one path may have delivered a message that either path could bring.

    A session stores only bounds of such messages, so that its record does not grow with them. One within the bounds
    that was not delivered may have had QoS 0, and is lost with its connection.

    Args:
        message: The message.
        start: That of the oldest change that it may precede.
        taken: `StoredHistory.taken`.
        by_log: Whether that path is the session's log, or else the downlink.
    """
    bounds = (offset for path, partition, offset in taken if (path, partition) == (by_log, message.partition))
    if by_log:
        return any(message.offset <= highest for highest in bounds)
    return any(
        first == message.offset or (first < message.offset and not includes(start, message.partition, first))
        for first in bounds
    )


def has_qos_0(version: Mapping[str, SubscriptionOptions]) -> bool:
    """Whether one of the subscriptions is at QoS 0."""
    return any(subscription.qos == 0 for subscription in version.values())


def is_queued_by(version: Mapping[str, SubscriptionOptions], message: MessageOrigin) -> bool:
    """Whether one of the subscriptions is at QoS 1 or 2, and older than the message."""
    return any(
        subscription.qos > 0 and not message.is_up_to(subscription.floors)
        for subscription in version.values()
    )


def _undo[Subscription: SubscriptionOptions](
    version: Mapping[str, Subscription], before: Mapping[str, Subscription | None]
) -> dict[str, Subscription]:
    merged = {**version, **before}
    return {filter: subscription for filter, subscription in merged.items() if subscription is not None}
