"""What all clients share: connections that keep their order, requests with a time limit, and metadata."""

import threading
from functools import cache

from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import BrokerMetadata, ClusterMetadata, PartitionMetadata, TopicMetadata

from tests.simulation.kafka.broker import broker
from tests.simulation.machine.scheduler import Waiters, scheduler

BROKER_ID = 1


def failure(code, **kind):
    return KafkaException(KafkaError(code, **kind))


class Request:
    """`handle` runs in the broker, and gets a function with which to answer. `done` runs in the client."""

    __slots__ = ("done", "handle", "is_abandoned")

    def __init__(self, handle, done):
        self.handle, self.done, self.is_abandoned = handle, done, False


class Connection:
    """Requests arrive in the order in which they were sent, and so do answers."""

    def __init__(self, client, *, is_idempotent=True):
        """Unless `is_idempotent`, a request takes effect again if a reset has lost its answer."""
        self._client, self._link, self._is_idempotent = client, client.link, is_idempotent
        self._request_at = self._answer_at = 0.0

    def send(self, handle, done=lambda _: None, delay=0.0):
        request, self._client.used_at = Request(handle, done), scheduler.now
        delay += broker.latency() + self._client.delay
        self._request_at = max(self._request_at, scheduler.now + delay)
        scheduler.call_at(self._request_at, self._arrive, request, False)
        return request

    def _arrive(self, request, was_lost):
        """A client repeats what a reset has lost, unless it has given up or died meanwhile."""
        link = self._link
        if not link.is_up:
            link.held.append((self._arrive, (request, was_lost or link.is_refusing)))
            return
        has_given_up = request.is_abandoned or self._client.process.is_dead
        if not (was_lost and has_given_up):
            request.handle(lambda result: self._answer(request, result))

    def _answer(self, request, result):
        self._answer_at = max(self._answer_at, scheduler.now + broker.latency() + self._client.delay)
        scheduler.call_at(self._answer_at, self._receive, request, result)

    def _receive(self, request, result):
        link = self._link
        if link.is_up:
            self._client.process.call(request.done, result)
        elif link.is_refusing and not self._is_idempotent:
            link.held.append((self._arrive, (request, True)))
        else:
            link.held.append((self._receive, (request, result)))


class Client:
    def __init__(self, config):
        self.config, self.process = config, scheduler.process
        self.link = broker.links[self.process.name]
        self.delay = 0.0
        """Further seconds for each of its requests and answers."""
        self.is_closed, self.used_at = False, 0.0
        self.label = f"{type(self).__name__} of the thread {threading.current_thread().name}"
        self._connection, self._waiters = Connection(self), Waiters()
        self.link.clients.append(self)

    def list_topics(self, topic=None, timeout=-1):
        if self.link.is_refusing:
            scheduler.sleep(timeout if timeout >= 0 else None)
            raise failure(KafkaError._TRANSPORT)
        if 0 <= timeout <= 0.001:  # A caller that does not wait only makes librdkafka refresh its cache.
            raise failure(KafkaError._TIMED_OUT)
        return self._call(lambda answer: answer(_metadata(topic)), timeout)

    def _call(self, handle, timeout):
        """Send a request, and wait for its answer."""
        answers, waiters = [], Waiters()

        def done(result):
            answers.append(result)
            waiters.notify_all()

        request = self._connection.send(handle, done)
        if not waiters.wait_for(answers.__len__, timeout):
            request.is_abandoned = True
            raise failure(KafkaError._TIMED_OUT, retriable=True)
        return answers[0]


def _metadata(only):
    found = ClusterMetadata()
    found.cluster_id, found.controller_id = "simulated", BROKER_ID
    found.brokers = {BROKER_ID: this_broker()}
    found.topics = {name: _topic_metadata(name) for name in (broker.topics if only is None else [only])}
    return found


def this_broker():
    found = BrokerMetadata()
    found.id, found.host, found.port = BROKER_ID, "kafka", 9092
    return found


def _topic_metadata(name):
    found = TopicMetadata()
    found.topic = name
    if name in broker.topics:
        count = len(broker.topics[name].partitions)
        found.partitions = {number: _partition_metadata(number) for number in range(count)}
    else:
        found.error = KafkaError(KafkaError.UNKNOWN_TOPIC_OR_PART)
    return found


@cache
def _partition_metadata(number):
    found = PartitionMetadata()
    found.id, found.leader, found.replicas, found.isrs = number, BROKER_ID, [BROKER_ID], [BROKER_ID]
    return found
