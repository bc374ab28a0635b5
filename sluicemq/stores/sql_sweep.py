"""Deletes the SQL store's unused bodies (`stores.bodies`), in steps whose cost does not depend on the store's size."""

from collections.abc import Sequence

from sqlalchemy import ColumnElement, Connection, Engine, delete, select

from sluicemq.stores.tables import BODIES, MESSAGES, POSITIONS

_BODIES = 200  # in one step


class Sweeper:
    """Its methods raise `SQLAlchemyError`."""

    def __init__(self, reader: Engine, writer: Engine) -> None:
        self._reader = reader
        self._writer = writer
        self._checked_to: dict[int, str] = {}
        """By partition, the digest after which `sweep_some` continues."""

    def sweep_some(self, partition: int) -> None:
        """Check the next bodies, and go on as long as that deletes any."""
        while True:
            digests, unused = self._step(partition, self._checked_to.get(partition, ""))
            has_more = len(digests) == _BODIES
            self._checked_to[partition] = digests[-1] if has_more else ""
            if not (has_more and unused):
                return

    def sweep_all(self, partition: int) -> None:
        """Check every body."""
        digests, _ = self._step(partition, "")
        while len(digests) == _BODIES:
            digests, _ = self._step(partition, digests[-1])

    def _step(self, partition: int, after: str) -> tuple[Sequence[str], Sequence[str]]:
        """Returns the digests that it has checked, and those of them that were unused."""
        of_partition = select(BODIES.c.digest).filter_by(kafka_partition=partition)
        following = of_partition.where(BODIES.c.digest > after).order_by(BODIES.c.digest).limit(_BODIES)
        with self._reader.begin() as connection:
            if not (digests := connection.scalars(following).all()):
                return (), ()
            _use_indexes(connection)
            unused = connection.scalars(select(BODIES.c.digest).where(_is_unused(partition, digests))).all()
        if unused:
            with self._writer.begin() as connection:
                # With the partition's lock, no batch begins to use one meanwhile.
                position = select(POSITIONS.c.next_offset).filter_by(kafka_partition=partition)
                connection.execute(position.with_for_update())
                _use_indexes(connection)
                connection.execute(delete(BODIES).where(_is_unused(partition, unused)))
        return digests, unused


def _is_unused(partition: int, digests: Sequence[str]) -> ColumnElement[bool]:
    is_unused = (BODIES.c.kafka_partition == partition) & BODIES.c.digest.in_(digests)
    for digest in (MESSAGES.c.headers_digest, MESSAGES.c.value_digest):
        users = select(digest).where(digest == BODIES.c.digest, MESSAGES.c.kafka_partition == partition)
        # NOT EXISTS could become a scan of all messages.
        is_unused &= users.limit(1).scalar_subquery().is_(None)
    return is_unused


def _use_indexes(connection: Connection) -> None:
    """After a broadcast, PostgreSQL's statistics know one digest. It would scan all messages for each body."""
    if connection.dialect.name == "postgresql":
        connection.exec_driver_sql("SET LOCAL enable_seqscan = off")
