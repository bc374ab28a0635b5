"""Makes the router stop writing to a downlink before it is deleted. One such write would pause all deliveries."""

from __future__ import annotations

import logging
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from admin.clients.writing import Writer
from admin.cluster.states import StateView
from contracts import typed_json
from contracts.kafka_topics import KafkaTopics
from contracts.router_record import REMOVALS, Removal
from contracts.wall_clock import epoch_ms
from kafkaio import KafkaException

WAIT_SECONDS = 120
"""The router needs a rollover, which loads its whole table."""
_DELETION_SECONDS = 60
_METADATA_SECONDS = 2  # until every broker knows of the deletion
_POLL_SECONDS = 0.1

_log = logging.getLogger(__name__)


@contextmanager
def paused_downlink(writer: Writer, topics: KafkaTopics, view: StateView, node: str) -> Iterator[None]:
    """Run a block while the router skips a node's downlink. Unless the block deletes that, it loses nothing.

    Raises:
        KafkaException: The request to the router was not written.
    """
    downlink = topics.downlink(node)

    def pause(seconds: int) -> None:
        removal = Removal(epoch_ms() + 1_000 * seconds)
        writer.write(topics.router, downlink.encode(), typed_json.dump(removal), partition=REMOVALS)

    pause(WAIT_SECONDS + _DELETION_SECONDS)
    try:
        if not _await_router(view, downlink):
            _log.warning("The router still writes to %s, so deliveries can pause for 10 s or more", downlink)
        yield
    finally:
        with suppress(KafkaException):  # the first request ends by itself
            pause(_METADATA_SECONDS)


def _await_router(view: StateView, downlink: str) -> bool:
    """Wait until no router writes there; False if one is stuck or of an earlier release."""
    deadline = time.monotonic() + WAIT_SECONDS
    while (router := view.active_router()) and downlink not in (router[0].paused_downlinks or ()):
        if router[0].paused_downlinks is None or time.monotonic() >= deadline:
            return False
        time.sleep(_POLL_SECONDS)
    return True
