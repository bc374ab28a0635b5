"""Compares a cluster's version with this release's, before a component or a command uses the cluster (I33).

An edge cannot read the number, and learns it when it joins (`sluicemq.contracts.link.leases`).
"""

import logging
import threading
from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress

from confluent_kafka import KafkaException

from sluicemq.contracts.cluster_version import UNNUMBERED, VERSION, mismatch
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_config.errors import KafkaAccessError, KafkaNotReadyError, OtherVersionError
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.preflight import check_access
from sluicemq.kafka_io.settings_log import SettingsLog
from sluicemq.telemetry.background import crash

_RETRY_SECONDS = 2.0

_log = logging.getLogger(__name__)


def require_version(log: SettingsLog) -> None:
    """Raise `OtherVersionError` unless a log that has just been read has this release's version."""
    if log.version != VERSION:
        raise OtherVersionError(mismatch(log.version))


def check_version(kafka: Kafka, topics: KafkaTopics) -> SettingsLog | None:
    """Compare the versions, and return what the cluster has recorded. None if it has not been created yet.

    Raises:
        OtherVersionError: They differ.
        KafkaAccessError, KafkaNotReadyError: The version cannot be read.
    """
    # List first: a new cluster's number is written after `states` is created, and before the other topics are.
    try:
        existing = Offsets(kafka).topics().keys() & {topic.name for topic in topics.shared()}
    except KafkaException as error:
        raise KafkaNotReadyError(f"Kafka at {kafka} does not answer: {error.args[0].str()}") from None
    if topics.states not in existing:
        return None
    log = SettingsLog(kafka, topics).read()
    if log.version == UNNUMBERED and existing == {topics.states}:
        return None
    require_version(log)
    return log


def check_cluster(
    kafka: Kafka, topics: KafkaTopics, *, read: Collection[str] = (), write: Collection[str] = ()
) -> None:
    """`check_access`, then `check_version`. An unreachable Kafka is no error: whoever waits for it compares again."""
    if check_access(kafka, read=read, write=write):
        with suppress(KafkaNotReadyError):
            check_version(kafka, topics)


@contextmanager
def exiting_on_other_version(process: str, kafka: Kafka, topics: KafkaTopics) -> Iterator[None]:
    """For a component that also works without Kafka: a thread compares the versions as soon as Kafka answers."""
    stopping = threading.Event()

    def compare() -> None:
        while not stopping.is_set():
            try:
                if check_version(kafka, topics) is not None:
                    return
            except OtherVersionError as error:
                crash(process, error.with_traceback(None))
            except KafkaAccessError as error:
                _log.warning("The cluster's version is unknown. %s", error)
                return
            except KafkaNotReadyError as error:
                _log.debug("%s", error)  # the health checks report an outage
            stopping.wait(_RETRY_SECONDS)

    threading.Thread(target=compare, name="version-check", daemon=True).start()
    try:
        yield
    finally:
        stopping.set()
