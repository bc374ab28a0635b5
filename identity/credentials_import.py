"""An all-or-nothing import of credentials, independent of the file format."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from identity.answers import Rules
from identity.credentials import BasicCredentials, Credentials, ScramCredentials, check_credentials
from identity.credentials_row import lookup_key
from identity.errors import EntryExistsError, InvalidError
from identity.import_report import ImportReport, widened_credentials
from identity.passwords import hash_password, scram_verifiers
from identity.rules import Action, patterns_of, syntax_warnings
from identity.stored_credentials import StoredCredentials

MAX_IMPORT_RULES = 500_000
"""Bounds memory: a short rule takes far more space there than in the file."""

_HASHING_THREADS = 4  # each takes 19 MiB
_HASHING_BATCH = 100  # bounds the pending futures


class CredentialsImport:
    """Collects validated entries. Hashing is slow, so it starts only once all of them are valid. Blocking."""

    def __init__(self, repository: StoredCredentials, *, allow_no_password: bool = False) -> None:
        self.stored = {one.name: one for one in repository.list()}
        """The credentials before the import, by name."""
        self.report = ImportReport()
        self._repository = repository
        self._allow_no_password = allow_no_password
        self._owners = {lookup_key(one): one.name for one in self.stored.values()}
        self._lines: dict[str, int] = {}
        self._entries: dict[str, Credentials] = {}
        self._passwords: dict[str, str] = {}
        self._rule_count = 0

    def add(self, line: int, credentials: Credentials, password: str | None = None) -> None:
        """Validate one entry; `password` is its new password, if any.

        Raises:
            InvalidError: It is invalid or repeats a name.
            EntryExistsError: Other credentials are for the same client.
        """
        name, before = credentials.name, self.stored.get(credentials.name)
        if self._lines.setdefault(name, line) != line:
            raise InvalidError(f"the name is already used in line {self._lines[name]}: remove one of them")
        if password and isinstance(credentials, ScramCredentials):
            # One iteration validates the password's characters; `finish` computes the real verifiers.
            credentials = replace(credentials, verifiers=scram_verifiers(password, iterations=1))
        check_credentials(credentials)
        if not password and _is_open(credentials):
            self._check_open(before, credentials)
        self._claim_client(before, credentials)
        self._count_rules(credentials.rules)
        self._entries[name] = credentials
        if password:
            self._passwords[name] = password
        self.report.warnings += (f"line {line}: {text}" for text in syntax_warnings(credentials.rules))
        if before is not None and (changes := "; ".join(widened_credentials(before, credentials))):
            self.report.widened.append(f"line {line}: {name!r} {changes}")

    def finish(self, *, dry_run: bool) -> ImportReport:
        """Store all entries in one transaction, unless this is a dry run.

        Raises:
            EntryExistsError: Somebody changed one of these credentials during the import.
        """
        new = [one for one in self._entries.values() if one.name not in self.stored]
        self.report.added, self.report.replaced = len(new), len(self._entries) - len(new)
        for action in Action:
            if count := sum(patterns_of(one.rules, action) is None for one in new):
                self.report.warnings.append(f"{count} of the new credentials may {action} to everything")
        if not dry_run:
            self._hash_passwords()
            self._repository.put_if_unchanged(list(self._entries.values()), self.stored)
        return self.report

    def _hash_passwords(self) -> None:
        names = list(self._passwords)
        with ThreadPoolExecutor(_HASHING_THREADS) as pool:
            for start in range(0, len(names), _HASHING_BATCH):
                batch = names[start : start + _HASHING_BATCH]
                for one in pool.map(
                    lambda name: with_password(self._entries[name], self._passwords[name]), batch
                ):
                    self._entries[one.name] = one

    def _count_rules(self, rules: Rules) -> None:
        self._rule_count += len(rules.publish or ()) + len(rules.subscribe or ())
        if self._rule_count > MAX_IMPORT_RULES:
            raise InvalidError(f"the import has more than {MAX_IMPORT_RULES:,} rules: split the file")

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


def with_password(credentials: Credentials, password: str) -> Credentials:
    """Hash a new password into credentials; an empty one changes nothing. Blocking."""
    if password and isinstance(credentials, BasicCredentials):
        return replace(credentials, password_hash=hash_password(password.encode()))
    if password and isinstance(credentials, ScramCredentials):
        return replace(credentials, verifiers=scram_verifiers(password))
    return credentials
