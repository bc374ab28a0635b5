"""Destructive tests share a separate stack, which each test must leave healthy."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from admin.stack.embedded import Stack, StackOptions, embedded_stack

PARTITIONS = 6


@pytest.fixture(scope="package")
def stack(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
    """A stack whose components may be killed and paused.

    `tbmq.msg.all` has six partitions. Batches are short, so that tests run into rollovers and table reloads.
    """
    settings = {
        "SLUICEMQ_APPLICATION_CLIENTS": "app.*",
        "SLUICEMQ_APP_REMOVAL_DELAY_SEC": "1",
        "SLUICEMQ_EXCLUSIVE_SUBSCRIPTIONS": "true",
    }
    options = StackOptions(
        tmp_path_factory.mktemp("fragile"), partitions=PARTITIONS, batch_seconds=10, gateway_settings=settings
    )
    with embedded_stack(options) as stack:
        yield stack


@pytest.fixture
def gateway_pair(stack):
    """Always the combined gateways, which these tests kill by name."""
    return stack.mqtt[:2]
