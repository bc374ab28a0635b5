"""Finds which topics of a new subscription its client already receives (`RetainedFilter.received_by`). No I/O."""

from collections.abc import Collection

from edge.gateway.matching.local import LocalSubscriptions
from sluicemq.contracts.shared_record import is_group
from sluicemq.formats.topics import overlaps

_MAX_COMPARED = 100  # filters; comparing every pair of many more would hold up the node
_MAX_CHARACTERS = 200  # of one result, so that a read fits into an edge's request


def received_by[Subscriber](
    local: LocalSubscriptions[Subscriber], subscriber: Subscriber, filter: str, new: Collection[str]
) -> tuple[str, ...] | None:
    """The subscriber's filters that overlap this one, apart from the `new` ones; None if any may."""
    held = local.view(subscriber)
    if len(held) <= len(new):
        return ()
    if "+" not in filter and "#" not in filter:
        held = local.counting(subscriber, filter, filter)
    elif len(held) - len(new) > _MAX_COMPARED:
        return None
    found = tuple(
        earlier_filter
        for earlier_filter in held
        if earlier_filter not in new and not is_group(earlier_filter) and overlaps(earlier_filter, filter)
    )
    return found if sum(map(len, found)) <= _MAX_CHARACTERS else None
