"""A short version of the chaos run on three brokers."""

from contextlib import closing

import pytest

from admin.stack.embedded import StackOptions, embedded_stack
from tests.chaos.broker_failures import BrokerFailures
from tests.chaos.deployment import Deployment
from tests.chaos.faults import STOP
from tests.chaos.plan import GATEWAY_SETTINGS, Options
from tests.chaos.report import closing_line
from tests.chaos.timeline import Timeline

pytestmark = [pytest.mark.system, pytest.mark.timeout(600)]


async def test_clients_notice_only_a_delay_when_a_broker_freezes(secured_cluster, unique, tmp_path):
    prefix = unique("chaos")
    connection = secured_cluster.restricted(prefix)
    options = StackOptions(
        tmp_path, kafka=connection, topic_prefix=prefix, batch_seconds=20, gateway_settings=GATEWAY_SETTINGS
    )
    with embedded_stack(options) as stack, closing(Timeline(tmp_path / "timeline.log", print)) as timeline:
        outcome = await BrokerFailures(
            Deployment(stack), Options(publishers=4), timeline, secured_cluster, [(1, STOP, 25)], warm_up=3
        ).run()
    assert outcome.holds, closing_line(outcome)
    unserved = [session for session in outcome.history.sessions if session.changes and not session.arrivals]
    assert len(unserved) == 1  # the subscriber to presence, whose messages have their own list
    assert outcome.history.presence
    assert [log.name for log in tmp_path.glob("logs/*") if secured_cluster.password in log.read_text()] == []
