"""Writes credentials as CSV that `sluicemq.identity.imports.credentials_file` reads back."""

import csv
import io
from collections.abc import Iterable
from typing import TextIO

from sluicemq.identity.credentials import BasicCredentials, Credentials, ScramCredentials, X509Credentials
from sluicemq.identity.credentials_row import encode_verifiers
from sluicemq.identity.imports.credentials_file import UNRESTRICTED
from sluicemq.identity.imports.spreadsheet_cells import escape_cell

_COLUMNS = (
    "Name",
    "Kind",
    "Client type",
    "Client ID",
    "Username",
    "Common name",
    "Common name is pattern",
    "Pub auth rule patterns",
    "Sub auth rule patterns",
)
_AFTER_HASH = (
    "Enabled",
    "Max connections",
    "Publish rate",
    "Max subscriptions",
    "Mount point",
    "Client ID prefix",
    "All tenants",
)


def export_credentials(credentials: Iterable[Credentials], *, with_hashes: bool = False) -> str:
    """The text that `write_credentials` writes."""
    output = io.StringIO()
    write_credentials(credentials, output, with_hashes=with_hashes)
    return output.getvalue()


def write_credentials(
    credentials: Iterable[Credentials], output: TextIO, *, with_hashes: bool = False
) -> int:
    """Write CSV that is safe to open in a spreadsheet, and return the number of credentials.

    It contains no secret unless `with_hashes` is set. `output` must not translate line endings.
    """
    columns = (*_COLUMNS, "Password hash") if with_hashes else _COLUMNS
    writer = csv.DictWriter(output, (*columns, *_AFTER_HASH), extrasaction="ignore", quoting=csv.QUOTE_ALL)
    writer.writeheader()
    count = 0
    for entry in credentials:
        writer.writerow(_row(entry))
        count += 1
    return count


def _row(credentials: Credentials) -> dict[str, str]:
    cells: dict[str, str | None] = {
        "Name": credentials.name,
        "Kind": credentials.kind,
        "Client type": credentials.client_type,
        "Enabled": str(credentials.is_enabled).lower(),
        "Max connections": str(credentials.limits.connections or ""),
        "Publish rate": credentials.limits.publish_rate,
        "Max subscriptions": str(credentials.limits.subscriptions or ""),
        "Mount point": credentials.mount_point,
        "Client ID prefix": credentials.client_id_prefix,
        "All tenants": str(credentials.all_tenants).lower(),
    }
    match credentials:
        case BasicCredentials():
            cells |= {
                "Client ID": credentials.client_id,
                "Username": credentials.username,
                "Password hash": credentials.password_hash,
            }
        case X509Credentials():
            cells |= {
                "Common name": credentials.common_name,
                "Common name is pattern": str(credentials.is_pattern).lower(),
            }
        case ScramCredentials():
            cells |= {
                "Username": credentials.username,
                "Password hash": encode_verifiers(credentials.verifiers),
            }
    return {column: escape_cell(value or "") for column, value in cells.items()} | {
        "Pub auth rule patterns": _rules_cell(credentials.rules.publish),
        "Sub auth rule patterns": _rules_cell(credentials.rules.subscribe),
    }


def _rules_cell(rules: tuple[str, ...] | None) -> str:
    return UNRESTRICTED if rules is None else ";".join(map(escape_cell, rules))
