"""The readers of presence, on what the broker's own encoders write."""

from dataclasses import asdict, replace
from datetime import datetime

import pytest

import sluicemq.spark as mqtt
from sluicemq.contracts import presence_record, session_record
from sluicemq.contracts.presence_record import PresenceChange, topic_of
from sluicemq.contracts.session_record import CONNECTED, OFFLINE, SessionRecord
from sluicemq.kafka_io.transactions import fencing_producer
from tests.sluicemq.spark.messages import drain

pytestmark = pytest.mark.integration

AT_MS = 1_700_000_000_250
AT = datetime.fromtimestamp(AT_MS / 1_000)
ODD = 'kü/che+"\n'


def test_changes_are_typed_in_a_batch_and_a_stream(spark, broker, cluster, tmp_path):
    online = PresenceChange(ODD, "online", "resumed", AT_MS, "gw1", "anna", "c1", AT_MS * 1_000)
    changes = [online, replace(online, state="offline", user=None, sequence=online.sequence + 1)]
    payloads = list(map(presence_record.encode, [*changes, replace(online, time=1 << 62)]))
    for payload in (*payloads, b"", b"\xff", b"{}"):
        broker.publish(topic_of(ODD), payload)
    broker.publish("clients/other/state", payloads[0])
    broker.flush()
    stream = mqtt.read_presence_stream(spark, start="earliest", **cluster)
    for rows in (mqtt.read_presence(spark, **cluster).collect(), drain(stream, tmp_path)):
        found = [row.asDict() for row in sorted(rows, key=lambda row: row.sequence)]
        assert found == [asdict(change) | {"time": AT} for change in changes]


@pytest.mark.long
def test_who_is_online_needs_nothing_of_the_log(spark, broker, cluster):
    topic = broker.topics.sessions
    broker.create(*(shared for shared in broker.topics.shared() if shared.name == topic))
    owner = fencing_producer(broker.bootstrap, topic)
    session = SessionRecord(CONNECTED, "gw1", "boot", "c1", 60, 5, "DEVICE", AT_MS)

    def write(sessions, end=owner.commit_transaction):
        owner.begin_transaction()
        for key, session in sessions.items():
            owner.produce(topic, session and session_record.encode(session), key.encode())
        owner.flush(60)
        end(60)

    write(dict.fromkeys((ODD, "moved", "away", "gone", "gone\0filter"), session))
    moved = replace(session, node="gw2", connection="c2", user_name="anna")
    write({"moved": moved, "away": replace(session, state=OFFLINE), "gone": None})
    write({"aborted": session, ODD: None}, owner.abort_transaction)
    online = mqtt.online_clients(spark, **cluster)
    assert online.columns == ["client_id", "since", "node", "user", "connection"]
    assert sorted(online.collect()) == [(ODD, AT, "gw1", None, "c1"), ("moved", AT, "gw2", "anna", "c2")]
