"""The released name of `sluicemq.kafka.spark`."""

from sluicemq.kafka.spark import *  # noqa: F403
