"""Faults in what a backup saves."""

from tests.chaos.verdict import Guarantee
from tests.simulation.planted.fault import Edit, PlantedFault

FAULTS = {
    "backup-misses-dispatched": PlantedFault(
        invariant="I6",
        description="`DeviceGroups` does not read the log again, so it misses what was dispatched meanwhile.",
        edits=[
            Edit(
                "admin.backup.groups:DeviceGroups.entries",
                "persisted.follow_shares(with_removals=False)",
                "pass",
            )
        ],
        violates={Guarantee.BACKUP},
        needs=[{"backups"}],
        seed=108,
    ),
    "backup-misses-returns": PlantedFault(
        invariant="I6",
        description="`ApplicationGroups` stops at its first ends, so it misses what members have returned since.",
        edits=[
            Edit(
                "admin.backup.groups:ApplicationGroups.entries",
                "ends = logs.ends(topic)",
                "ends = self._ends[topic]",
            )
        ],
        violates={Guarantee.BACKUP},
        needs=[{"backups"}],
        seed=21,
    ),
    "backup-repeats-dispatched": PlantedFault(
        invariant="I5",
        description="`DeviceGroups` ignores the dispatchers' positions, so an exact backup has messages twice.",
        edits=[
            Edit(
                "admin.backup.groups:DeviceGroups._undispatched",
                "states.get(partition, DispatchState())",
                "DispatchState()",
            )
        ],
        violates={Guarantee.BACKUP},
        needs=[{"backups"}],
        seed=43,
    ),
}
