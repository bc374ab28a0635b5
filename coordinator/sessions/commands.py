"""An administrator's changes to an offline session. Pure. For a connected client, its node applies them."""

from collections.abc import Callable, Iterator
from dataclasses import replace

from coordinator.sessions.effects import Effect, Reply, Store, Subscribe, Unsubscribe
from sluicemq.contracts.command_answer import DONE, CommandAnswer
from sluicemq.contracts.session_event import APPLICATION, CommandGiven, Subscription
from sluicemq.contracts.session_record import SessionRecord, subscription_key
from sluicemq.contracts.session_subscriptions import ended_together
from sluicemq.contracts.shared_record import is_group
from sluicemq.contracts.subscription_record import APPLICATION_KIND, DEVICE_KIND
from sluicemq.formats.topics import is_exclusive

SUCCESS, NO_SUBSCRIPTION_EXISTED = 0x00, 0x11
IMPLEMENTATION_SPECIFIC, FILTER_INVALID = 0x83, 0x8F
"""SUBACK and UNSUBACK reason codes."""


def reply(event: CommandGiven, outcome: str, reasons: tuple[int, ...] = ()) -> Reply:
    """The answer to a command."""
    return Reply(CommandAnswer(event.command, outcome, reasons))


def changed(
    client_id: str,
    session: SessionRecord,
    held: dict[str, Subscription],
    event: CommandGiven,
    has_applications: Callable[[str], bool],
) -> Iterator[Effect]:
    """Apply a command to `held`, an offline session's subscriptions by filter.

    `has_applications` says whether a share group is one of persistent APPLICATIONs, which no DEVICE may join.
    """
    kind = APPLICATION_KIND if session.client_type == APPLICATION else DEVICE_KIND
    reasons: list[int] = []
    for wanted in event.subscriptions:
        reason = _rejection(wanted.filter, kind)
        if wanted.filter not in held and has_applications(wanted.filter):
            reason = IMPLEMENTATION_SPECIFIC
        reasons.append(wanted.qos if reason is None else reason)
        if reason is None:
            before = held.get(wanted.filter)
            floors = wanted.floors if before is None else before.floors  # a replacement must miss no message
            subscription = replace(wanted, floors=floors, by_administrator=True)
            held[wanted.filter] = subscription
            yield Store(subscription_key(client_id, wanted.filter), subscription)
            yield Subscribe(client_id, session.node, subscription, kind)
    for filter in event.filters:
        gone = [
            ended_filter
            for ended_filter in ended_together(filter, held)
            if held.pop(ended_filter, None) is not None
        ]
        reasons.append(SUCCESS if gone else NO_SUBSCRIPTION_EXISTED)
        for ended_filter in gone:
            yield Store(subscription_key(client_id, ended_filter), None)
            yield Unsubscribe(client_id, ended_filter)
    yield reply(event, DONE, tuple(reasons))


def _rejection(filter: str, kind: str) -> int | None:
    """The reason to reject a subscription for an offline session, or None."""
    if is_exclusive(filter):  # only a connected client can claim it
        return FILTER_INVALID
    if is_group(filter) and kind == APPLICATION_KIND:  # its node must check the topic and join the group
        return IMPLEMENTATION_SPECIFIC
    return None
