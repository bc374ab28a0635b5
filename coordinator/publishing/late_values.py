"""Keeps a message that reaches the cluster late from replacing a newer retained value or deletion (I9).

For example, a door publishes "unlocked" at an offline edge, moves to another node, and publishes "locked". When the
edge returns, "unlocked" gets the higher offset, and all that follows compares offsets. So it loses RETAIN before it
is written. It is still delivered, as it was acknowledged, and "locked" is repeated behind it, so that a subscriber
who keeps the last message of a topic is left with the same value as the store.
"""

from collections.abc import Callable, Sequence
from copy import copy
from dataclasses import replace
from typing import NamedTuple

from coordinator.publishing.records import HookedMessage, Prepared
from coordinator.retained.quota import RetainedQuota, clear_retain
from sluicemq.contracts import publish_record
from sluicemq.contracts.hooked_record import PUBLISH, HookedRecord
from sluicemq.contracts.link.port import InboundMessage
from sluicemq.contracts.publish_record import PublishRecord
from sluicemq.contracts.retained_record import Acceptance, RetainedRecord
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.errors import RecordError

_SKEW_MS = 1_000  # the nodes' clocks differ by less; between closer messages, the order of arrival decides


class _Value(NamedTuple):
    """A topic's latest value or deletion."""

    message: PublishRecord
    accepted: Acceptance
    has_passed_hooks: bool = False
    may_be_repeated: bool = True


class LateValues:
    """For one thread."""

    def __init__(self, quota: RetainedQuota, catch_up: Callable[[], None]) -> None:
        """`catch_up` blocks until the view has all that is committed."""
        self._view = quota.view
        self._allowance = quota.allowance
        self._catch_up = catch_up

    def sort_out(self, batch: Sequence[Prepared]) -> Sequence[Prepared]:
        """The same messages, the late ones without RETAIN, and then the repeats. Call it before writing any."""
        prompt_ms = epoch_ms() - _SKEW_MS
        doubtful = {
            publish.message.topic
            for publish in batch
            if publish.accepted and publish.accepted.at_ms < prompt_ms
        }
        # Spools and delayed messages are read only after the load, which must not hold up the node's own clients.
        if not doubtful or self._allowance.is_loading:
            return batch
        self._catch_up()
        latest = {topic: self._stored(topic) for topic in doubtful}
        repeats: dict[str, Prepared] = {}
        sorted_out = list(batch)
        for index, publish in enumerate(batch):
            message = publish.message
            if message.topic not in doubtful or (value := _value_of(publish)) is None:
                continue
            newest = latest[message.topic]
            if newest is None or not _is_older(value, newest):
                latest[message.topic] = value
                repeats.pop(message.topic, None)
                continue
            late = copy(message)  # if the transaction fails, the next one decides again
            clear_retain(late)
            sorted_out[index] = publish._replace(message=late, accepted=None)
            # Exactly once comes first.
            if newest.may_be_repeated and newest.message.qos < 2:
                repeats[message.topic] = publish._replace(message=_repeat(newest, message), accepted=None)
        return [*sorted_out, *repeats.values()]

    def _stored(self, topic: str) -> _Value | None:
        if (stored := self._view.winner(topic)) is None:
            return None
        held = self._view.get(topic)
        is_withheld = held is not None and self._view.withholds(held)
        may_have_expired = stored.is_deletion and stored.record.properties.message_expiry is not None
        return _Value(
            stored.record, stored.accepted, stored.stamp is not None, not (is_withheld or may_have_expired)
        )


def _value_of(publish: Prepared) -> _Value | None:
    message = publish.message
    if publish.accepted is None:
        return None
    try:
        record = publish_record.decode(message.topic.encode(), message.payload, message.headers)
    except RecordError:  # from another producer; the view skips it
        return None
    return _Value(record, publish.accepted, isinstance(message, HookedMessage))


def _is_older(value: _Value, stored: _Value) -> bool:
    """The messages of one node, or of the inbox, arrive in order, whatever their clocks say."""
    is_either_due = value.accepted.was_due or stored.accepted.was_due
    if value.message.node == stored.message.node and not is_either_due:
        return False
    return value.accepted.at_ms + _SKEW_MS < stored.accepted.at_ms


def _repeat(newest: _Value, late: InboundMessage) -> InboundMessage:
    """Without RETAIN, and at QoS 0 only if the late message is, so that both take the same path to each client."""
    record = replace(newest.message, qos=min(late.qos, 1), retain=False)
    if newest.has_passed_hooks:
        return HookedMessage(HookedRecord(PUBLISH, (0, 0), RetainedRecord(record, 0, 0), None))
    headers = publish_record.encode_headers(record)
    return InboundMessage(record.topic, record.payload, record.qos, False, headers, record.client_id)
