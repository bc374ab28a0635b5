"""Faults in No Local, Retain As Published, Subscription Identifiers, and resends after a change."""

from tests.chaos.verdict import Guarantee
from tests.simulation.planted.fault import Edit, PlantedFault

FAULTS = {
    "local-despite-no-local": PlantedFault(
        invariant="I2",
        description="`together` ignores No Local.",
        edits=[Edit("edge.gateway.matching.overlaps:together", "is_own and candidate.no_local", "False")],
        violates={Guarantee.SUBSCRIPTIONS},
        needs=[{"subscription_options"}],
        seed=23,
    ),
    "one-identifier": PlantedFault(
        invariant="I2",
        description="`together` keeps only one identifier of overlapping filters.",
        edits=[
            Edit("edge.gateway.matching.overlaps:together", "tuple(identifiers)", "tuple(identifiers[:1])")
        ],
        violates={Guarantee.SUBSCRIPTIONS},
        needs=[{"subscription_options"}],
        seed=20,
    ),
    "ignored-retain-as-published": PlantedFault(
        invariant="I2",
        description="A node holds a subscription without its Retain As Published.",
        edits=[Edit("edge.gateway.matching.local:Subscription.of", "stored.retain_as_published", "False")],
        violates={Guarantee.SUBSCRIPTIONS},
        needs=[{"subscription_options", "shared_options"}],
        seed=8,
    ),
    "unreplaced-identifier": PlantedFault(
        invariant="I2",
        description="A SUBSCRIBE that changes only the identifier is taken for a repeat.",
        edits=[
            Edit(
                "edge.gateway.subscriptions.packet_handler:_has_same_options",
                "held.subscription_id == request.identifier",
                "True",
            )
        ],
        violates={Guarantee.SUBSCRIPTIONS},
        needs=[{"identifiers"}, {"subscription_changes", "retained", "hasty_clients"}],
        seed=4,
    ),
    "no-resend-after-unsubscribe": PlantedFault(
        invariant="I5",
        description="`Sender` drops an unacknowledged message if its client has unsubscribed since.",
        edits=[
            Edit(
                "edge.gateway.delivery.sender:Sender._try_to_send",
                "not matching and not was_sent",
                "not matching",
            )
        ],
        violates={Guarantee.NO_LOSS},
        needs=[{"changed_resends"}],
        seed=14,
    ),
}
