"""Credentials for a whole fleet, created in seconds. Every client still costs the broker a check of its own."""

from collections.abc import Sequence

import bcrypt

from bench.credentials import mosquitto_hash
from bench.fleet.options import PasswordHash

_COMMON_PART = "a fleet's password".ljust(72, ".")
"""bcrypt reads only the first 72 bytes, so one hash fits every password. The passwords differ after them, and the
broker remembers a check by the whole password: no client's check spares another's.
"""
_BCRYPT_COST = 8  # three quarters of the CPU time of SluiceMQ's own Argon2id hashes; 9 would take more


def password_of(user: str) -> str:
    """A client's password. Its user name is its client id."""
    return _COMMON_PART + user


def hashes_of(users: Sequence[str], algorithm: PasswordHash) -> dict[str, str]:
    """Each user's password hash, as another broker would export it."""
    if algorithm == "bcrypt":
        hashed = bcrypt.hashpw(_COMMON_PART.encode(), bcrypt.gensalt(_BCRYPT_COST))
        return dict.fromkeys(users, hashed.decode())
    return {user: mosquitto_hash(password_of(user)) for user in users}
