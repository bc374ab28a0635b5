"""The checker reports every kind of violation at once, and permits only what MQTT and a spool imply."""

import pytest

from bench.chaos.messages import Message, number_of
from bench.chaos.verdict import Arrival, SessionCheck, SubscriberResult


class Session:
    """A subscriber to five acknowledged messages, of which `early` precede its SUBACK."""

    def __init__(self, qos, granted=2, early=0):
        self.messages = [Message("t", number, qos, 0, ["gw1"], acknowledged_at=1) for number in range(5)]
        self.qos, self.verdict, self.reported = min(qos, granted), SubscriberResult("s"), []
        self.published = {"t": self.messages[:early]}
        self.check = SessionCheck(self.verdict, {"t": self.qos}, self.published, self.reported.append)
        self.check.subscribed()
        self.published["t"] = self.messages

    def spool(self, *numbers):
        for number in numbers:
            self.messages[number].sent_through, self.messages[number].spooled_by = ["edge1"], "edge1"

    def receive(self, *numbers, connection=1):
        for number in numbers:
            self.check.receive(Arrival("t", number, self.qos, 2, connection))
        assert self.reported == self.verdict.findings
        return [(finding.kind, finding.number) for finding in self.reported]

    def finish(self):
        self.check.finish()
        return self.receive()


def test_a_complete_session_passes():
    session = Session(2)
    session.receive(0, 1, 2, 3)
    assert not session.check.is_complete
    session.receive(4)
    assert session.check.is_complete
    assert (session.finish(), session.verdict.expected, session.verdict.delivered) == ([], 5, 5)


@pytest.mark.parametrize(
    ("qos", "granted", "is_resent", "connection", "is_permitted"),
    [
        (2, 2, True, 2, False),
        (2, 1, True, 1, False),
        (1, 1, False, 1, False),
        (1, 1, True, 1, True),
        (1, 1, False, 2, True),
    ],
)
def test_a_duplicate_needs_a_reconnect_on_a_qos_1_hop(qos, granted, is_resent, connection, is_permitted):
    session = Session(qos, granted)
    if is_resent:
        session.messages[0].sent_through.append("gw2")
    session.receive(0)
    assert session.receive(0, connection=connection) == ([] if is_permitted else [("repeated", 0)])
    assert session.verdict.again == is_permitted


@pytest.mark.parametrize("qos", [1, 2])
def test_a_gap_is_missing_at_once_and_late_if_it_is_filled(qos):
    session = Session(qos)
    assert session.receive(0, 3) == [("missing", 1), ("missing", 2)]
    assert session.receive(1) == [("late", 1), ("missing", 2)]
    assert session.finish() == [("late", 1), ("missing", 2), ("missing", 4)]


@pytest.mark.parametrize(("qos", "late"), [(1, [1]), (2, [1, 2])])
def test_messages_before_the_suback_are_optional_but_ordered_unless_resent(qos, late):
    session = Session(qos, early=3)
    session.messages[2].sent_through.append("gw2")
    session.receive(3, 1, 2, 4)
    assert session.finish() == [("late", number) for number in late]


@pytest.mark.parametrize("early", [0, 3])
def test_a_spooled_message_may_be_overtaken_only_through_another_node(early):
    session = Session(1, early=early)
    session.spool(0, 1, 2)
    assert session.receive(3, 0) == []
    assert session.verdict.overtaken == 1
    assert session.receive(2, 1) == [("late", 1)]


def test_an_overtaken_message_must_still_arrive():
    session = Session(1)
    session.spool(0)
    session.receive(1, 2, 3, 4)
    assert not session.check.is_complete
    assert session.finish() == [("missing", 0)]


@pytest.mark.parametrize(("topic", "number", "qos"), [("other", 0, 2), ("t", -1, 2), ("t", 0, 1)])
def test_another_topic_payload_or_qos_is_wrong(topic, number, qos):
    session = Session(2)
    session.check.receive(Arrival(topic, number, qos, 2, 1))
    assert session.receive() == [("wrong", number)]


def test_only_an_intact_payload_has_a_number():
    session = Session(1)
    payload = session.messages[3].payload
    assert number_of(session.published, "t", payload) == 3
    for topic, other in [("u", payload), ("t", payload[:-1]), ("t", b""), ("t", payload.replace(b"3", b"5"))]:
        assert number_of(session.published, topic, other) == -1
