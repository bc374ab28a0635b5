"""Imports a Mosquitto password file, and optionally its ACL file, as basic credentials named after the users."""

from __future__ import annotations

from dataclasses import replace

from contracts.topics import stays_within_level
from identity.credentials import BasicCredentials, Credentials
from identity.credentials_import import CredentialsImport
from identity.errors import EntryExistsError, InvalidError
from identity.import_report import ImportReport
from identity.mosquitto.acl_file import AclFile
from identity.mosquitto.lines import read_lines
from identity.passwords import check_hash
from identity.patterns import USERNAME
from identity.rules import placeholders
from identity.stored_credentials import StoredCredentials


def import_mosquitto(
    repository: StoredCredentials, passwords: str, acl: str | None = None, *, dry_run: bool = False
) -> ImportReport:
    """Store all users of the decoded files, or none. Without `acl`, stored rules are kept.

    Raises:
        InvalidError: Lines are malformed or cannot be expressed; the message has their numbers.
        EntryExistsError: Somebody changed one of these credentials during the import.
    """
    acl_file = None if acl is None else AclFile(acl)
    unmatched = acl_file.users if acl_file else {}
    batch = CredentialsImport(repository)

    def read_user(number: int, line: str) -> None:
        user = _user(line, batch.stored)
        if acl_file:
            user = replace(user, rules=acl_file.rules(user.name))
            if not stays_within_level(user.name) and USERNAME in placeholders(user.rules):
                raise InvalidError(
                    "%u cannot stand for a name with /, +, # or a leading $: use `topic` lines"
                )
        batch.add(number, user)
        unmatched.pop(user.name, None)

    read_lines(passwords, "password file", read_user)
    if acl_file:
        batch.report.warnings.append(
            "unlike Mosquitto, SluiceMQ rejects a subscription that is wider than a read rule or overlaps a deny "
            "rule: test your clients' filters with `sluicemq acl check`"
        )
    batch.report.warnings += (
        f"ACL file line {number}: skipped {name!r}, who is not in the password file"
        for name, number in unmatched.items()
    )
    return batch.finish(dry_run=dry_run)


def _user(line: str, stored: dict[str, Credentials]) -> BasicCredentials:
    name, _, password_hash = map(str.strip, line.partition(":"))
    if not password_hash.startswith("$"):
        raise InvalidError("expected USER:HASH (hash a plain-text file with `mosquitto_passwd -U`)")
    check_hash(password_hash)
    user = stored.get(name, BasicCredentials(name=name, username=name))
    if not isinstance(user, BasicCredentials) or user.username != name:
        raise EntryExistsError(f"the credentials {name!r} exist for another kind or user: remove them first")
    return replace(user, password_hash=password_hash)
