"""Keeps a message that reaches the cluster late from replacing a newer retained value or deletion (I9).

For example, a door publishes "unlocked" at an offline edge, moves to another node, and publishes "locked". When the
edge returns, "unlocked" gets the higher offset, and all that follows compares offsets. So it loses RETAIN before it
is written. It is still delivered, as it was acknowledged, and "locked" is repeated behind it, so that a subscriber
who keeps the last message of a topic is left with the same value as the store.
"""

import logging
from collections.abc import Callable, Collection, Sequence
from copy import copy
from dataclasses import replace

from coordinator.publishing.latest_values import Value
from coordinator.publishing.records import HookedMessage, Prepared
from coordinator.retained.quota import clear_retain
from sluicemq.contracts import publish_record
from sluicemq.contracts.hooked_record import PUBLISH, HookedRecord
from sluicemq.contracts.link.port import InboundMessage
from sluicemq.contracts.retained_record import RetainedRecord
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.errors import RecordError

log = logging.getLogger(__name__)

_SKEW_MS = 1_000  # the nodes' clocks differ by less; between closer messages, the order of arrival decides


class LateValues:
    """For one thread."""

    def __init__(self, latest: Callable[[Collection[str], int], dict[str, Value]]) -> None:
        """`latest` is `LatestValues.of`."""
        self._latest = latest

    def sort_out(self, batch: Sequence[Prepared]) -> Sequence[Prepared]:
        """The same messages, the late ones without RETAIN, and then the repeats. Call it before writing any."""
        prompt_ms = epoch_ms() - _SKEW_MS
        doubtful = {
            publish.message.topic: publish.accepted.at_ms
            for publish in reversed(batch)  # each topic's first
            if publish.accepted and publish.accepted.at_ms < prompt_ms
        }
        if not doubtful:
            return batch
        latest = self._latest(doubtful, min(doubtful.values()))
        repeats: dict[str, Prepared] = {}
        sorted_out = list(batch)
        presumed_deleted = []
        for index, publish in enumerate(batch):
            message = publish.message
            if message.topic not in doubtful or (value := _value_of(publish)) is None:
                continue
            newest = latest[message.topic]
            if not _is_older(value, newest):
                latest[message.topic] = value
                repeats.pop(message.topic, None)
                continue
            late = copy(message)  # if the transaction fails, the next one decides again
            clear_retain(late)
            sorted_out[index] = publish._replace(message=late, accepted=None)
            # Exactly once comes first.
            if newest.may_be_repeated and newest.message.qos < 2:
                repeats[message.topic] = publish._replace(message=_repeat(newest, message), accepted=None)
            elif not newest.message.retain:  # only its time is known, and that may be other topics'
                presumed_deleted.append(message.topic)
        if presumed_deleted:
            log.warning(
                "%d late messages are not retained: their topics, such as %r, seem to have been deleted since",
                len(presumed_deleted),
                presumed_deleted[0][:80],
            )
        return [*sorted_out, *repeats.values()]


def _value_of(publish: Prepared) -> Value | None:
    message = publish.message
    if publish.accepted is None:
        return None
    try:
        record = publish_record.decode(message.topic.encode(), message.payload, message.headers)
    except RecordError:  # from another producer; the view skips it
        return None
    return Value(record, publish.accepted, isinstance(message, HookedMessage))


def _is_older(value: Value, stored: Value) -> bool:
    """The messages of one node, or of the inbox, arrive in order, whatever their clocks say."""
    is_either_due = value.accepted.was_due or stored.accepted.was_due
    if value.message.node == stored.message.node and not is_either_due:
        return False
    return value.accepted.at_ms + _SKEW_MS < stored.accepted.at_ms


def _repeat(newest: Value, late: InboundMessage) -> InboundMessage:
    """Without RETAIN, and at QoS 0 only if the late message is, so that both take the same path to each client."""
    record = replace(newest.message, qos=min(late.qos, 1), retain=False)
    if newest.has_passed_hooks:
        return HookedMessage(HookedRecord(PUBLISH, (0, 0), RetainedRecord(record, 0, 0), None))
    headers = publish_record.encode_headers(record)
    return InboundMessage(record.topic, record.payload, record.qos, False, headers, record.client_id)
