"""`sluicemq credentials import`, `import-mosquitto` and `export`."""

import io
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Annotated, TextIO

import typer

from admin.cli.console import notify
from admin.cli.identity_database import DatabaseUrl, identity_database
from admin.cli.imports import (
    CsvFile,
    DryRun,
    HashingProgress,
    IgnoredColumns,
    import_lines,
    print_report,
)
from admin.cli.tenant_options import AllTenants, tenant_choice
from admin.errors import AdminError
lazy from sluicemq.identity.changes import record_change
lazy from sluicemq.identity.imports.credentials_export import write_credentials
lazy from sluicemq.identity.imports.credentials_file import import_credentials
lazy from sluicemq.identity.imports.credentials_import import Hashing
lazy from sluicemq.identity.imports.mosquitto import migration


def import_csv(
    file: CsvFile,
    database: DatabaseUrl,
    allow_no_password: Annotated[
        bool, typer.Option("--allow-no-password", help="Accept new credentials without a password.")
    ] = False,
    mount_point: Annotated[str | None, typer.Option(help="The tenant of all rows.")] = None,
    all_tenants: AllTenants = False,
    ignored_columns: IgnoredColumns = None,
    dry_run: DryRun = False,
) -> None:
    """Add or update credentials from a CSV file, all or nothing.

    Missing columns and empty password cells keep the stored values. Widened permissions are listed.
    """
    with identity_database(database) as stored:
        report = import_credentials(
            stored.credentials,
            import_lines(file),
            allow_no_password=allow_no_password,
            dry_run=dry_run,
            ignored_columns=ignored_columns or (),
            tenant=tenant_choice(mount_point, all_tenants),
            hashing=Hashing.on_all_cores(HashingProgress()),
        )
    print_report(report, f"added {report.added} and replaced {report.replaced}", dry_run=dry_run)


def import_mosquitto(
    password_file: Annotated[
        Path, typer.Argument(help="Mosquitto's password_file.", exists=True, dir_okay=False)
    ],
    database: DatabaseUrl,
    acl: Annotated[
        Path | None,
        typer.Option(help="Mosquitto's acl_file; replaces the users' rules.", exists=True, dir_okay=False),
    ] = None,
    mount_point: Annotated[
        str | None,
        typer.Option(
            help="The listener's mount_point, which becomes the users' tenant. Their rules are translated."
        ),
    ] = None,
    all_tenants: AllTenants = False,
    dry_run: DryRun = False,
) -> None:
    """Add or update users from a Mosquitto password file, all or nothing. Devices keep their passwords."""
    passwords = import_lines(password_file)
    rules = import_lines(acl) if acl else None
    with identity_database(database) as stored:
        report = migration.import_mosquitto(
            stored.credentials,
            passwords,
            rules,
            dry_run=dry_run,
            tenant=tenant_choice(mount_point, all_tenants),
        )
    print_report(report, f"added {report.added} and replaced {report.replaced}", dry_run=dry_run)


def export_csv(
    database: DatabaseUrl,
    file: Annotated[Path | None, typer.Argument(help="The file to create.", show_default="stdout")] = None,
    with_hashes: Annotated[
        bool, typer.Option("--with-hashes", help="Include password hashes, for import into another database.")
    ] = False,
) -> None:
    """Write all credentials as CSV that `import` reads and that is safe to open in a spreadsheet."""
    destination = _utf8_stdout() if file is None or file == Path("-") else _new_private_file(file)
    with identity_database(database) as stored, destination as output:
        count = write_credentials(stored.credentials.scan(), output, with_hashes=with_hashes)
    record_change(
        f"Exported {count:,} credentials{' with their password hashes' if with_hashes else ''}",
        count=count,
        with_hashes=with_hashes,
    )
    notify(f"Exported {count}")


@contextmanager
def _utf8_stdout() -> Iterator[TextIO]:
    output = io.TextIOWrapper(sys.stdout.buffer, "utf-8", newline="")
    try:
        yield output
    finally:
        output.detach()  # flushes, and leaves stdout open


@contextmanager
def _new_private_file(path: Path) -> Iterator[TextIO]:
    """The file is removed if the block fails: half an export would pass for a whole one."""
    try:
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        try:
            # Excel needs the byte order mark to detect UTF-8.
            with os.fdopen(descriptor, "w", encoding="utf-8-sig", newline="") as file:
                yield file
        except BaseException:
            path.unlink()
            raise
    except OSError as error:
        raise AdminError(f"Cannot create {path} ({error.strerror}): choose another path.") from error
