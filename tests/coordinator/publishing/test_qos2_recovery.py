"""Waiting clients share one search, which is repeated after a failure or a coordinator change."""

import asyncio
import threading

import pytest
from confluent_kafka import KafkaError, KafkaException

from coordinator.publishing.qos2_recovery import Qos2Recovery
from coordinator.services import Services
from sluicemq.contracts.link.publishing import RecoverExchanges
from sluicemq.contracts.session_event import InboundExchange
from tests.links import FakeLink

TIMEOUT = 120.0
PUBLISHED = {("a", 1), ("b", 7)}


class Coordinator:
    """A recovery with a fake search, in which (client id, packet id) stands for a message."""

    def __init__(self):
        self.may_finish, self.has_started = threading.Event(), threading.Event()
        self.may_finish.set()
        self.cancel = self.may_finish.set
        self.searches, self.failures, self.retained = [], [], []
        self.services, self.recovery = Services(), Qos2Recovery(self, self.retain)
        self.services.on_query(RecoverExchanges, self.recovery.recover)

    def find(self, begun):
        names = {pair: (pair[0], pair[1].packet_id) for pair in begun}
        self.searches.append(sorted(names.values()))
        self.has_started.set()
        assert self.may_finish.wait(TIMEOUT)
        if self.failures:
            raise self.failures.pop()
        return {exchange: name for exchange, name in names.items() if name in PUBLISHED}

    async def retain(self, found):
        self.retained += found


@pytest.fixture
async def coordinator():
    made = Coordinator()
    yield made
    await made.recovery.stop()


class Client:
    def __init__(self, services, client_id, *begun, confirmed=()):
        exchanges = (
            *map(InboundExchange, begun),
            *(InboundExchange(exchange, "confirmed") for exchange in confirmed),
        )
        self.answer = asyncio.get_running_loop().create_future()
        self.link = FakeLink(services, node=client_id)
        self.link.ask(RecoverExchanges(client_id, exchanges), self.answer.set_result)

    async def confirmed(self):
        exchanges = (await asyncio.wait_for(self.answer, TIMEOUT)).exchanges
        assert {exchange.state for exchange in exchanges} <= {"confirmed"}
        return [exchange.packet_id for exchange in exchanges]


async def test_found_exchanges_are_confirmed_and_the_rest_are_dropped(coordinator):
    assert await Client(coordinator.services, "a", 1, 2, confirmed=(3,)).confirmed() == [1, 3]
    assert coordinator.retained == [("a", 1)]
    assert await Client(coordinator.services, "b", 1, 7).confirmed() == [7]


async def test_queries_during_a_search_share_the_next(coordinator):
    coordinator.may_finish.clear()
    first = Client(coordinator.services, "a", 1)
    assert await asyncio.to_thread(coordinator.has_started.wait, TIMEOUT)
    second, gone, third = (Client(coordinator.services, name, 7) for name in "bcd")
    coordinator.services.close("c")
    coordinator.may_finish.set()
    assert [await client.confirmed() for client in (first, second, third)] == [[1], [7], []]
    assert coordinator.searches == [[("a", 1)], [("b", 7), ("d", 7)]]
    assert not gone.answer.done()


async def test_a_failed_search_is_repeated(coordinator):
    coordinator.failures = [KafkaException(KafkaError(KafkaError._TRANSPORT))]
    assert await Client(coordinator.services, "a", 1).confirmed() == [1]
    assert len(coordinator.searches) == 2


async def test_a_new_coordinator_answers(coordinator):
    client = Client(None, "a", 1, 2)
    client.link.change_coordinator(coordinator.services)
    assert await client.confirmed() == [1]
