"""Kafka's log cleaner, as early as the guarantees allow: they assume that no reader falls behind the retention."""

from sluicemq.contracts.consumer_groups import sessions_group, shares_group
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.router_record import POSITIONS
from tests.chaos.history import NEVER
from tests.simulation import store
from tests.simulation.kafka.broker import broker
from tests.simulation.machine.scheduler import scheduler
from tests.simulation.router import position_in

_EXCHANGES = 40.0
"""Seconds for which `tbmq.msg.all` must keep a QoS 2 message: its publisher may be away for so long."""


def clean_up(stage, age):
    """Compact, and delete what is older than `age` seconds and has been passed on."""
    topics, context = stage.cluster.topics, stage.context
    compact()
    age += _current_outage(context)
    if positions := broker.partition(topics.router, POSITIONS).committed():
        _delete(topics.publishes, position_in(positions[-1].value), age + _EXCHANGES)
    for topic, group in ((topics.shares, shares_group), (topics.session_requests, sessions_group)):
        offsets = broker.groups[group(topics.prefix)].offsets
        _delete(topic, {number: offset for (_, number), (offset, _) in offsets.items()}, age)
    _delete(topics.persisted, _stored(topics.persisted, stage.sessions()), age)


def compact():
    for topic in broker.topics.values():
        for partition in topic.partitions if topic.settings["cleanup.policy"] == "compact" else ():
            partition.compact()


def _current_outage(context):
    """For how many seconds a fault, with its aftermath, has been holding readers up."""
    history, now = context.history, context.timeline.now()
    faults = (fault for fault in (*history.failures, *history.stalls) if now <= fault.over_at)
    return max((now - fault.began_at for fault in faults), default=0)


def _stored(topic, sessions):
    """By partition, the offset before which only the store is needed.

    What it has trimmed is only in the log. And a connected client reads the log, however far behind it is.
    """
    stored, ends, partitions = store.inspect(), {}, len(broker.topics[topic].partitions)
    for number in range(partitions):
        if (position := stored.partition_position(number)) is not None:
            trimmed = (
                overflow.first for overflow in (*stored.overflows(number).values(), *store.owing(number))
            )
            ends[number] = min([position.next_offset, *trimmed])
    for client_id, session in sessions:
        number = partition_of(client_id.encode(), partitions)
        is_connected = session.is_lasting and session.connections[-1].ended_at == NEVER
        if is_connected and number in ends and not session.is_application:
            queued = stored.backlog(number, client_id, max_bytes=1).messages
            ends[number] = min([ends[number], *(message.offset for message in queued)])
    return ends


def _delete(topic, ends, age):
    for number, end in ends.items():
        partition = broker.partition(topic, number)
        young = (entry.offset for entry in partition.entries if entry.appended_at > scheduler.now - age)
        partition.delete_before(min(end, next(young, end)))
