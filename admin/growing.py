"""Adds partitions to `tbmq.msg.all` or changes its ordering rules, during a pause of the coordinators.

Offsets are stored by partition, so new partitions need no migration. But many MQTT topics move to another partition,
and nothing orders two partitions. A topic's new messages could overtake its old ones in any reader that is behind.
So nobody may write, and every reader that promises an order must have passed the old messages.
"""

import sqlite3
import time
from collections.abc import Callable, Iterator
from contextlib import closing, suppress

from admin.errors import AdminError, KafkaUnavailableError
from sluicemq.contracts.consumer_groups import sessions_group
from sluicemq.formats.errors import RecordError
from sluicemq.formats.message_table import PROBE_KEY
lazy from admin.backup.barriers import router_position
lazy from admin.backup.groups import ApplicationGroups
lazy from admin.backup.logs import Logs
lazy from admin.cluster.integrations import current_worker
lazy from admin.cluster.states import ALIVE, StateReader
lazy from sluicemq.contracts import delayed_record
lazy from sluicemq.contracts.hooked_record import PAUSE_KEY
lazy from sluicemq.contracts.ordering import OrderingRules, TopicPartitioner
lazy from sluicemq.kafka_io.settings_log import SettingsLog
lazy from sluicemq.kafka_io.topics import partition_count
lazy from sluicemq.kafka_io.writing import Record, Writer

SECONDS_TO_CATCH_UP = 90.0
"""A router that still runs stores its position once a minute."""
_POLL_SECONDS = 1.0
_BACKLOG_SECONDS = 3.0  # an integration's report can have a backlog of this age
_ACCEPT = "or accept with --allow-reordering that newer messages overtake these"


def grow(
    logs: Logs,
    partitions: int | None,
    rules: OrderingRules | None,
    notify: Callable[[str], None],
    seconds: float = SECONDS_TO_CATCH_UP,
    *,
    allows_reordering: bool = False,
) -> bool:
    """Give `tbmq.msg.all` these partitions and rules, also below mount points. False if it has them already.

    Args:
        logs: The cluster.
        partitions: The new count; None for the present one.
        rules: Likewise.
        notify: Gets what it waits for.
        seconds: How long the readers may take to catch up.
        allows_reordering: Whether groups of APPLICATIONs, Kafka integrations and delayed messages may be overtaken.

    Raises:
        AdminError: A precondition is unmet, and nothing was changed. The message names the missing step.
    """
    topic = logs.topics.publishes
    if topic not in logs.existing:
        raise AdminError(
            f"Kafka has no topic {topic}: check --topic-prefix, or run `sluicemq topics create`."
        )
    count = partition_count(logs.kafka, topic)
    partitions = partitions or count
    if partitions < count:
        raise AdminError(
            f"{topic} has {count} partitions, and Kafka cannot remove any: give at least {count}, or restore a"
            " backup into a new cluster."
        )
    settings = SettingsLog(logs.kafka, logs.topics).read()
    rules = rules or OrderingRules(settings.rules.patterns)
    has_new_rules = rules != settings.rules
    is_changing = has_new_rules or partitions > count
    if is_changing:
        await_preconditions(logs, notify, seconds, allows_reordering=allows_reordering)
        _mark_pause(logs)
    if has_new_rules:
        if not allows_reordering:
            _require_same_schedulers(logs, settings.rules, rules)
        settings.replace_rules(rules)
    logs.inspector.add_partitions(topic, partitions)
    return is_changing


def await_preconditions(
    logs: Logs, notify: Callable[[str], None], seconds: float, *, allows_reordering: bool = False
) -> None:
    """The checks of `grow` alone."""
    began_at = time.monotonic()
    waits_for = None
    with closing(StateReader(logs.kafka, logs.topics.states)) as states:
        if not states.wait():
            raise KafkaUnavailableError(f"Kafka has not delivered {logs.topics.states} in time: try again.")
        while True:
            _require_no_coordinator(logs)
            waited = time.monotonic() - began_at
            obstacle = _router_obstacle(logs)
            if obstacle is None and not allows_reordering:
                _require_groups_caught_up(logs)
                obstacle = next(_integration_obstacles(states, waited), None)
            if obstacle is None:
                _require_no_coordinator(logs)  # one may have started during these reads
                return
            problem, remedy = obstacle
            if waited >= seconds:
                raise AdminError(f"{problem}: {remedy}.")
            if problem != waits_for:
                notify(f"{problem}; waiting for up to {seconds - waited:.0f} s …")
                waits_for = problem
            time.sleep(_POLL_SECONDS)


def _mark_pause(logs: Logs) -> None:
    """Only coordinators can publish what hooks have handed back. They finish that before anything newer."""
    topic = logs.topics.hooked
    ends = logs.ends(topic)
    value = ",".join(str(ends[partition]) for partition in sorted(ends)).encode()
    with closing(Writer(logs.kafka)) as writer:
        writer.write_all(Record(topic, PAUSE_KEY, value, partition=partition) for partition in ends)


def _require_no_coordinator(logs: Logs) -> None:
    groups = logs.inspector.groups([sessions_group(logs.topics.prefix)])
    if nodes := sorted({member.partition(":")[0] for group in groups for member in group.members}):
        raise AdminError(
            f"These coordinators or combined gateways are still running: {', '.join(nodes)}."
            " Stop them first; edges can stay. One that was killed counts for some more seconds."
        )


def _router_obstacle(logs: Logs) -> tuple[str, str] | None:
    """What the router has not done yet, and the remedy."""
    position = router_position(logs)
    if position is not None and (held := sorted({*position.paused, *position.resumed})):
        others = f" and {len(held) - 1} more" if held[1:] else ""
        return (
            f"The router holds back the messages for {held[0]}{others}",
            "bring Kafka's replicas back in sync, and let the router deliver them",
        )
    routed = position.offsets if position and position.offsets else {}
    topic = logs.topics.publishes
    for partition, end in logs.ends(topic).items():
        start = routed.get(str(partition), 0)
        with closing(logs.ranges.records(topic, partition, start, end)) as records:
            if any(record.key() != PROBE_KEY.encode() for record in records):
                return (
                    f"The router's stored position is behind the last message of {topic}",
                    "start the router if it is not running, and then stop it with SIGTERM, which stores the position",
                )
    return None


def _require_groups_caught_up(logs: Logs) -> None:
    """Only a coordinator can deliver their messages, so waiting would not help."""
    with closing(sqlite3.connect(":memory:")) as scratch:
        group = next(ApplicationGroups(logs, scratch).with_unordered_backlog(), None)
    if group is not None:
        raise AdminError(
            f"The group {group!r} of APPLICATIONs has undelivered messages: start a coordinator and let a"
            f" member read them, {_ACCEPT}."
        )


def _require_same_schedulers(logs: Logs, old: OrderingRules, new: OrderingRules) -> None:
    """The rules also choose the partition of `tbmq.msg.delayed`, and nothing orders two schedulers."""
    count = partition_count(logs.kafka, logs.topics.delayed)
    before, after = TopicPartitioner(old, count), TopicPartitioner(new, count)
    for message in logs.delayed():
        with suppress(RecordError):  # as the scheduler does
            topic, _ = delayed_record.decode_key(message.key)
            if before.partition(topic) != after.partition(topic):
                raise AdminError(
                    f"Delayed messages wait for {topic.decode(errors='replace')!r}, whose ordering key would change:"
                    f" let a coordinator publish them, cancel them, {_ACCEPT} if they are due together."
                )


def _integration_obstacles(states: StateReader, waited: float) -> Iterator[tuple[str, str]]:
    """Only a report from after the coordinators' stop shows that an integration has all messages."""
    for name, workers in states.view.integrations().items():
        state, seen = current_worker(workers)
        is_current = seen.liveness == ALIVE and seen.seconds_ago + _BACKLOG_SECONDS <= waited
        if state.kind == "to_kafka" and not (is_current and state.backlog == 0):
            yield (
                f"The Kafka integration {name!r} has not reported that it has copied all messages",
                f"let it run until it has, {_ACCEPT}",
            )
