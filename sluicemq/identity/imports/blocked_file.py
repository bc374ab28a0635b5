"""Blocked clients in CSV: `By` (client-id, username, address), `Value`, `Pattern` (true), `Reason`, `Expires at`.

The column `Mount point` limits a block to one tenant.
"""

from collections.abc import Collection
from dataclasses import replace

from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.times import iso_time, unix_ms
from sluicemq.identity.block_list import Block, Subject, default_subject
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.imports.csv_rows import Lines, Row, at_line, one_of, read_rows, yes_or_no
from sluicemq.identity.imports.disk_collections import DiskDict
from sluicemq.identity.imports.import_report import ImportReport
lazy from sluicemq.identity.blocked import BlockedClients

_COLUMNS = ("by", "value", "pattern", "reason", "expires_at", "mount_point")


def import_blocks(
    repository: BlockedClients, text: Lines, *, dry_run: bool = False, ignored_columns: Collection[str] = ()
) -> ImportReport:
    """Store all rows of a decoded CSV file, or none. A row without an expiry blocks permanently.

    Raises:
        InvalidError: A line is invalid; the message has its number.
    """
    report = ImportReport()
    now_ms = epoch_ms()
    stored = DiskDict((_key(block), block) for block in repository.scan())
    blocks: DiskDict[Block] = DiskDict()
    for number, row in read_rows(text, _COLUMNS, "value", report.warnings, ignored_columns):
        with at_line(number):
            block = _block(row).checked()
        key = _key(block)
        if before := blocks.get(key) or stored.get(key):
            report.replaced += 1
            block = replace(block, reason=row.get("reason", before.reason))
            if block.shortens(before, now_ms):
                report.widened.append(f"line {number}: the block of {block.value!r} ends earlier")
        else:
            report.added += 1
        report.warnings += (f"line {number}: {warning}" for warning in block.warnings(now_ms))
        blocks[key] = block
    if not dry_run:
        repository.put(blocks.values())
    return report


def _key(block: Block) -> str:
    return f"{block.subject} {block.is_pattern} {block.mount_point!r} {block.value}"


def parse_time(text: str) -> int:
    """Parse an ISO 8601 time, UTC by default, into epoch milliseconds.

    Raises:
        InvalidError: The time is malformed.
    """
    if (time := iso_time(text)) is None:
        raise InvalidError(f"{text!r} is not a valid time: use the form 2030-12-31T18:00:00Z")
    return unix_ms(time)


def _block(row: Row) -> Block:
    by = row.get("by") or default_subject(row["value"], "write address or client-id in a column named By")
    expires_at = row.get("expires_at", "").strip()
    return Block(
        one_of(Subject, by, "by"),
        row["value"],
        yes_or_no(row.get("pattern", ""), "pattern"),
        row.get("reason", ""),
        parse_time(expires_at) if expires_at else None,
        row.get("mount_point") or None,
    )
