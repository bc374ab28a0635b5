"""A gateway's consumer gets its partitions long after messages for its clients were written."""

import pytest
from confluent_kafka import Producer

from sluicemq.contracts.publish_record import PublishRecord, encode_headers
from sluicemq.contracts.routed_record import ROUTED_HEADERS, encode_id
from sluicemq.kafka_io.reader import LogReader
from tests.live.peers import Peer
from tests.nodes import Cluster, Starting

pytestmark = [pytest.mark.integration, pytest.mark.simulated]


async def test_a_late_downlink_assignment_skips_nothing(
    cluster: Cluster, start: Starting, monkeypatch: pytest.MonkeyPatch
) -> None:
    late = []
    start_now = LogReader.start
    monkeypatch.setattr(
        LogReader,
        "start",
        lambda reader, starts=(): (
            late.append((reader, starts)) if reader._name == "messages" else start_now(reader, starts)
        ),
    )
    _, gw1 = await start("gw1")
    [downlink] = late
    subscriber = await Peer.connect(gw1)
    await subscriber.subscribe("t")
    producer = Producer({"bootstrap.servers": cluster.kafka})
    for number in range(10):
        payload = b"%d" % number
        headers = encode_headers(PublishRecord("t", payload, "c", "gw2", 1))
        headers += zip(ROUTED_HEADERS, (b"t", encode_id(0, number), b"t"), strict=True)
        producer.produce(cluster.topics.downlink("gw1"), payload, b"0", headers=list(headers))
    assert producer.flush(60) == 0
    assert subscriber.inbox == []
    start_now(*downlink)
    assert await subscriber.payloads(10) == [str(number) for number in range(10)]
    subscriber.client.drop()
