"""Faults in what a share group gets back when a member's session ends."""

from tests.chaos.verdict import Guarantee
from tests.simulation.planted.fault import Edit, PlantedFault

FAULTS = {
    "lost-clean-member-keeps": PlantedFault(
        invariant="I19",
        description="As up to 0.6.0, a group gets nothing back from a clean member whose node is lost.",
        edits=[
            Edit(
                "coordinator.sessions.returns.state:ShareReturns.ended",
                "elif not self.may_have_messages(client_id):",
                "elif not self.may_have_messages(client_id) or (sent is None and not session.is_persistent):",
            )
        ],
        violates={Guarantee.NO_LOSS},
        needs=[{"mixed_shares"}, {"spreading_shares"}, {"kill_gateway"}, {"several_gateways"}],
        seed=22701,
    ),
    "forgotten-announcement": PlantedFault(
        invariant="I19",
        description="A node sends a group's message at QoS 2 without telling the owner, which gives it to another.",
        edits=[
            Edit(
                "edge.gateway.delivery.announcements:Announcements.announce",
                "SharesAnnounced(connection.id, ranges)",
                "SharesAnnounced(connection.id, ())",
            )
        ],
        violates={Guarantee.NO_DUPLICATES},
        needs=[{"mixed_shares"}, {"spreading_shares"}],
        seed=145,
    ),
}
