"""Random walks through a small cluster: gateways that die, owners that are replaced, messages that come late.

Checked at every step: no two live connections of one client (I7), each grant's session is what a plain oracle says it
is, no application's topic is removed while the client needs it, and no will is published twice, or for a session that
goes on (I8). Checked at the end: each will was published that had to be.

Presence reports every grant and end once and in order, and its last message agrees with the
stored session after every transaction, and with the gateways at the end.
"""

import random
from collections import Counter, deque
from dataclasses import dataclass, field, replace

import pytest

from coordinator.sessions.effects import (
    Answer,
    Disconnect,
    Effect,
    PublishPresence,
    PublishWill,
    RemoveTopic,
    Store,
    StoreRemoval,
)
from coordinator.sessions.ownership import Ownership, Process
from sluicemq.contracts.application_progress import Progress
from sluicemq.contracts.presence_record import PresenceChange
from sluicemq.contracts.session_event import (
    APPLICATION,
    CHANGE,
    CLEAR,
    DEVICE,
    DISCONNECT,
    ApplicationProgress,
    ChangeWanted,
    CommandGiven,
    ConnectionEnded,
    ConnectRequested,
    DisconnectWanted,
    Granted,
    SessionAnswer,
    SessionEvent,
    Subscribed,
    Subscription,
)
from sluicemq.contracts.session_record import CONNECTED, SessionRecord, decode_key
from sluicemq.contracts.will_record import Will
from tests.seeds import seeds

ID = "id"
STEPS = 500
REMOVAL_DELAY_MS = 5_000


@dataclass
class Oracle:
    """A model of the client's session, derived only from grants and ends."""

    subscriptions: set[str] | None = None
    """None while there is no session."""
    expiry: int = 0
    ended_at: int | None = None
    connection: str = ""
    client_type: str = ""
    progress: int | None = None
    cleared: str = ""
    """The connection that an administrator has ended, with the session."""

    def granted(self, asked: ConnectRequested, now: int) -> set[str] | None:
        """The expected session; None for a new one."""
        overdue = self.ended_at is not None and now >= self.ended_at + self.expiry * 1_000
        is_other = asked.client_type != self.client_type
        found = None if asked.clean_start or overdue or is_other else self.subscriptions
        if found is None:
            self.progress = None
        self.client_type = asked.client_type
        self.subscriptions = set(found or ())
        self.expiry, self.connection, self.ended_at = asked.expiry, asked.connection, None
        return found

    def over(self, expiry: int, at: int) -> None:
        """The connection is over."""
        self.expiry, self.ended_at = expiry, at
        if not expiry or self.connection == self.cleared:
            self.subscriptions = None

    def commanded(self, event: CommandGiven, session: SessionRecord | None) -> None:
        """An administrative command reaches the session's owner."""
        if session is None:
            return
        if event.action == CLEAR and session.state == CONNECTED:
            self.cleared = session.connection
        elif event.action == CLEAR:
            self.subscriptions = None
        elif event.action == CHANGE and session.state != CONNECTED and self.subscriptions is not None:
            self.subscriptions |= {subscription.filter for subscription in event.subscriptions}


class Wills:
    """A model of wills, derived only from connection ends, grants and publishes."""

    def __init__(self) -> None:
        self.published: Counter[str] = Counter()
        self.wanted: dict[str, bool] = {}
        """Connections that are over and whose will is to be published; whether it may wait for its delay."""
        self.void: set[str] = set()
        """Those whose client came back to its session in time."""

    def over(self, asked: ConnectRequested) -> None:
        """An accepted connection ends without a DISCONNECT from its client."""
        if asked.will is not None:
            self.wanted[asked.connection] = min(asked.will.delay, asked.expiry) > 0

    def publish(self, connection: str) -> None:
        """A will reaches the publish log."""
        assert connection not in self.void
        self.published[connection] += 1
        assert self.published[connection] == 1

    def granted(self, session_present: bool) -> None:
        """The wills of earlier connections are published before a grant, or never."""
        for connection, waits in self.wanted.items():
            if not self.published[connection] and connection not in self.void:
                assert waits
                assert session_present
                self.void.add(connection)


class BackEnd:
    """A subscriber to presence, and a model of it that is derived only from grants."""

    def __init__(self) -> None:
        self.received: list[PresenceChange] = []
        self.until_last_grant: list[tuple[str, str, str]] = []
        self.is_persistent = False

    def granted(self, asked: ConnectRequested, session_present: bool) -> None:
        self.until_last_grant = self.expected(is_connected=False, has_session=session_present)
        self.until_last_grant.append(("online", asked.connection, asked.node))
        self.is_persistent = session_present or asked.expiry > 0

    def expected(self, is_connected: bool, has_session: bool) -> list[tuple[str, str, str]]:
        states = ["offline"] * (not is_connected) + ["ended"] * (self.is_persistent and not has_session)
        since = [(state, *last[1:]) for last in self.until_last_grant[-1:] for state in states]
        return self.until_last_grant + since

    def check(self, stored: dict[bytes, object]) -> None:
        changes = self.received
        session = stored.get(ID.encode())
        expected = self.expected(session is not None and session.state == CONNECTED, session is not None)
        assert [(change.state, change.connection, change.node) for change in changes] == expected
        sequences = [change.sequence for change in changes]
        assert sequences == sorted(set(sequences))


@dataclass
class Gateway:
    """One incarnation of a node."""

    node: str
    boot: str
    asking: dict[str, ConnectRequested] = field(default_factory=dict)
    live: dict[str, ConnectRequested] = field(default_factory=dict)
    answers: deque[SessionAnswer] = field(default_factory=deque)
    disconnects: deque[DisconnectWanted] = field(default_factory=deque)


class World:
    """Gateways, the log, and an owner that reads it."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.numbers = iter(range(1, 1_000_000))
        self.now = 1
        self.log: deque[SessionEvent] = deque()
        self.stored: dict[bytes, object] = {}
        self.owner = Ownership(REMOVAL_DELAY_MS, has_presence=True)
        self.gateways = {node: Gateway(node, f"{node}-0") for node in ("gw1", "gw2", "gw3")}
        self.dead: list[Process] = []
        self.oracle = Oracle()
        self.wills = Wills()
        self.back_end = BackEnd()
        self.grants = 0
        self.removed = 0
        self.asked: dict[str, ConnectRequested] = {}
        self.removals: dict[str, int] = {}

    def step(self) -> None:
        """Take one random step."""
        self.now += self.random.choice((0, 0, 100, 3_000))
        gateway = self.random.choice(list(self.gateways.values()))
        choices = [
            self.connect,
            self.leave,
            self.subscribe,
            self.progress,
            self.command,
            self.hear,
            self.hear,
            self.obey,
            self.obey,
        ]
        if self.random.random() < 0.02:
            self.die(gateway)
        elif self.random.random() < 0.02:
            self.give_up(gateway)
        elif self.random.random() < 0.5:
            self.own()
        else:
            self.random.choice(choices)(gateway)
        live = [connection for gateway in self.gateways.values() for connection in gateway.live]
        assert len(live) <= 1, live

    def connect(self, gateway: Gateway) -> None:
        """A client connects; its local connection ends first, as in edge.gateway.sessions.clients."""
        for connection in [*gateway.live, *gateway.asking]:
            self.end(gateway, connection)
        asked = ConnectRequested(
            gateway.node,
            gateway.boot,
            f"c{next(self.numbers)}",
            self.random.random() < 0.2,
            self.random.choice((0, 5, 5, 0xFFFF_FFFF)),
            5,
            self.random.choice((DEVICE, DEVICE, APPLICATION)),
            self.now,
            will=self.random.choice((None, Will("t", b""), Will("t", b"", (), 3), Will("t", b"", (), 7))),
        )
        gateway.asking[asked.connection] = asked
        self.asked[asked.connection] = asked
        self.log.append(asked)

    def leave(self, gateway: Gateway) -> None:
        for connection in [*gateway.live, *gateway.asking][:1]:
            self.end(gateway, connection, says_goodbye=self.random.random() < 0.3)

    def subscribe(self, gateway: Gateway) -> None:
        for connection, asked in gateway.live.items():
            if asked.expiry:
                filter = f"f{self.random.randrange(4)}"
                self.log.append(Subscribed(gateway.node, connection, (Subscription(filter),)))

    def progress(self, gateway: Gateway) -> None:
        for connection, asked in gateway.live.items():
            if asked.expiry and asked.client_type == APPLICATION:
                self.log.append(ApplicationProgress(connection, Progress(next(self.numbers))))

    def command(self, _gateway: Gateway) -> None:
        """An administrator sends a command."""
        if self.random.random() < 0.3:
            action = self.random.choice((DISCONNECT, CLEAR, CHANGE))
            made = (Subscription(f"f{self.random.randrange(4)}"),) if action == CHANGE else ()
            self.log.append(CommandGiven(f"k{next(self.numbers)}", action, made))

    def hear(self, gateway: Gateway) -> None:
        """An answer comes."""
        if gateway.answers:
            answer = gateway.answers.popleft()
            if isinstance(answer, ChangeWanted):
                held = gateway.live.get(answer.connection)
                if held is not None and held.expiry:
                    self.log.append(Subscribed(gateway.node, answer.connection, answer.subscriptions))
                return
            asked = gateway.asking.pop(answer.connection, None)
            if asked is not None and isinstance(answer, Granted):
                gateway.live[answer.connection] = asked

    def obey(self, gateway: Gateway) -> None:
        """A disconnect comes."""
        if not gateway.disconnects:
            return
        connection = gateway.disconnects.popleft().connection
        if connection in gateway.live or connection in gateway.asking:
            self.end(gateway, connection)
        else:
            self.log.append(ConnectionEnded(gateway.node, gateway.boot, connection, None, self.now))

    def give_up(self, gateway: Gateway) -> None:
        """The gateway stalls, but not long enough to be lost."""
        for connection, asked in list(gateway.live.items()):
            del gateway.live[connection]
            self.wills.over(asked)
            ended = ConnectionEnded(gateway.node, gateway.boot, connection, asked.expiry, self.now)
            self.log.append(replace(ended, is_will_left=asked.will is not None))

    def end(self, gateway: Gateway, connection: str, *, says_goodbye: bool = False) -> None:
        """A connection ends, and its will is left to its owner, or void."""
        asked = gateway.live.pop(connection, None)
        gateway.asking.pop(connection, None)
        expiry = None if asked is None else asked.expiry
        ended = ConnectionEnded(gateway.node, gateway.boot, connection, expiry, self.now)
        if asked is None or asked.will is None or says_goodbye:
            self.log.append(ended)
            return
        self.wills.over(asked)
        self.log.append(replace(ended, is_will_left=True))

    def die(self, gateway: Gateway) -> None:
        """The process is killed, and comes back; later its loss is noticed."""
        for asked in gateway.live.values():
            self.wills.over(asked)
        self.dead.append((gateway.node, gateway.boot))
        self.gateways[gateway.node] = Gateway(gateway.node, f"{gateway.node}-{next(self.numbers)}")

    def own(self) -> None:
        """The owner works, is replaced, expires sessions, or notices a loss."""
        choice = self.random.random()
        if choice < 0.05:
            self.now += 1
            self.owner = Ownership(REMOVAL_DELAY_MS, has_presence=True)
            for key, record in self.stored.items():
                self.owner.restore(*decode_key(key), record)  # type: ignore[arg-type]
            for client_id, due_at_ms in self.removals.items():
                self.owner.removals.put(client_id, due_at_ms)
        elif choice < 0.1:
            self.take(self.owner.expire(self.now))
        elif choice < 0.2 and self.dead:
            self.notice()
        elif self.log:
            self.apply()

    def notice(self) -> None:
        """A gateway's loss is detected, and takes effect after all its logged events are applied."""
        while self.log:
            self.apply()
        process = self.dead.pop(0)
        session = self.owner.session(ID)
        if session is not None and (session.node, session.boot) == process and session.state == "connected":
            self.oracle.over(session.expiry, self.now)
        self.take(self.owner.lose(process, self.now))

    def settle_down(self) -> None:
        """Let everything in flight complete."""
        for _ in range(50):
            while self.log:
                self.apply()
            while self.dead:
                self.notice()
            for gateway in self.gateways.values():
                self.hear(gateway)
                self.obey(gateway)

    def apply(self) -> None:
        event = self.log.popleft()
        self.foresee(event)
        self.take(self.owner.apply(ID, event, self.now))

    def foresee(self, event: SessionEvent) -> None:
        """Update the oracle."""
        session = self.owner.session(ID)
        if isinstance(event, CommandGiven):
            self.oracle.commanded(event, session)
        elif isinstance(event, Subscribed) and event.connection == self.oracle.connection:
            if self.oracle.subscriptions is not None:
                self.oracle.subscriptions |= {subscription.filter for subscription in event.subscriptions}
        elif isinstance(event, ApplicationProgress) and event.connection == self.oracle.connection:
            if self.oracle.subscriptions is not None:
                self.oracle.progress = event.progress.floor
        elif isinstance(event, ConnectionEnded) and session is not None and session.state == "connected":
            if event.connection == self.oracle.connection:
                self.oracle.over(session.expiry if event.expiry is None else event.expiry, event.at_ms)
        elif isinstance(event, ConnectRequested) and session is not None and session.state == "connected":
            came_back = session.node == event.node and session.boot != event.boot
            if came_back:
                self.oracle.over(session.expiry, self.now)

    def take(self, effects: list[Effect]) -> None:
        """What the owner decided reaches Kafka at once, and gateways later."""
        self.back_end.received += [effect.change for effect in effects if isinstance(effect, PublishPresence)]
        self.write(effects)
        self.back_end.check(self.stored)

    def write(self, effects: list[Effect]) -> None:
        for effect in effects:
            if isinstance(effect, Store):
                if effect.record is None:
                    self.stored.pop(effect.key, None)
                else:
                    self.stored[effect.key] = effect.record
            elif isinstance(effect, StoreRemoval):
                if effect.due_at_ms is None:
                    del self.removals[effect.client_id]
                else:
                    self.removals[effect.client_id] = effect.due_at_ms
            elif isinstance(effect, RemoveTopic):
                self.removed += 1
                self.owner.removals.put(effect.client_id, None)
                del self.removals[effect.client_id]
                session = self.owner.session(ID)
                assert session is None or not (session.is_persistent and session.client_type == APPLICATION)
            elif isinstance(effect, Disconnect):
                self.gateways[effect.node].disconnects.append(effect.wanted)
            elif isinstance(effect, PublishWill):
                self.wills.publish(effect.stored.connection)
            elif isinstance(effect, Answer):
                if isinstance(effect.answer, Granted):
                    self.check(effect.answer)
                self.gateways[effect.node].answers.append(effect.answer)

    def check(self, answer: Granted) -> None:
        self.grants += 1
        expected = self.oracle.granted(self.asked[answer.connection], self.now)
        self.back_end.granted(self.asked[answer.connection], answer.session_present)
        self.wills.granted(answer.session_present)
        assert (answer.application and answer.application.floor) == self.oracle.progress
        assert answer.session_present == (expected is not None)
        assert {subscription.filter for subscription in answer.subscriptions} == (expected or set())


@pytest.mark.parametrize("seed", seeds(300))
def test_session_invariants_hold_on_a_random_walk(seed: int) -> None:
    world = World(seed)
    for _ in range(STEPS):
        world.step()
    # The last client to connect is always accepted.
    world.leave(world.gateways["gw1"])
    world.settle_down()
    world.connect(world.gateways["gw1"])
    world.settle_down()
    assert [len(gateway.live) for gateway in world.gateways.values()] == [1, 0, 0]
    assert not world.owner.is_waiting
    assert world.grants > 3
    for connection in world.wills.wanted:
        assert world.wills.published[connection] == (connection not in world.wills.void)
    last = world.back_end.received[-1]
    assert (last.state, last.connection) == ("online", *world.gateways["gw1"].live)
