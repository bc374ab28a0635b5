"""The Kafka topics: names, partitions and settings. Only this module and `MessageTopics` spell out a name.

The names follow TBMQ, so that its operators recognize them. The prefix is configurable.
"""

import hashlib
import re
import zlib
from collections.abc import Mapping
from dataclasses import dataclass, field

from sluicemq.contracts import router_record
from sluicemq.contracts.application_shares import share_target
from sluicemq.formats.errors import ContractError, TopicError
from sluicemq.formats.message_topics import DEFAULT_PREFIX as DEFAULT_PREFIX
from sluicemq.formats.message_topics import MAX_PACKET_BYTES as MAX_PACKET_BYTES
from sluicemq.formats.message_topics import MAX_PUBLISH_RECORD_BYTES as MAX_PUBLISH_RECORD_BYTES
from sluicemq.formats.message_topics import MAX_ROUTED_RECORD_BYTES as MAX_ROUTED_RECORD_BYTES
from sluicemq.formats.message_topics import NODE_ID_PATTERN as NODE_ID_PATTERN
from sluicemq.formats.message_topics import MessageTopics
from sluicemq.formats.topics import parse_share

MAX_SESSION_RECORD_BYTES = 3 << 20
"""The same for session events and their answers, which may name all filters of a SUBSCRIBE packet, or of a session."""

_NODE_ID = re.compile(NODE_ID_PATTERN)
_PLAIN_CLIENT_ID = re.compile(r"[A-Za-z0-9]{1,100}")
_HASH_PREFIX = "id-"  # holds a character that no plain client id has
_SETTING = re.compile(r"[a-z][a-z0-9.]*")
_DAY_MS = 86_400_000
_HOUR_MS = _DAY_MS // 24

TOMBSTONE_RETENTION_MS = _DAY_MS
"""A reader that falls behind by less than this sees every deletion."""
MARKER_RETENTION_MS = 600_000
"""`delete.retention.ms` of `MARKER_TOPICS`. Compaction keeps each transaction's marker that long, and loads read it."""
MARKER_TOPICS = ("msg.shared.state", "sys.edges", "sys.positions")
"""Written by a transaction for each batch. The first is only read whole, and the others have no tombstones."""
RETAINED_COMPACTION_LAG_MS = _HOUR_MS
"""Compaction keeps a key's newest record, which need not be the valid one; gateways have this long to rewrite it."""
UNCLEAN_ELECTION = "unclean.leader.election.enable"
MIN_IN_SYNC = "min.insync.replicas"
SAFE_REPLICATION, SAFE_IN_SYNC = 3, 2
"""The fewest replicas, and in-sync replicas, with which a failed broker neither blocks writes nor loses records."""

_COMPACTED = {
    "cleanup.policy": "compact",
    "delete.retention.ms": str(TOMBSTONE_RETENTION_MS),
    # Kafka never compacts the active segment (1 GiB by default), and a node that starts reads all of it.
    "segment.bytes": str(16 << 20),
}
_MARKERS = _COMPACTED | {"delete.retention.ms": str(MARKER_RETENTION_MS)}
# Downlinks are read immediately or never, so an hour is ample.
_DOWNLINK = {"max.message.bytes": str(MAX_ROUTED_RECORD_BYTES), "retention.ms": str(_HOUR_MS)}
_INTAKE = {"max.message.bytes": str(MAX_ROUTED_RECORD_BYTES), "retention.ms": str(7 * _DAY_MS)}
COMPRESSION = "compression.type"
# An edge compresses for its link. A fetch is bounded in stored bytes, so the broker has to expand them (I24).
_UPLINK = _INTAKE | {COMPRESSION: "uncompressed"}


@dataclass(frozen=True)
class KafkaTopic:
    """The specification of a Kafka topic."""

    name: str
    partitions: int
    config: dict[str, str] = field(default_factory=dict)
    """Topic-level settings by Kafka's own names."""


@dataclass(frozen=True)
class KafkaTopics(MessageTopics):
    """All names under one prefix, and the settings of each topic."""

    @property
    def subscriptions(self) -> str:
        """All subscriptions: compacted, the router's static side."""
        return f"{self.prefix}.client.subscriptions"

    def downlink(self, node: str) -> str:
        """Routed records for one gateway."""
        validate_node(node)
        return f"{self.prefix}.msg.downlink.basic.{node}"

    @property
    def downlink_prefix(self) -> str:
        """The name of a `downlink` without the node id, which the router's plan appends."""
        return f"{self.prefix}.msg.downlink.basic."

    @property
    def persisted(self) -> str:
        """Messages for persistent DEVICEs and their acknowledgements; each partition has one forwarder."""
        return f"{self.prefix}.msg.persisted"

    def persisted_downlink(self, node: str) -> str:
        """The records of `persisted` for the clients that are connected to one node."""
        validate_node(node)
        return f"{self.prefix}.msg.downlink.persisted.{node}"

    @property
    def attachments(self) -> str:
        """Which node wants which client's records of `persisted`; partitioned like it."""
        return f"{self.prefix}.client.attachments"

    @property
    def edges(self) -> str:
        """Each edge's lease and uplink position: compacted, partitioned like `inbox`."""
        return f"{self.prefix}.sys.edges"

    @property
    def hooked(self) -> str:
        """What hooks hand back to the coordinators; partitioned like `inbox`. Only a cluster with hooks has it."""
        return f"{self.prefix}.msg.hooked"

    @property
    def positions(self) -> str:
        """Copies of consumer groups' offsets, which Kafka would expire: compacted."""
        return f"{self.prefix}.sys.positions"

    def uplink(self, node: str) -> str:
        """Everything that one edge writes."""
        validate_node(node)
        return self.uplink_prefix + node

    @property
    def uplink_prefix(self) -> str:
        """What `uplink` puts before the node id."""
        return f"{self.prefix}.msg.uplink."

    def events(self, node: str) -> str:
        """A coordinator's results, answers and events for one edge."""
        validate_node(node)
        return f"{self.prefix}.msg.downlink.events.{node}"

    @property
    def shares(self) -> str:
        """Messages for share groups, one for each (message, group, filter); each partition has one dispatcher."""
        return f"{self.prefix}.msg.shared"

    @property
    def share_states(self) -> str:
        """How far each partition of `shares` is dispatched, and what is parked: compacted."""
        return f"{self.prefix}.msg.shared.state"

    @property
    def delayed(self) -> str:
        """Delayed messages: compacted; each partition has one scheduler."""
        return f"{self.prefix}.msg.delayed"

    def share_downlink(self, node: str) -> str:
        """Messages for one node's share group members.

        Separate from `downlink`, so that a dead dispatcher's open transaction delays no other messages.
        """
        validate_node(node)
        return f"{self.prefix}.msg.downlink.shared.{node}"

    @property
    def session_requests(self) -> str:
        """Ordered session events, applied by each partition's owner."""
        return f"{self.prefix}.client.session.event.request"

    def session_responses(self, node: str) -> str:
        """Owners' answers to one gateway's events."""
        validate_node(node)
        return f"{self.prefix}.client.session.event.response.{node}"

    def disconnects(self, node: str) -> str:
        """Requests to one gateway to close connections whose session has moved."""
        validate_node(node)
        return f"{self.prefix}.client.disconnect.{node}"

    def application(self, client_id: str) -> str:
        """One persistent APPLICATION's messages at QoS 1 and 2."""
        return self.application_prefix + application_suffix(client_id)

    @property
    def application_prefix(self) -> str:
        """The name of an `application` topic without the client's suffix, which the router's plan appends."""
        return f"{self.prefix}.msg.app."

    def application_share(self, filter: str) -> str:
        """The shared-subscription topic of a filter (without share prefix), for groups of APPLICATIONs."""
        return self.application_share_prefix + share_target(filter)

    @property
    def application_share_prefix(self) -> str:
        """The name of an `application_share` without the target. Client suffixes have no `.`, so none collides."""
        return f"{self.prefix}.msg.app.shared."

    @property
    def removed_applications(self) -> str:
        """Applications whose Kafka topic is to be removed: compacted, each partition written by its owner only."""
        return f"{self.prefix}.sys.app.removed"

    @property
    def command_answers(self) -> str:
        """The results of administrators' commands."""
        return f"{self.prefix}.sys.admin.response"

    @property
    def historical(self) -> str:
        """Each node's counters, at a fixed interval."""
        return f"{self.prefix}.sys.historical.data"

    @property
    def traces(self) -> str:
        """The active traces, read by every coordinator."""
        return f"{self.prefix}.sys.trace"

    @property
    def trace_steps(self) -> str:
        """The steps of traced messages."""
        return f"{self.prefix}.sys.trace.steps"

    @property
    def clock(self) -> str:
        """Empty records that the brokers date, so that their writers learn the time."""
        return f"{self.prefix}.sys.clock"

    @property
    def states(self) -> str:
        """The cluster's version and settings, and the components' periodic status reports: compacted."""
        return f"{self.prefix}.sys.state"

    @property
    def router(self) -> str:
        """The routers' generation numbers, position and heartbeats: compacted."""
        return f"{self.prefix}.sys.router"

    def shared(
        self,
        publish_partitions: int = 4,
        subscription_partitions: int = 2,
        session_partitions: int = 4,
        persisted_partitions: int = 4,
        share_partitions: int = 4,
        retained_partitions: int = 4,
        delayed_partitions: int | None = None,
    ) -> list[KafkaTopic]:
        """The cluster-wide topics.

        Args:
            publish_partitions: For `publishes` (the router needs a task slot per partition).
            subscription_partitions: For `subscriptions`.
            session_partitions: For `sessions`, `session_requests` and `removed_applications`, which are co-partitioned.
            persisted_partitions: For `persisted`. Changing it later would move clients to other partitions.
            share_partitions: For `shares` and `share_states`. Changing it later would move groups.
            retained_partitions: For `retained`. Changing it later would split an MQTT topic over two partitions.
            delayed_partitions: For `delayed`, which does not grow with `publishes`. None for `publish_partitions`.
        """
        compacted = dict(_COMPACTED)
        session_bytes = {"max.message.bytes": str(MAX_SESSION_RECORD_BYTES)}
        return [
            KafkaTopic(
                self.publishes,
                publish_partitions,
                {"max.message.bytes": str(MAX_PUBLISH_RECORD_BYTES), "retention.ms": str(7 * _DAY_MS)},
            ),
            KafkaTopic(self.subscriptions, subscription_partitions, compacted),
            # A persistent client that is offline for longer than the retention can lose older messages.
            KafkaTopic(
                self.persisted,
                persisted_partitions,
                {"max.message.bytes": str(MAX_ROUTED_RECORD_BYTES), "retention.ms": str(7 * _DAY_MS)},
            ),
            KafkaTopic(
                self.shares,
                share_partitions,
                {"max.message.bytes": str(MAX_ROUTED_RECORD_BYTES), "retention.ms": str(7 * _DAY_MS)},
            ),
            KafkaTopic(
                self.delayed,
                delayed_partitions or publish_partitions,
                compacted | {"max.message.bytes": str(MAX_PUBLISH_RECORD_BYTES)},
            ),
            KafkaTopic(self.share_states, share_partitions, _MARKERS | session_bytes),
            KafkaTopic(
                self.retained,
                retained_partitions,
                compacted
                | {
                    "max.message.bytes": str(MAX_ROUTED_RECORD_BYTES),
                    "min.compaction.lag.ms": str(RETAINED_COMPACTION_LAG_MS),
                    "segment.bytes": str(64 << 20),
                },
            ),
            KafkaTopic(self.sessions, session_partitions, compacted | session_bytes),
            KafkaTopic(
                self.session_requests, session_partitions, session_bytes | {"retention.ms": str(_DAY_MS)}
            ),
            KafkaTopic(self.removed_applications, session_partitions, compacted),
            self.of_commands(),
            # One record per gateway per minute needs only one partition.
            KafkaTopic(self.historical, 1, {"retention.ms": str(7 * _DAY_MS)}),
            # Traces are read live and last at most an hour.
            KafkaTopic(self.traces, 1, {"retention.ms": str(_HOUR_MS)}),
            KafkaTopic(self.trace_steps, 1, {"retention.ms": str(_HOUR_MS)}),
            # Every `sluicemq status` reads all of it.
            KafkaTopic(
                self.states,
                1,
                compacted | {"segment.bytes": str(1 << 20), "min.cleanable.dirty.ratio": "0.1"},
            ),
            KafkaTopic(self.inbox, session_partitions, dict(_INTAKE)),
            # Rewritten with every uplink batch, and read whole when a partition moves.
            KafkaTopic(self.edges, session_partitions, _MARKERS | {"segment.bytes": str(1 << 20)}),
            self.of_attachments(persisted_partitions),
            KafkaTopic(self.positions, 1, _MARKERS | {"segment.bytes": str(1 << 20)}),
            self.of_router(),
            self.of_clock(),
        ]

    def is_target(self, name: str) -> bool:
        """Whether routes can lead to this Kafka topic."""
        prefixes = (self.downlink_prefix, self.application_prefix)
        return name.startswith(prefixes) or name in (self.persisted, self.shares, self.hooked)

    def of_router(self) -> KafkaTopic:
        """The topic of `router`; a router creates it if it is missing."""
        return KafkaTopic(self.router, len(router_record.PARTITIONS), dict(_COMPACTED))

    def of_clock(self) -> KafkaTopic:
        """The topic of `clock`; a coordinator creates it if it is missing. Three leaders outvote one wrong clock."""
        config = {"message.timestamp.type": "LogAppendTime", "retention.ms": str(_HOUR_MS)}
        return KafkaTopic(self.clock, 3, config)

    def of_attachments(self, persisted_partitions: int) -> KafkaTopic:
        """The topic of `attachments`. Its records are read at once or never."""
        config = {"retention.ms": str(_HOUR_MS), "segment.bytes": str(16 << 20)}
        return KafkaTopic(self.attachments, persisted_partitions, config)

    def of_node(self, node: str) -> list[KafkaTopic]:
        """The topics of one gateway, which creates them at startup before it accepts clients."""
        # One partition keeps a message's records together.
        routed = dict(_DOWNLINK)
        answers = {"max.message.bytes": str(MAX_SESSION_RECORD_BYTES), "retention.ms": str(_HOUR_MS)}
        return [
            KafkaTopic(self.downlink(node), 1, routed),
            KafkaTopic(self.share_downlink(node), 1, routed),
            KafkaTopic(self.session_responses(node), 1, answers),
            KafkaTopic(self.disconnects(node), 1, {"retention.ms": str(_HOUR_MS)}),
            KafkaTopic(self.persisted_downlink(node), 1, routed),
        ]

    def of_edge(self, node: str) -> list[KafkaTopic]:
        """The topics of a node without a coordinator of its own. It writes the uplink and reads the others."""
        return [
            *self.of_node(node),
            KafkaTopic(self.events(node), 1, dict(_DOWNLINK)),
            KafkaTopic(self.uplink(node), 1, dict(_UPLINK)),
        ]

    def of_hooked(self, intake_partitions: int) -> KafkaTopic:
        """The topic of `hooked`; a router with hooks creates it."""
        return KafkaTopic(self.hooked, intake_partitions, dict(_INTAKE))

    def of_hook_failures(self) -> KafkaTopic:
        """The messages on which a hook has failed; a router with hooks creates it."""
        return KafkaTopic(f"{self.prefix}.sys.hook.failures", 1, {"retention.ms": str(_DAY_MS)})

    def of_hook_trials(self) -> KafkaTopic:
        """Requests to try the hooks, and the answers; a router with hooks creates it."""
        return KafkaTopic(f"{self.prefix}.sys.hook.trials", 1, {"retention.ms": str(_HOUR_MS)})

    def of_drops(self) -> KafkaTopic:
        """The messages that the router drops; it creates the topic when it first expects a drop."""
        return KafkaTopic(f"{self.prefix}.sys.router.drops", 1, {"retention.ms": str(_DAY_MS)})

    def is_for_reports(self, name: str) -> bool:
        """Whether the router's tasks write reports to this Kafka topic."""
        return name in (self.of_drops().name, self.of_hook_failures().name)

    def of_diverted(self) -> KafkaTopic:
        """The records that Kafka integrations cannot deliver; their job creates it."""
        return KafkaTopic(f"{self.prefix}.msg.diverted", 1, _INTAKE | {"retention.ms": str(30 * _DAY_MS)})

    def of_commands(self) -> KafkaTopic:
        """The topic of `command_answers`, created on first use if it is missing."""
        return KafkaTopic(self.command_answers, 1, {"retention.ms": str(_HOUR_MS)})

    def of_application(self, client_id: str, properties: Mapping[str, str] | None = None) -> KafkaTopic:
        """The topic of one APPLICATION; a coordinator creates it when the session begins.

        Args:
            client_id: The application's client id.
            properties: Topic-level overrides. The default retention is 7 days.
                `max.message.bytes` is raised to fit the router's records (I11).
        """
        return KafkaTopic(self.application(client_id), 1, _application_config(properties))

    def of_application_share(
        self, filter: str, partitions: int = 4, properties: Mapping[str, str] | None = None
    ) -> KafkaTopic:
        """A filter's shared-subscription topic, which an operator creates before clients subscribe.

        Args:
            filter: Without share prefix.
            partitions: How many coordinators can dispatch it at once. It must not change: a source partition stays
                in one of them.
            properties: As for `of_application`.
        """
        return KafkaTopic(self.application_share(filter), partitions, _application_config(properties))


def _application_config(properties: Mapping[str, str] | None) -> dict[str, str]:
    config = {"retention.ms": str(7 * _DAY_MS)} | dict(properties or {})
    largest = config.get("max.message.bytes", "")
    if not largest.isdecimal() or int(largest) < MAX_ROUTED_RECORD_BYTES:
        config["max.message.bytes"] = str(MAX_ROUTED_RECORD_BYTES)
    return config


def validate_node(node: str) -> None:
    """Check a gateway's node id, which becomes part of Kafka topic names.

    Raises:
        ContractError: It has other characters than letters, digits, `_`, `-`, or more than 100.
    """
    if not _NODE_ID.fullmatch(node):
        raise ContractError(
            f"node id {node!r}: use 1 to 100 letters, digits, _ and -, beginning with a letter or digit"
        )


def is_plain_client_id(client_id: str) -> bool:
    """Whether a client id may be part of a Kafka topic's name as it is: 1 to 100 letters and digits."""
    return _PLAIN_CLIENT_ID.fullmatch(client_id) is not None


def application_suffix(client_id: str) -> str:
    """The suffix of a client's Kafka topic: its id if that is plain, otherwise `id-` and a hash.

    Suffixes are unique: a plain id contains no `-`, and 128 bits of SHA-256 have no known collision. They match
    `NODE_ID_PATTERN`, so one check validates both.
    """
    if is_plain_client_id(client_id):
        return client_id
    return _HASH_PREFIX + hashlib.sha256(client_id.encode()).hexdigest()[:32]


def parse_topic_properties(text: str) -> dict[str, str]:
    """Topic-level settings from `name:value;name:value`, as TBMQ writes them.

    Raises:
        ContractError: It is malformed.
    """
    found: dict[str, str] = {}
    for part in filter(None, map(str.strip, text.split(";"))):
        name, colon, value = part.partition(":")
        if not colon or not _SETTING.fullmatch(name.strip()) or not value.strip():
            raise ContractError(
                f"topic property {part!r}: write name:value;name:value with Kafka's setting names"
            )
        found[name.strip()] = value.strip()
    return found


def subscription_partition(filter: str, partitions: int) -> int:
    """The partition of `tbmq.client.subscriptions` that holds all subscriptions to a filter.

    Partitioning by the filter without its share prefix brings all its rows to one reader, which can then deduplicate
    (filter, node) without a shuffle and sees every member of a share group.
    """
    try:
        share = parse_share(filter)
    except TopicError:
        share = None
    return zlib.crc32((share.filter if share else filter).encode()) % partitions
