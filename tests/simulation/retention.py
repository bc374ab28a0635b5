"""Kafka's log cleaner, as early as the guarantees allow: they assume that no reader falls behind the retention."""

from __future__ import annotations

from contracts.consumer_groups import sessions_group, shares_group
from contracts.router_record import POSITIONS
from tests.simulation import store
from tests.simulation.kafka.broker import broker
from tests.simulation.machine.scheduler import scheduler
from tests.simulation.router import position_in

_EXCHANGES = 40.0
"""Seconds for which `tbmq.msg.all` must keep a QoS 2 message: a publisher may be away, or in a fault, for so long."""


def clean_up(topics, age):
    """Compact, and delete what is older than `age` seconds and has been passed on."""
    for topic in broker.topics.values():
        for partition in topic.partitions if topic.settings["cleanup.policy"] == "compact" else ():
            partition.compact()
    if positions := broker.partition(topics.router, POSITIONS).committed():
        _delete(topics.publishes, position_in(positions[-1].value), _EXCHANGES)
    for topic, group in ((topics.shares, shares_group), (topics.session_requests, sessions_group)):
        offsets = broker.groups[group(topics.prefix)].offsets
        _delete(topic, {number: offset for (_, number), (offset, _) in offsets.items()}, age)
    _delete(topics.persisted, _stored(topics.persisted), age)


def _stored(topic):
    """Where the store has every queue in full. What its limit has trimmed is only in the log."""
    stored, ends = store.inspect(), {}
    for partition in broker.topics[topic].partitions:
        if (position := stored.partition_position(partition.number)) is not None:
            trimmed = (overflow.first for overflow in stored.overflows(partition.number).values())
            ends[partition.number] = min([position.next_offset, *trimmed])
    return ends


def _delete(topic, ends, age):
    for number, end in ends.items():
        partition = broker.partition(topic, number)
        young = (entry.offset for entry in partition.entries if entry.appended_at > scheduler.now - age)
        partition.delete_before(min(end, next(young, end)))
