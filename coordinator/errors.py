"""Errors of the coordinator.

CoordinatorError
└── DuplicateNodeError    a running node has the same id
"""


class CoordinatorError(Exception):
    """The coordinator cannot continue; the message says what to change."""


class DuplicateNodeError(CoordinatorError):
    """A running node has the same id."""
