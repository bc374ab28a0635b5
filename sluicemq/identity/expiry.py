"""Deletes expired rows so that a clock that is ahead cannot empty a table. Queries hide them meanwhile."""

import logging

from sqlalchemy import delete, func, select
from sqlalchemy.orm import InstrumentedAttribute, Session

from sluicemq.identity.database import delete_rows

log = logging.getLogger(__name__)

WITNESS_AGE_MS = 7 * 86_400_000
"""How long a wrong clock must have been writing before its own rows confirm it."""
MOST_ROWS = 10
"""Deleted for each row that is added, whatever the clock says."""


def delete_expired(
    session: Session,
    key: InstrumentedAttribute[str],
    created_at: InstrumentedAttribute[int],
    expires_at: InstrumentedAttribute[int],
    now_ms: int,
) -> None:
    """Delete a few rows that had already expired when another was written, at least a week ago."""
    expired = select(key, expires_at).where(expires_at <= now_ms - WITNESS_AGE_MS)
    if not (oldest := session.execute(expired.order_by(expires_at).limit(MOST_ROWS)).all()):
        return  # spares the next query, which has no index
    witness_ms = session.scalar(select(func.max(created_at)).where(created_at <= now_ms - WITNESS_AGE_MS))
    if keys := [expired_key for expired_key, at_ms in oldest if at_ms <= (witness_ms or 0)]:
        count = delete_rows(session, delete(key.class_).where(key.in_(keys)))
        log.info("Deleted %d expired rows of %s", count, key.class_.__tablename__)
