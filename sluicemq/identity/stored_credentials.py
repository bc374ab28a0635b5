"""The repository of MQTT credentials, used by providers, the CLI and the API."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from itertools import islice
from typing import Any

from sqlalchemy import Select, bindparam, delete, exc, insert, select, update
from sqlalchemy.orm import Session

from sluicemq.identity.answers import Rules
from sluicemq.identity.changes import record_change
from sluicemq.identity.credentials import (
    BasicCredentials,
    Credentials,
    Kind,
    ScramCredentials,
    X509Credentials,
    check_credentials,
    no_tenant_named,
    public_fields,
)
from sluicemq.identity.credentials_row import basic_key, columns, read, scram_key, write
from sluicemq.identity.database import BATCH_ROWS, Database, Group, delete_rows
from sluicemq.identity.errors import EntryExistsError, EntryNotFoundError, InvalidError
from sluicemq.identity.limits import Limits
from sluicemq.identity.models import CredentialsRow
from sluicemq.identity.mount_points import MountPoints
from sluicemq.identity.mounted_rules import RulesOnMove, with_moved_rules
from sluicemq.identity.passwords import with_password
from sluicemq.identity.revisions import check_revision

# Prebuilt and without the ORM: building the statement at each CONNECT would cost more than running it.
_BASIC = select(*CredentialsRow.__table__.columns).where(
    CredentialsRow.lookup_key.in_([bindparam("both"), bindparam("client"), bindparam("user")])
)


class StoredCredentials:
    """The repository of credentials.

    Blocking: call it in a thread. Every method raises `DatabaseUnavailableError` if the database is unavailable.
    """

    def __init__(self, database: Database) -> None:
        self._database = database

    def revision(self) -> int:
        """A counter that increases with every credentials change; one small query."""
        return self._database.revisions()[Group.CREDENTIALS]

    def basic(self, client_id: str, username: str | None) -> list[BasicCredentials]:
        """The basic credentials for a client, the most specific first.

        The order is: client id and user name, client id only, user name only.
        """
        keys = [
            basic_key(client_id, username) if client_id and username else None,
            basic_key(client_id, None) if client_id else None,
            basic_key(None, username) if username else None,
        ]
        with self._database.read_connection() as connection:
            rows = connection.execute(_BASIC, {"both": keys[0], "client": keys[1], "user": keys[2]}).all()
        found = {row.lookup_key: read(row) for row in rows}
        ordered = [found[key] for key in keys if key in found]
        return [credentials for credentials in ordered if isinstance(credentials, BasicCredentials)]

    def x509(self) -> Sequence[X509Credentials]:
        """All X.509 credentials: exact names first, then patterns, each sorted by name."""
        query = select(CredentialsRow).where(CredentialsRow.kind == Kind.X509)
        with self._database.reading() as session:
            rows = session.scalars(query.order_by(CredentialsRow.is_pattern, CredentialsRow.name)).all()
            found = [read(row) for row in rows]
        return [credentials for credentials in found if isinstance(credentials, X509Credentials)]

    def scram(self, username: str) -> ScramCredentials | None:
        """A user's SCRAM credentials, if any."""
        key = scram_key(username)
        with self._database.reading() as session:
            row = session.scalars(select(CredentialsRow).filter_by(lookup_key=key)).one_or_none()
            found = None if row is None else read(row)
        return found if isinstance(found, ScramCredentials) else None

    def by_ids(self, ids: Iterable[int]) -> dict[int, Credentials]:
        """Load credentials by id, omitting deleted ones. Gateways use this to refresh connected clients' rules."""
        wanted = list(ids)
        found: dict[int, Credentials] = {}
        with self._database.reading() as session:
            for start in range(0, len(wanted), BATCH_ROWS):
                query = select(CredentialsRow).where(
                    CredentialsRow.id.in_(wanted[start : start + BATCH_ROWS])
                )
                found |= {row.id: read(row) for row in session.scalars(query)}
        return found

    def mount_points(self) -> list[str]:
        """Those that any credentials have, sorted."""
        with self._database.reading() as session:
            return _mount_points(session)

    def check_tenant_is_named(self, credentials: Credentials) -> None:
        """Raise `InvalidError` if the clients of new credentials would be refused, because they name no tenant."""
        with self._database.reading() as session:
            _check_tenant_is_named(session, credentials)

    def list(self) -> list[Credentials]:
        """All credentials, sorted by name."""
        return list(self.scan())

    def scan(self) -> Iterator[Credentials]:
        """Yield all credentials of one snapshot, sorted by name, in constant memory."""
        # Pages instead of a cursor: MySQL drops a connection whose reader pauses within a result, as a pager does.
        page = select(*CredentialsRow.__table__.columns).order_by(CredentialsRow.name).limit(BATCH_ROWS)
        with self._database.read_connection() as connection:
            rows = connection.execute(page).all()
            while rows:
                yield from map(read, rows)
                rows = connection.execute(page.where(CredentialsRow.name > rows[-1].name)).all()

    def get(self, name: str) -> Credentials:
        """Load credentials by name.

        Raises:
            EntryNotFoundError: They do not exist.
        """
        with self._database.reading() as session:
            row = session.scalars(_named(name)).one_or_none()
            if row is None:
                raise _not_found(name)
            return read(row)

    def add(self, credentials: Credentials) -> Credentials:
        """Store new credentials and return them with their id and revision.

        Raises:
            InvalidError: They are invalid.
            EntryExistsError: Credentials with this name, or for this client, exist.
        """
        check_credentials(credentials)
        with self._changing() as (session, revision):
            added = _store(session, CredentialsRow(), credentials, revision)
        _record_stored(None, added)
        return added

    def save(
        self,
        name: str,
        change: Callable[[Credentials | None], Credentials],
        *,
        allow_no_password: bool = False,
        read_revision: int | None = None,
    ) -> Credentials:
        """Store what `change` makes of the credentials of this name, or of None.

        Basic credentials without a password keep the stored one. If there is none, they would accept any password,
        which requires `allow_no_password`.

        Raises:
            InvalidError: The result is invalid, or names no tenant although there are some.
            EntryExistsError: Its client has credentials under another name.
            ChangedMeanwhileError: `read_revision` is no longer theirs.
        """
        with self._changing() as (session, revision):
            row = session.scalars(_named(name)).one_or_none()
            stored = None if row is None else read(row)
            check_revision(
                read_revision, None if stored is None else stored.revision, f"the credentials {name!r}"
            )
            saved = _with_password_of(stored, change(stored))
            check_credentials(saved)
            _check_tenant_is_named(session, saved)
            if not allow_no_password:
                _check_has_password(saved)
            saved = _store(session, row or CredentialsRow(), saved, revision)
        _record_stored(stored, saved)
        return saved

    def put_if_unchanged(self, many: Iterable[Credentials], expected: Mapping[str, Credentials]) -> None:
        """Store validated credentials in bulk, all or none. `expected` is what the caller read earlier, by name.

        The caller records the change for the audit trail.

        Raises:
            EntryExistsError: A change since then conflicts with them.
        """
        remaining = iter(many)
        with self._changing() as (session, revision):
            try:
                while batch := list(islice(remaining, BATCH_ROWS)):
                    _write_batch(session, batch, expected, revision)
            except exc.IntegrityError:
                raise _changed_meanwhile() from None

    def remove(self, name: str) -> None:
        """Remove credentials by name.

        Raises:
            EntryNotFoundError: They do not exist; the revision is unchanged.
        """
        with self._database.changing(Group.CREDENTIALS) as (session, _):
            if not delete_rows(session, delete(CredentialsRow).where(CredentialsRow.name == name)):
                raise _not_found(name)
        record_change(f"Removed the credentials {name}", name=name)

    def change_rules(
        self, changes: Mapping[str, Callable[[Rules], Rules]], read_revision: int | None = None
    ) -> dict[str, Credentials]:
        """Atomically change the rules of the named credentials, and return the updated credentials.

        Raises:
            InvalidError: The new rules are invalid.
            EntryNotFoundError: A name is unknown.
            ChangedMeanwhileError: `read_revision` is no longer theirs.
        """
        changed = self._change(
            changes, lambda stored: replace(stored, rules=changes[stored.name](stored.rules)), read_revision
        )
        for name, credentials in changed.items():
            record_change(f"Changed the rules of the credentials {name}", name=name, rules=credentials.rules)
        return changed

    def change_limits(
        self, name: str, change: Callable[[Limits], Limits], read_revision: int | None = None
    ) -> Credentials:
        """Change only the limits. Raises as `change_rules`."""
        changed = self._change(
            [name], lambda stored: replace(stored, limits=change(stored.limits)), read_revision
        )[name]
        record_change(f"Changed the limits of the credentials {name}", name=name, limits=changed.limits)
        return changed

    def confine(
        self,
        name: str,
        mount_point: str | None,
        client_id_prefix: str | None,
        *,
        all_tenants: bool = False,
        rules_on_move: RulesOnMove | None = None,
    ) -> Credentials:
        """Change the tenant or the client id prefix. None keeps one, and an empty text removes it.

        Raises as `change_rules` and `with_moved_rules`.
        """
        fields: dict[str, Any] = {} if client_id_prefix is None else {"client_id_prefix": client_id_prefix}
        if mount_point is not None or all_tenants:
            fields |= {"mount_point": mount_point or "", "all_tenants": all_tenants}
        if mount_point == "" and not all_tenants and self.mount_points():
            raise no_tenant_named(name)
        changed = self._change(
            [name], lambda stored: with_moved_rules(stored, replace(stored, **fields), rules_on_move)
        )[name]
        if rules_on_move is RulesOnMove.TRANSLATE:
            fields["rules"] = changed.rules
        record_change(
            f"Changed the mount point or client id prefix of the credentials {name}", name=name, **fields
        )
        return changed

    def set_enabled(self, name: str, is_enabled: bool) -> Credentials:
        """Disable credentials, or enable them again. Raises `EntryNotFoundError`."""
        changed = self._change([name], lambda stored: replace(stored, is_enabled=is_enabled))[name]
        record_change(f"{'Enabled' if is_enabled else 'Disabled'} the credentials {name}", name=name)
        return changed

    def set_password(self, name: str, password: str) -> None:
        """Change only the password of basic or SCRAM credentials. Raises as `change_rules`."""
        if not password:
            raise InvalidError("the password is empty: give it at least one character")
        hashed = with_password(self.get(name), password)  # slow, and the transaction blocks other changes

        def change(stored: Credentials) -> Credentials:
            if type(stored) is not type(hashed):  # replaced meanwhile
                return with_password(stored, password)
            return replace(stored, **_secrets(hashed))

        self._change([name], change)
        record_change(f"Changed the password of the credentials {name}", name=name)

    def _change(
        self,
        names: Iterable[str],
        change: Callable[[Credentials], Credentials],
        read_revision: int | None = None,
    ) -> dict[str, Credentials]:
        changed: dict[str, Credentials] = {}
        with self._changing() as (session, revision):
            for name in names:
                row = session.scalars(_named(name)).one_or_none()
                if row is None:
                    raise _not_found(name)
                check_revision(read_revision, row.revision, f"the credentials {name!r}")
                changed[name] = replace(change(read(row)), revision=revision)
                check_credentials(changed[name])
                write(row, changed[name], revision)
        return changed

    @contextmanager
    def _changing(self) -> Iterator[tuple[Session, int]]:
        """A change that keeps mount points apart. It holds the lock that every other change needs."""
        with self._database.changing(Group.CREDENTIALS) as (session, revision):
            before = set(_mount_points(session))
            yield session, revision
            session.flush()
            after = set(_mount_points(session))
            accepted = MountPoints(after & before)
            for name in sorted(after - before):
                accepted.check(name)
                accepted.add(name)


def _mount_points(session: Session) -> list[str]:
    query = select(CredentialsRow.mount_point).where(CredentialsRow.mount_point.is_not(None)).distinct()
    return sorted(filter(None, session.scalars(query)))


def _check_tenant_is_named(session: Session, credentials: Credentials) -> None:
    if not credentials.names_tenants and _mount_points(session):
        raise no_tenant_named(credentials.name)


def _check_has_password(credentials: Credentials) -> None:
    if isinstance(credentials, BasicCredentials) and credentials.password_hash is None:
        raise InvalidError(f"the credentials {credentials.name!r} have no password: give them one")


def _secrets(credentials: Credentials) -> dict[str, Any]:
    fields = ("password_hash", "verifiers")
    return {name: value for name in fields if (value := getattr(credentials, name, None)) is not None}


def _record_stored(before: Credentials | None, after: Credentials) -> None:
    summary = f"{'Replaced' if before else 'Added'} the credentials {after.name}"
    if before and _secrets(before) != _secrets(after):
        summary += " and their password"
    record_change(
        summary, **{name: value for name, value in public_fields(after).items() if value is not None}
    )


def _named(name: str) -> Select[CredentialsRow]:
    return select(CredentialsRow).where(CredentialsRow.name == name)


def _write_batch(
    session: Session, batch: Sequence[Credentials], expected: Mapping[str, Credentials], revision: int
) -> None:
    stored = {credentials.name: before for credentials in batch if (before := expected.get(credentials.name))}
    current = select(CredentialsRow.name, CredentialsRow.revision).where(CredentialsRow.name.in_(stored))
    if {row.name: row.revision for row in session.execute(current)} != {
        name: credentials.revision for name, credentials in stored.items()
    }:
        raise _changed_meanwhile()
    if changed := [
        columns(credentials, revision) | {"id": stored[credentials.name].id}
        for credentials in batch
        if credentials.name in stored
    ]:
        session.execute(update(CredentialsRow), changed)
    if new := [columns(credentials, revision) for credentials in batch if credentials.name not in stored]:
        session.connection().execute(insert(CredentialsRow), new)


def _with_password_of(stored: Credentials | None, credentials: Credentials) -> Credentials:
    if isinstance(stored, BasicCredentials) and isinstance(credentials, BasicCredentials):
        return replace(credentials, password_hash=credentials.password_hash or stored.password_hash)
    return credentials


def _store(session: Session, row: CredentialsRow, credentials: Credentials, revision: int) -> Credentials:
    write(row, credentials, revision)
    session.add(row)
    try:
        session.flush()
    except exc.IntegrityError:
        raise EntryExistsError(
            f"{credentials.name!r} cannot be stored: credentials with that name or for the same client already exist"
        ) from None
    return read(row)


def _changed_meanwhile() -> EntryExistsError:
    return EntryExistsError("these credentials changed during the import: run it again")


def _not_found(name: str) -> EntryNotFoundError:
    return EntryNotFoundError(f"there are no credentials {name!r}: see `sluicemq credentials list`")
