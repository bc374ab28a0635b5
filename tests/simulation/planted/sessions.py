"""Faults in takeovers, in fencing, and in wills."""

from tests.chaos.verdict import Guarantee
from tests.simulation.planted.fault import Edit, PlantedFault

FAULTS = {
    "two-connections": PlantedFault(
        invariant="I7",
        description="`Ownership` grants a session that another connection still holds.",
        edits=[
            Edit(
                "coordinator.sessions.ownership:Ownership._connect",
                "session is None or session.state == OFFLINE",
                "True",
            )
        ],
        violates={Guarantee.SESSIONS},
        needs=[{"devices", "wills"}],
        seed=43,
    ),
    "no-local-takeover": PlantedFault(
        invariant="I7",
        description="`Clients` does not end the older connection of a client that returns to the same node.",
        edits=[Edit("edge.gateway.sessions.clients:Clients._enqueue", "self._take_over(others[-1])", "pass")],
        violates={Guarantee.SESSIONS},
        needs=[{"spool"}],
        seed=11,
    ),
    "unfenced-edge": PlantedFault(
        invariant="I7",
        description="The intake ignores `Fences` and ended leases, so an edge that returns publishes for a moved "
        "session.",
        edits=[
            Edit(
                "coordinator.intake.sources:Uplink._take",
                "is_fenced = not has_lease or envelope.connection_id in self.state.fenced",
                "is_fenced = False",
            )
        ],
        violates={Guarantee.NO_DUPLICATES},
        needs=[{"freeze_edge"}, {"alternating_qos", "lost_acknowledgements", "devices", "applications"}],
        seed=202,
    ),
    "frozen-gateway": PlantedFault(
        invariant="I7",
        description="With neither `StallWatchdog` nor the superseded connections of `FencedWriter`, a gateway that "
        "resumes commits QoS 2 that its client has sent again elsewhere.",
        edits=[
            Edit("sluicemq.telemetry.stall_watchdog:StallWatchdog.check", "> self._limit:", "> math.inf:"),
            Edit(
                "coordinator.publishing.node_transactions:NodeTransactions.recover",
                "self._read_disconnects(reader)",
                "frozenset()",
            ),
        ],
        violates={Guarantee.NO_DUPLICATES},
        needs=[
            {"freeze_gateway"},
            {"several_gateways"},
            {"alternating_qos", "hasty_clients", "devices", "applications"},
        ],
        seed=89,
    ),
    "unfenced-gateway": PlantedFault(
        invariant="I5",
        description="Without the fence of `Loss`, a lost gateway keeps its producer and commits QoS 2 again. "
        "`StallWatchdog` and the owner's notice of the loss usually come first, so they are removed too.",
        edits=[
            Edit("sluicemq.telemetry.stall_watchdog:StallWatchdog.check", "> self._limit:", "> math.inf:"),
            Edit(
                "coordinator.sessions.losses:NodeFences._fence",
                "fencing_producer(self._kafka, node_transactional_id(self._topics, node))",
                "pass",
            ),
            Edit(
                "edge.gateway.sessions.clients:Clients.disconnect_wanted", "if wanted.is_lost:", "if False:"
            ),
        ],
        violates={Guarantee.NO_DUPLICATES},
        needs=[
            {"freeze_gateway"},
            {"several_gateways"},
            {"alternating_qos", "hasty_clients", "devices", "applications"},
        ],
        seed=625,
    ),
    "will-after-disconnect": PlantedFault(
        invariant="I8",
        description="`Ownership` keeps the will of a client that has sent DISCONNECT.",
        edits=[
            Edit(
                "coordinator.sessions.ownership:Ownership._ended",
                "if is_known and not event.is_will_left:",
                "if False:",
            )
        ],
        violates={Guarantee.WILLS},
        needs=[{"wills"}],
        seed=43,
    ),
    "unstored-wills": PlantedFault(
        invariant="I8",
        description="`StoredWills` keeps a will only in memory, so it is gone when its owner changes.",
        edits=[
            Edit(
                "coordinator.sessions.wills:StoredWills.keep",
                "yield self._store(client_id, StoredWill(connection, will))",
                "self._store(client_id, StoredWill(connection, will)); yield from ()",
            ),
            Edit("coordinator.sessions.ownership:Ownership._grant", "will=carried_will", "will=None"),
        ],
        violates={Guarantee.WILLS},
        needs=[{"wills"}, {"kill_gateway", "restart_gateway"}],
        seed=20,
    ),
    "unwritten-will": PlantedFault(
        invariant="I8",
        description="`WillPublications` leaves a will out of the transaction that deletes it.",
        edits=[
            Edit(
                "coordinator.sessions.will_publications:WillPublications.write",
                "(transaction, prepared)",
                "(transaction, [])",
            )
        ],
        violates={Guarantee.WILLS},
        needs=[{"wills"}],
        seed=20,
    ),
    "hasty-loss": PlantedFault(
        invariant="I8",
        description="`AbsenceTracker` takes a gateway for lost that has yet to rejoin after an outage of Kafka.",
        edits=[
            Edit(
                "coordinator.sessions.membership:AbsenceTracker.judge",
                "if now >= self._trusted_at + margin else lost",
                "| set(self._since)",
            )
        ],
        violates={Guarantee.WILLS, Guarantee.PRESENCE},
        needs=[{"wills"}, {"kafka_outage"}, {"several_gateways"}],
        seed=5141,
    ),
    "unnoticed-loss": PlantedFault(
        invariant="I8",
        description="`AbsenceTracker` finds no node lost, and a restarted node does not end its predecessor's "
        "connections either. So their sessions and wills stay.",
        edits=[
            Edit(
                "coordinator.sessions.membership:AbsenceTracker.judge",
                "if process not in members",
                "if False",
            ),
            Edit(
                "edge.gateway.sessions.clients:Clients.disconnect_wanted",
                "self._events.send(wanted.client_id, ended)",
                "pass",
            ),
        ],
        violates={Guarantee.WILLS, Guarantee.SESSIONS},
        needs=[{"wills"}, {"kill_gateway"}, {"several_gateways"}],
        seed=20,
    ),
    "lease-ignored": PlantedFault(
        invariant="I8",
        description="`Liveness` takes an edge for lost although it holds a lease.",
        edits=[
            Edit(
                "coordinator.sessions.liveness:Liveness.check",
                "self._watched_without_lease()",
                "set(self._watched)",
            )
        ],
        violates={Guarantee.WILLS},
        needs=[{"wills"}, {"edges"}],
        seed=43,
    ),
    "uncancelled-will": PlantedFault(
        invariant="I8",
        description="`StoredWills` publishes a delayed will although its client has returned in time.",
        edits=[
            Edit(
                "coordinator.sessions.wills:StoredWills.settle_waiting",
                "stored.due_at_ms <= back_at_ms",
                "True",
            )
        ],
        violates={Guarantee.WILLS},
        needs=[{"delayed_wills"}],
        seed=1,
    ),
}
