"""The receivers of a history: each session outside a share group, and each group as a whole."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from tests.chaos.history import History, Session
from tests.chaos.verdict.excuses import Cause, Excuse
from tests.chaos.verdict.health import Deadlines, Health
from tests.chaos.verdict.queues import Queue, most_copies
from tests.chaos.verdict.subscriptions import Reception, covers, receptions, share_groups


@dataclass(frozen=True)
class Subscriber:
    """A session."""

    session: Session
    receptions: Sequence[Reception]
    is_member: bool
    """Whether its messages are checked as its group's."""
    deadlines: Deadlines
    queue: Queue

    def release(self, at: float, bound: int) -> Cause:
        """The end of one of its subscriptions."""
        client = self.session.client
        if at == self.session.ended_at:
            return Cause.of_end(Excuse.SESSION_ENDED, self.session, self.session.connections[-1], bound)
        return Cause(Excuse.UNSUBSCRIBED, f"the UNSUBSCRIBE of {client} at {at:.1f} s", at, bound)


@dataclass(frozen=True)
class Group:
    """A share group. Any persistent member can hold its messages up."""

    name: str
    members: Sequence[Session]
    deadlines: Deadlines
    queue: Queue


class Evidence:
    """A history, and what all checks derive from it."""

    def __init__(self, history: History) -> None:
        self.history = history
        self.health = Health(history)
        self._publishes = most_copies(history)
        self.groups = list(self._groups())
        self.subscribers = list(self._subscribers())

    def _groups(self) -> Iterator[Group]:
        history, health = self.history, self.health
        for name, members in share_groups(history).items():
            topics = [messages for topic, messages in history.published.items() if covers(name, topic)]
            deadlines = Deadlines(
                health, health.of_all(member for member in members if member.is_persistent), topics
            )
            yield Group(
                name, members, deadlines, Queue(history, health, deadlines, self._publishes, members, name)
            )

    def _subscribers(self) -> Iterator[Subscriber]:
        history, health = self.history, self.health
        members = {member.client for group in self.groups for member in group.members}
        for session in history.sessions:
            if session.changes or session.arrivals:
                received = list(receptions(history, session))
                topics, since = (
                    [reception.messages for reception in received],
                    session.connections[0].opened_at,
                )
                deadlines = Deadlines(health, health.of(session), topics, since)
                queue = Queue(history, health, deadlines, self._publishes, [session])
                yield Subscriber(session, received, session.client in members, deadlines, queue)
