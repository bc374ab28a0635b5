"""The released name of `sluicemq.kafka.errors`."""

from sluicemq.kafka.errors import *  # noqa: F403
