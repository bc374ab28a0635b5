"""Faults that let tenants meet."""

from tests.chaos.verdict import Guarantee
from tests.simulation.planted.fault import Edit, PlantedFault

_NAMES = "sluicemq.formats.mount_points:MountPoint.__init__"

FAULTS = {
    "common-topics": PlantedFault(
        invariant="I29",
        description="`MountPoint` gives all tenants the same root, so each receives the others' messages.",
        edits=[Edit(_NAMES, 'self._root = f"{name}/"', 'self._root = "all/"')],
        violates={Guarantee.SUBSCRIPTIONS, Guarantee.NO_DUPLICATES},
        needs=[{"tenants"}],
        seed=137,
    ),
    "common-client-ids": PlantedFault(
        invariant="I29",
        description="`MountPoint` leaves the tenant out of a client id, so one tenant takes over another's sessions.",
        edits=[Edit(_NAMES, "{name}{_ID_SEPARATOR}", "all{_ID_SEPARATOR}")],
        violates={Guarantee.SESSIONS, Guarantee.NO_LOSS},
        needs=[{"tenants"}],
        seed=137,
    ),
}
