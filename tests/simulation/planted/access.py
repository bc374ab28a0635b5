"""Faults that give a client what belongs to another login."""

from tests.chaos.verdict import Guarantee
from tests.simulation.planted.fault import Edit, PlantedFault

FAULTS = {
    "sessions-for-anybody": PlantedFault(
        invariant="I30",
        description="The owner grants a persistent session to any login.",
        edits=[Edit("coordinator.sessions.logins:excludes", "not session.is_persistent or", "True or")],
        violates={Guarantee.ACCESS},
        needs=[{"logins"}],
        seed=4,
    ),
    "unchecked-deliveries": PlantedFault(
        invariant="I30",
        description="Only a SUBSCRIBE is authorized, so a message is resent under rules that no longer allow it.",
        edits=[
            Edit(
                "edge.gateway.access.admitted:Admitted.add",
                "identity.rules.subscribe is not None",
                "permissions.withholds",
            )
        ],
        violates={Guarantee.ACCESS},
        needs=[{"logins"}],
        seed=4,
    ),
    "stranger-takes-over": PlantedFault(
        invariant="I30",
        description="A node closes the rightful connection before the owner has refused the other login.",
        edits=[
            Edit("edge.gateway.sessions.clients:Clients._meets_another_login", "return True", "return False")
        ],
        violates={Guarantee.ACCESS},
        needs=[{"logins"}],
        seed=10,
    ),
}
