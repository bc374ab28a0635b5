"""The router starts with its default heap on a backlog that does not fit in it."""

import asyncio

import pytest
from confluent_kafka import Producer

from admin.stack.embedded import Stack
from admin.stack.gateway import MqttAddress
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.publish_record import PublishRecord, encode_headers
from tests.live.conftest import Connecting
from tests.live.peers import Peer

pytestmark = [
    pytest.mark.long,
    pytest.mark.timeout(600, func_only=True),
    pytest.mark.only_real("the Spark router's memory"),
]

MESSAGES, BYTES = 400_000, 1_024
"""In the JVM's memory they would take more than the 640 MiB that it has."""
WANTED_EVERY = 200
LIVE = 100
TIMEOUT = 300.0


async def test_a_backlog_larger_than_the_heap_drains(
    stack: Stack, connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str
) -> None:
    subscriber, publisher = await connect(gw2), await connect(gw1)
    await subscriber.subscribe(f"{topic}/+", qos=1)
    stack.pause("router")
    await asyncio.to_thread(pile_up, stack.kafka, topic)
    restarts = stack.kill("router")
    live = asyncio.create_task(publish_live(publisher, f"{topic}/live"))
    came = await subscriber.take(MESSAGES // WANTED_EVERY + LIVE, TIMEOUT)
    await live
    for name, wanted in (("pile", range(0, MESSAGES, WANTED_EVERY)), ("live", range(LIVE))):
        numbers = [int(message.payload.split()[0]) for message in came if message.topic == f"{topic}/{name}"]
        assert numbers == list(wanted)
    await asyncio.to_thread(stack.wait_restarted, "router", restarts, TIMEOUT)
    # The router has caught up and has not crashed.
    await publisher.publish(f"{topic}/live", "end")
    assert await subscriber.payloads(1, TIMEOUT) == ["end"]
    assert stack.restarts("router") == restarts + 1


def pile_up(kafka: str, topic: str) -> None:
    """Write the backlog to `tbmq.msg.all` as gateways would; most of it has no subscriber."""
    producer = Producer(
        {
            "bootstrap.servers": kafka,
            "partitioner": "murmur2_random",
            "linger.ms": 20,
            "batch.num.messages": 100_000,
        }
    )
    headers = encode_headers(PublishRecord("", b"", "c", "gw1", 1))
    padding = bytes(BYTES)
    for number in range(MESSAGES):
        name = f"{topic}/for/nobody/{number % 50}" if number % WANTED_EVERY else f"{topic}/pile"
        while True:
            try:
                producer.produce(
                    KafkaTopics().publishes, b"%d " % number + padding, name.encode(), headers=list(headers)
                )
                break
            except BufferError:
                producer.poll(0.1)
    assert producer.flush(TIMEOUT) == 0


async def publish_live(publisher: Peer, topic: str) -> None:
    """Keep publishing, one message at a time."""
    for number in range(LIVE):
        await publisher.publish(topic, str(number))
