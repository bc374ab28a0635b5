"""Sparkplug B payloads that the library pysparkplug has encoded, as rows."""

import gzip
import json
import random
import struct
import subprocess
import sys
import zlib
from datetime import timedelta

import pytest
from pyspark import cloudpickle

import sluicemq.spark as mqtt
from sluicemq.formats.compression import MAX_INFLATED_BYTES
from sluicemq.spark.sparkplug.metrics import _frames
from sluicemq.spark.sparkplug.nodes import ROW_COLUMNS, EdgeNode, Message
from sluicemq.spark.sparkplug.protocol import Parser
from tests.sluicemq.spark.messages import CAME_AT, drain, records
from tests.sluicemq.spark.sparkplug import Encoder, library

pytestmark = pytest.mark.integration

AT_MS = int(CAME_AT.timestamp() * 1000)
NO_BIRTH = "no birth is known for this metric"


def decode(*messages, columns=("name", "value_long", "error"), state=None):
    """Rows of one node's (topic, payload) pairs, without Spark. The node is restored from its state for each."""
    given = [
        Message(
            "g", "n", "".join(topic.split("/")[4:]), topic.split("/")[2], 0, offset, AT_MS, payload, AT_MS
        )
        for offset, (topic, payload) in enumerate(messages)
    ]
    names = [column.split()[0] for column in ROW_COLUMNS.split(",")]
    rows = []
    for message in given:
        node = EdgeNode(Parser(), state)
        rows += node.rows([message])
        state = node.to_json()
    return [tuple(row[names.index(name)] for name in columns) for row in rows]


def encoded(kind, *metrics, **fields):
    return f"spBv1.0/g/{kind}/n", library()._protobuf.Payload(metrics=metrics, **fields).SerializeToString()


def compressed(message, compress=zlib.compress, algorithm=None):
    """As Eclipse Tahu does it."""
    named = [{"name": "algorithm", "datatype": 12, "string_value": algorithm}] if algorithm else []
    return message[0], encoded("", *named, uuid="SPBV1.0_COMPRESSED", body=compress(message[1]))[1]


def properties(**values):
    return {"keys": list(values), "values": list(values.values())}


def metrics(spark, *fields):
    return mqtt.sparkplug_metrics(mqtt.read_messages(records(spark, *fields)))


def test_every_type_keeps_its_value(spark):
    integers = {f"INT{bits}": [-(2 ** (bits - 1)), -1, 2 ** (bits - 1) - 1] for bits in (8, 16, 32, 64)}
    integers |= {f"UINT{bits}": [2**bits - 1] for bits in (8, 16, 32)}
    cases = [
        (kind, value, {"long": value, "double": float(value)})
        for kind, some in integers.items()
        for value in some
    ]
    cases += [(f"{kind}_ARRAY", some, {"string": json.dumps(some)}) for kind, some in integers.items()]
    cases += [
        ("UINT64", 2**64 - 1, {"double": 2.0**64, "string": str(2**64 - 1)}),
        ("FLOAT", -0.5, {"double": -0.5}),
        ("DOUBLE", 0.1, {"double": 0.1}),
        ("DOUBLE", None, {}),
        ("BOOLEAN", False, {"boolean": False}),
        ("STRING", "ü", {"string": "ü"}),
        ("DATETIME", CAME_AT, {"time": CAME_AT.astimezone().replace(tzinfo=None)}),
        ("BYTES", b"\0\xff", {"bytes": b"\0\xff"}),
        ("BOOLEAN_ARRAY", [True, False] * 5, {"string": json.dumps([True, False] * 5)}),
        ("STRING_ARRAY", ["a", ""], {"string": '["a", ""]'}),
        ("DOUBLE_ARRAY", [1.5], {"string": "[1.5]"}),
    ]
    node = Encoder(AT_MS)
    values = {f"m{number}": value for number, (_, value, _) in enumerate(cases)}
    sent = [
        node.birth({name: (kind, None) for name, (kind, _, _) in zip(values, cases, strict=True)}),
        compressed(node.data(values)),
    ]
    birth = library()._protobuf.Payload.FromString(sent[0][1])
    birth.metrics[0].properties.keys.append("engUnit")
    birth.metrics[0].properties.values.add(type=12, string_value="°C")
    sent[0] = sent[0][0], birth.SerializeToString()
    found = metrics(spark, *({"key": topic.encode(), "value": payload} for topic, payload in sent))
    rows = found.where("message_type = 'NDATA' AND error IS NULL AND in_sequence").collect()
    assert {
        row.name: {
            name[6:]: value
            for name, value in row.asDict().items()
            if name[:6] == "value_" and value is not None
        }
        for row in rows
    } == {name: columns for name, (_, _, columns) in zip(values, cases, strict=True)}
    assert {row.name: row.properties for row in rows if row.properties} == {"m0": {"engUnit": "°C"}}
    assert {(row.group, row.node, row.device, row.time.timestamp() * 1000) for row in rows} == {
        ("g", "n", None, AT_MS)
    }


def test_aliases_follow_each_birth():
    node = Encoder(AT_MS)
    sent = [node.birth({"a": ("INT8", -1), "b": ("UINT8", 2)}), node.birth({"x": ("INT16", 0)}, "d")]
    sent += [node.data({"a": -3}), node.data({"x": -4}, "d")]
    before = node.data({"x": -5}, "d")
    sent += [node.birth({"b": ("INT32", 0), "a": ("UINT8", 0)}), node.data({"b": -6, "a": 255}), before]
    found = decode(*sent, columns=("message_type", "name", "value_long", "error"))
    assert [row[1:] for row in found if row[0].endswith("DATA")] == [
        ("a", -3, None),
        ("x", -4, None),
        ("b", -6, None),
        ("a", 255, None),
        (None, None, NO_BIRTH),
    ]


def test_what_cannot_be_resolved_is_flagged_and_kept():
    node = Encoder(AT_MS)
    birth, first = node.birth({"a": ("INT32", 0), "f": ("DOUBLE", 0.0)}), node.data({"a": 1})
    node.data({"a": 2})  # lost
    later = node.data({"a": 3, "f": float("nan")})
    columns = ("name", "value_long", "value_string", "in_sequence", "error")
    assert decode(first, columns=columns) == [(None, None, "1", False, NO_BIRTH)]
    assert decode(birth, first, later, (birth[0], b"\xff"), first, (first[0], b""), columns=columns)[2:] == [
        ("a", 1, None, True, None),
        ("a", 3, None, False, None),
        ("f", None, None, False, "the value is not finite"),
        (None, None, None, True, "not a Sparkplug B message"),
        (None, None, "1", False, NO_BIRTH),
        (None, None, None, False, "the message has no metrics"),
    ]


def test_templates_data_sets_and_the_wide_twos_complement():
    payload = library()._protobuf.Payload(seq=0)
    payload.metrics.add(name="wide", datatype=1, int_value=2**32 - 2)
    payload.metrics.add(name="large", datatype=1, int_value=300)
    payload.metrics.add(name="wrong", datatype=3, string_value="1")
    motor = payload.metrics.add(name="motor", datatype=19)
    rpm = motor.template_value.metrics.add(name="rpm", datatype=2, int_value=2**16 - 7)
    rpm.properties.keys.append("Quality")
    rpm.properties.values.add(type=3, int_value=192)
    table = payload.metrics.add(name="table", datatype=16).dataset_value
    table.columns.append("n")
    table.types.append(3)
    table.rows.add().elements.add(int_value=2**32 - 1)
    columns = ("name", "value_long", "value_string", "quality", "error")
    assert decode(("spBv1.0/g/NBIRTH/n", payload.SerializeToString()), columns=columns) == [
        ("wide", -2, None, None, None),
        ("large", None, None, None, "the value does not fit into Int8"),
        ("wrong", None, None, None, "the value is not of type Int32"),
        ("motor/rpm", -7, None, 192, None),
        ("table", None, '[{"n": -1}]', None, None),
    ]


@pytest.mark.parametrize("how", [(zlib.compress,), (zlib.compress, "DEFLATE"), (gzip.compress, "GZIP")])
def test_compression_changes_no_row(how):
    node = Encoder(AT_MS)
    sent = [compressed(message, *how) for message in (node.birth({"a": ("INT8", -1)}), node.data({"a": -2}))]
    found = decode(*sent, columns=("name", "value_long", "in_sequence", "error"))
    assert found == [("a", -1, True, None), ("a", -2, True, None)]


def test_what_cannot_be_inflated_is_flagged():
    birth = Encoder(AT_MS).birth({"a": ("INT8", -1)})
    cases = {
        "more than 16,777,216 bytes when inflated": compressed((birth[0], bytes(MAX_INFLATED_BYTES + 1))),
        "damaged compressed data": compressed(birth, lambda data: zlib.compress(data)[:-1]),
        "compressed more than once": compressed(compressed(birth)),
        "not a Sparkplug B message": compressed((birth[0], b"\xff")),
    }
    assert decode(*cases.values()) == [(None, None, reason) for reason in cases]


def test_inflated_payloads_do_not_add_up_in_memory():
    _, payload = compressed(Encoder(AT_MS).birth({"a": ("BYTES", bytes(MAX_INFLATED_BYTES // 4))}))
    parse = Parser()
    rows = EdgeNode(parse).rows(Message("g", "n", "", "NBIRTH", 0, at, 0, payload, 0) for at in range(9))
    assert [len(frame) for frame in _frames(parse, rows)] == [4, 4, 1]


def test_a_late_will_is_flagged():
    def session(kind, number, name="bdSeq"):
        return encoded(kind, {"name": name, "alias": 7, "datatype": 4, "long_value": number})

    sent = [session("NDEATH", 254), session("NBIRTH", 255), session("NBIRTH", 0)]
    sent += [session("NDEATH", 255), session("NDEATH", 255, name=None), session("NDEATH", 0)]
    flagged = [error and "another session" in error for _, _, error in decode(*sent)]
    assert flagged == [None, None, None, True, True, None]


def test_a_state_without_details_or_session_is_continued():
    state = (
        '{"version": 1, "births": {"": {"names": {"0": "a"}, "types": {"a": "Int8"}}},'
        ' "next_seq": 1, "in_sequence": true}'
    )
    data = encoded("NDATA", {"alias": 0, "int_value": 255}, seq=1)
    death = encoded("NDEATH", {"name": "bdSeq", "datatype": 4, "long_value": 3})
    found = decode(data, death, columns=("name", "value_long", "in_sequence", "error"), state=state)
    assert found == [("a", -1, True, None), ("bdSeq", 3, True, None)]


def test_details_come_from_the_instance_and_the_birth():
    def motor(kind, member, parameters=(), **fields):
        template = {"metrics": [{"name": "rpm", "datatype": 3, **member}], "parameters": parameters}
        return encoded(kind, {"name": "motor", "datatype": 19, "template_value": template, **fields})

    minus_one, stale = {"type": 3, "int_value": 2**32 - 1}, properties(Quality={"type": 3, "int_value": 500})
    born = properties(
        engUnit={"type": 12, "string_value": "rpm"},
        limits={"type": 20, "propertyset_value": properties(low=minus_one)},
        wrong={"type": 3, "string_value": "x"},
    )
    found = decode(
        motor(
            "NBIRTH",
            {"properties": born},
            [{"name": "floor", **minus_one}],
            properties=stale,
            is_transient=True,
        ),
        motor("NDATA", {}),
        motor("NDATA", {"properties": properties(engUnit={"string_value": "Hz"})}, properties=stale),
        motor("NBIRTH", {}),
        columns=("quality", "is_transient", "properties", "parameters", "error"),
    )
    known = json.dumps({"engUnit": "rpm", "limits": '{"low": -1}', "wrong": None})
    assert found == [
        (500, True, known, '{"floor": "-1"}', None),
        (None, True, known, '{"floor": "-1"}', None),
        (500, True, known.replace("rpm", "Hz"), '{"floor": "-1"}', None),
        (None, False, None, None, None),
    ]


def test_times_before_1970_and_numbers_that_json_lacks():
    cells = [{"long_value": 2**64 - 5}, {"double_value": float("nan")}]
    table = {"columns": ["t", "x"], "types": [13, 10], "rows": [{"elements": cells}]}
    birth = encoded(
        "NBIRTH",
        {"name": "a", "datatype": 13, "long_value": 2**64 - 5},
        {"name": "b", "datatype": 13, "long_value": 2**63},
        {"name": "c", "datatype": 16, "dataset_value": table},
        {"name": "d", "datatype": 31, "bytes_value": struct.pack("<2d", 1.5, float("-inf"))},
        timestamp=2**64 - 7,
    )
    assert decode(birth, columns=("time", "value_time", "value_string", "error")) == [
        (-7, -5, None, None),
        (-7, None, None, "the value is before the year 1900"),
        (-7, None, '[{"t": -5, "x": "NaN"}]', None),
        (-7, None, '[1.5, "-Infinity"]', None),
    ]


@pytest.mark.long_repeats
@pytest.mark.parametrize("partitions", [1, 4], ids=["ordering rule", "no rule"])
def test_rebirths_in_a_large_batch(spark, partitions):
    """With the rule, offsets order the messages whatever the gateways' clocks say. Without it, time and `seq` do."""
    chance, sent, expected = random.Random(30), [], {}
    for name in ("n1", "n2"):
        node = Encoder(AT_MS, name)
        for rebirth in range(3):
            at = CAME_AT + timedelta(seconds=-rebirth if partitions == 1 else rebirth)
            names = chance.sample("abc", 3)
            some = [node.birth({}), node.birth(dict.fromkeys(names, ("INT32", None)), "d")]
            for _ in range(2_000):
                metric = chance.choice(names)
                expected[-len(expected)] = (name, metric)
                some.append(node.data({metric: 1 - len(expected)}, "d"))
            for topic, payload in some:
                partition = sum(topic.encode()) % partitions
                sent.append(
                    {"key": topic.encode(), "value": payload, "timestamp": at, "partition": partition}
                )
    rows = metrics(spark, *sent).where("message_type = 'DDATA' AND in_sequence AND error IS NULL").collect()
    assert {row.value_long: (row.node, row.name) for row in rows} == expected


def test_a_wrong_clock_is_flagged_and_damage_stops_nothing(spark):
    topic, whole = Encoder(2**63 + 5).birth(
        {"a": ("INT32", 1), "s": ("STRING", "text"), "t": ("DATETIME", CAME_AT)}
    )
    chance = random.Random(30)
    damaged = [
        bytes(chance.randrange(256) if chance.random() < 0.03 else byte for byte in whole)
        for _ in range(2_000)
    ]
    rows = metrics(
        spark, *({"key": topic.encode(), "value": payload} for payload in [whole, *damaged])
    ).collect()
    assert {row.offset for row in rows} == set(range(2_001))
    first = next(row for row in rows if (row.offset, row.name) == (0, "a"))
    assert (first.value_long, first.time, "60 s ahead" in first.error) == (1, None, True)


def test_a_restarted_stream_knows_the_births(spark, broker, cluster, tmp_path):
    node = Encoder(AT_MS)

    def restart(*sent):
        for topic, payload in sent:
            broker.write(topic.encode(), payload, [], 0)
        broker.flush()
        found = mqtt.sparkplug_metrics(mqtt.read_stream(spark, "spBv1.0/#", start="earliest", **cluster))
        data = found.where("message_type = 'NDATA'").select("offset", "name", "value_long", "in_sequence")
        return [row[1:] for row in sorted(drain(data, tmp_path))]

    assert restart(node.birth({"a": ("INT8", 0), "b": ("UINT8", 0)}), ("spBv1.0/STATE/host", b"{}")) == []
    sent = [node.data({"a": -1}), node.birth({"b": ("INT16", 0), "a": ("UINT8", 0)}), node.data({"b": -2})]
    assert restart(*sent) == [("a", -1, True), ("b", -2, True)]
    assert restart(node.data({"a": 255}))[2:] == [("a", 255, True)]


def test_executors_need_no_sluicemq(spark):
    metrics(spark, {})
    _, payload = compressed(Encoder(AT_MS).birth({"a": ("INT8", -1)}))
    given = (EdgeNode(Parser()), Message("g", "n", "", "NBIRTH", 0, 0, 0, payload, 0))
    program = (
        "import pickle, sys; sys.modules['sluicemq'] = None; node, message = pickle.load(sys.stdin.buffer);"
        " print(*node.rows([message]))"
    )
    done = subprocess.run(
        [sys.executable, "-c", program], input=cloudpickle.dumps(given), capture_output=True
    )
    assert b"'Int8', -1," in done.stdout, done.stderr
