"""Determines the outcome of a resumed session's unconfirmed QoS 2 exchanges (I5).

Only earlier releases leave those: they log an exchange and append its message without a transaction.
If the message is in Kafka, the client's retransmission gets PUBREC only. Otherwise it is a new message. All publishers
of a killed gateway return at once, so those that wait share one search.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from coordinator.publishing.exchange_search import ExchangeSearch
from coordinator.services import Answer, Peer
from sluicemq.contracts.link.publishing import ExchangesRecovered, RecoverExchanges
from sluicemq.kafka_io import KafkaException, Message
from sluicemq.kafka_io.retried_batches import RetriedBatches

_Waiting = tuple[Peer, RecoverExchanges, Answer]


class Qos2Recovery:
    """Serves `RecoverExchanges`."""

    def __init__(
        self, search: ExchangeSearch, retain: Callable[[Collection[Message]], Awaitable[None]]
    ) -> None:
        """`retain` writes the retained records that the found messages still lack."""
        self._search = search
        self._retain = retain
        self._thread = ThreadPoolExecutor(1, "qos2-recovery")
        self._batches: RetriedBatches[_Waiting] = RetriedBatches(
            self._recover,
            lambda request: not request[0].is_closed,
            (KafkaException,),
            "QoS 2 messages of %d clients",
        )

    def recover(self, peer: Peer, query: RecoverExchanges, answer: Answer) -> None:
        """Answer once Kafka has been searched, however long that takes."""
        self._batches.add((peer, query, answer))

    async def stop(self) -> None:
        """Drop the open queries, and disconnect."""
        self._batches.stop()
        self._search.cancel()
        await asyncio.to_thread(self._thread.shutdown)

    async def _recover(self, batch: list[_Waiting]) -> None:
        begun = {
            (query.client_id, exchange)
            for _, query, _ in batch
            for exchange in query.exchanges
            if exchange.state != "confirmed"
        }
        found = await asyncio.wrap_future(self._thread.submit(self._search.find, begun))
        await self._retain(found.values())  # before PUBREC (I9)
        for _, query, answer in batch:
            published = (
                exchange
                for exchange in query.exchanges
                if exchange.state == "confirmed" or (query.client_id, exchange) in found
            )
            answer(ExchangesRecovered(tuple(replace(exchange, state="confirmed") for exchange in published)))
