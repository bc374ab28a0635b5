"""Makes the router stop writing to a downlink or a shared-subscription topic before it is deleted.

One such write would pause all deliveries.
"""

import logging
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress

from admin.cluster.states import StateReader, StateView
from sluicemq.contracts import typed_json
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.router_record import REMOVALS, Removal
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.kafka_io import Kafka, KafkaException
from sluicemq.kafka_io.preflight import denied_topics
from sluicemq.kafka_io.writing import Writer

WAIT_SECONDS = 120
"""The router needs a rollover, which loads its whole table."""
_DELETION_SECONDS = 60
_METADATA_SECONDS = 2  # until every broker knows of the deletion
_POLL_SECONDS = 0.1

_log = logging.getLogger(__name__)


@contextmanager
def paused_target(writer: Writer, topics: KafkaTopics, view: StateView, target: str) -> Iterator[None]:
    """Run a block while the router skips a Kafka topic. Unless the block deletes that, it loses nothing.

    Raises:
        KafkaException: The request to the router was not written.
    """

    def pause(seconds: int) -> None:
        removal = Removal(epoch_ms() + 1_000 * seconds)
        writer.write(topics.router, target.encode(), typed_json.dump(removal), partition=REMOVALS)

    pause(WAIT_SECONDS + _DELETION_SECONDS)
    try:
        if not _await_router(view, target):
            _log.warning("The router still writes to %s, so deliveries can pause for 10 s or more", target)
        yield
    finally:
        with suppress(KafkaException):  # the first request ends by itself
            pause(_METADATA_SECONDS)


@contextmanager
def paused_if_allowed(kafka: Kafka, topics: KafkaTopics, target: str) -> Iterator[None]:
    """`paused_target` for a caller without a view of the cluster, whose principal may only manage topics."""
    if denied := denied_topics(kafka, read=[topics.states], write=[topics.router]):
        _log.warning(
            "Deliveries can pause for 10 s or more, because this user lacks %s", " and ".join(denied)
        )
        yield
        return
    with closing(StateReader(kafka, topics.states)) as states:
        states.wait()
        with paused_target(Writer(kafka), topics, states.view, target):
            yield


def _await_router(view: StateView, target: str) -> bool:
    """Wait until no router writes there; False if one is stuck."""
    deadline = time.monotonic() + WAIT_SECONDS
    while (router := view.active_router()) and target not in router[0].paused_downlinks:
        if time.monotonic() >= deadline:
            return False
        time.sleep(_POLL_SECONDS)
    return True
