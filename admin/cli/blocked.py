"""`sluicemq blocked`: clients that are rejected regardless of their credentials."""

import time
from dataclasses import asdict
from typing import Annotated

import typer
from rich.text import Text

from admin.cli.cells import plain, point_in_time
from admin.cli.console import notify
from admin.cli.identity_database import DatabaseUrl, identity_database, plain_errors
from admin.cli.imports import CsvFile, DryRun, IgnoredColumns, import_lines, print_report
from admin.cli.listing import AsJson, Limit, Listing, Search
from admin.cli.tenant_options import tenant_choice
from admin.errors import UsageError
from sluicemq.identity.block_list import Block, Subject, default_subject
lazy from sluicemq.contracts.wall_clock import epoch_ms
lazy from sluicemq.formats.times import duration_seconds
lazy from sluicemq.identity.imports.blocked_file import import_blocks, parse_time

app = typer.Typer(help="List, add, import and remove blocked clients.", no_args_is_help=True)

Value = Annotated[
    str,
    typer.Argument(
        help="A client id, user name, address or range (10.0.0.0/8), or a pattern.", show_default=False
    ),
]
By = Annotated[Subject | None, typer.Option(help="The client attribute to match.", show_default="client-id")]
IsPattern = Annotated[bool, typer.Option("--pattern", help="Treat the value as an RE2 pattern (full match).")]
Tenant = Annotated[
    str | None, typer.Option("--mount-point", help="Only this tenant's clients.", show_default="every client")
]
Outside = Annotated[bool, typer.Option("--outside-tenants", help="Only clients without a mount point.")]


@app.command("list")
def list_blocked(
    database: DatabaseUrl, search: Search = "", limit: Limit = None, as_json: AsJson = False
) -> None:
    """List blocked clients, including expired blocks."""
    now_ms = epoch_ms()

    def cells(block: Block) -> tuple[Text, ...]:
        expires = point_in_time(block.expires_at_ms)
        if block.is_over(now_ms):
            expires.append(" (expired)")
        texts = (block.subject, block.value + block.scope, "yes" if block.is_pattern else "")
        return *map(plain, texts), expires, plain(block.reason)

    listing = Listing(
        ("by", "value", "pattern", "expires", "reason"),
        cells,
        asdict,
        warnings=lambda block: () if block.is_over(now_ms) else block.warnings(now_ms),
    )
    with identity_database(database) as stored:
        listing.print(stored.blocked.scan(), search, limit, as_json=as_json)


@app.command()
def add(
    value: Value,
    database: DatabaseUrl,
    by: By = None,
    pattern: IsPattern = False,
    mount_point: Tenant = None,
    outside_tenants: Outside = False,
    reason: Annotated[str, typer.Option(help="A note for operators.")] = "",
    duration: Annotated[
        str | None, typer.Option("--for", help="Duration: 90s, 30m, 12h, 7d.", show_default="permanent")
    ] = None,
    until: Annotated[str | None, typer.Option(help="Expiry time (ISO 8601, UTC), instead of --for.")] = None,
) -> None:
    """Block a client, or update the reason and expiry of an existing block."""
    if duration is not None and until is not None:
        raise UsageError("--for and --until are mutually exclusive: give one of them.")
    with plain_errors():
        expires_at = parse_time(until) if until is not None else None
        by = by or default_subject(value, "give --by address or --by client-id")
    if duration is not None:
        expires_at = int((time.time() + _seconds(duration)) * 1000)
    block = Block(by, value, pattern, reason, expires_at, _scope(mount_point, outside_tenants))
    with identity_database(database) as stored:
        warnings = stored.blocked.add(block)
    notify(f"Blocked {value}{block.scope}", *(f"Warning: {warning}" for warning in warnings))


@app.command("import")
def import_blocked(
    file: CsvFile, database: DatabaseUrl, ignored_columns: IgnoredColumns = None, dry_run: DryRun = False
) -> None:
    """Add blocks from a CSV file (by, value, pattern, reason, expires at, mount point), all or nothing."""
    with identity_database(database) as stored:
        report = import_blocks(
            stored.blocked, import_lines(file), dry_run=dry_run, ignored_columns=ignored_columns or ()
        )
    print_report(report, f"blocked {report.added + report.replaced}", dry_run=dry_run)


@app.command()
def remove(
    value: Value,
    database: DatabaseUrl,
    by: By = None,
    pattern: IsPattern = False,
    mount_point: Tenant = None,
    outside_tenants: Outside = False,
) -> None:
    """Unblock a client."""
    block = Block(by or Subject.CLIENT_ID, value, pattern, mount_point=_scope(mount_point, outside_tenants))
    with identity_database(database) as stored:
        stored.blocked.remove(block)
    notify(f"Unblocked {value}{block.scope}")


@app.command()
def tidy(database: DatabaseUrl) -> None:
    """Remove expired blocks."""
    with identity_database(database) as stored:
        notify(f"Removed {stored.blocked.drop_expired()}")


def _scope(mount_point: str | None, outside_tenants: bool) -> str | None:
    if outside_tenants and mount_point is not None:
        raise UsageError("--mount-point and --outside-tenants are mutually exclusive: give one of them.")
    return "" if outside_tenants else tenant_choice(mount_point, False).mount_point or None


def _seconds(duration: str) -> int:
    if (seconds := duration_seconds(duration)) is None:
        raise UsageError(f"Invalid duration {duration!r}: use a value such as 90s, 30m, 12h or 7d.")
    return seconds
