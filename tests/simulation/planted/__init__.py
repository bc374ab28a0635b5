"""Faults that can be planted in the product, to show that seeds find them.

Each removes a mechanism that enforces an invariant of docs/development/architecture.md, or reverses a fix. If no seed
finds one, the clients, the faults or the verdict lack something: add that, and keep the planted fault.
"""

from tests.simulation.planted import (
    access,
    backups,
    drops,
    hooks,
    options,
    persistence,
    publishing,
    retained,
    sessions,
    shares,
    subscriptions,
    tenants,
)

PLANTED = {
    name: fault
    for subject in (
        publishing,
        subscriptions,
        options,
        persistence,
        sessions,
        shares,
        retained,
        drops,
        tenants,
        access,
        hooks,
        backups,
    )
    for name, fault in subject.FAULTS.items()
}
