"""The limit against simulated nodes: a fixed delay, and a bottleneck that serves in order."""

import heapq
from statistics import median

import pytest

from edge.gateway.admission.limit import HIGHEST, INITIAL, ConnectLimit
from sluicemq.kafka_config.timeouts import RoundTrip


def new_limit(round_trip=0.002):
    kafka = RoundTrip(10)
    kafka.observe(round_trip)
    return ConnectLimit(kafka)


def storm(limits, *, delay, per_second, seconds, began_at=100.0, patience=float("inf")):
    """Clients always wait at each limit. Returns the rate and the median duration of those served in the last third."""
    now = free_at = began_at
    running, in_progress, durations = [], [0] * len(limits), []
    while now < began_at + seconds:
        for node, limit in enumerate(limits):
            while in_progress[node] < limit.value:
                in_progress[node] += 1
                limit.began(in_progress[node], now)
                free_at = max(free_at, now) + 1 / per_second
                heapq.heappush(running, (free_at + delay, now, node))
        now, started_at, node = heapq.heappop(running)
        in_progress[node] -= 1
        has_left = now - started_at > patience
        limits[node].finished(started_at, now, has_left=has_left)
        if now > began_at + seconds * 2 / 3 and not has_left:
            durations.append(now - started_at)
    return len(durations) / (seconds / 3), median(durations or [0])


@pytest.mark.integration
@pytest.mark.parametrize(
    ("delay", "per_second", "seconds"),
    [
        pytest.param(0.02, 1_000, 15, id="fast machine"),
        pytest.param(0.05, 100, 30, id="slow machine"),
        pytest.param(0.02, 30, 60, id="passwords"),
        pytest.param(0.6, 600, 60, id="remote site"),
        pytest.param(1.0, 400, 90, id="distant Kafka"),
        pytest.param(8.0, 60, 1_200, id="very slow Kafka"),
    ],
)
def test_it_reaches_the_best_rate_without_a_long_queue(delay, per_second, seconds):
    rate, duration = storm([new_limit(delay / 10)], delay=delay, per_second=per_second, seconds=seconds)
    assert rate > 0.9 * per_second
    assert duration < 2 * delay + 1


@pytest.mark.integration
@pytest.mark.parametrize(
    ("delay", "per_second", "patience"), [(0.1, 40, 0.8), (0.3, 20, 1.0), (0.02, 1_000, 0.3)]
)
def test_clients_that_leave_before_their_connack_shorten_the_queue(delay, per_second, patience):
    rate, _ = storm([new_limit()], delay=delay, per_second=per_second, seconds=180, patience=patience)
    assert rate > 0.75 * per_second


def test_many_edges_share_one_coordinator():
    rate, duration = storm([new_limit() for _ in range(20)], delay=0.1, per_second=500, seconds=120)
    assert rate > 450
    assert duration < 2.5  # half of an impatient client's time


def test_it_follows_a_kafka_that_slows_down_during_a_storm():
    kafka = RoundTrip(10)
    limit = ConnectLimit(kafka)
    storm([limit], delay=0.02, per_second=500, seconds=5)
    kafka.observe(0.2)
    before = limit.value
    storm([limit], delay=1.6, per_second=500, seconds=9, began_at=105)
    assert limit.value > before  # a lower one would shorten no connect


def test_it_recovers_from_an_outage():
    limit = new_limit()
    storm([limit], delay=20, per_second=500, seconds=200, patience=10)
    rate, duration = storm([limit], delay=0.02, per_second=500, seconds=15, began_at=330)
    assert rate > 450
    assert duration < 1


def test_a_high_limit_does_not_outlast_its_storm():
    limit = new_limit()
    storm([limit], delay=0.02, per_second=10_000, seconds=3)
    assert limit.value == HIGHEST
    limit.began(1, 200)
    assert limit.value == INITIAL


def test_a_delayed_event_loop_lowers_the_limit_but_not_to_nothing():
    limit = new_limit()
    storm([limit], delay=0.02, per_second=10_000, seconds=3)
    values = []
    for now in range(105, 115):
        limit.began(limit.value, now)
        limit.loop_delayed(0.5)
        limit.finished(now, now + 0.02, has_left=False)
        values.append(limit.value)
    assert values == sorted(values, reverse=True)
    assert INITIAL < values[-1] < 100


def test_fewer_connects_fit_while_most_clients_bring_many_packets():
    limit = new_limit()
    storm([limit], delay=0.02, per_second=10_000, seconds=3)
    for client, packets in enumerate([2] * 20 + [1_000]):
        limit.packets_waiting(client, packets, 104)
    assert limit.places == HIGHEST
    for client in range(100, 120):
        limit.packets_waiting(client, 20, 104)
    assert limit.places == HIGHEST // 10
    limit.began(1, 200)
    assert limit.places == INITIAL
