"""The Kafka clients that all components of a process share. Each connects on first use (I17)."""

import atexit
import os
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from functools import lru_cache
from weakref import WeakSet

from confluent_kafka import Consumer, KafkaError, KafkaException
from confluent_kafka.admin import AdminClient

from sluicemq.kafka_config.connection import Kafka, KafkaConnection, resolve
from sluicemq.kafka_config.timeouts import Backoff, round_trip
from sluicemq.kafka_io.clients import READER_SETTINGS, new_admin, new_consumer
from sluicemq.kafka_io.query_client import QueryClient, Topics

DENIED = (
    KafkaError.TOPIC_AUTHORIZATION_FAILED,
    KafkaError.CLUSTER_AUTHORIZATION_FAILED,
    KafkaError._AUTHENTICATION,
)
"""The errors that no retry cures."""
RANGE_SETTINGS = READER_SETTINGS | {
    "fetch.wait.max.ms": 10,  # an empty fetch reports the end of a partition, and delays the next range
    # A prefetched record takes several hundred bytes however small it is. Larger records are still fetched.
    "fetch.message.max.bytes": 512 << 10,
    "fetch.queue.backoff.ms": 1,
}
_PREPARED = 4  # idle consumers that a takeover begins with; more are made on demand
_LINGER = 15.0  # seconds that a consumer waits for its next range; longer than any pause before a retry


class SharedClients:
    """Those of one cluster. Any thread may use them."""

    def __init__(self, connection: KafkaConnection) -> None:
        self.connection = connection
        self.round_trip = round_trip(connection)
        self._lock = threading.RLock()  # the garbage collector can end an abandoned read in any thread
        self._preparing = threading.Lock()
        self._queries: QueryClient | None = None
        self._admin: AdminClient | None = None
        self._connected_at = time.monotonic()
        self._lookups: dict[str | None, Future[Topics]] = {}
        self._idle: dict[Consumer, float] = {}
        self._is_reaping = False
        self._process = os.getpid()
        _instances.add(self)

    @property
    def queries(self) -> QueryClient:
        """For offsets and metadata, which publishes wait for."""
        with self._lock:
            if self._queries is None:
                self._queries = QueryClient(self.connection)
            return self._queries

    @property
    def admin(self) -> AdminClient:
        """For requests that take longer, because a broker answers those of one connection in order."""
        with self._lock:
            if self._admin is None:
                self._admin = new_admin(self.connection)
            self._admin.poll(0)  # discards queued connection errors
            return self._admin

    def topics(self, only: str | None, seconds: float) -> Topics:
        """The metadata of one topic or of all, in one request; raises `KafkaException`."""
        began_at = time.monotonic()
        found = self.queries.topics(only, seconds)
        self.round_trip.observe(time.monotonic() - began_at)
        return found

    def look_up(self, only: str | None) -> Future[Topics]:
        """`topics` in the background. Callers share a request that is still in flight."""
        with self._lock:
            if (lookup := self._lookups.get(only)) is None:
                lookup = self._lookups[only] = Future()
                threading.Thread(
                    target=self._look_up, args=[only, lookup], name="lookup", daemon=True
                ).start()
        return lookup

    def retry[Result](self, request: Callable[[float], Result], seconds: float) -> Result:
        """Call `request` with its time limit until it succeeds, for `seconds` and the round trips of connecting.

        Raises:
            KafkaException: Kafka does not answer, denies access, or does not know the topic.
        """
        trip = self.round_trip
        backoff = Backoff(longest=1.0)
        began_at = time.monotonic()

        def left() -> float:
            return began_at + trip.limit(seconds, 8) - time.monotonic()

        while True:
            try:
                return request(max(min(trip.request_seconds, left()), 0.1))
            except KafkaException as error:
                if error.args[0].code() in (*DENIED, KafkaError.UNKNOWN_TOPIC_OR_PART):
                    raise
                self.failing_since(began_at)
                if left() <= 0:
                    raise
            time.sleep(backoff.pause())

    def failing_since(self, since: float) -> None:
        """Replace the clients if waiting has not helped since this `time.monotonic`.

        librdkafka ignores metadata with a lower leader epoch than it has seen, as after Kafka was restored.
        """
        with self._lock:
            if time.monotonic() - max(since, self._connected_at) >= self.round_trip.patience():
                self.reconnect()

    def reconnect(self) -> None:
        """Replace the clients. An idle one learns of a lost machine only when a request to it has timed out."""
        with self._lock:
            replaced = [self._queries, self._admin]
            self._queries = None
            self._admin = None
            self._connected_at = time.monotonic()
            idle = self._idle
            self._idle = {}
            self._lookups = {}
        for consumer in idle:
            _later(0, consumer.close)
        # A client must outlive its requests: it cannot be destroyed by its own thread, which completes them.
        _later(2 * self.round_trip.request_seconds, replaced.clear)

    @contextmanager
    def range_consumer(self) -> Iterator[Consumer]:
        """Borrow a consumer with `RANGE_SETTINGS`."""
        with self._lock:
            idle = self._idle.popitem()[0] if self._idle else None
            connected_at = self._connected_at
        consumer = idle if idle is not None else new_consumer(self.connection, RANGE_SETTINGS)
        is_usable = True
        try:
            yield consumer
        except KafkaException as error:
            # After a read that has stalled, its metadata may be stale for good.
            is_usable = error.args[0].code() == KafkaError._INTR
            raise
        finally:
            if is_usable and connected_at == self._connected_at:
                consumer.unassign()
                self._keep(consumer)
            else:
                consumer.close()

    def prepare_range_consumers(self) -> None:
        """Connect a few consumers for reads that are about to begin."""
        with self._preparing:
            for _ in range(_PREPARED - len(self._idle)):
                self._keep(new_consumer(self.connection, RANGE_SETTINGS))

    def _look_up(self, only: str | None, lookup: Future[Topics]) -> None:
        try:
            outcome: Topics | Exception = self.topics(only, self.round_trip.request_seconds)
        except Exception as error:
            outcome = error.with_traceback(None)
        with self._lock:
            if self._lookups.get(only) is lookup:
                del self._lookups[only]
        if isinstance(outcome, Exception):
            lookup.set_exception(outcome)
        else:
            lookup.set_result(outcome)

    def _keep(self, consumer: Consumer) -> None:
        with self._lock:
            self._idle[consumer] = time.monotonic()
            was_reaping = self._is_reaping
            self._is_reaping = True
        if not was_reaping:
            _later(_LINGER / 3, self._reap)

    def _reap(self) -> None:
        with self._lock:
            oldest = time.monotonic() - self.round_trip.limit(_LINGER, 30)
            expired = [consumer for consumer, since in self._idle.items() if since <= oldest]
            self._idle = {consumer: since for consumer, since in self._idle.items() if since > oldest}
            self._is_reaping = bool(self._idle)
            if self._is_reaping:
                _later(_LINGER / 3, self._reap)
        for consumer in expired:
            consumer.close()


def shared_clients(kafka: Kafka) -> SharedClients:
    """This process's clients for a cluster."""
    return _of_process(resolve(kafka), os.getpid())


@lru_cache(maxsize=16)
def _of_process(connection: KafkaConnection, _process: int) -> SharedClients:
    """A forked child lacks the threads of its parent's clients."""
    return SharedClients(connection)


def _later(seconds: float, function: Callable[[], None]) -> None:
    timer = threading.Timer(seconds, function)
    timer.daemon = True
    timer.start()


_instances: WeakSet[SharedClients] = WeakSet()


@atexit.register
def disconnect() -> None:
    """Drop this process's clients. Their threads run Python code, so they must end before the interpreter does."""
    for clients in list(_instances):
        if clients._process == os.getpid():
            clients._queries = clients._admin = None
