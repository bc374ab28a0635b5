"""Imports credentials from CSV, with TBMQ's columns. A column that the file lacks keeps the stored value."""

import re
from collections.abc import Collection
from dataclasses import replace
from functools import partial
from itertools import chain

from sluicemq.identity.answers import NO_RULES, ClientType, Rules
from sluicemq.identity.credentials import (
    BasicCredentials,
    Credentials,
    Kind,
    ScramCredentials,
    ScramVerifier,
    X509Credentials,
)
from sluicemq.identity.credentials_row import decode_verifiers
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.filter_rules import FILTER
from sluicemq.identity.hash_formats import looks_like_hash, without_label
from sluicemq.identity.imports.credentials_import import CredentialsImport, Hashing
from sluicemq.identity.imports.csv_rows import Lines, Row, at_line, lines_of, one_of, read_rows, yes_or_no
from sluicemq.identity.imports.import_report import ImportReport
from sluicemq.identity.imports.spreadsheet_cells import unescape_cell
from sluicemq.identity.limits import NO_LIMITS, with_typed_limits
from sluicemq.identity.mounted_rules import check_moved_rules
from sluicemq.identity.passwords import SCRAM_MECHANISMS, check_hash
from sluicemq.identity.rules import syntax_warnings
from sluicemq.identity.stored_credentials import StoredCredentials
from sluicemq.identity.tenant_choice import NO_CHOICE, TenantChoice

UNRESTRICTED = "*"
"""A patterns cell that allows everything. It is invalid RE2, so it cannot be a pattern."""

_LIMIT_COLUMNS = ("max_connections", "publish_rate", "max_subscriptions")
_COLUMNS = (
    "name",
    "kind",
    "client_type",
    "client_id",
    "username",
    "password",
    "password_hash",
    "common_name",
    "common_name_is_pattern",
    "publish_filters",
    "subscribe_filters",
    "pub_auth_rule_patterns",
    "sub_auth_rule_patterns",
    "enabled",
    *_LIMIT_COLUMNS,
    "mount_point",
    "all_tenants",
    "client_id_prefix",
    "description",
)
_UNUSED_COLUMNS = {
    Kind.BASIC: ("common_name",),
    Kind.X509: ("client_id", "username", "password", "password_hash"),
    Kind.SCRAM: ("client_id", "common_name"),
}
_MOSQUITTO_ENTRY = re.compile(r"[^:\n]+:\$(?:6|7|argon2id)\$")


def import_credentials(
    repository: StoredCredentials,
    text: Lines,
    *,
    allow_no_password: bool = False,
    dry_run: bool = False,
    ignored_columns: Collection[str] = (),
    hashing: Hashing | None = None,
    tenant: TenantChoice = NO_CHOICE,
) -> ImportReport:
    """Store all rows of a decoded CSV file, or none. Blocking: each password takes about 25 ms of CPU.

    `tenant` is that of every row; one that names another is invalid.

    Raises:
        InvalidError: A line is invalid. The message has its number and no password.
        EntryExistsError: A row conflicts with other credentials or a concurrent change.
    """
    lines = lines_of(text)
    first = next(lines, "\n")
    if _MOSQUITTO_ENTRY.match(first):
        raise InvalidError("this is a Mosquitto password file: use `sluicemq credentials import-mosquitto`")
    batch = CredentialsImport(repository, allow_no_password=allow_no_password, hashing=hashing)
    for number, row in read_rows(
        chain([first], lines), _COLUMNS, "name", batch.report.warnings, ignored_columns
    ):
        with at_line(number):
            stored = batch.stored.get(unescape_cell(row["name"]))
            choice = _tenant_choice(row, tenant)
            credentials = _merge(row, stored, choice)
            batch.add(number, credentials, row.get("password", ""), is_tenant_named=bool(choice))
            if stored is not None:
                check_moved_rules(stored, credentials)
        batch.report.warnings += (f"line {number}: {text}" for text in syntax_warnings(credentials.rules))
        batch.report.warnings += (
            f"line {number}: {credentials.kind} credentials ignore the {column.replace('_', ' ')}"
            for column in _UNUSED_COLUMNS[credentials.kind]
            if row.get(column)
        )
    return batch.finish(dry_run=dry_run)


def _tenant_choice(row: Row, of_file: TenantChoice) -> TenantChoice:
    all_tenants = yes_or_no(row.get("all_tenants", ""), "all tenants")
    of_row = TenantChoice.typed(unescape_cell(row.get("mount_point", "")), all_tenants)
    if of_row and of_file and of_row != of_file:
        raise InvalidError(
            "the row names another tenant than the import does: remove it, or name none for the import"
        )
    return of_row or of_file


def _kept_tenant(row: Row, stored: Credentials | None) -> TenantChoice:
    """For a row that names none: what is stored, unless the file has an empty cell for it."""
    if stored is None:
        return NO_CHOICE
    return TenantChoice(_text(row, stored, "mount_point"), stored.all_tenants and "all_tenants" not in row)


def _merge(row: Row, stored: Credentials | None, choice: TenantChoice) -> Credentials:
    tenant = choice or _kept_tenant(row, stored)
    client_type = row.get("client_type") or (stored.client_type if stored else ClientType.DEVICE)
    rules = stored.rules if stored else NO_RULES
    was_enabled = stored is None or stored.is_enabled
    limits = (unescape_cell(row[column]) if column in row else None for column in _LIMIT_COLUMNS)
    return replace(
        _authentication(row, stored),
        is_enabled=yes_or_no(row["enabled"], "enabled") if row.get("enabled") else was_enabled,
        limits=with_typed_limits(stored.limits if stored else NO_LIMITS, *limits),
        mount_point=tenant.mount_point,
        all_tenants=tenant.all_tenants,
        client_id_prefix=_text(row, stored, "client_id_prefix"),
        client_type=one_of(ClientType, client_type, "client type"),
        rules=Rules(
            _rules(row.get("pub_auth_rule_patterns"), row.get("publish_filters"), rules.publish),
            _rules(row.get("sub_auth_rule_patterns"), row.get("subscribe_filters"), rules.subscribe),
        ),
    )


def _text(row: Row, stored: Credentials | None, column: str) -> str:
    """A cell, or the stored field of the same name if the file lacks the column."""
    return unescape_cell(row[column]) if column in row else getattr(stored, column, None) or ""


def _authentication(row: Row, stored: Credentials | None) -> Credentials:
    """The fields that depend on the kind. `stored` may be of another kind and lack some of them."""
    value = partial(_text, row, stored)
    name = value("name")
    password_hash = without_label(row.get("password_hash", ""))
    if password_hash and row.get("password"):
        raise InvalidError("the row has both a password and a password hash: empty one of them")
    if looks_like_hash(row.get("password", "")):
        raise InvalidError(
            "the password is a hash, which no client would send: put it in the column Password hash"
        )
    match one_of(Kind, row.get("kind") or (stored.kind if stored else Kind.BASIC), "kind"):
        case Kind.BASIC:
            if password_hash:
                check_hash(password_hash)
            return BasicCredentials(
                name=name,
                client_id=value("client_id") or None,
                username=value("username") or None,
                password_hash=password_hash or getattr(stored, "password_hash", None),
            )
        case Kind.X509:
            is_pattern = isinstance(stored, X509Credentials) and stored.is_pattern
            if "common_name_is_pattern" in row:
                is_pattern = yes_or_no(row["common_name_is_pattern"], "common name is pattern")
            return X509Credentials(name=name, common_name=value("common_name"), is_pattern=is_pattern)
        case Kind.SCRAM:
            verifiers = _verifiers(password_hash) if password_hash else getattr(stored, "verifiers", {})
            return ScramCredentials(name=name, username=value("username"), verifiers=verifiers)


def _verifiers(cell: str) -> dict[str, ScramVerifier]:
    invalid = InvalidError("the password hash is not a SCRAM verifier: export it again, or give a password")
    try:
        verifiers = decode_verifiers(cell)
    except ValueError, TypeError, AttributeError, RecursionError:
        raise invalid from None
    for mechanism, verifier in verifiers.items():
        if (
            mechanism not in SCRAM_MECHANISMS
            or type(verifier.iterations) is not int
            or verifier.iterations < 1
        ):
            raise invalid
    return verifiers


def _rules(
    patterns: str | None, filters: str | None, stored: tuple[str, ...] | None
) -> tuple[str, ...] | None:
    if patterns is None and filters is None:
        return stored
    if patterns == UNRESTRICTED:
        if filters:
            raise InvalidError(
                f"{UNRESTRICTED} allows everything, so the filters have no effect: empty one cell"
            )
        return None
    return (*_items(patterns), *(FILTER + filter for filter in _items(filters)))


def _items(cell: str | None) -> list[str]:
    return [unescape_cell(item.strip()) for item in (cell or "").split(";") if item.strip()]
