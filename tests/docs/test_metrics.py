"""Alerts and the dashboard are valid, and use only metrics from docs/metrics.md.

The metrics of the admin server and integrations are compared with that page here, the others in
tests/live/test_metrics.py.
"""

import json
import re
from collections.abc import Iterator
from typing import Any

import promql_parser
import pytest
import yaml
from grafana_foundation_sdk.cog.encoder import JSONEncoder
from grafana_foundation_sdk.models.dashboard import Dashboard

from admin.api.metrics import ApiMetrics, EdgeLinks, IntegrationWorkers
from admin.cluster.states import StateView
from sluicemq.telemetry.integrations import IntegrationCollector, IntegrationStats
from sluicemq.telemetry.registry import process_registry
from tests.admin.cluster.fakes import EDGE, WEBHOOK
from tests.docs.metrics_page import DOCS, page_metrics, scraped_metrics
from tests.sluicemq.telemetry.scraping import served

pytestmark = pytest.mark.integration

ALERTS = DOCS.parent / "deploy" / "prometheus" / "alerts.yaml"
DASHBOARD = DOCS.parent / "deploy" / "grafana" / "sluicemq.json"
FOREIGN = {"up", "process_cpu_seconds_total", "process_resident_memory_bytes"}
"""Metrics from Prometheus itself and from prometheus_client's process collector."""


def rules() -> list[dict[str, Any]]:
    return [rule for group in yaml.safe_load(ALERTS.read_text("utf-8"))["groups"] for rule in group["rules"]]


def dashboard() -> dict[str, Any]:
    found: dict[str, Any] = json.loads(DASHBOARD.read_text("utf-8"))
    return found


def queries() -> Iterator[tuple[str, str]]:
    """(panel, expression) of the dashboard, with Grafana's variables substituted."""
    for panel in dashboard()["panels"]:
        for target in panel.get("targets", ()):
            yield panel["title"], target["expr"].replace("$__rate_interval", "1m").replace("$instance", ".*")


def known_names() -> set[str]:
    names = set(FOREIGN)
    for part in ("process", "health", "gateway", "router", "sink", "admin", "integration"):
        for name, (kind, _) in page_metrics(part).items():
            names |= (
                {f"{name}_{end}" for end in ("bucket", "sum", "count")} if kind == "histogram" else {name}
            )
    return names


def names_in(expression: str) -> set[str]:
    """The metrics that an expression asks for."""
    found: set[str] = set()

    def visit(node: Any) -> None:
        if isinstance(node, promql_parser.VectorSelector):
            found.add(node.name or "")

    promql_parser.walk(promql_parser.parse(expression), visit)
    return found


@pytest.mark.parametrize("rule", rules(), ids=lambda rule: rule["alert"])
def test_alerts_use_documented_metrics_and_labels(rule: dict[str, Any]) -> None:
    assert names_in(rule["expr"]) <= known_names()
    assert rule.keys() <= {"alert", "expr", "for", "labels", "annotations"}
    assert rule["labels"]["severity"] in ("warning", "critical")
    assert rule["annotations"].keys() == {"summary", "description"}
    if "for" in rule:
        promql_parser.parse_duration(rule["for"])
    # Labels used in annotations must be in the expression's result.
    shown = set(re.findall(r"\$labels\.(\w+)", " ".join(rule["annotations"].values())))
    aggregated = re.search(r"(?:by|without) \(([^)]*)\)", rule["expr"])
    if aggregated and "by (" in rule["expr"]:
        assert shown <= set(aggregated[1].split(", "))


def test_every_count_of_lost_messages_has_an_alert() -> None:
    alerted = {name for rule in rules() for name in names_in(rule["expr"])}
    losses = {
        name
        for name in known_names()
        if re.search("_(dropped|discarded|expired|rejected)_(records_)?total", name)
    }
    not_acknowledged = {f"sluicemq_gateway_{name}_dropped_total" for name in ("connects", "publishes")}
    assert losses - alerted == not_acknowledged


def test_alert_names_are_unique() -> None:
    names = [rule["alert"] for rule in rules()]
    assert len(set(names)) == len(names)


@pytest.mark.parametrize(("panel", "expression"), list(queries()))
def test_dashboard_queries_use_documented_metrics(panel: str, expression: str) -> None:
    assert names_in(expression) <= known_names(), panel


def test_the_dashboard_round_trips_through_the_grafana_model() -> None:
    """The model drops unknown fields, so a round trip reveals them."""
    ours = dashboard()
    theirs = json.loads(JSONEncoder().encode(Dashboard.from_json(ours)))
    assert lost(ours, theirs) == []
    ids = [panel["id"] for panel in ours["panels"]]
    assert len(set(ids)) == len(ids)


def test_the_dashboard_shows_every_component() -> None:
    names = {name.split("_")[1] for _, expression in queries() for name in names_in(expression)}
    assert names >= {"gateway", "router", "sink", "admin", "health", "integration"}


def test_no_two_panels_overlap() -> None:
    taken: set[tuple[int, int]] = set()
    for panel in dashboard()["panels"]:
        place = panel["gridPos"]
        cells = {(place["x"] + x, place["y"] + y) for x in range(place["w"]) for y in range(place["h"])}
        assert not cells & taken, panel["title"]
        assert max(x for x, _ in cells) < 24
        taken |= cells


def test_admin_metrics_match_the_documentation() -> None:
    metrics = ApiMetrics()
    metrics.answered("GET", "/api/v1/users", 200, 0.01)
    metrics.registry.register(EdgeLinks(StateView.of([EDGE])))
    metrics.registry.register(IntegrationWorkers(StateView.of([WEBHOOK])))
    with served(metrics.registry, {}) as scrape:
        assert scraped_metrics(scrape.metrics(), "admin") == page_metrics("admin")


def test_integration_metrics_match_the_documentation():
    registry = process_registry("integrations")
    registry.register(IntegrationCollector([IntegrationStats("alarms", "webhook", "", backlog=0)]))
    with served(registry, {}) as scrape:
        assert scraped_metrics(scrape.metrics(), "integration") == page_metrics("integration")


def lost(ours: Any, theirs: Any, where: str = "") -> list[str]:
    """The paths at which a document has missing or different values."""
    if isinstance(ours, dict):
        if not isinstance(theirs, dict):
            return [where]
        # Grafana omits empty and default values.
        return [
            place
            for key, value in ours.items()
            if value not in ({}, [], None, False, "")
            for place in lost(value, theirs.get(key), f"{where}/{key}")
        ]
    if isinstance(ours, list):
        if not isinstance(theirs, list) or len(ours) != len(theirs):
            return [where]
        return [
            place
            for number, value in enumerate(ours)
            for place in lost(value, theirs[number], f"{where}/{number}")
        ]
    return [] if ours == theirs else [where]
