"""The writes that a session owner decides on, as data.

`Subscribe`, `Unsubscribe` and `RemoveTopic` are idempotent, and complete before the commit. The others are committed
with the group's offset.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field

from sluicemq.contracts.command_answer import CommandAnswer
from sluicemq.contracts.persisted_record import Message
from sluicemq.contracts.presence_record import PresenceChange
from sluicemq.contracts.session_event import DisconnectWanted, SessionAnswer, Subscription
from sluicemq.contracts.session_record import SessionPart, SessionRecord, StoredWill
from sluicemq.contracts.subscription_record import DEVICE_KIND


@dataclass(slots=True, unsafe_hash=True)  # not frozen, which would triple the cost of creating one
class Store:
    """A record of `tbmq.client.session`; None deletes."""

    key: bytes
    record: SessionRecord | SessionPart | None
    can_wait: bool = field(default=False, compare=False)
    """Whether it only repeats what a durable event says, which the partition's next owner would read again."""
    is_new: bool = field(default=False, compare=False)
    """Whether its key is known to have no value."""


@dataclass(frozen=True, slots=True)
class StoreRemoval:
    """A record of `tbmq.sys.app.removed`; None deletes."""

    client_id: str
    due_at_ms: int | None


@dataclass(frozen=True, slots=True)
class Answer:
    """For a node's response topic."""

    node: str
    client_id: str
    answer: SessionAnswer


@dataclass(frozen=True, slots=True)
class Reply:
    """To the administration."""

    answer: CommandAnswer


@dataclass(frozen=True, slots=True)
class Disconnect:
    """For a node's disconnect topic."""

    node: str
    wanted: DisconnectWanted


@dataclass(frozen=True, slots=True)
class Return:
    """Messages for their share groups. A DEVICE's are also completed in `tbmq.msg.persisted`."""

    client_id: str
    client_type: str
    messages: Sequence[Message]
    dropped_sent: Sequence[Message] = ()
    """Those that cannot return, because they may have been sent at QoS 2. A DEVICE's are completed too."""
    dropped_without_topic: Sequence[str] = ()
    """The group of each one whose group has no Kafka topic."""
    discarded: int = 0
    """For the counters: an ended APPLICATION's other messages. The sink counts a DEVICE's."""


@dataclass(frozen=True, slots=True)
class PublishWill:
    """A will for `tbmq.msg.all`, unless its node has already written it."""

    client_id: str
    stored: StoredWill


@dataclass(frozen=True, slots=True)
class PublishPresence:
    """A presence message for `tbmq.msg.all`."""

    change: PresenceChange


@dataclass(frozen=True, slots=True)
class Unsubscribe:
    """A tombstone in `tbmq.client.subscriptions`."""

    client_id: str
    filter: str


@dataclass(frozen=True, slots=True)
class Subscribe:
    """A record in `tbmq.client.subscriptions` of a session without a connection.

    An administrator made it, a late tombstone deleted it, or a share group member's gateway is lost.
    """

    client_id: str
    node: str
    subscription: Subscription
    kind: str = DEVICE_KIND
    """The subscriber's kind in the subscription log."""


@dataclass(frozen=True, slots=True)
class Clear:
    """A `cleared` event in `tbmq.msg.persisted`, which discards the client's queue."""

    client_id: str
    is_leftovers: bool = False
    """Whether its messages arrived after the session's end, so that they are no loss."""


@dataclass(frozen=True, slots=True)
class RemoveTopic:
    """Delete an APPLICATION's Kafka topic."""

    client_id: str


Effect = (
    Store
    | StoreRemoval
    | Answer
    | Reply
    | Disconnect
    | Return
    | PublishWill
    | PublishPresence
    | Unsubscribe
    | Subscribe
    | Clear
    | RemoveTopic
)


def without_superseded(effects: Sequence[Effect]) -> list[Effect]:
    """A transaction's effects, without the records that it replaces, and the keys that it creates and deletes."""
    stores = [effect for effect in effects if isinstance(effect, Store)]
    first = {store.key: store for store in reversed(stores)}
    last = {store.key: store for store in stores}

    def is_needed(store: Store) -> bool:
        return last[store.key] is store and not (store.record is None and first[store.key].is_new)

    return [effect for effect in effects if not isinstance(effect, Store) or is_needed(effect)]
