"""Converts credentials to and from database rows, and computes their lookup keys."""

import hashlib
import json
from collections.abc import Mapping
from typing import Any

from sqlalchemy import Row

from sluicemq.identity.answers import ClientType, Rules
from sluicemq.identity.credentials import (
    BasicCredentials,
    Credentials,
    Kind,
    ScramCredentials,
    ScramVerifier,
    X509Credentials,
)
from sluicemq.identity.limits import Limits
from sluicemq.identity.models import CredentialsRow
from sluicemq.identity.rule_mistakes import Verbatim


def key_of(*values: str | bool | None) -> str:
    """Hash several values into one key; None is distinct from every string."""
    return hashlib.sha256(json.dumps(values).encode()).hexdigest()


def basic_key(client_id: str | None, username: str | None) -> str:
    """The lookup key of basic credentials."""
    return key_of(Kind.BASIC, client_id, username)


def scram_key(username: str) -> str:
    """The lookup key of SCRAM credentials."""
    return key_of(Kind.SCRAM, username)


def lookup_key(credentials: Credentials) -> str:
    """The unique key of the client that credentials are for."""
    match credentials:
        case BasicCredentials():
            return basic_key(credentials.client_id, credentials.username)
        case X509Credentials():
            return key_of(Kind.X509, credentials.common_name, credentials.is_pattern)
        case ScramCredentials():
            return scram_key(credentials.username)


def read(row: CredentialsRow | Row[Any]) -> Credentials:
    """Decode an ORM row, or a result row with the same columns."""
    common: dict[str, Any] = {
        "name": row.name,
        "client_type": ClientType(row.client_type),
        "rules": Rules(_decode_patterns(row.publish_rules), _decode_patterns(row.subscribe_rules)),
        "id": row.id,
        "revision": row.revision,
        "is_enabled": row.is_enabled,
        "mount_point": row.mount_point or "",
        "all_tenants": row.all_tenants,
        "client_id_prefix": row.client_id_prefix or "",
        "limits": Limits(row.max_connections, row.publish_rate, row.max_subscriptions),
    }
    match Kind(row.kind):
        case Kind.BASIC:
            return BasicCredentials(
                **common,
                client_id=row.client_id,
                username=row.username,
                password_hash=row.password_hash,
            )
        case Kind.X509:
            return X509Credentials(**common, common_name=row.common_name or "", is_pattern=row.is_pattern)
        case Kind.SCRAM:
            verifiers = decode_verifiers(row.scram_verifiers or "{}")
            return ScramCredentials(**common, username=row.username or "", verifiers=verifiers)


def write(row: CredentialsRow, credentials: Credentials, revision: int) -> None:
    """Overwrite a row with these credentials."""
    for column, value in columns(credentials, revision).items():
        setattr(row, column, value)


def columns(credentials: Credentials, revision: int) -> dict[str, Any]:
    """The value of every column except the id. Columns of other kinds are null."""
    optional = ("client_id", "username", "password_hash", "common_name")
    return {column: getattr(credentials, column, None) for column in optional} | {
        "name": credentials.name,
        "kind": credentials.kind,
        "lookup_key": lookup_key(credentials),
        "client_type": credentials.client_type,
        "is_pattern": isinstance(credentials, X509Credentials) and credentials.is_pattern,
        "scram_verifiers": encode_verifiers(credentials.verifiers)
        if isinstance(credentials, ScramCredentials)
        else None,
        "publish_rules": _encode_patterns(credentials.rules.publish),
        "subscribe_rules": _encode_patterns(credentials.rules.subscribe),
        "revision": revision,
        "is_enabled": credentials.is_enabled,
        "max_connections": credentials.limits.connections,
        "publish_rate": credentials.limits.publish_rate,
        "max_subscriptions": credentials.limits.subscriptions,
        "mount_point": credentials.mount_point or None,
        "all_tenants": credentials.all_tenants,
        "client_id_prefix": credentials.client_id_prefix or None,
    }


def _encode_patterns(patterns: tuple[str, ...] | None) -> str | None:
    return None if patterns is None else json.dumps(patterns, ensure_ascii=False)


def _decode_patterns(text: str | None) -> tuple[str, ...] | None:
    return None if text is None else tuple(map(Verbatim, json.loads(text)))


def encode_verifiers(verifiers: Mapping[str, ScramVerifier]) -> str:
    """SCRAM verifiers as JSON."""
    return json.dumps(
        {
            mechanism: [
                verifier.iterations,
                verifier.salt.hex(),
                verifier.stored_key.hex(),
                verifier.server_key.hex(),
            ]
            for mechanism, verifier in verifiers.items()
        }
    )


def decode_verifiers(text: str) -> dict[str, ScramVerifier]:
    """Parse the output of `encode_verifiers`."""
    return {
        mechanism: ScramVerifier(iterations, *(bytes.fromhex(value) for value in values))
        for mechanism, (iterations, *values) in json.loads(text).items()
    }
