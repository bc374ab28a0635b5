"""The sample traffic."""

from tests.sluicemq.replay.traffic import replay  # noqa: F401
