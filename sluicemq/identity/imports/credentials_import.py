"""An all-or-nothing import of credentials, independent of the file format and of its size."""

import os
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from itertools import batched

from cryptography.fernet import Fernet

from sluicemq.identity.credentials import (
    BasicCredentials,
    Credentials,
    ScramCredentials,
    check_credentials,
    no_tenant_named,
)
from sluicemq.identity.credentials_row import lookup_key
from sluicemq.identity.errors import EntryExistsError, InvalidError
from sluicemq.identity.imports.disk_collections import DiskDict
from sluicemq.identity.imports.import_report import ImportReport, widened_credentials
from sluicemq.identity.imports.tenant_checks import check_replacement, is_other_login
from sluicemq.identity.mount_points import MountPoints
from sluicemq.identity.passwords import scram_verifiers, with_password
from sluicemq.identity.rules import Action, patterns_of
from sluicemq.identity.stored_credentials import StoredCredentials
from sluicemq.identity.tenant_choice import first_tenant_warnings

_PASSWORDS_PER_THREAD = 25  # in a batch: about a second between progress reports


@dataclass(frozen=True)
class Hashing:
    """How an import hashes plain passwords."""

    threads: int = 4
    """Each takes a core and 19 MiB. The default leaves room for the rest of a server."""
    progress: Callable[[int, int], None] = lambda _done, _total: None
    """Called with the number of hashed passwords and their total: at the start, and after each batch."""

    @classmethod
    def on_all_cores(cls, progress: Callable[[int, int], None]) -> Hashing:
        """Use every core that this process may run on."""
        cores = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count()
        return cls(cores or 1, progress)


class CredentialsImport:
    """Collects validated entries on disk. Hashing is slow, so it starts only once all are valid. Blocking."""

    def __init__(
        self,
        repository: StoredCredentials,
        *,
        allow_no_password: bool = False,
        hashing: Hashing | None = None,
    ) -> None:
        self.stored: DiskDict[Credentials] = DiskDict()
        """The credentials before the import, by name."""
        self.report = ImportReport()
        self._repository = repository
        self._allow_no_password = allow_no_password
        self._hashing = hashing or Hashing()
        self._owners: DiskDict[str] = DiskDict()
        self._lines: DiskDict[int] = DiskDict()
        self._entries: DiskDict[Credentials] = DiskDict()
        self._passwords: DiskDict[bytes] = DiskDict()
        self._cipher = Fernet(Fernet.generate_key())  # plain passwords must not reach the disk
        self._unrestricted: Counter[Action] = Counter()
        self._mount_points = MountPoints(repository.mount_points())
        self._had_tenants = bool(self._mount_points)
        self._first_without_tenant = ""
        """The place and the error of the first entry that is invalid if there are tenants. A later one may add some."""
        for stored in repository.scan():
            self.stored[stored.name] = stored
            self._owners[lookup_key(stored)] = stored.name

    def add(
        self,
        line: int,
        credentials: Credentials,
        password: str | None = None,
        *,
        file: str = "",
        is_tenant_named: bool = False,
    ) -> None:
        """Validate one entry; `password` is its new password, if any, and `file` names one of several files.

        `is_tenant_named` is false if its mount point, or all tenants, is only that of the stored credentials.

        Raises:
            InvalidError: It is invalid or repeats a name.
            EntryExistsError: Other credentials are for the same client, or another tenant has these.
        """
        name = credentials.name
        before = self.stored.get(credentials.name)
        if self._lines.setdefault(name, line) != line:
            raise InvalidError(f"the name is already used in line {self._lines[name]}: remove one of them")
        if password and isinstance(credentials, ScramCredentials):
            # The fewest iterations that SCRAM allows validate the characters; `finish` computes the real verifiers.
            credentials = replace(credentials, verifiers=scram_verifiers(password, iterations=4_096))
        check_credentials(credentials)
        place = f"{file} line {line}".lstrip()
        is_new_login = before is None or bool(password) or is_other_login(before, credentials)
        if before is not None:
            check_replacement(before, credentials, is_new_login=is_new_login, is_named=is_tenant_named)
        lacks_tenant = not credentials.names_tenants or (is_new_login and not is_tenant_named)
        if lacks_tenant and not self._first_without_tenant:
            self._first_without_tenant = f"{place}: {no_tenant_named(name)}"
        if credentials.mount_point:
            self._mount_points.check(credentials.mount_point)
            self._mount_points.add(credentials.mount_point)
        if not password and _is_open(credentials):
            self._check_open(before, credentials)
        self._claim_client(before, credentials)
        self._count(before, credentials)
        self._entries[name] = credentials
        if password:
            self._passwords[name] = self._cipher.encrypt(password.encode())
        if before is not None and (changes := "; ".join(widened_credentials(before, credentials))):
            self.report.widened.append(f"{place}: {name!r} {changes}")

    def finish(self, *, dry_run: bool) -> ImportReport:
        """Store all entries in one transaction, unless this is a dry run.

        Raises:
            InvalidError: There are tenants, and an entry names none.
            EntryExistsError: Somebody changed one of these credentials during the import.
        """
        if self._mount_points and self._first_without_tenant:
            raise InvalidError(self._first_without_tenant)
        if self._mount_points and not self._had_tenants:
            others = (stored for name, stored in self.stored.items() if name not in self._entries)
            self.report.warnings += first_tenant_warnings(others)
        for action in Action:
            if count := self._unrestricted[action]:
                self.report.warnings.append(f"{count} of the new credentials may {action} to everything")
        if not dry_run:
            self._hash_passwords()
            self._repository.put_if_unchanged(self._entries.values(), self.stored)
            self.report.record(f"Imported {len(self._entries):,} credentials", self._entries)
        return self.report

    def _hash_passwords(self) -> None:
        done = 0
        total = len(self._passwords)
        if total:
            self._hashing.progress(done, total)
        with ThreadPoolExecutor(self._hashing.threads) as pool:
            for batch in batched(
                self._passwords, self._hashing.threads * _PASSWORDS_PER_THREAD, strict=False
            ):
                entries = [self._entries[name] for name in batch]
                passwords = [self._cipher.decrypt(self._passwords[name]).decode() for name in batch]
                self._entries.update(
                    (hashed.name, hashed) for hashed in pool.map(with_password, entries, passwords)
                )
                done += len(batch)
                self._hashing.progress(done, total)

    def _count(self, before: Credentials | None, after: Credentials) -> None:
        if before is None:
            self.report.added += 1
            self._unrestricted.update(action for action in Action if patterns_of(after.rules, action) is None)
        else:
            self.report.replaced += 1

    def _check_open(self, before: Credentials | None, after: Credentials) -> None:
        was_open = before is not None and _is_open(before) and lookup_key(before) == lookup_key(after)
        if not (was_open or self._allow_no_password):
            raise InvalidError(
                f"the credentials {after.name!r} have no password: give them one, or use --allow-no-password"
            )

    def _claim_client(self, before: Credentials | None, after: Credentials) -> None:
        if before is not None:
            del self._owners[lookup_key(before)]
        owner = self._owners.setdefault(lookup_key(after), after.name)
        if owner != after.name:
            raise EntryExistsError(
                f"{after.name!r} and {owner!r} are for the same client: remove one of them"
            )


def _is_open(credentials: Credentials) -> bool:
    return isinstance(credentials, BasicCredentials) and credentials.password_hash is None
