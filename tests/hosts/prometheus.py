"""Asks the recipe's Prometheus."""

import json
from contextlib import contextmanager

from admin.stack.wheel import SOURCE
from tests.hosts.recipe import SERVICES, follow
from tests.hosts.units import get


def query(expression):
    """The labels of each series that an expression has now."""
    answer = get(f"http://{SERVICES.address}:9090/api/v1/query", query=expression).json()
    return [series["metric"] for series in answer["data"]["result"]]


def critical_alerts(state="firing"):
    """The name and instance of each."""
    alerts = query(f'ALERTS{{severity="critical", alertstate=~"{state}"}}')
    return {(alert["alertname"], alert.get("instance")) for alert in alerts}


def dashboard_queries():
    """The expression of every panel, with values for Grafana's variables."""
    panels = json.loads((SOURCE / "deploy/grafana/sluicemq.json").read_text())["panels"]
    panels += [inner for row in panels for inner in row.get("panels", ())]
    expressions = (target["expr"] for panel in panels for target in panel.get("targets", ()))
    return [
        expression.replace("$__rate_interval", "1m").replace("$instance", ".*") for expression in expressions
    ]


@contextmanager
def also_scraping(units):
    """Add targets for the length of a block."""
    line = f"      - targets: {[unit.instance for unit in units]}\n"
    SERVICES.sh("cat >> /etc/prometheus/prometheus.yml; systemctl restart prometheus", input=line)
    try:
        yield
    finally:
        # After a restart, the last samples would count for five minutes, and fire alerts in the next scenario.
        SERVICES.sh("systemctl stop prometheus; rm -rf /var/lib/prometheus/metrics2/*")
        follow("Prometheus", SERVICES)
