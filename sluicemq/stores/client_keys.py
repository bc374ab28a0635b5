"""Client ids as SQL keys. MQTT allows 65,535 bytes; an entry of a PostgreSQL B-tree holds 2,704."""

import hashlib

from sqlalchemy import Dialect, Text, TypeDecorator

LONGEST_PLAIN_BYTES = 1_024
"""Part of the stored format, like all of `client_key`."""


def client_key(client_id: str) -> str:
    """The id itself, or for a long one its beginning followed by its SHA-256.

    A shortened key is longer than any plain one, so no client can choose an id that has another client's key.
    """
    encoded = client_id.encode()
    if len(encoded) <= LONGEST_PLAIN_BYTES:
        return client_id
    return encoded[:LONGEST_PLAIN_BYTES].decode(errors="ignore") + hashlib.sha256(encoded).hexdigest()


def long_client_id(client_id: str) -> str | None:
    """The whole id if its key is shortened, and otherwise None."""
    return None if client_key(client_id) == client_id else client_id


class ClientKey(TypeDecorator[str]):
    """A text column whose parameters are client ids and whose stored values are their keys."""

    impl = Text
    cache_ok = True

    def process_bind_param(self, value: str | None, dialect: Dialect) -> str | None:  # noqa: ARG002
        """Convert an id that is inserted or compared."""
        return None if value is None else client_key(value)
