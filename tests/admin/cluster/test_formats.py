"""When status asks for `sluicemq cluster upgrade`, and who prevents it."""

from dataclasses import replace

import pytest

from admin.cluster.formats import format_problem, old_components
from admin.cluster.states import StateView
from sluicemq.contracts.record_format import NEWEST_FORMAT, Sharing, newest_format
from sluicemq.contracts.state_record import (
    ARCHIVE_SINK,
    EDGE,
    SESSION_SINK,
    GatewayState,
    RouterState,
    SinkState,
    encode,
)

NOW = 1_000_000
OLD = GatewayState("old", NOW, 5, "boot", 1)


@pytest.mark.parametrize(
    ("other", "blocks", "loses"),
    [
        (OLD, True, True),
        (replace(OLD, at_ms=1), True, False),
        (replace(OLD, is_stopped=True), False, False),
        (replace(OLD, role=EDGE), False, False),
        (RouterState(NOW, 5, "boot", 1, "standby", router_id="r"), True, True),
        (SinkState(SESSION_SINK, NOW, 5, 1, "running"), True, True),
        (SinkState(ARCHIVE_SINK, NOW, 5, 1, "running"), False, False),
    ],
)
def test_an_old_component_before_and_after_the_step(other, blocks, loses):
    view = StateView(wall_clock=lambda: NOW / 1_000)
    for state in (replace(OLD, node="new", record_format=NEWEST_FORMAT), other):
        view.take(*encode(state), is_new=False)
    assert bool(old_components(view)) == blocks
    assert ("sluicemq cluster upgrade" in (format_problem(view) or "")) != blocks
    for setting in newest_format("test"):
        view.take(*setting.encode(), is_new=False)
    assert bool(format_problem(view)) == loses


def test_a_cluster_of_the_last_release_is_asked_for_the_step_once_all_nodes_are_new():
    view = StateView(wall_clock=lambda: NOW / 1_000)
    view.take(*Sharing().recorded_by("test").encode(), is_new=False)
    last_release = encode(replace(OLD, record_format=2))
    view.take(*last_release, is_new=False)
    assert format_problem(view) is None
    view.take(*encode(replace(OLD, record_format=NEWEST_FORMAT)), is_new=False)
    assert "sluicemq cluster upgrade" in format_problem(view)
    for setting in newest_format("test"):
        view.take(*setting.encode(), is_new=False)
    assert format_problem(view) is None
    view.take(*last_release, is_new=False)
    assert "upgrade gateway old" in format_problem(view)
