"""A retained value that is published during a SUBSCRIBE is neither older than it nor newer, and is still owed."""

import pytest

from tests.chaos.history import GATEWAY
from tests.chaos.steady_traffic import Traffic

MISSING = "the value t#50 (sent at 60.0 s through gw1) is missing after the SUBSCRIBE of c0 at 60.0 s"


def racing():
    """Message 50 is the only retained value. It is sent at 60 s, and the SUBACK comes 5 ms later."""
    traffic = Traffic()
    traffic.messages[50].retain = True
    return traffic, traffic.client("other").change("t", 1, 59.995)


def test_a_value_that_comes_neither_live_nor_as_a_copy_is_a_violation():
    traffic, client = racing()
    client.receive(range(51, 200))
    assert traffic.violations() == [MISSING]


@pytest.mark.parametrize("is_copy", [False, True])
def test_either_way_will_do(is_copy):
    traffic, client = racing()
    client.receive([50], retain=is_copy).receive(range(51, 200))
    assert traffic.violations() == []


def test_a_newer_value_will_do():
    traffic, client = racing()
    traffic.messages[52].retain = True
    client.receive(range(51, 200))
    assert traffic.violations() == []


def test_it_is_owed_even_if_a_gateway_fails_at_that_moment():
    traffic, client = racing()
    client.receive(range(51, 200))
    traffic.fail(GATEWAY, "gw1", 60)
    assert traffic.violations() == [MISSING]


@pytest.mark.parametrize(
    ("is_persistent", "qos", "violations"), [(True, 1, 0), (True, 0, 1), (True, 2, 1), (False, 1, 1)]
)
def test_a_failure_repeats_only_a_queued_copy_at_qos_1(is_persistent, qos, violations):
    traffic = Traffic(qos)
    traffic.messages[0].retain = True
    client = traffic.client(is_persistent=is_persistent).receive(range(200)).change("t", qos, 300)
    client.receive([0, 0], at=301, retain=True)
    traffic.fail(GATEWAY, "gw2", 300)
    assert len(traffic.violations()) == violations
