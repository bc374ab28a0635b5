"""Keeps the session sink to the cluster's store, and gives that store its id back after it was emptied."""

from sinks.errors import LogUnavailableError, SinkFailedError
from sinks.persisted.store import StoreSettings
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.sharing import Sharing, sharing_in
from sluicemq.contracts.state_record import SESSION_SINK
from sluicemq.kafka_config.errors import KafkaAccessError, KafkaNotReadyError, SettingsConflictError
from sluicemq.kafka_io import Kafka, KafkaException
from sluicemq.kafka_io.agreement import Agreement
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.settings_log import SettingsLog
from sluicemq.stores.store_id import IdentifiedStore


class StoreAgreement:
    """Asks Kafka only at first, and when the store's id changes."""

    def __init__(self, settings: StoreSettings, kafka: Kafka, topics: KafkaTopics) -> None:
        self._settings = settings
        self._kafka = kafka
        self._topics = topics
        self._store: IdentifiedStore | None = None
        self.sharing = Sharing()
        """The cluster's, once `verify` has returned."""
        self._store_id: str | None = None

    def verify(self) -> str:
        """Check the store, and return its id. Blocks.

        Raises:
            SinkFailedError: It is not the cluster's, or Kafka denies the access that would tell.
            LogUnavailableError, StoreUnavailableError: Kafka or the store does not answer.
        """
        store = self._store = self._store or IdentifiedStore(self._settings.open(), self._settings.url)
        if self._store_id and store.read_id() == self._store_id:
            return self._store_id
        try:
            self._store_id = self._join(store)
        except (SettingsConflictError, KafkaAccessError) as error:
            raise SinkFailedError(str(error)) from None
        except (KafkaNotReadyError, KafkaException) as error:
            raise LogUnavailableError(str(error)) from None
        return self._store_id

    def _join(self, store: IdentifiedStore) -> str:
        if self._topics.states not in Offsets(self._kafka).topics():
            raise LogUnavailableError(
                f"{self._topics.states} is missing or hidden: create it, and grant Read on it"
            )
        log = SettingsLog(self._kafka, self._topics).read()
        self.sharing = sharing_in(log.settings)
        return Agreement(log).join_as_sink(SESSION_SINK, store)
