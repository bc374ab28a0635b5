"""Destructive tests share a separate stack."""

import time
from collections.abc import Iterator

import pytest
from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient

from admin.stack.embedded import Stack, StackOptions, embedded_stack
from coordinator.sessions.membership import RECOVERY
from sluicemq.contracts.consumer_groups import sessions_group

PARTITIONS = 6
SECONDS_TO_COME_BACK = 300.0


@pytest.fixture(scope="package")
def stack(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
    """A stack with `gw1`, `gw2` and `edge1`, whose components may be killed and paused.

    `tbmq.msg.all` has six partitions. Batches are short, so that tests run into rollovers and table reloads.
    """
    settings = {
        "SLUICEMQ_APPLICATION_CLIENTS": "app.*",
        "SLUICEMQ_APP_REMOVAL_DELAY_SEC": "1",
        "SLUICEMQ_EXCLUSIVE_SUBSCRIPTIONS": "true",
        "SLUICEMQ_PRESENCE": "true",
        # The edge's lease must outlast a restart of Kafka, however slow the machine is.
        "SLUICEMQ_LEASE_SEC": f"{SECONDS_TO_COME_BACK:.0f}",
    }
    options = StackOptions(
        tmp_path_factory.mktemp("fragile"),
        edges=1,
        partitions=PARTITIONS,
        batch_seconds=10,
        gateway_settings=settings,
    )
    with embedded_stack(options) as stack:
        yield stack


def owners_have_settled(stack, admin):
    """Whether the session owners' consumer group is stable, with one member from each combined gateway."""
    try:
        groups = admin.list_groups(sessions_group(stack.topics.prefix), timeout=10)
    except KafkaException:
        return False
    members = [member for group in groups if group.state == "Stable" for member in group.members]
    return sorted(member.client_id.partition(":")[0] for member in members) == ["gw1", "gw2"]


def recover(stack):
    """Resume every component, and wait until all are ready and both gateways own sessions."""
    for part in stack.supervisor.names:
        stack.resume(part)
    for part in stack.supervisor.names:
        stack.wait_ready(part, SECONDS_TO_COME_BACK)
    admin = AdminClient({"bootstrap.servers": stack.kafka})
    deadline = time.monotonic() + SECONDS_TO_COME_BACK
    while not owners_have_settled(stack, admin):
        assert time.monotonic() < deadline, "the gateways have not both joined the session owners' group"
        time.sleep(0.2)


@pytest.fixture(autouse=True)
def recovered_stack(stack):
    """A test starts once the stack has recovered from the one before, so that their faults do not overlap."""
    recover(stack)
    yield
    for part in stack.supervisor.names:
        stack.resume(part)


@pytest.fixture(scope="package")
def kafka_recoveries():
    """When the stack recovered from each fault of Kafka, on the monotonic clock."""
    return []


@pytest.fixture
def disturbs_kafka(stack, kafka_recoveries):
    """For a test that kills or pauses Kafka."""
    yield
    recover(stack)
    kafka_recoveries.append(time.monotonic())


@pytest.fixture
def loses_a_gateway(kafka_recoveries):
    """For a test in which a gateway must be declared lost, which owners refrain from soon after a fault of Kafka."""
    if kafka_recoveries:  # that period ends without an event
        time.sleep(max(0.0, kafka_recoveries[-1] + RECOVERY - time.monotonic()))


@pytest.fixture
def gateway_pair(stack):
    """Always the combined gateways, which these tests kill by name."""
    return stack.mqtt[:2]
