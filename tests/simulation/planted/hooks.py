"""Faults that let messages bypass the hooks, or repeat what the hooks produce."""

from tests.chaos.verdict import Guarantee
from tests.simulation.planted.fault import Edit, PlantedFault

FAULTS = {
    "retained-as-published": PlantedFault(
        invariant="I9",
        description="Coordinators ignore that there are transformations, so copies have not passed them.",
        edits=[
            Edit(
                "sluicemq.contracts.retained_view:RetainedView.take",
                "self.transformations = _digest(record)",
                "pass",
            )
        ],
        violates={Guarantee.SUBSCRIPTIONS},
        needs=[{"hooks"}],
        seed=14,
    ),
    "value-not-awaited": PlantedFault(
        invariant="I9",
        description="A read does not wait for a value that is passing the transformations, and gets the one before.",
        edits=[Edit("coordinator.retained.awaited:AwaitedValues.take", "if notice.is_settled:", "if True:")],
        violates={Guarantee.RETAINED},
        needs=[{"hooks"}],
        seed=14,
    ),
    "hooked-repeats": PlantedFault(
        invariant="I4",
        description="The intake publishes what overlapping generations have both handed back.",
        edits=[
            Edit("coordinator.intake.hooked:HookedSource.is_duplicate", "if taken is None or", "if True or")
        ],
        violates={Guarantee.NO_DUPLICATES},
        needs=[{"hooks"}, {"frequent_rollovers"}],
        seed=14,
    ),
}
