"""A running task skips what the driver has proven routed."""

import pytest

from routing.job import Settings, prepare_query
from routing.skipping import SkippedOffsets
from routing.supervision.generations import Generation
from routing.supervision.planning import QueryPlan
from sluicemq.contracts.probe_record import is_answer
from sluicemq.formats.message_table import PROBE_KEY

pytestmark = pytest.mark.integration


def test_probes_and_partitions_without_a_proof_stay(spark):
    keys = [b"a", PROBE_KEY.encode(), None]
    rows = [(key, partition, offset) for key in keys for partition in range(3) for offset in (0, 2**40)]
    skipped = SkippedOffsets(spark, 2)
    records = spark.createDataFrame(rows, "key binary, partition int, offset long").localCheckpoint()
    kept = skipped.drop_skipped(records)
    skipped.advance({0: 2**40, 2: 5})
    assert set(rows) - set(map(tuple, kept.collect())) == {(b"a", 0, 0), (None, 0, 0)}


@pytest.mark.system
@pytest.mark.timeout(400)
def test_a_real_time_task_follows_the_driver(spark, broker, tmp_path):
    broker.create_nodes("n1")
    broker.subscribe("c1", "a", "n1")
    broker.write(b"a", b"first", [], 0)
    broker.flush()
    settings = Settings(broker.bootstrap, "realtime", 5, broker.topics, tmp_path)
    starts = {0: 0, 1: 0}
    plan = QueryPlan(generation=Generation(2, starts), source_ends=starts, checkpoint=tmp_path / "generation")
    prepared = prepare_query(spark, settings, plan)
    query = prepared.start()
    try:
        records = broker.records(broker.topics.downlink("n1"), seconds=120)
        values = (record.value for record in records if not is_answer(record.headers))
        assert next(values) == b"first"
        prepared.skip_to({0: 2, 1: 0})
        for payload in (b"skipped", b"routed"):
            broker.write(b"a", payload, [], 0)
        broker.flush()
        assert next(values) == b"routed"
    finally:
        query.stop()
