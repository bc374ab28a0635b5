"""Answers an administrator's question about one client, from what the node has in memory anyway."""

import asyncio

from edge.gateway.connections.connection import Connection
from edge.gateway.connections.registry import ConnectionRegistry
from edge.gateway.context import EdgeContext
from edge.mqtt.message import SHOWN_TOPIC_CHARACTERS
from sluicemq.contracts import command_answer
from sluicemq.contracts.client_activity import ActivityWanted, ClientActivity, Traffic, Unacknowledged
from sluicemq.contracts.command_answer import DONE, CommandAnswer
from sluicemq.contracts.link.port import Log
from sluicemq.contracts.wall_clock import epoch_ms


def report_activity(context: EdgeContext, registry: ConnectionRegistry, wanted: ActivityWanted) -> None:
    """Write the answer."""
    connection = registry.connected(wanted.client_id)
    activity = ClientActivity(
        None if connection is None else _traffic(connection, wanted.topic),
        context.counters.ranking.of(wanted.client_id),
        context.counters.refusals.of(wanted.client_id),
    )
    answer = CommandAnswer(wanted.command, DONE, activity=activity)
    context.link.append(
        Log.COMMAND_ANSWERS, command_answer.encode_key(answer), command_answer.encode_value(answer)
    )


def _traffic(connection: Connection, topic: str | None) -> Traffic:
    core = connection.core
    return Traffic(
        messages_in=core.messages_in,
        messages_out=core.messages_out,
        bytes_in=connection.bytes_in,
        bytes_out=connection.bytes_out,
        last_packet_at_ms=_epoch_ms_of(core.last_packet_at),
        last_in_at_ms=_epoch_ms_of(core.last_in_at) if core.messages_in else None,
        last_out_at_ms=_epoch_ms_of(core.last_out_at) if core.messages_out else None,
        in_flight=core.in_flight,
        window=core.window,
        queued=core.queued,
        oldest=_oldest(connection),
        is_slow=connection.is_slow,
        is_topic_allowed=topic is None or not core.withholds(topic),
    )


def _oldest(connection: Connection) -> Unacknowledged | None:
    if not connection.core.in_flight:
        return None
    first = next(connection.core.session.outbound.unfinished())
    topic = first.message.topic[:SHOWN_TOPIC_CHARACTERS]
    return Unacknowledged(topic, first.qos, first.packet_id, _epoch_ms_of(first.offered_at))


def _epoch_ms_of(loop_time: float) -> int:
    return epoch_ms() - round(1_000 * (asyncio.get_running_loop().time() - loop_time))
