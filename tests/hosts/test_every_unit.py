"""All shipped units at once: their work, their logs, and what Prometheus gets from them."""

import json
import time

import pytest

from tests.hosts import kafka
from tests.hosts.commands import wait_for
from tests.hosts.integrations import INTEGRATION_UNITS, integration_targets
from tests.hosts.logs import check_log
from tests.hosts.prometheus import also_scraping, dashboard_queries, query
from tests.hosts.recipe import H3, PASSWORD, SERVICES, SLUICEMQ
from tests.hosts.site import EDGE_UNIT, set_up_site
from tests.hosts.traffic import checked_traffic
from tests.hosts.units import PORTS, RECIPE, ROUTERS, Unit, start_only, wait_ready

pytestmark = [pytest.mark.hosts, pytest.mark.timeout(1800)]

OTHERS = (*(Unit(SERVICES, name) for name in ("coordinator", "archive", "messages", "statistics")), EDGE_UNIT)
OTHERS += INTEGRATION_UNITS
UNITS = (*RECIPE, *OTHERS)
WRONG_LOGIN = """
import httpx
login = {"name": "nobody", "password": "not the password"}
print(httpx.post("http://127.0.0.1:8083/api/v1/session", json=login).status_code)
"""


def histories_are_written():
    for name in ("messages", "statistics"):
        assert Unit(SERVICES, name).metric("sluicemq_sink_stored_total")
    return SERVICES.sh("find /var/lib/sluicemq-archive/ -name '*.parquet'")


def overview():
    return json.loads(H3.sh(f"{SLUICEMQ} status --json || [ $? = 1 ]"))["overview"]  # 1 is for warnings


def integrations_forward():
    found = overview()["integrations"]
    workers = {series["name"]: {series["worker"], *series["standbys"]} for series in found}
    assert workers == {"copied": {"services"}, "posted": {"h1", "h2"}}, found
    assert all(
        series["state"] == "running" and series["forwarded"] and series["backlog"] is not None
        for series in found
    ), found
    return query("sluicemq_admin_integration_workers == 2")


def dashboard_is_filled():
    queries = dashboard_queries()
    empty = [expression for expression in queries if not query(expression)]
    assert not empty, "\n".join(empty)
    return queries


def watch_start(router):
    """Beside several other JVMs, it starts slowly. `sluicemq status` must not call that a failure."""
    seen, since_ms = [], time.time() * 1000

    def has_started():
        own = (listed for listed in overview()["routers"] if listed["router_id"] == router.host.name)
        seen.extend(series for series in own if series["started_at_ms"] > since_ms)
        return seen and seen[-1]["state"] != "starting"

    router.systemctl("restart")
    wait_for(f"{router} to start", has_started, 300, interval=15)
    assert [series for series in seen if series["failing"]] == []


def test_every_unit_works_and_fills_the_dashboard(results):
    assert {unit.name for unit in UNITS} == set(PORTS)
    set_up_site()
    kafka.use_secured_listener(SERVICES, PASSWORD)
    with also_scraping(OTHERS), integration_targets():
        start_only(*UNITS)
        watch_start(ROUTERS[1])
        wait_ready(*UNITS)
        assert H3.sh("python", input=WRONG_LOGIN) == "401"
        with checked_traffic(results, is_roaming=False):
            wait_for("the histories", histories_are_written)
            wait_for("the integrations", integrations_forward, 180, interval=10)
        wait_for("data in every panel", dashboard_is_filled, 60, interval=5)
        for unit in UNITS:
            assert unit.metric("process_cpu_seconds_total")
            assert unit.metric("process_resident_memory_bytes")
            check_log(unit)
    assert overview()["integrations"] == [], "each unit reports its stop, and can then be forgotten"
