"""A short run with a stalled gateway, an edge that is killed offline, and a router failover."""

import json
from contextlib import closing

import pytest

from admin.stack.embedded import StackOptions
from bench.chaos.deployment import relayed_stack
from bench.chaos.plan import GATEWAY_SETTINGS, Options
from bench.chaos.report import closing_line, write_report
from bench.chaos.roamer import role_changes
from bench.chaos.run import Chaos
from bench.chaos.timeline import Timeline

pytestmark = [pytest.mark.long, pytest.mark.timeout(600, func_only=True)]

OPTIONS = Options(faults=["gateway:stall", "spool:offline-kill", "router:kill"])


async def test_a_short_run(tmp_path):
    stack = StackOptions(
        tmp_path / "data", edges=1, routers=2, batch_seconds=20, gateway_settings=GATEWAY_SETTINGS
    )
    with (
        closing(Timeline(tmp_path / "timeline.log", print)) as timeline,
        relayed_stack(stack, timeline.announce) as deployment,
    ):
        outcome = await Chaos(deployment, OPTIONS, timeline).run()
    assert outcome.holds, closing_line(outcome)
    assert all(role_changes(visits) for name, visits in outcome.visits.items() if "resident" not in name)
    assert sum(verdict.delivered for verdict in outcome.verdicts) > outcome.published > 200

    report = tmp_path / "reports" / "chaos.json"
    write_report(outcome, report)
    stall, offline, failover = json.loads(report.read_text())["injections"]
    assert stall["kafka_connections"]
    assert offline["acknowledged_offline"]
    assert failover["failover_seconds"]
