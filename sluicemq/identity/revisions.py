"""Detects that a change would overwrite a newer one."""

import zlib

from sluicemq.identity.errors import ChangedMeanwhileError


def check_revision(read: int | None, current: int | None, what: str) -> None:
    """Raise `ChangedMeanwhileError` if the revision of `what` that a caller has `read` is no longer current."""
    if read is not None and read != current:
        raise ChangedMeanwhileError(
            f"somebody has changed {what} since you read them: reload, and make your change again"
        )


def revision_of(*values: object) -> int:
    """A revision for something that has no counter, derived from its values. They must not be secret."""
    return zlib.crc32(repr(values).encode())
