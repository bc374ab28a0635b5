"""Keeps a node that was cut off from Kafka out of a group until all its connections have recovered.

Each connection finds the network again at its own next attempt. The first would bring the node partitions that other
members serve well, and that it could neither read nor write until the last.
"""

import logging
import threading
import time
from contextlib import closing

from sluicemq.kafka_io.groups.members import GroupDescriber
from sluicemq.kafka_io.groups.role import GroupSpec

log = logging.getLogger(__name__)

_RECOVERY_REQUESTS = 3  # request timeouts; by then, every connection attempt from before has been repeated
_POLL = 0.5  # seconds


def await_recovery(spec: GroupSpec, stopping: threading.Event) -> None:
    """Wait until the node may join again: briefly if the group has not moved on without it, as after an outage."""
    with closing(GroupDescriber(spec.kafka, spec.group, spec.topic)) as describer:
        _await_recovery(spec, stopping, describer)


def _await_recovery(spec: GroupSpec, stopping: threading.Event, describer: GroupDescriber) -> None:
    seconds = _RECOVERY_REQUESTS * describer.round_trip.request_seconds
    cut_off_at = time.monotonic()
    while not stopping.wait(_POLL):
        if spec.is_cut_off():
            cut_off_at = time.monotonic()
        elif time.monotonic() - cut_off_at > seconds or _is_needed(spec, describer):
            log.info("%s: joining the group %s again", spec.name, spec.group)
            return


def _is_needed(spec: GroupSpec, describer: GroupDescriber) -> bool:
    members = describer.describe()
    return members is not None and (not members.client_ids or spec.client_id in members.client_ids)
