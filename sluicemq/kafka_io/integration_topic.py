"""A Kafka topic that an integration reads or writes, on any cluster. It is never created here."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace

from confluent_kafka import KafkaError, KafkaException

from sluicemq.formats.message_topics import LARGEST_RECORD_BYTES
from sluicemq.kafka_config.connection import KafkaConnection
from sluicemq.kafka_config.errors import KafkaAccessError, KafkaConfigError, KafkaNotReadyError
from sluicemq.kafka_config.sink import DEFAULT_RECORD_BYTES
from sluicemq.kafka_io.admin.acls import missing_topic_acls
from sluicemq.kafka_io.metadata import Metadata
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.preflight import check_access
from sluicemq.kafka_io.record_limits import record_limits
from sluicemq.kafka_io.shared_clients import shared_clients

_SECONDS = 5.0  # short, because a time-out only changes the reported state


@dataclass(frozen=True)
class IntegrationTopic:
    """Methods block, and raise a `KafkaIOError` that names the cause."""

    kafka: KafkaConnection
    name: str

    def __str__(self) -> str:
        return f"{self.name} at {self.kafka}"

    def starts(self) -> dict[int, int]:
        """By partition, the first offset that retention has left."""
        with self._asking() as offsets:
            return offsets.starts(self.name)

    def ends(self) -> dict[int, int]:
        """By partition, the end of the committed records. Every leader must answer."""
        with self._asking() as offsets:
            return offsets.ends(self.name)

    def at_time(self, at_ms: int) -> dict[int, int]:
        """By partition, the first offset since then."""
        with self._asking() as offsets:
            return offsets.at_time(self.name, at_ms)

    def id(self) -> str:
        """Differs for a recreated topic, and on another cluster."""
        with self._asking():
            return Metadata(self.kafka).topic_id(self.name)

    def record_limit(self) -> int:
        """The size of the largest record to write; Kafka's default if the settings may not be read."""
        limit = record_limits(self.kafka, [self.name]).get(self.name, DEFAULT_RECORD_BYTES)
        return min(limit, LARGEST_RECORD_BYTES)

    def check(self, *, is_written: bool) -> None:
        """Verify that it is available, and may be written or read."""
        self.ends()
        read, write = ([], [self.name]) if is_written else ([self.name], [])
        if missing := next(missing_topic_acls(shared_clients(self.kafka).admin, read, write), None):
            raise KafkaAccessError(f"Kafka at {self.kafka} denied access: grant {missing}.")

    def check_not_internal(self, own: KafkaConnection, prefix: str) -> None:
        """Verify that it is none of the broker's own topics, under whatever address."""
        if self.name.startswith(f"{prefix}."):
            with self._asking():
                if self.kafka == own or Metadata(self.kafka).cluster_id() == Metadata(own).cluster_id():
                    raise KafkaConfigError(
                        f"The Kafka topics {prefix}.* are SluiceMQ's own: choose another than {self.name}."
                    )

    @contextmanager
    def _asking(self) -> Iterator[Offsets]:
        try:
            yield Offsets(self.kafka, timeout=_SECONDS)
        except KafkaException as error:
            code = error.args[0].code()
            if code == KafkaError.UNKNOWN_TOPIC_OR_PART:
                problem = f"has no topic {self.name}: create it"
            elif code == KafkaError.TOPIC_AUTHORIZATION_FAILED:
                problem = f"denied access to the topic {self.name}: check its ACLs"
            elif check_access(replace(self.kafka, ignored=())):  # raises for a failed handshake or login
                problem = f"does not serve every partition of {self.name}: {error.args[0].str()}"
            else:
                problem = f"does not answer: check that it runs, and accepts {self.kafka.protocol}"
            raise KafkaNotReadyError(f"Kafka at {self.kafka} {problem}.") from None
