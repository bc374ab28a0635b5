"""Faults in counting what a limit drops."""

from tests.chaos.verdict import Guarantee
from tests.simulation.planted.fault import Edit, PlantedFault

FAULTS = {
    "uncounted-overflow": PlantedFault(
        invariant="I23",
        description="`Overflows` never tells the sink that trimmed messages are dropped.",
        edits=[
            Edit(
                "coordinator.forwarding.overflows:Overflows._write",
                "self._append(",
                "kind is EventKind.DROPPED or self._append(",
            )
        ],
        violates={Guarantee.DROPS},
        needs=[{"devices", "hasty_clients", "backlogs"}, {"small_store"}],
        seed=25,
    ),
    "counted-though-delivered": PlantedFault(
        invariant="I23",
        description="Fixed in 0.4.0: `Overflow` counts trimmed messages that a connected client still gets.",
        edits=[
            Edit(
                "sluicemq.contracts.overflow:Overflow.settled",
                "unsettled - remaining",
                "self.unsettled - remaining",
            )
        ],
        violates={Guarantee.DROPS},
        needs=[{"slow_readers", "backlogs"}, {"small_store"}],
        seed=25,
    ),
    "uncounted-drops": PlantedFault(
        invariant="I23",
        description="`Counters` does not count what a clean session's overflow drops.",
        edits=[
            Edit(
                "sluicemq.telemetry.counters:Counters.drop",
                "getattr(self, counter) + count",
                "getattr(self, counter)",
            )
        ],
        violates={Guarantee.DROPS},
        needs=[{"slow_readers"}, {"small_queues"}],
        seed=42,
    ),
}
