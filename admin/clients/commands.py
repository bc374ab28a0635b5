"""Commands to session owners, sent through the session request log and answered on a reply topic."""

import threading
import uuid
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from functools import partial

from admin.clients.asking import ask
from admin.clients.errors import ClusterTimeoutError, NotReadyError
from sluicemq.contracts import command_answer, session_event
from sluicemq.contracts.command_answer import CommandAnswer
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.session_event import HAND_OVER, CommandGiven, Subscription
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.kafka_io import Kafka, KafkaException
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.topics import create_topics
from sluicemq.kafka_io.writing import Record, Writer

TIMEOUT_SECONDS = 15.0
"""A gateway needs about ten seconds to take over another's sessions."""
ROUND_TRIPS = 16
"""Kafka requests in series until a command has taken effect: up to three transactions, and their readers."""


class Commands:
    """Sends commands through Kafka. Thread-safe."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics, writer: Writer) -> None:
        self._kafka = kafka
        self._topics = topics
        self._writer = writer
        self._lock = threading.Lock()
        self._has_topic = False

    def send(
        self,
        client_id: str,
        action: str,
        subscriptions: Sequence[Subscription] = (),
        filters: Sequence[str] = (),
    ) -> CommandAnswer:
        """Send a command for a client's session and block until it is answered.

        Raises:
            NotReadyError: Kafka is unavailable.
            ClusterTimeoutError: The command was written but not answered in time; it may still take effect.
        """
        given = CommandGiven(uuid.uuid4().hex, action, tuple(subscriptions), tuple(filters))
        request = self._request(client_id, given)
        seconds = partial(round_trip(self._kafka).limit, TIMEOUT_SECONDS, ROUND_TRIPS)
        answers = ask(
            self._kafka, self._writer, request, self._topics.command_answers, given.command, seconds
        )
        with self._sending(), closing(answers):
            for answer in answers:
                with suppress(RecordError):  # malformed, or from a newer version
                    return command_answer.decode(answer.key(), answer.value())
        raise ClusterTimeoutError(
            f"no gateway has answered within {seconds():.0f} s, and the command may still take effect: "
            "check that a coordinator or combined gateway is running, and that the client's node reaches Kafka"
        )

    def hand_over(self, holders: Mapping[str, str], successor: str) -> None:
        """Write a `HAND_OVER` for each client id and its session's credentials, without awaiting the answers.

        Raises:
            NotReadyError: Kafka is unavailable.
        """
        requests = [
            self._request(client_id, CommandGiven(uuid.uuid4().hex, HAND_OVER, (), (), holder, successor))
            for client_id, holder in holders.items()
        ]
        with self._sending():
            self._writer.write_all(requests)

    def newest_publishes(self) -> tuple[int, ...]:
        """Return the last offset of each partition of `tbmq.msg.all`.

        Raises:
            NotReadyError: Kafka is unavailable.
        """
        try:
            offsets = Offsets(self._kafka)
            ends = offsets.ends(self._topics.publishes)
        except KafkaException as error:
            raise NotReadyError(f"Kafka at {self._kafka} is unavailable: {error}") from error
        return tuple(ends[partition] - 1 for partition in sorted(ends))

    def _request(self, client_id: str, given: CommandGiven) -> Record:
        return Record(self._topics.session_requests, client_id.encode(), session_event.encode(given))

    @contextmanager
    def _sending(self) -> Iterator[None]:
        try:
            self._ensure_topic()
            yield
        except (KafkaException, KafkaNotReadyError) as error:
            raise NotReadyError(f"cannot send the command through Kafka at {self._kafka}: {error}") from error

    def _ensure_topic(self) -> None:
        with self._lock:
            if not self._has_topic:
                create_topics(self._kafka, [self._topics.of_commands()])
                self._has_topic = True
