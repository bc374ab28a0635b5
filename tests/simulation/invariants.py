"""Calls the `check` of the classes with much state after each of their steps. A seed fails if one does.

It also checks the packet ids of QoS 2, because a wrong one shows only if the connection ends during that very exchange.
"""

import functools

from coordinator.forwarding.attachment import Attachment
from coordinator.sessions.ownership import Ownership
from coordinator.subscriptions.pending_routes import PendingRoutes
from edge.mqtt.server import ServerConnection
from sluicemq.contracts.persisted_record import packet_id

_STEPS = {
    Attachment: ("take", "delivery", "loaded", "replay", "take_page"),
    Ownership: ("apply",),
    PendingRoutes: ("snapshot",),
}


def check_invariants(cluster):
    def checked(step):
        @functools.wraps(step)
        def step_and_check(self, *arguments, **options):
            result = step(self, *arguments, **options)
            try:
                self.check()
            except AssertionError as error:  # The node would log it, and recover.
                cluster.crashes.append(f"After {step.__qualname__}, this does not hold: {error}")
            return result

        return step_and_check

    for kind, names in _STEPS.items():
        for name in names:
            setattr(kind, name, checked(getattr(kind, name)))
    _check_packet_ids(cluster)


def _check_packet_ids(cluster):
    """I5: any node must be able to continue the exchange, so its id follows from the offset in the tag."""
    deliver_as = ServerConnection.deliver_as

    def check_and_deliver(core, number, outgoing, qos, *arguments, **options):
        if qos == 2 and number != packet_id(outgoing.tag):
            cluster.crashes.append(
                f"The QoS 2 message at offset {outgoing.tag} was sent with the id {number} (I5)"
            )
        return deliver_as(core, number, outgoing, qos, *arguments, **options)

    ServerConnection.deliver_as = check_and_deliver
