"""Waits until the acknowledged messages have left the uplinks, `tbmq.msg.all` and `tbmq.msg.hooked`.

A backup saves none of these.
"""

import time
from contextlib import closing, suppress

from admin.backup.folder import Notify
from admin.backup.logs import Logs
from admin.cluster.uplinks import unforwarded_records
from admin.errors import AdminError
from sluicemq.contracts import hooked_record, probe_record, typed_json
from sluicemq.contracts.consumer_groups import intake_group
from sluicemq.contracts.router_record import POSITIONS, PositionRecord
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_io.drain_barrier import DrainBarrier
from sluicemq.kafka_io.edge_records import read_edges
from sluicemq.kafka_io.records import record_headers

_POLL_SECONDS = 0.5
_FIRST_ATTEMPT_SECONDS = 10.0
"""Markers are sent again, because a new generation skips earlier ones. Each attempt waits twice as long."""


def await_uplinks(logs: Logs, seconds: float) -> set[str]:
    """Wait until the edges' messages so far are forwarded. Returns the edges whose messages are not."""
    kafka = logs.kafka
    topics = logs.topics
    deadline = time.monotonic() + seconds
    uplinks = [(name, 0) for name in logs.existing if name.startswith(topics.uplink_prefix)]
    ends = logs.offsets.ends_of(uplinks) if uplinks else {}
    waiting = {name.removeprefix(topics.uplink_prefix): end for (name, _), end in ends.items()}
    while waiting:
        edges = read_edges(kafka, topics)
        waiting = {
            node: end
            for node, end in waiting.items()
            if (node not in edges or edges[node].state.next_offset < end)
            and unforwarded_records(kafka, topics, node, edges.get(node))
        }
        if not waiting or time.monotonic() >= deadline:
            break
        time.sleep(_POLL_SECONDS)
    return set(waiting)


def await_router(logs: Logs, seconds: float, notify: Notify) -> None:
    """Wait until the messages so far are in every topic that holds queues.

    Raises:
        AdminError: They are not within `seconds`.
    """
    has_node = any(name.startswith(logs.topics.downlink_prefix) for name in logs.existing)
    if not has_node and router_position(logs) is None:  # the cluster has never run
        return
    notify("Waiting for the router")
    deadline = time.monotonic() + seconds
    attempt_seconds = _FIRST_ATTEMPT_SECONDS
    with closing(DrainBarrier(logs.kafka, logs.topics, lambda: time.monotonic() > deadline)) as barrier:
        while True:
            if not (held := _held_back(logs)):
                if barrier.are_queues_routed(attempt_seconds):
                    return
                attempt_seconds *= 2
            if time.monotonic() > deadline:
                raise _not_routed(held, seconds)
            time.sleep(_POLL_SECONDS)


def await_hooked(logs: Logs, seconds: float) -> bool:
    """Wait until coordinators have published or retained what the hooks have handed back so far; whether they have."""
    deadline = time.monotonic() + seconds
    ends = logs.ends(logs.topics.hooked)
    while _has_untaken_hooked(logs, ends):
        if time.monotonic() >= deadline:
            return False
        time.sleep(_POLL_SECONDS)
    return True


def _has_untaken_hooked(logs: Logs, ends: dict[int, int]) -> bool:
    """The router's markers do not count: without a coordinator, nobody takes those that the backup has caused."""
    committed = logs.committed(intake_group(logs.topics.prefix), logs.topics.inbox)
    for partition, end in ends.items():
        _, metadata = committed.get(partition, (0, ""))
        untaken = logs.ranges.records(
            logs.topics.hooked, partition, hooked_record.taken_before(metadata), end
        )
        routed = (record for record in untaken if record.key() != hooked_record.PAUSE_KEY)
        if any(not probe_record.is_answer(record_headers(record)) for record in routed):
            return True
    return False


def _held_back(logs: Logs) -> list[str]:
    """The topics with queues whose backlog is still in `tbmq.msg.all`."""
    names = [*position.paused, *position.resumed] if (position := router_position(logs)) else []
    return sorted(name for name in names if not name.startswith(logs.topics.downlink_prefix))


def router_position(logs: Logs) -> PositionRecord | None:
    """The one that is stored; None if there is no valid one."""
    end = logs.ends(logs.topics.router).get(POSITIONS, 0)
    record = logs.ranges.first(logs.topics.router, POSITIONS, max(end - 1, 0), end)
    with suppress(RecordError):  # the markers decide
        if record is not None and (value := record.value()) is not None:
            return typed_json.load(PositionRecord, value, "the position")
    return None


def _not_routed(held: list[str], seconds: float) -> AdminError:
    problem = f"has not caught up within {seconds:g} s"
    remedy = "start it"
    if held:
        others = f" and {len(held) - 1} more" if held[1:] else ""
        problem = f"holds back the messages for {held[0]}{others}"
        remedy = "bring Kafka's replicas back in sync"
    return AdminError(
        f"The router {problem}, so queues may lack acknowledged messages:"
        f" {remedy}, raise --router-timeout, or set that to 0 to save them as they are."
    )
