"""Passwords made unreadable: Argon2id hashes, and verifiers for SCRAM.

All of it takes time on purpose, some 25 ms of a processor each: call it in a thread, never on the event loop.
"""

from __future__ import annotations

import re
from functools import lru_cache

from argon2 import PasswordHasher
from argon2.exceptions import InvalidHashError, VerificationError
from scramp import ScramException, ScramMechanism

from identity.credentials import ScramVerifier
from identity.errors import InvalidError
from identity.mosquitto_hashes import MosquittoHash

SCRAM_MECHANISMS = ("SCRAM-SHA-256", "SCRAM-SHA-512")

# What OWASP asks for at least: 19 MiB, two passes, one lane. More would let clients that connect at once, each with a
# check under way, take a gateway's memory.
_HASHER = PasswordHasher(time_cost=2, memory_cost=19_456, parallelism=1)
# At each connection the client, perhaps a small device, computes as many rounds.
SCRAM_ITERATIONS = 10_000

_ARGON2ID = re.compile(
    r"\$argon2id\$v=19\$m=([1-9][0-9]{0,9}),t=([1-9][0-9]{0,9}),p=([1-9][0-9]{0,9})"
    r"\$[A-Za-z0-9+/]{11,}\$[A-Za-z0-9+/]{22,}"
)
# An imported hash sets the cost of every login attempt. These limits keep one to about a second.
_MAX_ARGON2_COSTS = {"KiB": 131_072, "passes": 10, "lanes": 16}
_MAX_PBKDF2_ITERATIONS = 1_000_000


def hash_password(password: bytes) -> str:
    """An Argon2id hash with a salt of its own. Blocking.

    Raises:
        InvalidError: The password is empty.
    """
    if not password:
        raise InvalidError("the password is empty: give it at least one character")
    return _HASHER.hash(password)


def check_hash(password_hash: str) -> None:
    """Validate an imported hash.

    Raises:
        InvalidError: Its format is unknown, or verifying it would be too expensive.
    """
    if mosquitto := MosquittoHash.parse(password_hash):
        costs = [(mosquitto.iterations, ("iterations", _MAX_PBKDF2_ITERATIONS))]
    elif argon2 := _ARGON2ID.fullmatch(password_hash):
        costs = list(zip(map(int, argon2.groups()), _MAX_ARGON2_COSTS.items(), strict=True))
    else:
        raise InvalidError(
            "the password hash is damaged or unsupported: use Argon2id, or Mosquitto's $6$ or $7$"
        )
    for cost, (unit, limit) in costs:
        if cost > limit:
            raise InvalidError(f"the password hash needs more than {limit:,} {unit}: rehash at a lower cost")


def is_password(password: bytes, password_hash: str) -> bool:
    """Whether a hash was made of this password; False also for what is no hash. Blocking."""
    if mosquitto := MosquittoHash.parse(password_hash):
        if mosquitto.matches(password):
            return True
        spend_a_check(
            password
        )  # these hashes are fast, and a quick rejection would reveal that the user exists
        return False
    try:
        return _HASHER.verify(password_hash, password)
    except (VerificationError, InvalidHashError):
        return False


def spend_a_check(password: bytes) -> None:
    """Take as long as `is_password`, so that the time tells nobody whether there was a hash to check. Blocking."""
    is_password(password, _nobodys_hash())


def scram_verifiers(password: str, iterations: int = SCRAM_ITERATIONS) -> dict[str, ScramVerifier]:
    """A verifier for each mechanism, with a salt of its own. Blocking.

    Raises:
        InvalidError: The password is empty, or holds what no password in SCRAM may (RFC 4013).
    """
    if not password:
        raise InvalidError("the password is empty: give it at least one character")
    verifiers = {}
    for mechanism in SCRAM_MECHANISMS:
        try:
            salt, stored_key, server_key, _ = ScramMechanism(mechanism).make_auth_info(
                password, iteration_count=iterations
            )
        except ScramException:  # its text might show the password
            raise InvalidError(
                "the password has characters that SCRAM does not allow: choose another"
            ) from None
        verifiers[mechanism] = ScramVerifier(iterations, salt, stored_key, server_key)
    return verifiers


@lru_cache(maxsize=1)
def _nobodys_hash() -> str:
    return _HASHER.hash(b"nobody's")
