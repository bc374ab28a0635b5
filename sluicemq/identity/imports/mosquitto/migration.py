"""Imports a Mosquitto password file, and optionally its ACL file, as credentials named after the users."""

import re
from collections.abc import Mapping
from dataclasses import replace

from sluicemq.formats.topics import stays_within_level
from sluicemq.identity.answers import Rules
from sluicemq.identity.credentials import (
    ANONYMOUS,
    BasicCredentials,
    Credentials,
    X509Credentials,
    is_anonymous,
)
from sluicemq.identity.errors import EntryExistsError, InvalidError
from sluicemq.identity.filter_rules import FILTER
from sluicemq.identity.hash_formats import without_label
from sluicemq.identity.imports.credentials_import import CredentialsImport
from sluicemq.identity.imports.csv_rows import Lines
from sluicemq.identity.imports.disk_collections import DiskDict, DiskList
from sluicemq.identity.imports.import_report import ImportReport
from sluicemq.identity.imports.mosquitto.acl_file import AclFile
from sluicemq.identity.imports.mosquitto.lines import read_lines
from sluicemq.identity.mounted_rules import check_moved_rules, with_rules_under
from sluicemq.identity.passwords import check_hash
from sluicemq.identity.patterns import USERNAME
from sluicemq.identity.rules import placeholders
from sluicemq.identity.stored_credentials import StoredCredentials
from sluicemq.identity.tenant_choice import NO_CHOICE, TenantChoice

_MAX_NAMED = 10
_SUBJECT = re.compile(r"(?:\A|,)CN=")


def import_mosquitto(
    repository: StoredCredentials,
    passwords: Lines,
    acl: Lines | None = None,
    *,
    dry_run: bool = False,
    tenant: TenantChoice = NO_CHOICE,
) -> ImportReport:
    """Store all users of the decoded files, or none. Without `acl`, stored rules are kept.

    The mount point in `tenant` is that of the Mosquitto listener. Mosquitto checks its rules against the mounted topic,
    so they are translated to the clients' own names.

    Raises:
        InvalidError: Lines are malformed or cannot be expressed; the message has their numbers.
        EntryExistsError: A user conflicts with stored credentials, or somebody changed them during the import.
    """
    acl_file = None if acl is None else AclFile(acl)
    without_password = DiskDict(acl_file.users() if acl_file else ())
    batch = CredentialsImport(repository, allow_no_password=True)  # for anonymous clients
    without_rights: DiskList[str] = DiskList()

    def add(number: int, name: str, user: Credentials, file: str) -> None:
        placed = _placed(user, _rules(acl_file, name) if acl_file else None, tenant)
        batch.add(number, placed, file=file, is_tenant_named=bool(tenant))
        if acl_file is None:
            check_moved_rules(user, placed)
        elif not _allows_something(placed.rules):
            without_rights.append(name)

    def read_user(number: int, line: str) -> None:
        user = _user(line, batch.stored)
        add(number, user.name, user, "password file")
        without_password.pop(user.name, None)

    read_lines(passwords, "password file", read_user)
    if acl_file:
        batch.report.warnings += acl_file.warnings
        certificates = {
            credentials.common_name: credentials
            for credentials in repository.x509()
            if not credentials.is_pattern
        }
        for name, number in without_password.items():
            try:
                add(number, name, _without_password(batch, number, name, certificates.get(name)), "ACL file")
            except (InvalidError, EntryExistsError) as error:
                raise type(error)(f"ACL file line {number}: {error}") from None
        _add_anonymous(batch, acl_file.anonymous_line, acl_file.rules(None), tenant)
    if count := len(without_rights):
        names = ", ".join(map(repr, without_rights[:_MAX_NAMED]))
        more = f" and {count - _MAX_NAMED:,} more" if count > _MAX_NAMED else ""
        where = f" under {tenant.mount_point}/" if tenant.mount_point else ""
        batch.report.warnings.append(
            f"the ACL file leaves {names}{more} without rights to publish or receive{where}: add `user` and `topic` "
            "lines, or omit --acl if Mosquitto has no acl_file"
        )
    return batch.finish(dry_run=dry_run)


def _placed(user: Credentials, acl_rules: Rules | None, tenant: TenantChoice) -> Credentials:
    """The user in the import's tenant, with the rules of the ACL file if there is one."""
    if tenant:
        user = replace(user, mount_point=tenant.mount_point, all_tenants=tenant.all_tenants)
    elif user.mount_point:
        raise EntryExistsError(
            f"the stored credentials {user.name!r} are those of the tenant {user.mount_point!r}: give "
            "--mount-point if this is that tenant's file, or else rename the user"
        )
    if acl_rules is None:
        return user
    user = replace(user, rules=acl_rules)
    return with_rules_under(user) if user.mount_point else user


def _allows_something(rules: Rules) -> bool:
    return any(rule.startswith(FILTER) for rule in (*(rules.publish or ()), *(rules.subscribe or ())))


def _rules(acl_file: AclFile, name: str) -> Rules:
    rules = acl_file.rules(name)
    if not stays_within_level(name) and USERNAME in placeholders(rules):
        raise InvalidError("%u cannot stand for a name with /, +, # or a leading $: use `topic` lines")
    return rules


def _user(line: str, stored: Mapping[str, Credentials]) -> BasicCredentials:
    name, _, password_hash = map(str.strip, line.partition(":"))
    password_hash = without_label(password_hash)
    if not password_hash.startswith("$"):
        raise InvalidError("expected USER:HASH (hash a plain-text file with `mosquitto_passwd -U`)")
    check_hash(password_hash)
    user = stored.get(name, BasicCredentials(name=name, username=name))
    if not isinstance(user, BasicCredentials) or user.username != name:
        raise _taken(name)
    return replace(user, password_hash=password_hash)


def _without_password(
    batch: CredentialsImport, line: int, name: str, certificate: X509Credentials | None
) -> Credentials:
    """Who gets the rules of such a user: its stored credentials, or else a certificate with its name."""
    user = batch.stored.get(name)
    if user is None or getattr(user, "username", None) != name:
        if user is not None and certificate is None:
            raise _taken(name)
        if _SUBJECT.search(name):
            raise InvalidError(f"{name!r} is a certificate's whole subject: write only its common name")
        user = certificate or X509Credentials(name=name, common_name=name)
        if certificate is None:
            batch.report.warnings.append(
                f"ACL file line {line}: {name!r} is not in the password file, so its rules go to a client "
                "certificate with that common name: enable the provider x509, or remove the user if it is obsolete"
            )
    return user


def _add_anonymous(batch: CredentialsImport, line: int, rules: Rules, tenant: TenantChoice) -> None:
    stored = batch.stored.get(ANONYMOUS)
    new = _placed(BasicCredentials(name=ANONYMOUS), rules, tenant)
    is_this_tenants = stored is not None and is_anonymous(stored) and stored.mount_point == tenant.mount_point
    if _allows_something(new.rules):
        if stored is not None and not is_anonymous(stored):
            raise _taken(ANONYMOUS)
        if stored is not None and not is_this_tenants:
            batch.report.warnings.append(
                f"ACL file line {line}: the rules for clients without a user name are skipped, because the "
                f"cluster has one login for those, and {ANONYMOUS!r} is not this tenant's"
            )
            return
        batch.report.warnings.append(
            f"the credentials {ANONYMOUS!r} have the rules for clients without a user name: if mosquitto.conf has "
            "`allow_anonymous true`, add the provider anonymous, as in SLUICEMQ_AUTH_PROVIDERS=basic,anonymous"
        )
    elif not is_this_tenants:
        return
    batch.add(line, _placed(stored or new, rules, tenant), file="ACL file", is_tenant_named=bool(tenant))


def _taken(name: str) -> EntryExistsError:
    return EntryExistsError(f"the credentials {name!r} exist for another kind or user: remove them first")
