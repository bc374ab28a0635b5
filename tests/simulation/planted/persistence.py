"""Faults in a persistent session's queue, and in its QoS 2 deliveries."""

from tests.chaos.verdict import Guarantee
from tests.simulation.planted.fault import Edit, PlantedFault

FAULTS = {
    "unlogged-pubrec": PlantedFault(
        invariant="I5",
        description="`Feed` sends PUBREL without logging `received`, so the next connection publishes the message "
        "again.",
        edits=[
            Edit(
                "edge.gateway.delivery.devices.feed:Feed.received",
                "self._acknowledgements.received(self._connection, offset, "
                "self._sender.reception(event.packet_id))",
                "self._sender.reception(event.packet_id)()",
            )
        ],
        violates={Guarantee.NO_DUPLICATES},
        needs=[{"lost_acknowledgements"}],
        seed=8,
    ),
    "shifting-packet-ids": PlantedFault(
        invariant="I5",
        description="Each connection has its own packet ids for the offsets, so its client cannot recognize a "
        "resend.",
        edits=[
            Edit(
                "edge.gateway.delivery.sender:Sender.__init__",
                "if restored else packet_id",
                "if restored else lambda offset: packet_id(offset + sum(connection.id.encode()))",
            )
        ],
        violates={Guarantee.NO_DUPLICATES, Guarantee.NO_LOSS},
        needs=[{"lost_acknowledgements"}],
        seed=8,
    ),
    "no-repeats": PlantedFault(
        invariant="I5",
        description="`Repeats` takes what the router has written twice for two messages.",
        edits=[
            Edit(
                "sluicemq.contracts.persisted_log:Repeats.is_repeat",
                "if is_copy(source_partition):",
                "if not filter.startswith(SHARE_PREFIX):",
            )
        ],
        violates={Guarantee.NO_DUPLICATES},
        needs=[{"applications"}, {"frequent_rollovers"}],
        seed=6,
    ),
    "backlog-without-log": PlantedFault(
        invariant="I6",
        description="`BacklogLoader` loads only what the sink has stored, and not the rest of the log.",
        edits=[
            Edit(
                "coordinator.forwarding.loading:BacklogLoader._read_group",
                "begin = backlog.begin",
                "reads[client_id] = _Read(stored, backlog, needs_log=False); continue",
            )
        ],
        violates={Guarantee.NO_LOSS},
        needs=[{"devices"}, {"lagging_sink"}],
        seed=76,
    ),
    "backlog-lost-in-handover": PlantedFault(
        invariant="I6",
        description="Fixed in 0.5.0: a connected client loses the rest of its backlog when its `Forwarder` changes.",
        edits=[
            Edit(
                "coordinator.forwarding.attachment:Attachment.__init__",
                "self._unread = offsets",
                "pass",
            )
        ],
        violates={Guarantee.NO_LOSS},
        needs=[{"backlogs"}, {"small_window"}, {"restart_gateway"}, {"several_faults"}],
        seed=4283,
    ),
    "acknowledged-when-sent": PlantedFault(
        invariant="I6",
        description="`Feed` logs a message as acknowledged when it sends it.",
        edits=[
            Edit(
                "edge.gateway.delivery.devices.feed:Feed.pump",
                "message = unsent.popleft()",
                "message = unsent.popleft(); self._acknowledgements.acked(self._connection, message.offset)",
            )
        ],
        violates={Guarantee.NO_LOSS},
        needs=[{"devices", "slow_readers", "backlogs"}],
        seed=55,
    ),
    "sink-keeps-acknowledged": PlantedFault(
        invariant="I6",
        description="The sink does not delete a message that is acknowledged in a later batch than its own.",
        edits=[
            Edit(
                "sluicemq.contracts.persisted_log:PartitionFold._finish",
                "if offset < stored_below:",
                "if False:",
            )
        ],
        violates={Guarantee.NO_DUPLICATES},
        needs=[{"devices"}],
        seed=1,
    ),
    "floor-passes-unacknowledged": PlantedFault(
        invariant="I6",
        description="`Reading` reports an APPLICATION's messages as complete once it has read them.",
        edits=[
            Edit(
                "edge.gateway.delivery.applications.reading:Reading.floor",
                "self._window[0][0] if self._window else self.position",
                "self.position",
            )
        ],
        violates={Guarantee.NO_LOSS},
        needs=[{"applications"}],
        seed=6,
    ),
    "application-forgets-pubrec": PlantedFault(
        invariant="I5",
        description="`ApplicationFeed` leaves a PUBREC out of its progress, so the next connection publishes it "
        "again.",
        edits=[
            Edit(
                "edge.gateway.delivery.applications.feed:ApplicationFeed._received",
                "self.reading.received(offset)",
                "pass",
            )
        ],
        violates={Guarantee.NO_DUPLICATES},
        needs=[{"lost_acknowledgements"}],
        seed=8,
    ),
    "trimmed-member-queue": PlantedFault(
        invariant="I6",
        description="Fixed in 0.4.0: a share group loses what the store's limit has trimmed from a member's queue.",
        edits=[
            Edit(
                "sluicemq.contracts.overflow:Overflow.shared",
                "if self.shared_from is None:",
                "if True:",
            )
        ],
        violates={Guarantee.NO_LOSS},
        needs=[{"backlogs", "many_groups"}, {"small_store"}],
        seed=7,
    ),
    "cache-is-a-limit": PlantedFault(
        invariant="I31",
        description="`BacklogLoader` leaves out what the store has trimmed, although the user has set no limit.",
        edits=[
            Edit(
                "coordinator.forwarding.loading:_search_overflow",
                "if is_late or overflow.owed_from is not None:",
                "if is_late:",
            )
        ],
        violates={Guarantee.NO_LOSS},
        needs=[{"devices", "backlogs"}, {"small_cache"}],
        seed=134,
    ),
    "answers-before-queue": PlantedFault(
        invariant="I15",
        description="`InitialMessages` holds no packet back, so a SUBACK overtakes the session's queue.",
        edits=[
            Edit(
                "edge.gateway.connections.initial_messages:InitialMessages.add",
                "if not self._is_overdue:",
                "if False:",
            )
        ],
        violates={Guarantee.ORDER},
        needs=[{"hasty_clients"}, {"no_faults"}],
        seed=95,
    ),
}
