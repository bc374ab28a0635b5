"""Calls the `check` of the classes with much state after each of their steps. A seed fails if one does."""

import functools

from coordinator.forwarding.attachment import Attachment
from coordinator.sessions.ownership import Ownership
from coordinator.subscriptions.pending_routes import PendingRoutes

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
