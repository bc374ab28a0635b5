"""Secrets stay out of displayed values."""

import pytest

from sluicemq.configuration.masking import masked


@pytest.mark.parametrize(
    ("value", "shown"),
    [
        ("postgresql://anna:hush@db/mq", "postgresql://anna:***@db/mq"),
        ("redis://:hu/s#h@x@cache:6379/0", "redis://:***@cache:6379/0"),
        ("redis://hush@cache", "redis://***@cache"),
        ("redis://cache?password=hush", "redis://cache?***"),
        ("redis://cache?password=hu@sh", "redis://***"),
        ("anna:hush@db/mq", "anna:***@db/mq"),
        ('{"api_key": "hush", "password": "${password}"}', {"api_key": "***", "password": "${password}"}),
        ('{"api_key": "hush"', "***"),
        ("sqlite:///identity.db", "sqlite:///identity.db"),
    ],
)
def test_masked(value, shown):
    assert masked(value) == shown
