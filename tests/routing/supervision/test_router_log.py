"""The router's own topic on a real broker."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from routing.errors import CheckpointError
from routing.supervision.generations import Generation, Position
from routing.supervision.router_log import RouterLog
from sluicemq.contracts.kafka_topics import KafkaTopic
from sluicemq.contracts.router_record import KEY, POSITIONS, REMOVALS, TABLE_REQUEST_KEY, TableRequest
from sluicemq.contracts.wall_clock import epoch_ms
from tests.routing.broker import Broker

pytestmark = pytest.mark.integration


def test_routers_create_and_share_the_topic(kafka, topics):
    broker = Broker(kafka.bootstrap, topics)
    broker.create(KafkaTopic(topics.publishes, 1))
    first, second = logs = [RouterLog(kafka.bootstrap, topics) for _ in range(2)]
    with ThreadPoolExecutor() as pool:
        list(pool.map(RouterLog.create, logs))
        numbers = list(pool.map(lambda log: {log.claim() for _ in range(10)}, logs))
    assert len(set.union(*numbers)) == 20

    assert second.load() is None
    paused = {topics.application(f"app{number}"): {0: 10**12} for number in range(30_000)}  # over 1 MB
    for position in (Position(Generation(2, {0: 5}, paused, {"b": {0: 3}}, "id"), frozenset("c")), None):
        first.store(position)
        assert second.load() == position

    for value, until_ms in ((b'{"until_ms":7}', 7), (b"junk", 7), (b'{"until_ms":5}', 5)):
        broker.producer.produce(topics.router, value, b"downlink", REMOVALS)
        broker.flush()
        first.claim()
        assert first.removals() == second.removals() == {"downlink": until_ms}

    for value in (b'{"versions":[0,8]}', b"junk"):
        broker.producer.produce(topics.router, value, TABLE_REQUEST_KEY, REMOVALS)
        broker.flush()
        assert (first.removals(), first.table_request) == ({"downlink": 5}, TableRequest((0, 8)))

    ahead_ms = epoch_ms() + 86_400_000  # the writer's clock
    broker.producer.produce(
        topics.router, b'{"until_ms":%d}' % (ahead_ms + 2_000), b"downlink", REMOVALS, timestamp=ahead_ms
    )
    broker.flush()
    assert 0 < first.removals()["downlink"] <= epoch_ms() + 2_000

    broker.producer.produce(topics.router, b"junk", KEY, POSITIONS)
    broker.flush()
    with pytest.raises(CheckpointError, match="is invalid"):
        second.load()
