"""An edge reads its APPLICATIONs' Kafka topics directly; the coordinator creates them and looks up their ends."""

from sluicemq.contracts.link.forwarding import ClientId
from sluicemq.contracts.link.messages import Event, Query


class ApplicationTopicOpened(Event, frozen=True):
    """The topic's end offset, or why it is unavailable."""

    end: int = 0
    error: str | None = None


class OpenApplicationTopic(Query[ApplicationTopicOpened], frozen=True):
    """Create a client's topic if it is missing."""

    client_id: ClientId
    is_new: bool
    """Whether it is likely to be missing."""
    floor: int | None = None
    """Where a resumed session continues, so that the coordinator can count what retention has deleted."""
