"""`confluent_kafka.admin.AdminClient`, as far as nodes use it."""

from base64 import b64decode
from concurrent.futures import Future
from functools import partial
from types import SimpleNamespace
from uuid import UUID

from confluent_kafka import IsolationLevel, KafkaError, KafkaException, Node
from confluent_kafka.admin import ConfigEntry, ConfigSource
from kafka.errors import KafkaTimeoutError

from tests.simulation.kafka.broker import broker
from tests.simulation.kafka.client import BROKER_ID, Client, failure, this_broker

_LATEST, _EARLIEST = -1, -2


class AdminClient(Client):
    def poll(self, _timeout):
        return 0

    def list_offsets(self, wanted, isolation_level=IsolationLevel.READ_UNCOMMITTED, request_timeout=None):
        def offset(place):
            partition, at_ms = _partition(place), wanted[place]._value
            is_committed = isolation_level is IsolationLevel.READ_COMMITTED
            if at_ms == _LATEST:
                return SimpleNamespace(offset=partition.visible_end(is_committed))
            is_earliest = at_ms == _EARLIEST
            return SimpleNamespace(
                offset=partition.start if is_earliest else partition.offset_at(at_ms, is_committed)
            )

        return self._request(wanted, offset, request_timeout)

    def create_topics(self, new_topics, request_timeout=None, **_options):
        by_name = {topic.topic: topic for topic in new_topics}

        def create(name):
            if name in broker.topics:
                raise failure(KafkaError.TOPIC_ALREADY_EXISTS)
            broker.create_topic(name, by_name[name].num_partitions, dict(by_name[name].config or {}))

        return self._request(by_name, create, request_timeout)

    def delete_topics(self, names, request_timeout=None, **_options):
        """Unlike librdkafka, it also takes ids, for `PythonAdmin`."""

        def delete(name):
            if isinstance(name, UUID):
                name = next((topic.name for topic in broker.topics.values() if _uuid(topic) == name), None)
            for partition in _topic(name).partitions:
                for fetch in partition.fetches:
                    fetch.expire()
            del broker.topics[name]

        return self._request(names, delete, request_timeout)

    def delete_records(self, places, request_timeout=None, **_options):
        def delete(place):
            partition = _partition(place)
            if place.offset > partition.end:
                raise failure(KafkaError.OFFSET_OUT_OF_RANGE)
            partition.delete_before(partition.end if place.offset == _LATEST else place.offset)
            return SimpleNamespace(low_watermark=partition.start)

        return self._request(places, delete, request_timeout)

    def describe_configs(self, resources, request_timeout=None):
        return self._request(resources, lambda resource: _settings(_topic(resource.name)), request_timeout)

    def describe_topics(self, wanted, request_timeout=None, **_options):
        def describe(name):
            return SimpleNamespace(name=name, topic_id=_topic(name).id, authorized_operations=None)

        return self._request(wanted.topic_names, describe, request_timeout)

    def describe_cluster(self, request_timeout=None):
        cluster = SimpleNamespace(cluster_id="simulated", nodes=[Node(BROKER_ID, "kafka", 9092)])
        return self._request(["cluster"], lambda _: cluster, request_timeout)["cluster"]

    def list_groups(self, group, timeout=-1):
        return self._call(lambda answer: answer(_describe_group(group)), timeout)

    def describe_consumer_groups(self, names, request_timeout=None):
        def describe(name):
            return SimpleNamespace(group_id=name, members=list(broker.groups[name].members.values()))

        return self._request(names, describe, request_timeout)

    def _request(self, subjects, act, timeout):
        """A future for each subject, with what `act` returns or raises for it in the broker."""
        futures = {subject: Future() for subject in subjects}

        def answered(outcomes):
            for future, outcome in zip(futures.values(), outcomes, strict=True):
                if not future.done():
                    is_error = isinstance(outcome, KafkaException)
                    (future.set_exception if is_error else future.set_result)(outcome)

        def time_out():
            request.is_abandoned = True
            if not all(future.done() for future in futures.values()):
                answered([failure(KafkaError._TIMED_OUT)] * len(futures))

        request = self._connection.send(
            lambda answer: answer(list(map(partial(_outcome, act), futures))), answered
        )
        self.process.call_later(timeout or self.config.get("socket.timeout.ms", 60_000) / 1_000, time_out)
        return futures


class PythonAdmin:
    """kafka-python's admin client, as far as nodes use it."""

    def __init__(self, _kafka, seconds):
        self._client, self._seconds = AdminClient({}), seconds

    def delete_topics(self, ids, **_options):
        answers = self._client.delete_topics(ids, request_timeout=self._seconds)
        return {"topics": [{"name": None, "error_code": _error_code(answer)} for answer in answers.values()]}

    def close(self):
        self._client.is_closed = True


def _error_code(answer):
    if (error := answer.exception()) is None:
        return 0
    if error.args[0].code() == KafkaError._TIMED_OUT:
        raise KafkaTimeoutError
    return KafkaError.UNKNOWN_TOPIC_ID


def _uuid(topic):
    return UUID(bytes=b64decode(f"{topic.id}=="))


def _outcome(act, subject):
    try:
        return act(subject)
    except KafkaException as error:
        return error


def _topic(name):
    if name not in broker.topics:
        raise failure(KafkaError.UNKNOWN_TOPIC_OR_PART)
    return broker.topics[name]


def _partition(place):
    if (partition := broker.partition(place.topic, place.partition)) is None:
        raise failure(KafkaError.UNKNOWN_TOPIC_OR_PART)
    return partition


def _settings(topic):
    sources = {True: ConfigSource.DYNAMIC_TOPIC_CONFIG.value, False: ConfigSource.DEFAULT_CONFIG.value}
    return {
        name: ConfigEntry(name, value, sources[name in topic.overrides])
        for name, value in topic.settings.items()
    }


def _describe_group(name):
    if (group := broker.groups.get(name)) is None or not group.generation:
        return []
    members = [SimpleNamespace(id=member.id, client_id=member.client_id) for member in group.members.values()]
    state = "PreparingRebalance" if group.is_rebalancing else "Stable" if members else "Empty"
    return [SimpleNamespace(id=name, error=None, broker=this_broker(), state=state, members=members)]
