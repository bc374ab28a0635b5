"""Faults in retained messages."""

from tests.chaos.verdict import Guarantee
from tests.simulation.planted.fault import Edit, PlantedFault

FAULTS = {
    "no-retained-barrier": PlantedFault(
        invariant="I9",
        description="`LogBarrier` does not wait for the retained log, so a SUBSCRIBE reads an outdated value.",
        edits=[
            Edit(
                "sluicemq.kafka_io.barrier:LogBarrier._answered",
                "in ends.items()}",
                'in ends.items() if "retained" not in _}',
            ),
        ],
        violates={Guarantee.RETAINED},
        needs=[{"racing_values"}, {"several_gateways"}, {"no_faults"}],
        seed=608,
    ),
    "stale-view": PlantedFault(
        invariant="I9",
        description="`RetainedView` keeps the older of two values.",
        edits=[
            Edit(
                "sluicemq.contracts.retained_view:RetainedView.take",
                "known.offset > record.offset",
                "known.offset < record.offset",
            )
        ],
        violates={Guarantee.RETAINED},
        needs=[{"retained"}],
        seed=3,
    ),
    "no-intent": PlantedFault(
        invariant="I9",
        description="A retained publish keeps the routes from before its transaction, so a SUBSCRIBE can miss it.",
        edits=[
            Edit(
                "coordinator.publishing.batch_publisher:BatchPublisher.write",
                "self._route_after_intent(transaction, self._late.sort_out(prepared))",
                "self._late.sort_out(prepared)",
            )
        ],
        violates={Guarantee.RETAINED},
        needs=[{"racing_values"}, {"several_gateways"}, {"no_faults"}],
        seed=608,
    ),
    "late-value-wins": PlantedFault(
        invariant="I9",
        description="A spooled message replaces the newer value that its publisher has sent through another node.",
        edits=[
            Edit(
                "coordinator.publishing.late_values:LateValues.sort_out",
                "not _is_older(value, newest)",
                "value",
            )
        ],
        violates={Guarantee.RETAINED},
        needs=[{"moving_values"}, {"offline_site"}],
        seed=43546,
    ),
    "unordered-copies": PlantedFault(
        invariant="I9",
        description="`LiveOrder` sends each copy at once, whatever the downlink has delivered or still brings.",
        edits=[
            Edit(
                "edge.gateway.subscriptions.retained.order:LiveOrder.decide",
                "must_follow_downlink = kind is not Kind.NEW",
                "return Decision.SEND",
            )
        ],
        violates={Guarantee.RETAINED},
        needs=[{"value_bursts"}, {"kill_router", "replace_router"}],
        seed=133,
    ),
    "unchecked-copies": PlantedFault(
        invariant="I9",
        description="`CopyChecks` lets an older value follow a newer one in a persistent session's log.",
        edits=[
            Edit(
                "edge.gateway.delivery.copy_checks:CopyChecks.is_overtaken",
                "if not self._knows_topic(copy):",
                "if copy:\n            return False\n        if False:",
            )
        ],
        violates={Guarantee.RETAINED},
        needs=[{"value_bursts"}, {"uneven_leaders"}, {"slow_kafka_client"}],
        seed=453,
    ),
    "unmarked-moved-copy": PlantedFault(
        invariant="I9",
        description="A copy does not say that adding partitions has moved its topic, so it can follow a newer value.",
        edits=[
            Edit(
                "coordinator.retained.cursor:RetainedCursor.moved_to",
                "self._partitioner.partitions == 1",
                "True",
            )
        ],
        violates={Guarantee.RETAINED},
        needs=[{"racing_values"}, {"grow"}],
        seed=73972,
    ),
    "copy-ahead-of-router": PlantedFault(
        invariant="I9",
        description="Fixed in 0.5.0: subscribing again delivers a value ahead of older messages (`OrderedCopies`).",
        edits=[
            Edit(
                "coordinator.retained.ordered_copies:OrderedCopies.add",
                "barrier.has_passed(log, retained.partition, retained.offset)",
                "barrier and log",
            )
        ],
        violates={Guarantee.RETAINED},
        needs=[{"value_bursts"}, {"kill_router", "replace_router"}],
        seed=3,
    ),
    "no-routed-barrier": PlantedFault(
        invariant="I9",
        description="`RoutedBarrier` does not wait for the router, so a copy overtakes older live messages.",
        edits=[
            Edit(
                "coordinator.retained.routed_barrier:RoutedBarrier._prove",
                "self._markers.routed_to(logs, _MARKER_SECONDS)",
                "{}",
            )
        ],
        violates={Guarantee.RETAINED},
        needs=[{"value_bursts"}, {"kill_router", "replace_router"}],
        seed=3,
    ),
    "live-before-retained": PlantedFault(
        invariant="I19",
        description="`HeldMessages` lets a live message pass the retained one of a new subscription.",
        edits=[
            Edit(
                "edge.gateway.connections.held_messages:HeldMessages.hold",
                "if not awaited and not self._queue and (is_due is None or is_due()):",
                "if True:",
            )
        ],
        violates={Guarantee.RETAINED},
        needs=[{"value_bursts"}, {"small_pages"}],
        seed=57,
    ),
}
