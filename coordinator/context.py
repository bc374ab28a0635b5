"""What the components of one coordinator incarnation share."""

import asyncio
import uuid
from collections.abc import Callable, Mapping
from copy import deepcopy
from functools import partial

from coordinator.config import CoordinatorConfig
from coordinator.leases import Leases
from coordinator.logs import Logs
from coordinator.services import Services
from sluicemq.contracts.kafka_topics import parse_topic_properties
from sluicemq.contracts.link.port import Log
from sluicemq.contracts.ordering import RULES_KEY_PREFIX, TopicPartitioner
from sluicemq.contracts.record_sizes import RECORD_LIMIT, packet_limit
from sluicemq.contracts.sharing import sharing_in
from sluicemq.formats.message_topics import LARGEST_RECORD_BYTES
from sluicemq.kafka_config.errors import KafkaNotReadyError, PartitionsChangedError
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.kafka_io.appender import Appender
from sluicemq.kafka_io.batches import Batch
from sluicemq.kafka_io.destinations import Destinations
from sluicemq.kafka_io.recipient_lists import RecipientLists
from sluicemq.kafka_io.settings_log import SettingsLog
from sluicemq.kafka_io.shared_reader import STATE_SETTINGS, SharedReader
from sluicemq.kafka_io.topic_cache import TopicCache, TopicMetadata
from sluicemq.kafka_io.topics import topic_setting
from sluicemq.kafka_io.version_check import require_version
from sluicemq.telemetry.counters import Counters


class CoordinatorContext:
    """Create it in the event loop."""

    def __init__(
        self,
        config: CoordinatorConfig,
        partitions: Mapping[str, int],
        on_fatal: Callable[[Exception], None] | None = None,
        *,
        has_edge: bool,
    ) -> None:
        """Connect to Kafka; raises `KafkaNotReadyError` or `OtherVersionError`."""
        self.config = config
        self.counters = Counters()
        self.node = config.node
        self.kafka = config.connection
        self.topics = config.topics
        self.has_edge = has_edge
        """Whether an edge in this process shares the node id and the counters, and reads the node's downlinks."""
        self.partitions = partitions
        """Partition counts by Kafka topic."""
        self.settings_log = SettingsLog(self.kafka, self.topics).read()
        require_version(self.settings_log)
        self.tenants = deepcopy(self.settings_log.tenants)
        self.tenants_offset = self.settings_log.next_offset
        """From which `TenantUpdates` keeps them current. The settings log's own copy changes in other threads."""
        self.partitioner = TopicPartitioner(self.settings_log.rules, partitions[self.topics.publishes])
        self._rules_key = next(iter(self.settings_log.rules_keys), RULES_KEY_PREFIX)
        self._on_fatal = on_fatal
        limits = topic_setting(self.kafka, [self.topics.publishes], RECORD_LIMIT)
        self.max_packet_size = packet_limit(int(limits.get(self.topics.publishes, 0)))
        """The largest packet that the topics allowed at startup."""
        self.me = (self.node, uuid.uuid4().hex)
        """The node id and the incarnation."""
        self.member = ":".join(self.me)
        """The client id in consumer groups."""
        self.session_timeout_ms = round(config.session_timeout * 1_000)
        self.application_properties = parse_topic_properties(config.application_topic_properties)
        # Whatever its own packet limit, it copies messages that other nodes have accepted.
        self.appender = Appender(self.kafka, on_fatal, LARGEST_RECORD_BYTES)
        self.publish_appender = Appender(self.kafka, on_fatal, LARGEST_RECORD_BYTES)
        """For all that a PUBACK waits for, and for probes and fences; `appender` has the other logs. A producer sends
        a request for each partition, and a broker serves them in turn, so a publish would wait for dozens of others."""
        self.round_trip = round_trip(self.kafka)
        self.reader = SharedReader(self.kafka, "state", STATE_SETTINGS)
        """For every log but those of messages."""
        self.leases = Leases(self.reader, self.topics.edges, partitions[self.topics.edges])
        """The sessions' service starts and stops it."""
        self.topic_cache = TopicCache(self.kafka)
        self._loop = asyncio.get_running_loop()
        if on_fatal is not None:
            self.topic_cache.on_listing = partial(_check_partitions, partitions, self._loop, on_fatal)
        self.destinations = Destinations(self.kafka, self.topic_cache)
        self.lists = RecipientLists(partitions[self.topics.persisted], sharing_in(self.settings_log.settings))
        self.logs = Logs(self.topics, partitions[self.topics.subscriptions], self.appender, self.lists)
        self.services = Services()

    def write_state(self, key: bytes, value: bytes | None) -> None:
        """Append to the log of states, without waiting. Any thread may call it."""
        self._loop.call_soon_threadsafe(self.logs.append, Log.STATES, key, value)

    def check_rules(self, states: Batch) -> None:
        """Exit if these new records replace them. A node that was frozen during the pause has the old keys (I18)."""
        is_replaced = any((record.key() or b"").startswith(self._rules_key) for record in states.records)
        if is_replaced and self._on_fatal is not None:
            problem = "The ordering rules have changed since this process started: start it again."
            self._on_fatal(KafkaNotReadyError(problem))

    def unacknowledged(self) -> int:
        """`Appender.pending` of both appenders."""
        return self.appender.pending + self.publish_appender.pending

    def stalled_for(self) -> float:
        """The longer `Appender.stalled_for`."""
        return max(self.appender.stalled_for, self.publish_appender.stalled_for)

    def is_cut_off(self) -> bool:
        """Whether Kafka has acknowledged nothing at all for longer than a failover takes. Any thread may call it."""
        return min(self.appender.stalled_for, self.publish_appender.stalled_for) > self.round_trip.patience()


def _check_partitions(
    at_start: Mapping[str, int],
    loop: asyncio.AbstractEventLoop,
    on_fatal: Callable[[Exception], None],
    listing: Mapping[str, TopicMetadata],
) -> None:
    """A node would go on mapping keys to the old partitions (I18). Fewer are those of a broker that is behind."""
    for topic, before in at_start.items():
        if topic in listing and (now := len(listing[topic].partitions)) > before:
            loop.call_soon_threadsafe(on_fatal, PartitionsChangedError(topic, before, now))
