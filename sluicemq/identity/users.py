"""Users of the console and admin API. There is no default user or password."""

from dataclasses import dataclass

from sqlalchemy import delete, exc, func, select
from sqlalchemy.orm import Session

from sluicemq.identity.changes import record_change
from sluicemq.identity.credentials import check_name
from sluicemq.identity.database import Database, Group
from sluicemq.identity.errors import (
    EntryExistsError,
    EntryNotFoundError,
    InvalidError,
    LastAdministratorError,
)
from sluicemq.identity.models import LoginRow, UserCredentialsRow, UserRow
from sluicemq.identity.passwords import hash_password, is_password, verify_dummy_hash
from sluicemq.identity.revisions import check_revision, revision_of
from sluicemq.identity.roles import UserRole

MIN_PASSWORD = 8
"""Minimum password length in characters."""


@dataclass(frozen=True, slots=True)
class User:
    """An admin user."""

    name: str
    created_at_ms: int
    """Epoch milliseconds."""
    role: UserRole

    @property
    def revision(self) -> int:
        """Changes with the role."""
        return revision_of(self.role.value, self.created_at_ms)


class Users:
    """The repository of admin users.

    Blocking: call it in a thread. Every method raises `DatabaseUnavailableError` if the database is unavailable.
    """

    def __init__(self, database: Database) -> None:
        self._database = database

    def list(self) -> list[User]:
        """All users, sorted by name."""
        with self._database.reading() as session:
            rows = session.scalars(select(UserRow).order_by(UserRow.name)).all()
            return [_user(row) for row in rows]

    def count(self) -> int:
        """The number of users."""
        with self._database.reading() as session:
            return session.scalars(select(func.count()).select_from(UserRow)).one()

    def add(self, name: str, password: str, role: UserRole = UserRole.ADMINISTRATOR) -> User:
        """Add a user.

        Raises:
            InvalidError: The name or password is invalid.
            EntryExistsError: The name is taken.
            LastAdministratorError: The first user must be an administrator.
        """
        check_name(name, "user name", 255)
        password_hash = _hash(password)
        now = self._database.now_ms()
        with self._database.changing(Group.USERS) as (session, _):
            row = UserRow(name=name, created_at=now, role=role)
            session.add(row)
            try:
                session.flush()
            except exc.IntegrityError:
                raise EntryExistsError(
                    f"the user {name!r} already exists: `sluicemq users password` changes a password"
                ) from None
            session.add(UserCredentialsRow(user_id=row.id, password_hash=password_hash, changed_at=now))
            _check_administrator_is_left(session, name)
        record_change(f"Added the user {name} as {role}", name=name, role=role)
        return User(name, now, role)

    def set_password(self, name: str, password: str) -> None:
        """Change a user's password, and revoke their logins and API tokens.

        Raises:
            InvalidError: The password is invalid.
            EntryNotFoundError: There is no such user.
        """
        password_hash = _hash(password)
        with self._database.changing(Group.USERS) as (session, _):
            user_id = session.scalars(select(UserRow.id).filter_by(name=name)).one_or_none()
            if user_id is None:
                raise _not_found(name)
            row = session.get_one(UserCredentialsRow, user_id)
            row.password_hash = password_hash
            row.changed_at = self._database.now_ms()
            session.execute(delete(LoginRow).where(LoginRow.user_id == user_id))
        record_change(f"Changed the password of the user {name}", name=name)

    def set_role(self, name: str, role: UserRole, read_revision: int | None = None) -> None:
        """Change a user's role, effective from the next request.

        Raises:
            EntryNotFoundError: There is no such user.
            LastAdministratorError: No administrator would remain.
        """
        with self._database.changing(Group.USERS) as (session, _):
            row = session.scalars(select(UserRow).filter_by(name=name)).one_or_none()
            if row is None:
                raise _not_found(name)
            check_revision(read_revision, _user(row).revision, f"the rights of {name!r}")
            earlier = row.role
            row.role = role
            session.flush()
            _check_administrator_is_left(session, name)
        record_change(f"Changed the role of {name} to {role}", name=name, role=role, earlier=earlier)

    def remove(self, name: str, *, even_last: bool = False) -> None:
        """Remove a user and their tokens.

        Args:
            name: The user.
            even_last: Allow removing the last administrator; for callers with direct database access.

        Raises:
            EntryNotFoundError: There is no such user.
            LastAdministratorError: No administrator would remain.
        """
        with self._database.changing(Group.USERS) as (session, _):
            user_id = session.scalars(select(UserRow.id).filter_by(name=name)).one_or_none()
            if user_id is None:
                raise _not_found(name)
            for table in (UserCredentialsRow, LoginRow):
                session.execute(delete(table).where(table.user_id == user_id))
            session.execute(delete(UserRow).where(UserRow.id == user_id))
            if not even_last:
                _check_administrator_is_left(session, name)
        record_change(f"Removed the user {name}", name=name)

    def authenticate(self, name: str, password: str) -> User | None:
        """The user with this name and password, or None. An unknown name takes as long as a wrong password."""
        query = (
            select(UserRow, UserCredentialsRow.password_hash)
            .join(UserCredentialsRow, UserCredentialsRow.user_id == UserRow.id)
            .where(UserRow.name == ("" if "\0" in name else name))  # PostgreSQL rejects U+0000
        )
        with self._database.reading() as session:
            found = session.execute(query).one_or_none()
            user = None if found is None else _user(found[0])
        # Hashing is slow, so do it outside the transaction.
        if found is None:
            verify_dummy_hash(password.encode(errors="replace"))
            return None
        return user if is_password(password.encode(errors="replace"), found[1]) else None


def _user(row: UserRow) -> User:
    return User(row.name, row.created_at, UserRole(row.role))


def _check_administrator_is_left(session: Session, name: str) -> None:
    administrators = select(func.count()).select_from(UserRow).filter_by(role=UserRole.ADMINISTRATOR)
    if session.scalars(administrators).one() == 0:
        raise LastAdministratorError(
            f"there would be no administrator without {name!r}: make another user an administrator first"
        )


def check_password(password: str) -> None:
    """Raise `InvalidError` if it is too short."""
    if len(password) < MIN_PASSWORD:
        raise InvalidError(f"the password is too short: give it at least {MIN_PASSWORD} characters")


def _hash(password: str) -> str:
    check_password(password)
    try:
        return hash_password(password.encode())
    except UnicodeEncodeError:
        raise InvalidError("the password is not valid UTF-8: choose another") from None


def _not_found(name: str) -> EntryNotFoundError:
    return EntryNotFoundError(f"there is no user {name!r}: see `sluicemq users list`")
