"""Roles of admin users."""

from enum import StrEnum


class UserRole(StrEnum):
    """A role; each includes those listed after it."""

    ADMINISTRATOR = "administrator"
    """Full access, including other users and their tokens."""
    OPERATOR = "operator"
    """Manages clients: credentials, sessions, subscriptions and retained messages."""
    VIEWER = "viewer"
    """Read-only access."""

    def includes(self, other: UserRole) -> bool:
        """Whether this role has all permissions of `other`."""
        return _ORDER.index(self) <= _ORDER.index(other)


_ORDER = tuple(UserRole)
