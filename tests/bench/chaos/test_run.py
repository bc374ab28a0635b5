"""A short run on a stack of its own: nothing is lost, nothing doubled; and the report can be written."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from admin.stack.embedded import StackOptions, embedded_stack
from bench.chaos.faults import KILL, Fault
from bench.chaos.plan import GATEWAY_SETTINGS, Options
from bench.chaos.report import closing_line, write_report
from bench.chaos.roamer import role_changes
from bench.chaos.run import Chaos

pytestmark = [pytest.mark.live, pytest.mark.timeout(600, func_only=True)]

SEED = 419
"""Kills the edge first, then a combined gateway and the router if time allows."""
SECONDS = 25.0


async def test_a_short_run(tmp_path: Path) -> None:
    options = StackOptions(
        tmp_path / "data", gateways=2, edges=1, batch_seconds=20, gateway_settings=GATEWAY_SETTINGS
    )
    with embedded_stack(options) as stack:
        outcome = await Chaos(stack, Options(SEED, SECONDS, rate=3.0), print).run()
    report = tmp_path / "reports" / "chaos.json"
    write_report(outcome, report)
    assert outcome.holds, f"{closing_line(outcome)}\n{report.read_text()[:4000]}"
    assert json.loads(report.read_text())["holds"]
    assert outcome.struck[0].fault == Fault("edge1", KILL)
    assert all(role_changes(visits) for visits in outcome.visits.values())
    assert sum(verdict.delivered for verdict in outcome.verdicts) > sum(outcome.published.values()) > 500
