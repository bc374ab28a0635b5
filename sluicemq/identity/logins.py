"""Console logins and API tokens.

Tokens are random and stored only as hashes. Removing a user or changing their password revokes their tokens
immediately; a role change applies from the next request.
"""

import hashlib
import secrets
from dataclasses import dataclass

from sqlalchemy import delete, select

from sluicemq.identity.changes import record_change
from sluicemq.identity.credentials import check_name
from sluicemq.identity.database import Database, delete_rows
from sluicemq.identity.errors import EntryExistsError, EntryNotFoundError
from sluicemq.identity.expiry import delete_expired
from sluicemq.identity.models import LoginRow, UserRow
from sluicemq.identity.roles import UserRole

_TOKEN_BYTES = 32


@dataclass(frozen=True, slots=True)
class Login:
    """The owner and lifetime of a valid token."""

    user: str
    role: UserRole
    name: str | None
    """The name of an API token; None for a browser login."""
    created_at_ms: int
    """Epoch milliseconds."""
    expires_at_ms: int
    """Epoch milliseconds."""


class Logins:
    """The repository of logins and API tokens.

    Blocking: call it in a thread. Every method raises `DatabaseUnavailableError` if the database is unavailable.
    """

    def __init__(self, database: Database) -> None:
        self._database = database

    def open(self, user: str, seconds: float, name: str | None = None) -> str:
        """Issue a token. It cannot be retrieved later.

        Args:
            user: The owner.
            seconds: The lifetime.
            name: The name of an API token, unique per user.

        Raises:
            EntryNotFoundError: The user does not exist.
            EntryExistsError: The user has a token with that name.
            InvalidError: The name is invalid.
        """
        if name is not None:
            check_name(name, "token name", 255)
        token = secrets.token_urlsafe(_TOKEN_BYTES)
        now = self._database.now_ms()
        with self._database.writing() as session:
            user_id = session.scalars(select(UserRow.id).filter_by(name=user)).one_or_none()
            if user_id is None:
                raise EntryNotFoundError(f"there is no user {user!r}")
            delete_expired(session, LoginRow.token_key, LoginRow.created_at, LoginRow.expires_at, now)
            if name is not None:
                is_namesake = (LoginRow.user_id == user_id) & (LoginRow.name == name)
                session.execute(delete(LoginRow).where(is_namesake, LoginRow.expires_at <= now))
                if session.scalar(select(LoginRow.token_key).where(is_namesake)):
                    raise EntryExistsError(
                        f"the token {name!r} already exists: remove it, or choose another name"
                    )
            expires_at = now + int(seconds * 1000)
            session.add(
                LoginRow(
                    token_key=_key(token), user_id=user_id, name=name, created_at=now, expires_at=expires_at
                )
            )
        if name is not None:
            record_change(
                f"Created the token {name} of {user}", user=user, name=name, expires_at_ms=expires_at
            )
        return token

    def find(self, token: str) -> Login | None:
        """A token's login, with the user's current role; None if the token is unknown or expired."""
        query = (
            select(
                LoginRow.name.label("token_name"),
                LoginRow.created_at,
                LoginRow.expires_at,
                UserRow.name,
                UserRow.role,
            )
            .join(UserRow, UserRow.id == LoginRow.user_id)
            .where(LoginRow.token_key == _key(token), LoginRow.expires_at > self._database.now_ms())
        )
        with self._database.read_connection() as connection:
            row = connection.execute(query).one_or_none()
        if row is None:
            return None
        return Login(row.name, UserRole(row.role), row.token_name, row.created_at, row.expires_at)

    def list_tokens(self, user: str | None = None) -> list[Login]:
        """The unexpired API tokens of one user or all, sorted by user and name."""
        query = (
            select(LoginRow, UserRow)
            .join(UserRow, UserRow.id == LoginRow.user_id)
            .where(LoginRow.name.is_not(None), LoginRow.expires_at > self._database.now_ms())
            .order_by(UserRow.name, LoginRow.name)
        )
        if user is not None:
            query = query.where(UserRow.name == user)
        with self._database.reading() as session:
            return [
                Login(owner.name, UserRole(owner.role), row.name, row.created_at, row.expires_at)
                for row, owner in session.execute(query)
            ]

    def close(self, token: str) -> None:
        """Revoke a token, if it exists."""
        login = self.find(token)
        with self._database.writing() as session:
            session.execute(delete(LoginRow).where(LoginRow.token_key == _key(token)))
        if login and login.name is not None:
            _record_revocation(login.user, login.name)
        elif login:
            record_change("Logged out")

    def remove_token(self, user: str, name: str) -> None:
        """Revoke an API token by name.

        Raises:
            EntryNotFoundError: The user has no such token.
        """
        owner = select(UserRow.id).where(UserRow.name == user).scalar_subquery()
        gone = delete(LoginRow).where(LoginRow.user_id == owner, LoginRow.name == name)
        with self._database.writing() as session:
            if not delete_rows(session, gone):
                raise EntryNotFoundError(f"{user!r} has no token {name!r}")
        _record_revocation(user, name)


def _record_revocation(user: str, name: str) -> None:
    record_change(f"Revoked the token {name} of {user}", user=user, name=name)


def _key(token: str) -> str:
    # Tokens have 256 random bits, so they need neither a slow hash nor a salt.
    return hashlib.sha256(token.encode(errors="replace")).hexdigest()
