"""Checks the binding settings of this node, and of remote edges, which cannot read the cluster's."""

import asyncio
from collections.abc import Mapping
from contextlib import closing

from coordinator.context import CoordinatorContext
from coordinator.services import Answer, Peer
from sluicemq.configuration.cluster_settings import CLIENT_TYPES, parse_client_type
from sluicemq.configuration.errors import ConfigurationError
from sluicemq.contracts.cluster_settings import RecordedSetting
from sluicemq.contracts.link.leases import CheckSettings, SettingsChecked
from sluicemq.kafka_config.errors import KafkaIOError, SettingsConflictError
from sluicemq.kafka_io.agreement import Agreement
from sluicemq.kafka_io.retried_batches import RetriedBatches
from sluicemq.stores import open_store
from sluicemq.stores.store_id import IdentifiedStore

_Request = tuple[Peer, CheckSettings, Answer]


class SettingsCheck:
    """Edges that join together share one read of the cluster's settings."""

    def __init__(self, context: CoordinatorContext) -> None:
        self._context = context
        self.store_id: str | None = None
        """As in `GatewayState`."""
        self._requests: RetriedBatches[_Request] = RetriedBatches(
            self._answer,
            lambda request: not request[0].is_closed,
            (KafkaIOError,),
            "the settings for %d edges",
        )
        context.services.on_query(CheckSettings, lambda *request: self._requests.add(request))

    def check_own(self, client_types: Mapping[str, str]) -> None:
        """Blocks; raises `SettingsConflictError`, and the errors of Kafka and the store."""
        config, agreement = (
            self._context.config,
            Agreement(self._context.settings_log),
        )  # the context has just read it
        has_database = config.database is not None
        if not (url := config.store):
            self.store_id = agreement.join(config.node, client_types, None, has_database=has_database)
            return
        with closing(open_store(url, prefix=config.topic_prefix)) as opened:
            opened.check_requirements(writes=False)
            store = IdentifiedStore(opened, url)
            self.store_id = agreement.join(config.node, client_types, store, has_database=has_database)

    def stop(self) -> None:
        """Leave the open requests to the edges' next coordinator."""
        self._requests.stop()

    async def _answer(self, requests: list[_Request]) -> None:
        conflicts = await asyncio.to_thread(self._check_edges, requests)
        for (peer, _, answer), conflict in zip(requests, conflicts, strict=True):
            if not peer.is_closed:
                answer(SettingsChecked(conflict))

    def _check_edges(self, requests: list[_Request]) -> list[str | None]:
        agreement = Agreement(self._context.settings_log.read())
        return [_conflict(agreement, peer.node, query) for peer, query, _ in requests]


def _conflict(agreement: Agreement, node: str, query: CheckSettings) -> str | None:
    try:
        own = [
            RecordedSetting(name, parse_client_type(name, value), node)
            for name, value in query.values.items()
            if name in CLIENT_TYPES
        ]
        agreement.require(own, has_database=query.has_database)
    except (ConfigurationError, SettingsConflictError) as error:
        return str(error)
    return None
