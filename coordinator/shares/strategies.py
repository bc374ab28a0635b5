"""Moved to `contracts.share_strategies`."""

from contracts.share_strategies import *  # noqa: F403
