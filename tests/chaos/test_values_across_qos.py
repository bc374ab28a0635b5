"""Messages with RETAIN keep their order, although some have QoS 0."""

from tests.chaos.steady_traffic import Traffic
from tests.chaos.verdict.excuses import Excuse


def watching():
    """Messages 50 to 52 are values, and the client has all before them."""
    traffic = Traffic()
    for message, qos in zip(traffic.messages[50:53], (1, 0, 1), strict=True):
        message.retain, message.qos = True, qos
    return traffic, traffic.client(qos=1).receive(range(50))


def test_a_value_must_not_follow_a_newer_one_at_qos_0():
    traffic, client = watching()
    client.receive([51], qos=0).receive([50, *range(52, 200)])
    assert traffic.violations() == [
        "the value t#50 (sent at 60.0 s through gw1) follows t#51 for c0@gw1 at 61.1 s"
    ]


def test_a_value_at_qos_0_may_be_missing_only_if_a_newer_one_has_overtaken_it():
    traffic, client = watching()
    client.receive([50, *range(52, 200)])
    assert traffic.result() == (0, {Excuse.OVERTAKEN: 1})
    traffic.messages[52].retain = False
    assert traffic.result() == (1, {})
