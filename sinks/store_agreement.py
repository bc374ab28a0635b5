"""Keeps the session sink to the cluster's store, and gives that store its id back after it was emptied."""

import logging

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

_log = logging.getLogger(__name__)


class StoreAgreement:
    """Asks Kafka only at first, and when the store's id changes."""

    def __init__(self, settings: StoreSettings, kafka: Kafka, topics: KafkaTopics) -> None:
        self._settings = settings
        self._kafka = kafka
        self._topics = topics
        self._store: IdentifiedStore | None = None
        self.sharing = Sharing()
        """The cluster's, once `verify` has returned."""
        self._is_checked = False
        self._store_id: str | None = None

    def verify(self) -> str | None:
        """Check the store, and return its id, if it has one. Blocks.

        Raises:
            SinkFailedError: It is not the cluster's.
            LogUnavailableError, StoreUnavailableError: Kafka or the store does not answer.
        """
        store = self._store = self._store or IdentifiedStore(self._settings.open(), self._settings.url)
        if self._is_checked and store.read_id() == self._store_id:
            return self._store_id
        try:
            self._store_id = self._join(store)
        except SettingsConflictError as error:
            raise SinkFailedError(str(error)) from None
        except KafkaAccessError as error:
            _log.warning("The sink cannot tell whether it has the cluster's store. %s", error)
            self._store_id = store.identify(self._store_id) if self._store_id else store.read_id()
        except (KafkaNotReadyError, KafkaException) as error:
            raise LogUnavailableError(str(error)) from None
        self._is_checked = True
        return self._store_id

    def _join(self, store: IdentifiedStore) -> str:
        if self._topics.states not in Offsets(self._kafka).topics():
            raise KafkaAccessError(
                f"{self._topics.states} is missing or hidden: create it, and grant Read on it"
            )
        log = SettingsLog(self._kafka, self._topics).read()
        self.sharing = sharing_in(log.settings)
        return Agreement(log).join_as_sink(SESSION_SINK, store)
