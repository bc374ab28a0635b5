"""Faults in what a subscription, a change of it or a share group's member is owed."""

from tests.chaos.verdict import Guarantee
from tests.simulation.planted.fault import Edit, PlantedFault

FAULTS = {
    "no-barrier": PlantedFault(
        invariant="I2",
        description="`LogBarrier` does not wait for the subscription log, so a publish lacks the newest routes.",
        edits=[
            Edit(
                "sluicemq.kafka_io.barrier:LogBarrier._answered",
                "in ends.items()}",
                'in ends.items() if "subscriptions" not in _}',
            )
        ],
        violates={Guarantee.SUBSCRIPTIONS, Guarantee.BYSTANDERS},
        needs=[{"uneven_readers"}],
        seed=1,
    ),
    "no-pending-routes": PlantedFault(
        invariant="I2",
        description="`PendingRoutes` gives a publish no routes, so a new subscription waits for the next table.",
        edits=[
            Edit(
                "coordinator.subscriptions.pending_routes:PendingRoutes.header",
                "if not self._targets:",
                "if True:",
            )
        ],
        violates={Guarantee.SUBSCRIPTIONS, Guarantee.BYSTANDERS},
        needs=[{"clean_sessions"}],
        seed=8,
    ),
    "unmoved-subscriptions": PlantedFault(
        invariant="I2",
        description="`NodeSubscriptions` leaves a moved session's routes at its previous node.",
        edits=[
            Edit(
                "edge.gateway.subscriptions.node_subscriptions:NodeSubscriptions._rewrite",
                "self._writer.put(connection, restored, writes.expect(written))",
                "is_group(restored.filter) and self._writer.put(connection, restored, writes.expect(written))",
            )
        ],
        violates={Guarantee.SUBSCRIPTIONS, Guarantee.NO_LOSS},
        needs=[{"racing_changes"}, {"frequent_rollovers"}],
        seed=16,
    ),
    "unchecked-return": PlantedFault(
        invariant="I2",
        description="Fixed in 0.4.0: a session misses QoS 0 after it has abandoned a CONNECT at another node. That "
        "connection writes no routes, and the next one there compares none.",
        edits=[
            Edit(
                "edge.gateway.subscriptions.node_subscriptions:NodeSubscriptions._compare",
                "if key not in differing:",
                "if True:",
            ),
            Edit(
                "edge.gateway.subscriptions.node_subscriptions:NodeSubscriptions._rewrite",
                "self._writer.put(",
                "connection.core.is_draining or self._writer.put(",
            ),
        ],
        violates={Guarantee.SUBSCRIPTIONS, Guarantee.NO_LOSS},
        needs=[{"racing_changes"}, {"no_faults"}, {"frequent_rollovers"}],
        seed=33,
    ),
    "no-pending-records": PlantedFault(
        invariant="I2",
        description="`PendingRecords` waits for nothing, and a resumed session not for its own records "
        "either. So its CONNACK precedes its routes.",
        edits=[
            Edit(
                "edge.gateway.connections.pending_records:PendingRecords.when_none",
                "if client_id in self._count:",
                "if False:",
            ),
            Edit(
                "edge.gateway.subscriptions.node_subscriptions:NodeSubscriptions.resume",
                "restore, pending.add())",
                "restore, lambda: None)",
            ),
        ],
        violates={Guarantee.SUBSCRIPTIONS, Guarantee.NO_LOSS},
        needs=[{"racing_changes"}, {"uneven_leaders"}, {"several_gateways"}],
        seed=565,
    ),
    "no-history": PlantedFault(
        invariant="I19",
        description="`SubscriptionHistory` judges a message in transit by the subscriptions of now, and both paths "
        "drop it.",
        edits=[
            Edit(
                "edge.gateway.matching.history:SubscriptionHistory.applicable",
                "if not self._may_predate_a_change(message, current, path):",
                "if True:",
            )
        ],
        violates={Guarantee.NO_LOSS, Guarantee.NO_DUPLICATES},
        needs=[{"racing_changes"}],
        seed=17,
    ),
    "no-transitions": PlantedFault(
        invariant="I19",
        description="Fixed in 0.3.0: a persistent client that changes a subscription's QoS loses messages "
        "(`Transitions`).",
        edits=[
            Edit(
                "edge.gateway.subscriptions.transitions:Transitions.begin",
                "if not connection.is_persistent:",
                "if True:",
            )
        ],
        violates={Guarantee.NO_LOSS, Guarantee.NO_DUPLICATES},
        needs=[{"racing_changes"}],
        seed=17,
    ),
    "values-overtake": PlantedFault(
        invariant="I9",
        description="Fixed after 0.6.0: a value at QoS 0 overtakes an older one in its client's queue (`ValueWaits`).",
        edits=[
            Edit("edge.gateway.delivery.value_waits:ValueWaits.condition", "if is_due():", "if True:"),
        ],
        violates={Guarantee.ORDER},
        needs=[{"values_across_qos"}],
        seed=22,
    ),
    "offline-member-keeps": PlantedFault(
        invariant="I19",
        description="Fixed in 0.3.0: an offline member keeps its unsent messages (`ShareReturns`).",
        edits=[
            Edit(
                "coordinator.sessions.returns.state:ShareReturns._is_unread",
                "return self.may_have_messages(client_id)",
                "return False",
            )
        ],
        violates={Guarantee.NO_LOSS},
        needs=[{"backlogs"}, {"spreading_shares"}, {"no_faults"}],
        seed=1023,
    ),
    "declined-not-returned": PlantedFault(
        invariant="I19",
        description="`ShareReturns` returns nothing of what a member declines after it has left its group.",
        edits=[
            Edit("coordinator.sessions.returns.state:ShareReturns._take_stored", "portion.returned,", "[],")
        ],
        violates={Guarantee.NO_LOSS},
        needs=[{"slow_leaving_member"}, {"spreading_shares"}],
        seed=304,
    ),
    "ended-member-keeps": PlantedFault(
        invariant="I19",
        description="A member's queue ends with its session, and its group gets nothing back.",
        edits=[
            Edit(
                "coordinator.sessions.returns.state:ShareReturns.ended",
                "not self.may_have_messages(client_id)",
                "True",
            )
        ],
        violates={Guarantee.NO_LOSS},
        needs=[{"backlogs"}, {"spreading_shares"}],
        seed=55,
    ),
    "two-holders": PlantedFault(
        invariant="I19",
        description="`Exclusive` takes any claim for won.",
        edits=[
            Edit(
                "edge.gateway.subscriptions.exclusive:Exclusive._wins",
                "answer.holder is Holder.CLAIMANT",
                "True",
            )
        ],
        violates={Guarantee.SUBSCRIPTIONS},
        needs=[{"exclusive_subscriptions"}],
        seed=11,
    ),
}
