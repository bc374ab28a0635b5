"""The released name of `sluicemq.formats.topics`."""

from sluicemq.formats.topics import *  # noqa: F403
