"""The router's metrics."""

from routing.supervision.metrics import RouterMetrics
from routing.supervision.router_stats import STANDBY, STOPPED, RouterStats
from routing.supervision.survey import Survey
from tests.docs.metrics_page import page_metrics, scraped_metrics
from tests.sluicemq.telemetry.scraping import served


def test_router_events_update_the_metrics() -> None:
    metrics = RouterMetrics()
    metrics.began(7)
    metrics.surveyed(Survey(frozenset(), frozenset(), 12, {0: 5, 1: 9}))
    metrics.rolled_over(1.5)
    metrics.rolled_over(None)
    metrics.proved(0.02)
    with served(metrics.registry, {}) as scrape:
        text = scrape.metrics()
    assert "sluicemq_router_generation 7.0" in text
    assert 'sluicemq_router_rollovers_total{outcome="done"} 1.0' in text
    assert 'sluicemq_router_rollovers_total{outcome="deferred"} 1.0' in text
    assert 'sluicemq_router_table_version{partition="1"} 9.0' in text
    assert "sluicemq_router_table_routes 12.0" in text
    found = scraped_metrics(text, "router")
    assert found.items() <= page_metrics("router").items()


def test_role_metrics_follow_the_router_state():
    stats = RouterStats()
    registry = RouterMetrics(stats).registry

    def values():
        return [
            registry.get_sample_value(f"sluicemq_router_{name}")
            for name in ("active", "standby", "takeovers_total")
        ]

    assert values() == [0, 0, 0]
    stats.activated(took_over=False)
    assert values() == [1, 0, 0]
    stats.enter(STANDBY)
    assert values() == [0, 1, 0]
    stats.activated(took_over=True)
    assert values() == [1, 0, 1]
    stats.enter(STOPPED)
    assert values() == [0, 0, 1]
