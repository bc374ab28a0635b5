"""Starts and ends delivery to persistent APPLICATIONs."""

import logging
from collections.abc import Callable
from functools import partial

from edge.gateway.connections.connection import Connection
from edge.gateway.connections.session_events import SessionEvents
from edge.gateway.context import EdgeContext
from edge.gateway.delivery.applications.feed import ApplicationFeed, Bounds, Start
from edge.gateway.delivery.applications.progress_reporter import ProgressReporter
from edge.gateway.delivery.applications.readers import Readers
from edge.gateway.delivery.feeds import Feeds
from edge.gateway.delivery.read_ahead import DeliveryMemory, read_ahead_limits
from edge.gateway.matching.local import LocalSubscriptions
from edge.gateway.subscriptions.deduplication import DeduplicationOffsets
from edge.mqtt.states import State
from sluicemq.contracts.application_progress import Progress
from sluicemq.contracts.link.application_topics import ApplicationTopicOpened, OpenApplicationTopic
from sluicemq.contracts.session_event import ApplicationProgress, Granted

log = logging.getLogger(__name__)

_FIRST_BACKOFF, _MAX_BACKOFF = 0.1, 5.0  # seconds


class Applications(Feeds[ApplicationFeed]):
    """Opens no Kafka connection before the first APPLICATION connects."""

    def __init__(
        self,
        context: EdgeContext,
        local: LocalSubscriptions[Connection],
        deduplication: DeduplicationOffsets,
        events: SessionEvents,
        memory: DeliveryMemory,
    ) -> None:
        super().__init__(context, local, events, memory)
        config = context.config
        self._topics = config.topics
        self._deduplication = deduplication
        self._bounds = Bounds(
            *read_ahead_limits(config.max_queued, config.max_queued_bytes), config.application_replay_rate
        )
        self._readers = Readers(config.connection, is_remote=context.link.is_remote)
        self._reporting = ProgressReporter(events.send)

    async def stop(self) -> None:
        """Stop reading."""
        await self._readers.stop()

    def resume(
        self,
        connection: Connection,
        granted: Granted,
        ready: Callable[[Start], None],
        backoff: float = _FIRST_BACKOFF,
    ) -> None:
        """Call back with a client's start in its topic. Retries for as long as the connection is open."""
        client_id = granted.client_id

        def opened(answer: ApplicationTopicOpened) -> None:
            if connection.core.state is State.CLOSED:
                return
            if answer.error is None:
                ready(self._start(granted, answer.end))
                return
            topic = self._topics.application(client_id)
            log.warning("Cannot open %s; retrying: %s", topic, answer.error, extra={"client": client_id})
            self._loop.call_later(
                backoff, self.resume, connection, granted, ready, min(2 * backoff, _MAX_BACKOFF)
            )

        if connection.core.state is not State.CLOSED:
            floor = None if granted.application is None else granted.application.floor
            self._link.ask(OpenApplicationTopic(client_id, floor is None, floor), opened)

    def attach(self, connection: Connection, start: Start) -> None:
        """Start delivering, just before CONNACK."""
        topic = self._topics.application(connection.client_id)
        sender = self._sender(connection, topic)
        hold = partial(self._readers.hold, topic)
        requeuing = self._requeuing(connection, lambda messages: feed.declined(messages))
        feed: ApplicationFeed = ApplicationFeed(
            sender,
            connection.id,
            start,
            self._bounds,
            self._counters,
            self._deduplication.see,
            self._reporting,
            hold,
            partial(self._readers.rewind, topic),
            self._memory.read_ahead,
            requeuing,
            partial(self._count_deleted, connection.client_id),
        )
        self._feeds[connection] = feed
        self._readers.begin(topic, start.progress.floor, feed)
        connection.feed = feed
        connection.send_first(feed.progress)
        self._loop.call_soon(feed.pump)  # after CONNACK

    def detach(self, connection: Connection, settled: Callable[[], None]) -> list[int] | None:
        """Stop delivering and report the final progress. Returns the unacknowledged offsets, if delivery began."""
        feed = self._remove(connection)
        if feed is not None and connection.handle is not None:
            connection.handle.is_sent_partial = feed.is_sent_partial
        sent = None
        if feed is not None:
            self._readers.end(self._topics.application(feed.client_id))
            sent = feed.end()
            self._reporting.settle(feed)
        settled()  # the connection's end follows the progress in the same log
        return sent

    def _count_deleted(self, client_id: str, position: int) -> None:
        """The coordinator counts the gap, as it does when a client returns."""
        self._link.ask(OpenApplicationTopic(client_id, False, position), lambda _: None)

    def _start(self, granted: Granted, end: int) -> Start:
        progress = granted.application
        client_id = granted.client_id
        if progress is not None and progress.floor <= end:
            return Start(progress, end, None if granted.is_sent_unknown else granted.sent)
        if progress is not None:
            topic = self._topics.application(client_id)
            log.warning(
                "%s was recreated or truncated; reading it from the start", topic, extra={"client": client_id}
            )
        # A new session skips an earlier one's records. An old one still drops a resumed router's duplicates.
        initial = Progress(end) if progress is None else Progress(0, progress.marks)
        self._events.send(client_id, ApplicationProgress(granted.connection, initial))
        return Start(initial, end)
