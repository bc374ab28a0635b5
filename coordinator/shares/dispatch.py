"""Which member of its group gets a message: the pure core of a dispatcher, for one partition of `tbmq.msg.shared`.

    a member online, effective QoS ≥ 1     → its queue: the persisted log, key = client id, or a clean session's own
    the same at QoS 0, or without a store  → its gateway's downlink, which names it
    nobody online, but a persistent member → parked: the persisted log, key = the group
    no member                              → dropped

The group's strategy chooses among online members. The first member to come online gets all parked messages.

`take` receives records in log order. `plan` and `give` return writes; `undo` them if their transaction aborts.
"""

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, field

from coordinator.subscriptions.groups import Member, receivers
from sluicemq.contracts.probe_record import is_answer
from sluicemq.contracts.routed_record import decode_route
from sluicemq.contracts.share_strategies import UNKNOWN, Origin, Strategies, Strategy
from sluicemq.contracts.shared_record import (
    DispatchState,
    RecordHeaders,
    decode_origin,
    decode_qos,
    is_group,
    is_of_dispatcher,
)
from sluicemq.formats.errors import RecordError

MembersOf = Callable[[str], Sequence[Member]]
Nodes = Collection[str] | None
"""The reachable nodes; None if unknown."""
_Choice = tuple[Strategy | None, Sequence[Member], bool]
"""For a group and a QoS: the strategy if there are candidates, the candidates, and whether to park otherwise."""


@dataclass(slots=True)
class SharedMessage:
    """A message for one member of a group."""

    group: str
    qos: int
    """As published."""
    value: bytes
    headers: RecordHeaders
    origin: Origin = UNKNOWN
    """The strategy's input; unknown for parked messages, which need none."""
    offset: int | None = None
    """In `tbmq.msg.shared`; None for a parked message."""


@dataclass(slots=True)
class Deliver:
    """To a member: into its session, or to its gateway."""

    message: SharedMessage
    sequence: int
    member: Member

    @property
    def is_into_session(self) -> bool:
        """Whether the member's session keeps it until it is acknowledged."""
        return self.message.qos > 0 and self.member.has_queue


@dataclass(slots=True)
class Park:
    """Store a message until a member returns."""

    message: SharedMessage
    sequence: int
    offset: int | None = None
    """In the persisted log, once it is written. It stays unknown if a retry has found the record there."""


@dataclass(frozen=True, slots=True)
class Unpark:
    """Remove these offsets from a group's parked messages; None removes all."""

    group: str
    offsets: tuple[int, ...] | None


@dataclass(frozen=True, slots=True)
class Mark:
    """Whether a group has parked messages has changed."""

    group: str
    is_parked: bool


@dataclass(frozen=True, slots=True)
class Report:
    """Tell a session's owner that the deliveries at these offsets may have arrived after the member left."""

    member: Member
    offsets: tuple[int, ...]


Write = Deliver | Park | Unpark | Mark | Report
_WITH_MESSAGE = (Deliver, Park)


def is_repeatable(writes: Iterable[Write]) -> bool:
    """Whether these writes need no transaction. A message published at QoS 2 does, whichever member gets it now."""
    return all(isinstance(write, _WITH_MESSAGE) and write.message.qos < 2 for write in writes)


def receiver(members: Sequence[Member], nodes: Nodes = None) -> Member | None:
    """The member that gets the parked messages now, if any. It is a reachable one if possible."""
    candidates = receivers(members)
    return next(
        (member for member in candidates if _is_reachable(member, nodes)), next(iter(candidates), None)
    )


def is_abandoned(members: Sequence[Member]) -> bool:
    """Whether no member can ever receive the parked messages."""
    return not any(member.is_online or member.can_queue for member in members)


@dataclass
class Dispatch:
    """One partition's groups."""

    state: DispatchState = field(default_factory=DispatchState)
    """Committed with the writes, or after them."""
    parked: set[str] = field(default_factory=set)
    """Groups with parked messages."""
    strategies: Strategies = field(default_factory=Strategies)
    """Choose among online members."""
    dropped: list[str] = field(default_factory=list)
    """Messages that the last `plan` found no member for."""
    unreadable: int = 0
    """The number of invalid records."""
    pending: list[SharedMessage] = field(default_factory=list)
    """Taken, and not planned or not committed yet."""
    written_offset: int = 0
    """The records before it need no write, even if the state is older."""
    _group_strategies: dict[str, Strategy] = field(default_factory=dict)
    _before: tuple[int, frozenset[str]] | None = None

    def take(self, offset: int, value: bytes | None, headers: RecordHeaders) -> None:
        """Take the next record, skipping duplicates and those before `next_offset`."""
        if offset < self.state.next_offset:
            return
        self.state.next_offset = offset + 1
        if is_answer(headers):
            return  # a router probe
        try:
            route = decode_route(headers)
            if not is_group(route.filter):
                raise RecordError("the filter of a shared message does not begin with $share/")
            if self.strategies.use_origin:
                qos, origin = decode_origin(headers, route.topic)
            else:
                qos = decode_qos(headers)
                origin = UNKNOWN
        except RecordError:
            self.unreadable += 1
            return
        is_returned = is_of_dispatcher(route.partition)  # which is written once
        is_repeat = not is_returned and self.state.repeats.is_repeat(
            route.partition, route.offset, "", route.filter
        )
        if not is_repeat and offset >= self.written_offset:
            self.pending.append(SharedMessage(route.filter, qos, value or b"", headers, origin, offset))

    def plan(self, members_of: MembersOf, nodes: Nodes = None) -> list[Write]:
        """Choose members for the pending messages. Call `planned` once the writes are durable."""
        self._begin()
        self.dropped = []
        writes: list[Write] = []
        choices: dict[tuple[str, int], _Choice] = {}
        for message in self.pending:
            if (choice := choices.get(key := (message.group, message.qos))) is None:
                choice = choices[key] = self._choice(message, members_of(message.group), nodes)
            strategy, candidates, can_park = choice
            chosen = None if strategy is None else strategy.choose(message.origin, candidates)
            delivery = None if chosen is None else Deliver(message, self.state.sequence, chosen)
            # A new message is parked behind older ones, to keep the order.
            if delivery is not None and not (message.group in self.parked and delivery.is_into_session):
                self.state.sequence += 1
                writes.append(delivery)
            elif can_park or delivery is not None:
                if message.group not in self.parked:
                    self.parked.add(message.group)
                    writes.append(Mark(message.group, True))
                writes.append(Park(message, self._number()))
            else:
                self.dropped.append(message.group)
        return writes

    def give(
        self, group: str, parked: Iterable[tuple[int, SharedMessage]], receiver: Member | None, is_last: bool
    ) -> list[Write]:
        """Deliver a group's oldest parked messages; without a receiver, discard all.

        Nothing may be pending, because the committed state covers every record taken.
        """
        self._begin()
        given = list(parked)
        writes: list[Write] = []
        if receiver is not None:
            writes += [Deliver(message, self._number(), receiver) for _, message in given]
        if given:
            writes.append(Unpark(group, tuple(offset for offset, _ in given)))
        if is_last:
            self.parked.discard(group)
            # Clearing the queue makes the sink count what it has trimmed and nobody has been given.
            writes += [Unpark(group, None), Mark(group, False)]
        return writes

    def forget_empty(self, changed: set[str], members_of: MembersOf) -> None:
        """Drop the strategies of those groups that have no member left."""
        for group in self._group_strategies.keys() & changed:
            if not members_of(group):
                del self._group_strategies[group]

    def take_dropped(self) -> list[str]:
        """The group of each message that the last `plan` found no member for."""
        dropped = self.dropped
        self.dropped = []
        return dropped

    def planned(self) -> None:
        """The writes of `plan` are durable."""
        self.pending.clear()
        self._before = None

    def given(self) -> None:
        """The writes of `give` are committed."""
        self._before = None

    def undo(self) -> None:
        """Revert a `plan` or `give` that was not committed."""
        if self._before is not None:
            self.state.sequence, parked = self._before
            self.parked = set(parked)
            self._before = None

    def _begin(self) -> None:
        if self._before is None:  # One transaction can give the messages of many groups.
            self._before = self.state.sequence, frozenset(self.parked)

    def _number(self) -> int:
        self.state.sequence += 1
        return self.state.sequence - 1

    def _choice(self, message: SharedMessage, members: Sequence[Member], nodes: Nodes) -> _Choice:
        online = [member for member in members if member.is_online]
        persistent = [member for member in members if message.qos and member.can_queue]
        candidates = [member for member in online if _is_reachable(member, nodes)]
        if not candidates:
            # A queue keeps it until its member is reachable again, or returns it to the group.
            queued = [member for member in online if message.qos and member.has_queue]
            candidates = queued if queued or persistent else online
        if not candidates:
            self._group_strategies.pop(message.group, None)
        elif message.group not in self._group_strategies:
            self._group_strategies[message.group] = self.strategies.of(message.group)
        return self._group_strategies.get(message.group), candidates, bool(persistent)


def _is_reachable(member: Member, nodes: Nodes) -> bool:
    return nodes is None or member.node in nodes
