"""Keeps a message that reaches the cluster late from replacing a newer retained value or deletion (I9).

For example, a door publishes "unlocked" at an offline edge, moves to another node, and publishes "locked". When the
edge returns, "unlocked" gets the higher offset, and all that follows compares offsets. So it loses RETAIN before it
is written. It is still delivered, as it was acknowledged, and "locked" is repeated behind it, so that a subscriber
who keeps the last message of a topic is left with the same value as the store.
"""

from collections.abc import Callable, Iterable, Sequence
from copy import copy
from dataclasses import replace

from coordinator.publishing.latest_values import Value
from coordinator.publishing.records import HookedMessage, Prepared
from coordinator.publishing.value_searches import Since
from coordinator.retained.quota import clear_retain
from sluicemq.contracts import publish_record
from sluicemq.contracts.hooked_record import PUBLISH, HookedRecord
from sluicemq.contracts.link.port import InboundMessage
from sluicemq.contracts.retained_record import Acceptance, RetainedRecord
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.errors import RecordError

_SKEW_MS = 1_000  # the nodes' clocks differ by less; between closer messages, the order of arrival decides


class LateValues:
    """For one thread."""

    def __init__(
        self, latest: Callable[[Since], dict[str, Value]], search_ahead: Callable[[Since], set[str]]
    ) -> None:
        """They are `LatestValues.of` and `ValueSearches.ahead`."""
        self._latest = latest
        self._search_ahead = search_ahead

    def undecided(self, messages: Iterable[InboundMessage]) -> set[str]:
        """The topics for which `sort_out` would search the log. A shared loop asks again later for their messages."""
        return self._search_ahead(
            _doubtful((message.topic, message.accepted) for message in messages if message.accepted)
        )

    def sort_out(self, batch: Sequence[Prepared]) -> Sequence[Prepared]:
        """The same messages, the late ones without RETAIN, and then the repeats. Call it before writing any."""
        doubtful = _doubtful(
            (publish.message.topic, publish.accepted) for publish in batch if publish.accepted
        )
        if not doubtful:
            return batch
        latest = self._latest(doubtful)
        repeats: dict[str, Prepared] = {}
        sorted_out = list(batch)
        for index, publish in enumerate(batch):
            message = publish.message
            if message.topic not in doubtful or (value := _value_of(publish)) is None:
                continue
            newest = latest.get(message.topic, value)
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
        return [*sorted_out, *repeats.values()]


def _doubtful(accepted: Iterable[tuple[str, Acceptance]]) -> Since:
    """The topics with a message that is old enough to be late, each with the earliest time."""
    prompt_ms = epoch_ms() - _SKEW_MS
    since: dict[str, int] = {}
    for topic, (at_ms, _) in accepted:
        if at_ms < since.get(topic, prompt_ms):
            since[topic] = at_ms
    return since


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
