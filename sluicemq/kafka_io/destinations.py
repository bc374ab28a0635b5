"""Tracks which per-node and per-client topics are writable, so that transactions can avoid the others (I11)."""

import logging
import time
from collections.abc import Iterable
from typing import NamedTuple

from confluent_kafka import KafkaException

from sluicemq.contracts.kafka_topics import KafkaTopic
from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_config.errors import KafkaIOError, KafkaNotReadyError
from sluicemq.kafka_io.shared_clients import shared_clients
from sluicemq.kafka_io.topic_cache import MISSING, TopicCache, problem_of
from sluicemq.kafka_io.topics import create_topics

log = logging.getLogger(__name__)

_TRUSTED = 30.0  # seconds for which a lookup counts while the listing lacks the topic
_REMEMBERED = 600.0  # seconds without a lookup after which a topic's last result is forgotten
_LOOKUP = 1.0  # seconds; the caller's batch waits for it
_LEADERLESS_LOOKUP = 5.0  # the same if the listing has no leader: a write there would wait far longer
_ELECTION = 1.0  # seconds that a topic may be without a leader before it counts as unavailable
_CREATE = 5.0  # seconds for creating a topic


class DestinationLostError(KafkaNotReadyError):
    """A topic became unavailable during a write to it. A new attempt can avoid it."""


class _Checked(NamedTuple):
    at: float
    is_available: bool


class Destinations:
    """Any thread may call it; concurrent callers at worst repeat a lookup."""

    def __init__(self, kafka: Kafka, cache: TopicCache) -> None:
        self._kafka = kafka
        self._cache = cache
        self._clients = shared_clients(kafka)
        self._checked: dict[str, _Checked] = {}
        """The topics that the listing does not show as usable."""
        self._create_at = 0.0

    def unavailable(self, topics: Iterable[KafkaTopic]) -> set[str]:
        """The names of those that have no leader, or are missing and cannot be recreated.

        It waits for Kafka only if the listing has a problem with one that has not been checked since. The failover of
        a replicated topic does not count: its metadata names a leader throughout.
        """
        doubtful = {}
        for topic in topics:
            if self._cache.problem(topic.name) is None:
                self._checked.pop(topic.name, None)
            else:
                doubtful[topic.name] = topic
        if not doubtful:
            return set()
        now = time.monotonic()
        known = self._checked.copy()
        for name in [name for name, answer in known.items() if now - answer.at > _REMEMBERED]:
            del known[name]
            self._checked.pop(name, None)
        unavailable = {name for name in doubtful if name in known and not known[name].is_available}
        if due := {name for name in doubtful if name not in known or now - known[name].at >= _TRUSTED}:
            try:
                unavailable = (unavailable - due) | self._check([doubtful[name] for name in sorted(due)])
            except KafkaException as error:  # says nothing about any one topic, so each keeps its last result
                log.debug("Cannot look up destination topics: %s", error)
            self._checked.update({name: _Checked(now, name not in unavailable) for name in due})
        return unavailable

    def _check(self, topics: list[KafkaTopic]) -> set[str]:
        """The unavailable ones. The listing may only be older than a topic or an election."""
        if problems := self._problems(topics):
            time.sleep(_ELECTION)
            problems = self._problems([topic for topic in topics if topic.name in problems])
        for name, problem in problems.items():
            log.warning("Kafka topic %s is unavailable; serving the others: %s", name, problem)
        return set(problems)

    def _problems(self, topics: list[KafkaTopic]) -> dict[str, str]:
        only = topics[0].name if len(topics) == 1 else None
        seconds = _LEADERLESS_LOOKUP if any(topic.name in self._cache.names for topic in topics) else _LOOKUP
        found = self._clients.topics(only, self._clients.round_trip.limit(seconds))
        errors = {
            topic.name: problem_of(found[topic.name]) if topic.name in found else MISSING for topic in topics
        }
        missing = [
            topic for topic in topics if (error := errors[topic.name]) and error.code() == MISSING.code()
        ]
        if missing and time.monotonic() >= self._create_at:
            try:
                create_topics(self._kafka, missing, seconds=_CREATE)
                errors |= dict.fromkeys(topic.name for topic in missing)
            except KafkaIOError as failure:
                log.warning("Cannot recreate Kafka topic %s: %s", missing[0].name, failure)
                self._create_at = time.monotonic() + _TRUSTED
        return {name: error.str() for name, error in errors.items() if error is not None}
