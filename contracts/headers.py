"""The released name of `sluicemq.formats.headers`."""

from sluicemq.formats.headers import *  # noqa: F403
