"""Checks that a cluster is empty, creates its topics, and keeps nodes from starting until a restore is complete."""

from itertools import starmap

from admin.backup.folder import Manifest, Notify
from admin.cluster.states import ALIVE, StateView
from admin.errors import AdminError
from admin.kafka_topics import TopicAdministration
from admin.topic_audit import DEFAULT_PARTITIONS, shared_topics
from admin.topic_ordering import establish_rules
from sluicemq.contracts import tenant_record
from sluicemq.contracts.cluster_settings import RESTORE, STORE, RecordedSetting
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.ordering import OrderingRules
from sluicemq.identity.database import Database
from sluicemq.identity.dump import is_unused
from sluicemq.kafka_io.agreement import Agreement
from sluicemq.kafka_io.integration_positions import write_positions
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.record_limits import check_packet_limit
from sluicemq.kafka_io.settings_log import SettingsLog
from sluicemq.stores.port import Store
from sluicemq.stores.store_id import IdentifiedStore

_AUTHOR = "`sluicemq restore`"


class Target:
    """The cluster that a backup is restored to."""

    def __init__(self, administration: TopicAdministration, topics: KafkaTopics, manifest: Manifest) -> None:
        self._administration = administration
        self._topics = topics
        self._manifest = manifest
        self.kafka = administration.admin.connection
        self._log = SettingsLog(self.kafka, topics)
        self._found = administration.states(topics)
        marker = self._log.read().settings.get(RESTORE) if topics.states in self._found else None
        self._interrupted = marker.value if marker else ""
        """The id of the backup whose restore has not finished."""
        self.is_restored = bool(marker and marker.location == manifest.id)
        """Whether a restore of this backup has finished here."""

    @property
    def is_repeated(self) -> bool:
        """Whether an earlier attempt has written to it."""
        return bool(self._interrupted)

    def check(self, partitions: int | None, store: Store | None, database: Database | None) -> None:
        """Raise `AdminError` unless it is empty, or holds only an interrupted restore of this backup."""
        topics = self._topics
        found = self._found
        where = f"The cluster with the prefix {topics.prefix} at {self.kafka}"
        if self._interrupted not in ("", self._manifest.id):
            raise AdminError(
                f"{where} has a part of another backup: restore that, or use another --topic-prefix."
            )
        view = StateView.of(self._log.reports())
        if any(seen.liveness == ALIVE for _, seen in (*view.gateways(), *view.routers(), *view.sinks())):
            raise AdminError(f"{where} is in use: stop its components, or use another --topic-prefix.")
        publishes = found.get(topics.publishes)
        if publishes and partitions not in (None, publishes.partitions):
            raise AdminError(
                f"{topics.publishes} has {publishes.partitions} partitions, not {partitions}:"
                " use another --topic-prefix."
            )
        used = [
            (name, number)
            for name, state in found.items()
            if name not in (topics.states, topics.clock)
            for number in range(state.partitions)
        ]
        if used and not self.is_repeated and any(Offsets(self.kafka, committed=False).ends_of(used).values()):
            raise AdminError(
                f"{where} is in use, because its topics have records: use another --topic-prefix."
            )
        if store is not None and self._is_in_use(store):
            raise AdminError(
                "The session store is in use: give an empty one, or for Redis another --topic-prefix."
            )
        if database is not None and not is_unused(database):
            raise AdminError(
                "The identity database is in use: give an empty one, or keep it with --database ''."
            )

    def begin(
        self, partitions: int | None, client_partitions: int | None, replication: int, notify: Notify
    ) -> OrderingRules:
        """Create the missing topics, and mark the cluster as incomplete. Returns its ordering rules."""
        administration = self._administration
        topics = self._topics
        manifest = self._manifest
        saved = OrderingRules(tuple(manifest.ordering_rules))
        establish_rules(administration, topics, None if self._found else saved, replication)
        wanted = shared_topics(topics, self._found, partitions or DEFAULT_PARTITIONS, client_partitions)
        administration.create([topic for topic in wanted if topic.name == topics.states], replication)
        agreement = Agreement(self._log.read())
        for name, value in {RESTORE: manifest.id, **manifest.settings}.items():
            agreement.change(RecordedSetting(name, value, _AUTHOR))
        self._log.append(starmap(tenant_record.encode_limits, manifest.tenant_limits.items()))
        administration.create(wanted, replication, manifest.max_packet_size)
        write_positions(self.kafka, topics, manifest.integration_positions)
        check_packet_limit(self.kafka, topics, manifest.max_packet_size)
        if self._log.rules != saved:
            notify(
                f"Warning: this cluster keeps its ordering rules '{self._log.rules}'; the saved one had '{saved}'."
            )
        return self._log.rules

    def finish(self) -> None:
        """Let nodes start."""
        Agreement(self._log.read()).change(RecordedSetting(RESTORE, "", _AUTHOR, location=self._manifest.id))

    def _is_in_use(self, store: Store) -> bool:
        """This cluster's own sink may have run since an earlier attempt; it will apply the next one too."""
        store_id = IdentifiedStore(store, "").read_id()
        own = self._log.settings.get(STORE)
        if self.is_repeated and own and own.value == store_id:
            return False
        return bool(store_id or store.partition_position(0))
