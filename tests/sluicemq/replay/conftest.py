"""The router's fixtures, and the sample traffic."""

from tests.routing.conftest import broker, spark, topics  # noqa: F401
from tests.sluicemq.replay.traffic import replay  # noqa: F401
