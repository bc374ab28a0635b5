"""Reads `tbmq.msg.all` into topic trees, for as long as somebody looks at them."""

import threading
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field

from admin.clients.errors import ConflictError, NotReadyError
from admin.clients.retained import RetainedQuery
from admin.clients.topic_tree import MAX_TOPICS, Latest, TopicTree
from admin.clients.view import ClusterView
from sluicemq.contracts.probe_record import PROBE_KEY
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.kafka_io import Kafka, KafkaException, TopicPartition
from sluicemq.kafka_io.batches import Batch
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.reader import LogReader

MAX_FILTERS = 4
IDLE_SECONDS = 15.0
"""A tree that nobody has asked for in this time is forgotten."""
_BATCH_SIZE = 500

Stop = Callable[[], None]


@dataclass
class _Watch:
    tree: TopicTree
    asked_at: float = 0.0
    users: set[str] = field(default_factory=set)


@dataclass(frozen=True)
class Snapshot:
    """A tree at one moment."""

    topics: dict[str, Latest]
    began_at_ms: int
    is_full: bool
    is_first_look: bool
    """Whether this user has not asked for this tree before."""


def read_publishes(kafka: Kafka, topic: str, take: Callable[[Batch], None]) -> Stop:
    """Start reading new records; raises `NotReadyError`."""
    try:
        ends = Offsets(kafka).ends(topic)
    except KafkaException as error:
        raise NotReadyError(f"cannot read {topic} at {kafka}: {error}") from error
    reader = LogReader(kafka, "topics", take, batch_size=_BATCH_SIZE)
    reader.start(TopicPartition(topic, partition, end) for partition, end in ends.items())
    return reader.stop


class TopicWatch:
    """One reader serves all trees, and runs only while there is one. Thread-safe."""

    def __init__(self, view: ClusterView, read: Callable[[Callable[[Batch], None]], Stop]) -> None:
        """`read` starts the reader."""
        self._view = view
        self._read = read
        self._watches: dict[str, _Watch] = {}
        self._lock = threading.Lock()
        """For the trees."""
        self._switching = threading.Lock()
        """For starting and stopping, which wait for Kafka and for the reader."""
        self._stop: Stop | None = None
        self._timer: threading.Timer | None = None

    def snapshot(self, filter: str, user: str) -> Snapshot:
        """The topics under a valid filter. The first call starts its tree, from the retained messages.

        Raises:
            ConflictError: Too many filters are being watched.
            NotReadyError: Kafka is unavailable.
        """
        with self._switching:
            watch = self._watches.get(filter) or self._begin(filter, user)
            watch.asked_at = time.monotonic()
        with self._lock:
            is_first_look = user not in watch.users
            watch.users.add(user)
            return Snapshot(
                dict(watch.tree.topics), watch.tree.began_at_ms, watch.tree.is_full, is_first_look
            )

    def snapshot_of_hooked(self, filter: str) -> Snapshot:
        """Only the retained messages that have passed the transformations; raises `NotReadyError`."""
        tree = self._retained_tree(RetainedQuery(filter=filter, withheld=False))
        return Snapshot(tree.topics, tree.began_at_ms, tree.is_full, is_first_look=False)

    def close(self) -> None:
        """Stop reading."""
        with self._switching:
            self._forget(list(self._watches))

    def _begin(self, filter: str, user: str) -> _Watch:
        if len(self._watches) >= MAX_FILTERS:
            # A user who tries one filter after another leaves trees behind.
            own = [name for name, watch in self._watches.items() if watch.users <= {user}]
            if not own:
                raise ConflictError(f"{MAX_FILTERS} other filters are being watched: try again later")
            self._forget([min(own, key=lambda name: self._watches[name].asked_at)])
        watch = _Watch(self._retained_tree(RetainedQuery(filter=filter)))
        if self._stop is None:
            self._stop = self._read(self._take)
            self._expire_later()
        with self._lock:
            self._watches[filter] = watch
        return watch

    def _retained_tree(self, query: RetainedQuery) -> TopicTree:
        tree = TopicTree(query.filter or "#", epoch_ms())
        with self._view.reading() as view:
            _, retained = view.retained.find(query, 0, MAX_TOPICS + 1)
        for message in retained:
            tree.add_retained(message.topic, message.place.at_ms, message.place.size)
        return tree

    def _take(self, batch: Batch) -> None:
        with self._lock:
            for record in batch.records:
                with suppress(UnicodeDecodeError):  # the router skips such a record too
                    topic = (record.key() or b"").decode()
                    if topic and not topic.startswith(PROBE_KEY[0]):
                        for watch in self._watches.values():
                            watch.tree.add_message(topic, record.timestamp()[1], record.value() or b"")

    def _expire_later(self) -> None:
        self._timer = threading.Timer(IDLE_SECONDS / 3, self._expire)
        self._timer.daemon = True
        self._timer.start()

    def _expire(self) -> None:
        with self._switching:
            if threading.current_thread() is not self._timer:  # it was cancelled while it waited for the lock
                return
            oldest = time.monotonic() - IDLE_SECONDS
            self._forget([name for name, watch in self._watches.items() if watch.asked_at < oldest])
            if self._watches:
                self._expire_later()

    def _forget(self, filters: list[str]) -> None:
        with self._lock:
            for filter in filters:
                del self._watches[filter]
        if not self._watches and self._stop is not None and self._timer is not None:
            self._timer.cancel()
            self._stop()
            self._stop = self._timer = None
