"""Password hashing: Argon2id hashes and SCRAM verifiers, and checks of imported bcrypt and Mosquitto hashes.

Deliberately slow, about 25 ms of CPU each: call it in a thread, never on the event loop.
"""

import re
from dataclasses import replace
from functools import lru_cache

import bcrypt
from argon2 import PasswordHasher
from argon2.exceptions import InvalidHashError, VerificationError
from scramp import ScramException, ScramMechanism

from sluicemq.identity.credentials import (
    MAX_NAME_BYTES,
    BasicCredentials,
    Credentials,
    ScramCredentials,
    ScramVerifier,
)
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.hash_formats import looks_like_hash
from sluicemq.identity.mosquitto_hashes import MosquittoHash

SCRAM_MECHANISMS = ("SCRAM-SHA-256", "SCRAM-SHA-512")

# The OWASP minimum: 19 MiB, two passes, one lane. With more, concurrent logins could exhaust a gateway's memory.
_HASHER = PasswordHasher(time_cost=2, memory_cost=19_456, parallelism=1)
# The client, possibly a small device, runs this many iterations on every connection.
SCRAM_ITERATIONS = 10_000

_ARGON2ID = re.compile(
    r"\$argon2id\$v=19\$m=([1-9][0-9]{0,9}),t=([1-9][0-9]{0,9}),p=([1-9][0-9]{0,9})"
    r"\$[A-Za-z0-9+/]{11,}\$[A-Za-z0-9+/]{22,}"
)
# The last characters of the salt and of the digest have unused bits. If any is set, no password matches.
_BCRYPT = re.compile(
    r"\$2[aby]\$(0[4-9]|[1-3][0-9])\$[./A-Za-z0-9]{21}[.Oeu][./A-Za-z0-9]{30}[.CGKOSWaeimquy26]"
)
# Spring Security, and so TBMQ, ignores the rest of a longer password when it verifies one.
_BCRYPT_PASSWORD_BYTES = 72
# An imported hash sets the cost of every login attempt. These limits keep one to about a second.
_MAX_ARGON2_COSTS = {"KiB": 131_072, "passes": 10, "lanes": 16}
_MAX_PBKDF2_ITERATIONS = 1_000_000
_MAX_BCRYPT_COST = 14  # TBMQ uses 10


def hash_password(password: bytes) -> str:
    """An Argon2id hash with a random salt. Blocking.

    Raises:
        InvalidError: The password is empty, or is itself a hash.
    """
    if not password:
        raise InvalidError("the password is empty: give it at least one character")
    if looks_like_hash(password.decode(errors="replace")):
        raise InvalidError(
            "the password is a hash: give the password itself (`credentials import` has a column for hashes)"
        )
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
    elif found := _BCRYPT.fullmatch(password_hash):
        costs = [(2 ** int(found[1]), (f"rounds (bcrypt cost {_MAX_BCRYPT_COST})", 2**_MAX_BCRYPT_COST))]
    else:
        raise InvalidError(
            "the password hash is damaged or unsupported: use Argon2id, bcrypt, or Mosquitto's $6$ or $7$"
        )
    for cost, (unit, limit) in costs:
        if cost > limit:
            raise InvalidError(f"the password hash needs more than {limit:,} {unit}: rehash at a lower cost")


def is_password(password: bytes, password_hash: str) -> bool:
    """Verify a password; False also if the hash is malformed. Blocking."""
    if mosquitto := MosquittoHash.parse(password_hash):
        if mosquitto.matches(password):
            return True
        # These hashes are fast, and a quick rejection would reveal that the user exists.
        verify_dummy_hash(password)
        return False
    if _BCRYPT.fullmatch(password_hash):
        return bcrypt.checkpw(password[:_BCRYPT_PASSWORD_BYTES], password_hash.encode())
    try:
        return _HASHER.verify(password_hash, password)
    except VerificationError, InvalidHashError:
        return False


def verify_dummy_hash(password: bytes) -> None:
    """Verify against a dummy hash, so that timing does not reveal whether a user exists. Blocking."""
    is_password(password, _dummy_hash())


def scram_verifiers(password: str, iterations: int = SCRAM_ITERATIONS) -> dict[str, ScramVerifier]:
    """A separately salted verifier for each mechanism. Blocking.

    Raises:
        InvalidError: The password is empty, too long, or has characters that SASLprep prohibits (RFC 4013).
    """
    if not password:
        raise InvalidError("the password is empty: give it at least one character")
    if len(password.encode(errors="replace")) > MAX_NAME_BYTES:  # SASLprep takes microseconds for each byte
        raise InvalidError(f"the password has more than {MAX_NAME_BYTES:,} bytes: shorten it")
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


def with_password(credentials: Credentials, password: str) -> Credentials:
    """Hash a new password into credentials; an empty one changes nothing. Blocking."""
    if password and isinstance(credentials, BasicCredentials):
        return replace(credentials, password_hash=hash_password(password.encode(errors="replace")))
    if password and isinstance(credentials, ScramCredentials):
        return replace(credentials, verifiers=scram_verifiers(password))
    return credentials


@lru_cache(maxsize=1)
def _dummy_hash() -> str:
    return _HASHER.hash(b"nobody's")
