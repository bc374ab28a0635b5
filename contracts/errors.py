"""The released name of `sluicemq.formats.errors`."""

from sluicemq.formats.errors import *  # noqa: F403
