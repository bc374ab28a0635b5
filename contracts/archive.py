"""The released name of `sluicemq.formats.archive`."""

from sluicemq.formats.archive import *  # noqa: F403
