"""Rules for a session's subscriptions that edges and session owners share."""

from collections.abc import Container, Iterator

from sluicemq.contracts.application_shares import share_target
from sluicemq.contracts.kafka_topics import application_suffix
from sluicemq.contracts.session_event import Subscription
from sluicemq.contracts.subscription_record import APPLICATION_KIND, SubscriptionRecord
from sluicemq.formats.topics import EXCLUSIVE_PREFIX, parse_exclusive, parse_share

_PART = 256 << 10  # estimated bytes in one record; six times as many (JSON's longest escape) still fit
_OPTIONS = 150  # bytes of a subscription's JSON without its filter and floors
_FLOOR = 20  # bytes of an offset in JSON, at most


def record_of(
    client_id: str,
    node: str,
    wanted: Subscription,
    kind: str,
    *,
    online: bool = True,
    queue: str | None = None,
) -> SubscriptionRecord:
    """The log record of a subscription; raises `TopicError` for an invalid shared filter.

    `queue` is the key under which a clean member gets its share group's messages.
    """
    share = parse_share(wanted.filter)
    group, filter = (None, wanted.filter) if share is None else share
    target = queue
    if kind == APPLICATION_KIND:
        target = application_suffix(client_id) if group is None else share_target(filter)
    return SubscriptionRecord(
        client_id=client_id,
        filter=filter,
        node=node,
        qos=wanted.qos,
        share_group=group,
        no_local=wanted.no_local,
        retain_as_published=wanted.retain_as_published,
        retain_handling=wanted.retain_handling,
        subscription_id=wanted.subscription_id,
        kind=kind,
        target=target,
        online=online,
    )


def estimated_bytes(subscription: Subscription) -> int:
    """The size of its JSON, without escapes."""
    return _OPTIONS + len(subscription.filter) + _FLOOR * len(subscription.floors)


def portions_of(subscriptions: tuple[Subscription, ...]) -> Iterator[tuple[Subscription, ...]]:
    """The subscriptions, in order, in portions of bounded size."""
    portion: list[Subscription] = []
    size = 0
    for subscription in subscriptions:
        own = estimated_bytes(subscription)
        size += own
        if portion and size > _PART:
            yield tuple(portion)
            portion = []
            size = own
        portion.append(subscription)
    if portion:
        yield tuple(portion)


def ended_together(filter: str, held: Container[str]) -> tuple[str, ...]:
    """The filters that an UNSUBSCRIBE ends: an exclusive claim and its plain subscription end together."""
    plain = parse_exclusive(filter) or filter
    claim = EXCLUSIVE_PREFIX + plain
    return (plain, claim) if claim in held else (filter,)
