"""Batch and streaming plans route every kind and QoS as the contracts specify, on a real Kafka."""

from collections import Counter
from pathlib import Path

import pytest
from pyspark.sql import SparkSession

from routing.pipeline import route
from routing.supervision.survey import survey_table
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.persisted_record import clients_of
from sluicemq.contracts.probe_record import encode_application_headers, encode_persisted_headers
from sluicemq.contracts.publish_record import QOS_HEADERS, RouteHit, decode_routes, routes_header
from sluicemq.contracts.route_table import APP, DEVICE, NODE, NODE0, routes_of, takes
from sluicemq.contracts.routed_record import decode_route
from sluicemq.contracts.sharing import Sharing
from sluicemq.contracts.subscription_record import SubscriptionRecord
from sluicemq.formats.topics import matches
from sluicemq.kafka_config.source import source_options
from sluicemq.replay.replay import replayed
from sluicemq.router_steps.explained import explain_targets
from sluicemq.routes.datasource import MqttRoutes
from tests.routing import rows
from tests.routing.broker import Broker
from tests.routing.running import running_router

PARTITIONS = 4
"""Of the persisted log: contracts' default."""

SUBSCRIPTIONS = [
    SubscriptionRecord("plain 0", "p/+", "n1", 0),
    SubscriptionRecord("plain 2", "p/+", "n2", 2),
    SubscriptionRecord("both", "p/#", "n1", 1),
    SubscriptionRecord("device 0", "#", "n1", 0, kind="device"),
    *(SubscriptionRecord(f"device/é/{n}", "p/+", "n2", n % 3, kind="device") for n in range(40)),
    *(SubscriptionRecord(f"quiet {n}", "q/#", "n1", 1, kind="device") for n in range(5)),
    *(SubscriptionRecord(f"app {n}", "p/+", "n1", n, kind="app", target=f"app{n}") for n in range(3)),
]
HITS = [
    RouteHit("p/1", "n1", NODE0),
    RouteHit("p/1", "n2", NODE),
    RouteHit("p/1", "late", DEVICE),
    RouteHit("p/1", "app0", APP),
]

Told = Counter[tuple[str, str, str, bytes]]
"""(Kafka topic, key where it is a client id, filter, value) → how often."""


def told(
    topic: str, key: bytes | None, filter: str, value: bytes | None, broker: Broker
) -> tuple[str, str, str, bytes]:
    is_persisted = topic == broker.topics.persisted
    return topic, (key or b"").decode() if is_persisted else "", filter, bytes(value or b"")


def expected(broker: Broker) -> Told:
    routes = {
        (subscription.filter, *made) for subscription in SUBSCRIPTIONS for made in routes_of(subscription)
    }
    routes = {(f, k, to) for f, k, to in routes if k != NODE0 or (f, NODE, to) not in routes}
    found: Told = Counter()
    for topic in ("p/1", "q/1"):
        hits = [(hit.filter, hit.kind, hit.node) for hit in HITS] if topic == "p/1" else []
        for qos in range(3):
            for filter, kind, to in [*(listed for listed in routes if matches(listed[0], topic)), *hits]:
                if takes(kind, qos):
                    place = broker.topics.persisted if kind == DEVICE else broker.topics.downlink(to)
                    if kind == APP:
                        place = broker.topics.application_prefix + to
                    found[place, to if kind == DEVICE else "", filter, b"%d" % qos] += 1
    return found


@pytest.mark.integration
@pytest.mark.timeout(400)
def test_batch_and_stream_agree_with_the_contracts(
    spark: SparkSession, broker: Broker, tmp_path: Path
) -> None:
    broker.create_nodes("n1", "n2")
    broker.create(*(broker.topics.of_application(f"app{n}") for n in range(3)))
    for subscription in SUBSCRIPTIONS:
        broker.subscribe(
            subscription.client_id,
            subscription.filter,
            subscription.node,
            qos=subscription.qos,
            kind=subscription.kind,
            target=subscription.target,
        )
    for qos in range(3):
        broker.publish("p/1", b"%d" % qos, HITS, qos)
        broker.publish("q/1", b"%d" % qos, (), qos)
    broker.flush()

    publishes = spark.read.format("kafka").options(**source_options(broker.bootstrap, broker.topics)).load()
    routes = spark.read.format(MqttRoutes.name()).options(
        kafka=broker.bootstrap, topic_prefix=broker.topics.prefix, snapshot_dir=str(tmp_path / "batch")
    )
    shapes = survey_table(broker.bootstrap, broker.topics, tmp_path / "batch").shapes
    batch = route(publishes, routes.load(), sorted(shapes, key=str), broker.topics, 1).collect()
    in_batch = Counter(
        told(row.topic, row.key.encode(), decode_route(row.headers).filter, row.value, broker)
        for row in batch
    )
    assert in_batch == expected(broker)
    lists = routes.option("lists", Sharing(2, 3).text).load()
    grouped = route(publishes, lists, sorted(shapes, key=str), broker.topics, 1).collect()
    assert len(grouped) < len(batch) - 30
    assert in_batch == Counter(
        told(row.topic, client.encode(), decode_route(row.headers).filter, row.value, broker)
        for row in grouped
        for client in clients_of(row.key)
    )

    with running_router(spark, broker, tmp_path, "available-now") as router:
        router.wait()
    streamed: Told = Counter()
    partitions: dict[str, set[int]] = {}
    places = [(broker.topics.downlink(node), 0) for node in ("n1", "n2")]
    places += [(broker.topics.application(f"app{n}"), 0) for n in range(3)]
    for name, partition in [*places, *((broker.topics.persisted, number) for number in range(PARTITIONS))]:
        for record in broker.records_so_far(name, partition):
            taken = told(name, record.key, decode_route(record.headers).filter, record.value, broker)
            streamed[taken] += 1
            partitions.setdefault(taken[1], set()).add(partition)
    assert streamed == in_batch
    # The computed partition must match the one that Spark's producer chooses.
    del partitions[""]
    assert len(partitions) > 30
    assert partitions == {client: {partition_of(client.encode(), PARTITIONS)} for client in partitions}


@pytest.mark.integration
def test_explanations_and_replays_have_each_client_of_an_in_band_list(spark) -> None:
    header = routes_header([RouteHit("t", "\0a\0é\x007", DEVICE), RouteHit("t", "c", DEVICE)])
    records = rows.publishes(spark, {"headers": [QOS_HEADERS[1], header]})
    assert sorted(row.target for row in explain_targets(records, rows.routes(spark), []).collect()) == list(
        "acé"
    )
    [record] = replayed(records, frozenset(), in_band=True).collect()
    assert tuple(record.headers[-1]) == routes_header([RouteHit("t", letter, DEVICE) for letter in "aéc"])


def test_a_marker_of_applications_names_each() -> None:
    hits = decode_routes(encode_application_headers(["a", "b"])[-1][1])
    assert [(hit.node, hit.kind) for hit in hits] == [("a", APP), ("b", APP)]


@pytest.mark.parametrize("partitions", [1, 4, 50])
def test_a_marker_of_the_persisted_log_names_each_partition_once(partitions: int) -> None:
    headers = encode_persisted_headers(partitions)
    hits = decode_routes(headers[-1][1])
    assert [partition_of(hit.node.encode(), partitions) for hit in hits] == list(range(partitions))
    assert all(hit.node.startswith("\0") for hit in hits)  # No client can have that id.
