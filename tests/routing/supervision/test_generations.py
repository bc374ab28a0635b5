"""Rollovers under traffic on a real Kafka."""

import threading
from collections.abc import Iterable
from contextlib import ExitStack
from itertools import islice
from pathlib import Path

import pytest
from pyspark.sql import SparkSession

from sluicemq.contracts import probe_record
from sluicemq.contracts.application_shares import share_target
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.publish_record import decode_routes
from sluicemq.contracts.route_table import APP, APPSHARE
from sluicemq.contracts.routed_record import decode_route
from tests.routing.broker import Broker, Taken, deduplicated, messages
from tests.routing.running import running_router


def first_numbers(records: Iterable[Taken], count: int) -> list[int]:
    """The numbers in the first records, sorted."""
    return sorted(int(record.value or b"") for record in islice(records, count))


def first_introductions(broker: Broker) -> list[int]:
    """How many applications are named by each marker that is the first to name one, in any source partition."""
    found = []
    for source in range(2):
        known: set[str] = set()
        for record in broker.records_so_far(broker.topics.publishes, source):
            hits = decode_routes(dict(record.headers).get("routes"))
            names = {hit.node for hit in hits if hit.kind in {APP, APPSHARE}}
            if names - known:
                found.append(len(names))
            known |= names
    return found


@pytest.mark.integration
@pytest.mark.timeout(400)
def test_rollovers_lose_nothing_and_keep_the_order(
    spark: SparkSession, broker: Broker, tmp_path: Path
) -> None:
    """Publish continuously across three generations, adding a new filter shape meanwhile."""
    broker.create_nodes("n1", "n2")
    broker.subscribe("c1", "r/#", "n1")
    broker.subscribe("c2", "elsewhere", "n2")
    broker.subscribe("d1", "r/#", "n2", qos=1, kind="device")
    broker.create(*(broker.topics.of_application(f"a{number}") for number in range(1, 16)))
    broker.subscribe("a1", "r/#", "n2", qos=1, kind="app", target="a1")
    broker.create(broker.topics.of_application_share("r/#"))
    for group in ("g", "h"):
        broker.subscribe("app1", "r/#", "n2", share_group=group, kind="app", target=share_target("r/#"))
    broker.flush()
    done = threading.Event()
    sent = 0

    def publish() -> None:
        nonlocal sent
        while not done.wait(0.005):
            broker.publish(f"r/{sent % 5}", b"%d" % sent)
            sent += 1

    with running_router(spark, broker, tmp_path, rollover="seamless") as router, ExitStack() as at_end:
        at_end.callback(done.set)  # A failure must not leave pytest waiting for the publisher.
        assert router.started.wait(120)
        publisher = threading.Thread(target=publish, daemon=True)
        publisher.start()
        records = broker.records(broker.topics.downlink("n1"), seconds=240)
        highest: dict[int, int] = {}
        numbers: list[int] = []
        repeated = 0
        for record in records:
            if probe_record.is_answer(record.headers):
                continue
            route = decode_route(record.headers)
            if route.filter != "r/#":
                continue
            if route.offset <= highest.get(route.partition, -1):
                repeated += 1
                continue
            highest[route.partition] = route.offset
            numbers.append(int(record.value or b""))
            if len(numbers) % 50 == 0:
                broker.subscribe("c2", "elsewhere", "n2")  # only a change causes a rollover
            if router.supervisor.plan.generation.number == 3:  # the record of the hooks has taken a number
                broker.subscribe("c3", "r/+", "n2")  # More than once: it is the same subscription.
            if router.supervisor.plan.generation.number >= 5 and not done.is_set():
                done.set()
                publisher.join()
                broker.flush()
            if done.is_set() and len(numbers) >= sent:
                break
        assert sorted(numbers) == list(range(sent))
        for topic in range(5):
            of_topic = [number for number in numbers if number % 5 == topic]
            assert of_topic == sorted(of_topic)
        assert "2:1:" in {shape.text for shape in router.supervisor.plan.shapes}
        assert not router.errors
        persisted = deduplicated(broker.records(broker.topics.persisted, partition_of(b"d1", 4)))
        of_device = (record for record in persisted if record.key == b"d1")
        assert first_numbers(of_device, sent) == list(range(sent))
        of_application = broker.records(broker.topics.application("a1"))
        assert first_numbers(deduplicated(messages(of_application)), sent) == list(range(sent))
        # In a shared-subscription topic, each source partition maps to one partition.
        places = {partition_of(b"%d" % source, 4) for source in range(2)}
        of_share = broker.records(broker.topics.application_share("r/#"), *places)
        assert first_numbers(messages(deduplicated(of_share)), sent) == list(range(sent))
        # Fifteen application topics and a shared one: a few at a time through one partition, then through the other.
        assert first_introductions(broker) == [10, 6, 16]
    assert repeated < sent  # The overlap duplicates only some messages.
    # A restart resumes from the current generation.
    broker.publish("r/0", b"again 0")
    broker.flush()
    with running_router(spark, broker, tmp_path, "available-now") as router:
        router.wait()
        assert router.supervisor.plan.generation.number >= 4
    for record in broker.records(broker.topics.downlink("n2"), seconds=60):
        if record.value == b"again 0":
            break
    else:
        pytest.fail("the restart did not go on")
