"""The simulation's router (tests/simulation/routes.py) has the real table's rows, and writes what Spark writes."""

from collections import Counter
from itertools import product
from random import Random

import pytest
from pyspark.errors import PySparkException

from routing.pipeline import route
from sluicemq.contracts import probe_record, publish_record, subscription_record
from sluicemq.contracts.application_shares import share_target
from sluicemq.contracts.hooked_record import PASSED_PREFIX, encode_review, is_transformable
from sluicemq.contracts.kafka_topics import KafkaTopics, subscription_partition
from sluicemq.contracts.probe_record import PROBE_KIND
from sluicemq.contracts.publish_record import PublishRecord, RouteHit
from sluicemq.contracts.retained_record import Acceptance, RetainedRecord
from sluicemq.contracts.route_table import APP, APPSHARE, DEVICE, NODE, NODE0, SHARE
from sluicemq.contracts.sharing import Sharing
from sluicemq.contracts.subscription_record import (
    APPLICATION_KIND,
    DEVICE_KIND,
    NODE_KIND,
    SubscriptionRecord,
)
from sluicemq.formats import headers as h
from sluicemq.formats.message_table import PROBE_KEY
from sluicemq.formats.topics import matches, shape_of
from sluicemq.kafka_io.recipient_lists import RecipientLists
from sluicemq.routes.partition import RoutePartition
from tests.chaos.plan import DERIVED, MOVED
from tests.routing import rows
from tests.routing.hooks.test_hooks import hooks
from tests.simulation.hooks import DERIVE, MARK, MOVE, REDACT, VALIDATE, Hooks, hooks_file
from tests.simulation.routes import Plan, Route, StaleTableError, Table, routes_in

pytestmark = pytest.mark.integration

TOPICS = KafkaTopics("p")
SHARING = Sharing(fewest_devices=3, longest_list=3)
PARTITIONS = 2
"""Of every Kafka topic."""
GENERATION = 7
FENCES_FROM = {0: 1_000, 1: 1_000}

NODES = ("gw1", "gw2", "edge1")
CLIENTS = [f"client{number}" for number in range(12)]
NAMES = ("a", "a/", "a/b", "a/c", "a/b/c", "b", "b/b", "/a", "$SYS/a", "é/b", "nobody/has/this/one")
FILTERS = ("a", "a/b", "a/+", "a/#", "+", "+/b", "+/+/c", "/+", "$SYS/#", "é/b", "b/#", "$exclusive/a")


def random_subscription(random):
    client_id, filter = random.choice(CLIENTS), random.choice(FILTERS)
    kind = random.choice([NODE_KIND, DEVICE_KIND, DEVICE_KIND, DEVICE_KIND, APPLICATION_KIND])
    group = random.choice([None, None, None, None, "g", "h"])
    target = share_target(filter) if group else client_id
    return SubscriptionRecord(
        client_id,
        filter,
        random.choice(NODES),
        random.randrange(3),
        group,
        kind=kind,
        target=target if kind == APPLICATION_KIND else None,
    )


class SubscriptionLog:
    """Seeded subscriptions, with what `RoutePartition` needs of a `RouteLog`."""

    def __init__(self, seed):
        random, self.subscriptions = Random(seed), [{} for _ in range(PARTITIONS)]
        for _ in range(150):
            record = random_subscription(random)
            key = subscription_record.encode_key(record.client_id, record.subscribed_filter)
            self.subscriptions[subscription_partition(record.filter, PARTITIONS)][key] = record

    def identity(self):
        return "cluster", "topic"

    def partitions(self):
        return PARTITIONS

    def bounds(self, partition, _read_to):
        return 0, len(self.subscriptions[partition])

    def tail(self, partition, _start, _end):
        records = enumerate(self.subscriptions[partition].items())
        yield {key: (offset, subscription_record.encode_value(record)) for offset, (key, record) in records}

    def existing_topics(self):
        downlinks = map(TOPICS.downlink, NODES)
        applications = (TOPICS.application_prefix + client_id for client_id in CLIENTS)
        shares = (TOPICS.application_share_prefix + share_target(filter) for filter in FILTERS)
        return {TOPICS.persisted, TOPICS.shares, *downlinks, *applications, *shares}


@pytest.fixture
def tables(monkeypatch, tmp_path):
    """A function from a seed to the real table's rows and the simulation's table."""

    def read(seed):
        log, lists = SubscriptionLog(seed), RecipientLists(PARTITIONS, SHARING)
        monkeypatch.setattr("sluicemq.routes.partition.RouteLog", lambda *_: log)
        real_rows, routes = [], []
        for number, subscriptions in enumerate(log.subscriptions):
            partition = RoutePartition("unused", TOPICS, number, tmp_path / str(seed))
            for batch in partition.batches(None, sharing=SHARING):
                real_rows += batch.to_pylist()
            routes += routes_in(subscriptions.values(), lists)
        return real_rows, Table(routes, list(map(len, log.subscriptions)))

    return read


def random_message(random, table, other_table):
    """Its in-band routes are partly in the table, and sometimes too many for the plan to compare."""
    name = random.choice(NAMES)
    candidates = [known for known in (*table.routes, *other_table.routes) if matches(known.filter, name)]
    count = min(random.choice([0, 0, 1, 1, 3, 8, 9, 20]), len(candidates))
    hits = [RouteHit(hit.filter, hit.target, hit.kind) for hit in random.sample(candidates, count)]
    qos, retain = random.randrange(3), random.random() < 0.3
    record = PublishRecord(name, random.randbytes(3), "publisher", "gw1", qos, retain, routes=hits)
    return {"key": name.encode(), "value": record.payload, "headers": publish_record.encode_headers(record)}


def control_record(headers, **fields):
    return {"key": PROBE_KEY.encode(), "value": None, "headers": headers} | fields


def fence(versions, offset):
    return control_record(probe_record.encode_fence_headers(versions), offset=offset)


def unusual_records(table):
    too_new = [version + 1 for version in table.versions]
    return [
        control_record(probe_record.encode_headers("gw2", 5)),
        control_record(probe_record.encode_persisted_headers(PARTITIONS)),
        control_record(probe_record.encode_share_headers(PARTITIONS)),
        control_record(probe_record.encode_application_headers(CLIENTS[:2], [share_target("a/#")])),
        control_record([]),
        fence(table.versions, FENCES_FROM[0]),
        fence(too_new, FENCES_FROM[0] - 1),
        {"key": b"a/b", "value": None, "headers": None},
        *({"key": key, "value": b"", "headers": []} for key in (None, b"", b"a/\xff")),
        *({"key": b"a/b", "value": b"", "headers": [(h.ROUTES, text)]} for text in (None, b"{", b"[]")),
    ]


def routed_by_spark(spark, records, real_rows, hooked=None):
    shapes = {shape_of(row["route_key"]) for row in real_rows} - {None}
    publishes, routes = rows.publishes(spark, *records), rows.routes(spark, *real_rows)
    publishes = publishes.selectExpr("*", "timestamp_millis(0) AS timestamp")
    found = route(
        publishes, routes, list(shapes), TOPICS, GENERATION, hooks=hooked, fences_from=FENCES_FROM
    ).collect()
    return Counter(comparable(row.topic, row.key.encode(), row.value, row.headers) for row in found)


def routed_by_simulation(records, table, hooked=None):
    plan = Plan(table, TOPICS, GENERATION, FENCES_FROM, hooked)
    return Counter(comparable(*routed) for record in records for routed in plan.route(**record))


def comparable(topic, key, value, headers):
    return topic, key, bytes(value), tuple((name, bytes(content)) for name, content in headers)


def test_the_tables_have_the_same_routes(tables):
    for seed in range(10):
        real_rows, table = tables(seed)
        routes = [Route(row["route_key"], row["kind"], row["node"]) for row in real_rows]
        assert Counter(table.routes) == Counter(known for known in routes if known.kind != PROBE_KIND)
        assert table.versions == [row["table_version"] for row in real_rows if row["kind"] == PROBE_KIND]


def test_both_write_the_same_records(spark, tables):
    random, (real_rows, table), (_, other_table) = Random(0), tables(0), tables(1)
    assert {known.kind for known in table.routes} == {NODE, NODE0, DEVICE, APP, SHARE, APPSHARE}
    assert {known.target in CLIENTS for known in table.routes if known.kind == DEVICE} == {True, False}
    contents = [*(random_message(random, table, other_table) for _ in range(150)), *unusual_records(table)]
    records = [
        {"partition": random.randrange(PARTITIONS), "offset": offset} | content
        for offset, content in enumerate(contents)
    ]
    assert routed_by_simulation(records, table) == routed_by_spark(spark, records, real_rows)


def test_both_apply_hooks_alike(spark, tables, tmp_path):
    real_rows, table = tables(0)
    hooked = hooks(spark, tmp_path, hooks_file(VALIDATE, REDACT, MARK, MOVE, DERIVE))
    birth = "$sparkplug/certificates/spBv1.0/g/NBIRTH/n"
    names = "a/b", f"a/{MOVED}b", f"{DERIVED}a", "$SYS/a", birth, f"$tenant/{MOVED}{birth}"
    contents = [control_record(probe_record.encode_hooked_headers(TOPICS.hooked))]
    for name, payload in product(names, (b"pin=1", b"invalid")):
        record = PublishRecord(name, payload, "publisher", "gw1", 1, retain=True)
        headers = publish_record.encode_headers(record)
        records = [(name.encode(), payload, headers), ((PASSED_PREFIX + name).encode(), payload, headers)]
        if is_transformable(name):  # coordinators leave no other value to the router
            records.append((name.encode(), payload, [*headers, Acceptance(1).header]))
            records.append(encode_review(RetainedRecord(record, 0, 5)))
        contents += (dict(zip(("key", "value", "headers"), fields, strict=True)) for fields in records)
    records = [{"partition": 1, "offset": offset} | content for offset, content in enumerate(contents)]
    expected = routed_by_simulation(records, table, Hooks(hooked.configuration))
    assert expected == routed_by_spark(spark, records, real_rows, hooked)


def test_both_stop_at_a_fence_for_a_newer_table(spark, tables):
    real_rows, table = tables(0)
    records = [fence([0, table.versions[1] + 1], FENCES_FROM[1]) | {"partition": 1}]
    with pytest.raises(StaleTableError):
        routed_by_simulation(records, table)
    with pytest.raises(PySparkException, match="fence at 1:"):
        routed_by_spark(spark, records, real_rows)
