"""The released name of `sluicemq.columns.messages`."""

from sluicemq.columns.messages import *  # noqa: F403
