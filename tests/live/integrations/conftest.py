"""The stack is shared, and other tests expect its status to have no problem."""

import pytest

from sluicemq.contracts.state_record import IntegrationState, integration_key
from sluicemq.kafka_io.clients import new_producer
from sluicemq.kafka_io.settings_log import SettingsLog


@pytest.fixture(autouse=True)
def _forgetting_integrations(stack):
    yield
    producer = new_producer(stack.kafka)
    for report in SettingsLog(stack.kafka, stack.topics).read().reports():
        if isinstance(report, IntegrationState):
            producer.produce(stack.topics.states, None, integration_key(report.name, report.worker))
    producer.flush()
