"""The view of the cluster: sessions, subscriptions, retained and delayed messages, in this process's memory."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager

from admin.clients.delayed import DelayedMessages
from admin.clients.errors import NotReadyError
from admin.clients.follower import LOADING, UP, Entry, KafkaFollower
from admin.clients.retained import RetainedMessages
from admin.clients.sessions import SessionsView
from admin.clients.subscriptions import SubscriptionsView
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.kafka_io import Kafka

_POLL_SECONDS = 0.5


class ClusterView:
    """Sessions, subscriptions, retained and delayed messages. Access them inside `reading`."""

    def __init__(self) -> None:
        self.lock = threading.RLock()
        self.sessions = SessionsView()
        self.subscriptions = SubscriptionsView()
        self.retained = RetainedMessages()
        self.delayed = DelayedMessages()
        self.follower: KafkaFollower

    @contextmanager
    def reading(self) -> Iterator[ClusterView]:
        """Lock the view against updates.

        Raises:
            NotReadyError: The view is still loading, or may be stale because Kafka is unavailable.
        """
        status = self.follower.status()
        if status.state != UP:
            raise NotReadyError(f"{status.detail}: try again in a moment")
        with self.lock:
            self.retained.expire(epoch_ms())
            yield self

    def take_session(self, entry: Entry) -> None:
        """Apply a record of `tbmq.client.session`."""
        self.sessions.take(entry.key, entry.value, entry.headers)

    def take_subscription(self, entry: Entry) -> None:
        """Apply a record of `tbmq.client.subscriptions`."""
        self.subscriptions.take(entry.key, entry.value)

    def take_retained(self, entry: Entry) -> None:
        """Apply a record of `tbmq.msg.retained`."""
        place = entry.partition, entry.offset
        self.retained.take(place, entry.at_ms, entry.key, entry.value, entry.headers, epoch_ms())

    def take_delayed(self, entry: Entry) -> None:
        """Apply a record of `tbmq.msg.delayed`."""
        self.delayed.take(entry.partition, entry.key or b"", entry.value, entry.headers)


def follow_cluster(kafka: Kafka, topics: KafkaTopics) -> tuple[ClusterView, KafkaFollower]:
    """Return a view and its follower, which the caller starts."""
    view = ClusterView()
    views = {
        topics.sessions: view.take_session,
        topics.subscriptions: view.take_subscription,
        topics.retained: view.take_retained,
        topics.delayed: view.take_delayed,
    }
    view.follower = following = KafkaFollower(kafka, views, view.lock)
    return view, following


def follow_sessions(kafka: Kafka, topics: KafkaTopics) -> tuple[ClusterView, KafkaFollower]:
    """Like `follow_cluster`, without retained and delayed messages."""
    view = ClusterView()
    views = {topics.sessions: view.take_session, topics.subscriptions: view.take_subscription}
    view.follower = following = KafkaFollower(kafka, views, view.lock)
    return view, following


@contextmanager
def loaded(view: ClusterView, follower: KafkaFollower) -> Iterator[ClusterView]:
    """Follow for the time of a block, which begins when the view is loaded or Kafka has failed."""
    follower.start()
    try:
        while not follower.wait_for(lambda: follower.status().state != LOADING, _POLL_SECONDS):
            pass  # the status also changes with time, when Kafka stays silent
        yield view
    finally:
        follower.stop()
