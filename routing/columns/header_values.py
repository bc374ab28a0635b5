"""The released name of `sluicemq.columns.header_values`."""

from sluicemq.columns.header_values import *  # noqa: F403
