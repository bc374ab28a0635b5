"""Replay and what-if on a real Kafka, through the Python API."""

import pytest

from sluicemq.formats.positions import encode_offsets
from sluicemq.replay.replay import Replay
from tests.routing.broker import Broker
from tests.sluicemq.replay.traffic import ADDED, IN_BAND, OSLO, ROME, who


@pytest.mark.long
def test_explain_lists_receivers_and_their_routes(replay: Replay, broker: Broker) -> None:
    records, table = replay.messages(), replay.table()
    assert who(replay.explain(records, table)) == OSLO | ROME | IN_BAND
    assert who(replay.explain(records, table, in_band=False)) == OSLO | ROME
    nothing = replay.table(as_of=encode_offsets({0: 0, 1: 0}))
    assert who(replay.explain(records, nothing)) == IN_BAND
    assert sum(table.version.values()) == 2
    # The chosen table ignores later changes.
    broker.unsubscribe("c1", "city/oslo")
    broker.flush()
    assert who(replay.explain(records, table)) == OSLO | ROME | IN_BAND


@pytest.mark.integration
def test_what_if_changes_alter_the_receivers(replay: Replay) -> None:
    records = replay.messages()
    changed = replay.table(
        add=replay.spark.createDataFrame([ADDED], "client_id string, filter string, node string, qos int"),
        remove=[{"client_id": "d1", "filter": "city/#"}, {"client_id": "x", "filter": "city/rome"}],
    )
    assert who(replay.explain(records, changed)) == {
        ("city/oslo", "city/oslo", "node", "n1", "table", "c1", 1),
        ("city/oslo", "city/+", "node", "n9", "assumed", "new", 1),
        # city/rome has a what-if change, so its in-band route is ignored.
        ("city/rome", "city/+", "node", "n9", "assumed", "new", 0),
    }
