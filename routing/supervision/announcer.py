"""Keeps the cluster informed of the active router's transformations (ADR 64)."""

from routing.supervision.hooks_file import HooksFile
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io import Kafka, KafkaException
from sluicemq.kafka_io.topics import TopicRejectedError
from sluicemq.kafka_io.transformations import announce_transformations, create_hooked_topic
from sluicemq.routes.errors import RouteTableError


class Announcer:
    """For the supervisor's thread. Methods raise `RouteTableError` while Kafka does not answer."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics, hooks: HooksFile | None) -> None:
        self._kafka = kafka
        self._topics = topics
        self._hooks = hooks
        self._announced: str | None = None

    def prepare(self) -> None:
        """With a hooks file, create `tbmq.msg.hooked`. Raises `TopicRejectedError` if Kafka does not allow it."""
        if self._hooks is None:
            return
        try:
            create_hooked_topic(self._kafka, self._topics)
        except TopicRejectedError:
            raise
        except KafkaNotReadyError as error:
            raise RouteTableError(str(error)) from None

    def announce(self) -> None:
        """Announce the present transformations, or that there are none, unless this router has done so."""
        digest = self._hooks.configuration.digest if self._hooks else ""
        if digest == self._announced:
            return
        try:
            announce_transformations(self._kafka, self._topics, digest)
        except KafkaException as error:
            raise RouteTableError(
                f"cannot announce the transformations in {self._topics.retained}: {error.args[0].str()};"
                " check that topic, and that this user may write to it"
            ) from None
        self._announced = digest

    def forget(self) -> None:
        """Another router is active, and may announce others."""
        self._announced = None
