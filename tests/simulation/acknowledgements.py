"""Marks the arrivals whose acknowledgements do not reach the node. A client cannot know that, but a seed can."""

from dataclasses import replace
from functools import partial

from edge.gateway.connections import connection as node_side
from edge.mqtt.events import DeliveryCompleted
from tests.chaos.history import NEVER
from tests.simulation.machine.scheduler import scheduler


def watch_acknowledgements(contexts):
    """Each arrival above QoS 0 is unacknowledged until its node has read the PUBACK or PUBCOMP."""
    awaited = {}
    handle = node_side._HANDLERS[DeliveryCompleted]

    def expect(context, session, packet_id):
        session.arrivals[-1] = replace(session.arrivals[-1], is_unacknowledged=True)
        key = context.cluster_id(session.client), session.connections[-1].node, packet_id
        awaited[key] = session, len(session.arrivals) - 1

    def note_and_handle(connection, event):
        if found := awaited.pop((connection.client_id, scheduler.process.name, event.packet_id), None):
            _acknowledge(*found)
        handle(connection, event)

    node_side._HANDLERS[DeliveryCompleted] = note_and_handle
    for context in contexts:
        context.expect_acknowledgement = partial(expect, context)


def _acknowledge(session, index):
    """If only a later connection completes a QoS 2 exchange, the message was in the queue in between."""
    arrival = session.arrivals[index]
    if all(later.accepted_at == NEVER for later in session.connections[arrival.connection + 1 :]):
        session.arrivals[index] = replace(arrival, is_unacknowledged=False)
