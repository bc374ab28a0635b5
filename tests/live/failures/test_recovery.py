"""Each component is killed, and several scenarios check what clients see. Their order matters: see kills.py."""

import pytest

from tests.live.failures.kills import kill_during
from tests.live.failures.scenarios import (
    connections,
    delayed,
    edges,
    persistent,
    presence,
    retained,
    shared,
    stored_sessions,
    subscriptions,
    traffic,
    wills,
)

pytestmark = [pytest.mark.system, pytest.mark.timeout(360, func_only=True)]


@pytest.mark.usefixtures("loses_a_gateway")
@pytest.mark.also_real
async def test_a_gateway_kill_ends_its_connections(stack, connect):
    await kill_during(
        stack,
        connect,
        ["gw2"],
        connections.clients_reconnect_elsewhere,
        presence.the_last_message_is_true,
        subscriptions.subscriptions_end_with_the_gateway,
        subscriptions.subscriptions_are_tombstoned,
        subscriptions.exclusive_filters_of_clean_sessions_are_freed,
        stored_sessions.an_applications_qos_2_flows_resume_elsewhere,
        wills.another_gateway_publishes_the_wills,
        subscriptions.a_reconnected_subscriber_gets_everything_after_its_suback,
        delayed.delayed_messages_are_published_once,
        wills.in_flight_wills_are_published_once,
    )


@pytest.mark.usefixtures("loses_a_gateway")
async def test_a_gateway_kill_under_traffic_loses_nothing(stack, connect):
    await kill_during(
        stack,
        connect,
        ["gw1"],
        wills.takeovers_publish_each_will_once,
        shared.each_message_reaches_one_member,
        persistent.sessions_get_every_message,
        delayed.cancellations_report_the_truth,
        delayed.delayed_messages_are_published_once,
        connections.a_storm_of_connects_is_answered,
    )


@pytest.mark.also_real
async def test_killing_every_coordinator_under_an_edge_loses_nothing(stack, connect):
    await kill_during(
        stack,
        connect,
        ["gw1", "gw2"],
        stored_sessions.a_session_without_an_end_survives,
        stored_sessions.qos_flows_resume,
        stored_sessions.queued_messages_keep_their_properties,
        stored_sessions.an_unsubscribe_holds,
        edges.clients_notice_only_a_delay,
        retained.acknowledged_retained_messages_survive,
    )


@pytest.mark.usefixtures("disturbs_kafka")
@pytest.mark.also_real
async def test_a_kafka_kill_loses_nothing(stack, connect):
    await kill_during(
        stack,
        connect,
        ["kafka"],
        connections.connected_clients_stay,
        shared.each_message_reaches_one_member,
        persistent.sessions_get_every_message,
        edges.clients_notice_only_a_delay,
        traffic.acknowledged_messages_arrive_once_and_in_order,
    )


@pytest.mark.also_real
async def test_a_router_kill_loses_nothing(stack, connect):
    await kill_during(
        stack,
        connect,
        ["router"],
        traffic.subscriptions_made_during_the_outage_are_served,
        shared.each_message_reaches_one_member,
        persistent.sessions_get_every_message,
        traffic.every_qos_arrives_once_and_in_order,
    )


@pytest.mark.parametrize(
    "part", ["valkey", pytest.param("sink", marks=[pytest.mark.also_real, pytest.mark.long])]
)
@pytest.mark.also_real
async def test_persistent_sessions_survive_a_kill_of_the_store_or_its_sink(stack, connect, part):
    await kill_during(stack, connect, [part], persistent.sessions_get_every_message)
