"""Faults on a message's way from its publisher to the router, and in the router's handovers."""

from tests.chaos.verdict import Guarantee
from tests.simulation.planted.fault import Edit, PlantedFault
from tests.simulation.run import RECOVERY

FAULTS = {
    "early-puback": PlantedFault(
        invariant="I1",
        description="`Ingress` sends a PUBACK at once, so a killed node takes acknowledged messages with it.",
        edits=[
            Edit(
                "edge.gateway.publish.ingress:Ingress.submit",
                "connection.unconfirmed.append(message)",
                "connection.unconfirmed.append(message); message.reason = _SUCCESS if packet.qos == 1 else None;"
                " _acknowledge(connection)",
            )
        ],
        violates={Guarantee.ACKNOWLEDGEMENTS, Guarantee.NO_LOSS},
        needs=[{"kill_gateway"}, {"several_gateways"}, {"alternating_qos", "slow_readers", "backlogs"}],
        seed=94,
    ),
    "early-durable": PlantedFault(
        invariant="I1",
        description="`Appender` reports a publish as durable when its producer has only queued it.",
        edits=[
            Edit(
                "sluicemq.kafka_io.appender:Appender.append",
                "self._produce(topic, value, key, headers, durable, partition)",
                "if key.startswith(b'sim/'):\n            self._loop.call_soon(durable, None, "
                "Message(topic=topic, partition=0, offset=0))\n            durable = lambda *_: None\n        "
                "self._produce(topic, value, key, headers, durable, partition)",
            )
        ],
        violates={Guarantee.ACKNOWLEDGEMENTS, Guarantee.NO_LOSS},
        needs=[{"kill_gateway"}, {"several_gateways"}, {"alternating_qos", "slow_readers", "backlogs"}],
        seed=125,
    ),
    "unsynced-topics": PlantedFault(
        invariant="I1",
        description="A single broker does not sync the cluster's topics, so a power cut takes their ends.",
        edits=[Edit("sluicemq.kafka_io.topics:create_topics", "if replication == 1:", "if False:")],
        violates={Guarantee.ACKNOWLEDGEMENTS, Guarantee.NO_LOSS, RECOVERY},
        needs=[{"power_cut"}],
        seed=28,
    ),
    "scattered-topic": PlantedFault(
        invariant="I3",
        description="`TopicPartitioner` spreads a topic's messages over the partitions.",
        edits=[
            Edit(
                "sluicemq.contracts.ordering:TopicPartitioner.for_producer",
                "return BY_RECORD_KEY",
                "return uuid.uuid4().int % self.partitions",
            )
        ],
        violates={Guarantee.ORDER},
        needs=[{"several_partitions"}, {"alternating_qos", "hasty_clients", "slow_readers"}],
        seed=95,
    ),
    "two-producers": PlantedFault(
        invariant="I3",
        description="`Publisher` appends QoS 1 while its connection's earlier QoS 2 waits for the other producer.",
        edits=[
            Edit(
                "coordinator.publishing.publisher:Publisher._append_ready",
                " or connection_id in committing",
                "",
            )
        ],
        violates={Guarantee.ORDER},
        needs=[{"alternating_qos"}, {"several_gateways"}],
        seed=27,
    ),
    "no-fence": PlantedFault(
        invariant="I4",
        description="`RoutePruner` writes no fence, so a former router's old table routes publishes without their "
        "routes.",
        edits=[
            Edit(
                "coordinator.publishing.route_pruner:RoutePruner.request",
                "self.fence(required, fenced)",
                "fenced(None)",
            )
        ],
        violates={Guarantee.NO_LOSS, Guarantee.SUBSCRIPTIONS, Guarantee.BYSTANDERS},
        needs=[{"replace_router"}, {"rare_rollovers"}],
        seed=180,
    ),
    "room-without-fence": PlantedFault(
        invariant="I2",
        description="`RoutePruner` drops the routes that do not fit into a record, and stops no table that lacks them.",
        edits=[
            Edit(
                "coordinator.publishing.route_pruner:RoutePruner.make_room",
                "self.request(versions)",
                "asyncio.get_running_loop().call_soon(self._prune, versions)",
            )
        ],
        violates={Guarantee.NO_LOSS, Guarantee.SUBSCRIPTIONS, Guarantee.BYSTANDERS},
        needs=[{"full_headers"}],
        seed=199,
    ),
    "late-records": PlantedFault(
        invariant="I2",
        description="`SubscriptionState` takes a lost gateway's tombstone, so a client that has moved misses messages.",
        edits=[
            Edit(
                "coordinator.subscriptions.state:SubscriptionState.apply",
                "if stamp.precedes(",
                "if False and stamp.precedes(",
            )
        ],
        violates={Guarantee.NO_LOSS, Guarantee.SUBSCRIPTIONS},
        needs=[{"late_writer"}, {"clean_sessions"}, {"frequent_rollovers"}],
        seed=2060,
    ),
    "no-deduplication": PlantedFault(
        invariant="I4",
        description="`DeduplicationOffsets` passes what two generations of the router have both written.",
        edits=[
            Edit("edge.gateway.subscriptions.deduplication:DeduplicationOffsets.take", "return False", "pass")
        ],
        violates={Guarantee.NO_DUPLICATES},
        needs=[{"clean_sessions"}, {"frequent_rollovers"}],
        seed=12,
    ),
    "no-overlaps": PlantedFault(
        invariant="I4",
        description="`Overlaps` finds no client with several matching filters, so it gets a copy for each.",
        edits=[Edit("edge.gateway.matching.overlaps:Overlaps.take", "len(filters) < 2", "True")],
        violates={Guarantee.NO_DUPLICATES},
        needs=[{"subscription_changes"}],
        seed=9,
    ),
    "unlogged-exchanges": PlantedFault(
        invariant="I5",
        description="A QoS 2 publish commits without its exchange, so the next connection publishes it again.",
        edits=[
            Edit(
                "coordinator.publishing.batch_publisher:BatchPublisher._log_exchanges",
                "if message.exchange:",
                "if False:",
            )
        ],
        violates={Guarantee.NO_DUPLICATES},
        needs=[{"hasty_clients", "alternating_qos"}],
        seed=95,
    ),
    "end-before-publishes": PlantedFault(
        invariant="I15",
        description="`Clients` releases a session before its last publishes are written, so the next connection's "
        "pass them.",
        edits=[
            Edit("edge.gateway.sessions.clients:Clients._leave", "if connection.held_bytes:", "if False:")
        ],
        violates={Guarantee.NO_DUPLICATES, Guarantee.ORDER, Guarantee.RETAINED},
        needs=[{"hasty_clients", "alternating_qos"}, {"uneven_readers"}, {"several_gateways"}],
        seed=27,
    ),
    "publish-before-subscribe": PlantedFault(
        invariant="I15",
        description="`OrderedServerConnection` lets a PUBLISH pass the SUBSCRIBE before it.",
        edits=[
            Edit(
                "edge.mqtt.ordered_server:OrderedServerConnection._can_process",
                "kind == PacketType.PUBREL or not self._changes_in_turn",
                "True",
            )
        ],
        violates={Guarantee.BYSTANDERS},
        seed=1,
    ),
}
