"""Hashes and verifiers."""

import base64
import hashlib
import hmac

import bcrypt
import pytest
from argon2 import PasswordHasher, Type

from sluicemq.identity.errors import InvalidError
from sluicemq.identity.passwords import (
    SCRAM_MECHANISMS,
    check_hash,
    hash_password,
    is_password,
    scram_verifiers,
)


def test_a_hash_verifies_only_its_password() -> None:
    first, second = hash_password(b"p\xff\0"), hash_password(b"p\xff\0")
    assert first != second
    assert first.startswith("$argon2id$v=19$m=19456,t=2,p=1$")
    assert is_password(b"p\xff\0", first)
    assert is_password(b"p\xff\0", second)
    assert not is_password(b"p\xff", first)
    assert not is_password(b"", first)


@pytest.mark.parametrize(
    "stored", ["", "p", "$argon2id$", "$2b$12$x", "$argon2id$v=19$m=8,t=1,p=1$c29tZXNhbHQ$"]
)
def test_a_malformed_hash_matches_no_password(stored: str) -> None:
    assert not is_password(b"p", stored)


def test_hashes_of_other_costs_can_be_checked() -> None:
    stored = PasswordHasher(time_cost=1, memory_cost=64, parallelism=2, type=Type.I).hash("p")
    assert is_password(b"p", stored)
    assert not is_password(b"q", stored)


BCRYPT = "$2a$06$If6bvum7DFjUnE9p2uDeDu0YHzrHM6tf.iqN8.yx.jNN1ILEf7h0i"  # of "abc", a test vector of jBCrypt


@pytest.mark.parametrize("version", ["2a", "2b", "2y"])
def test_a_bcrypt_hash_verifies_only_its_password(version):
    stored = BCRYPT.replace("2a", version, 1)
    check_hash(stored)
    assert is_password(b"abc", stored)
    for wrong in (b"", b"abd", b"abc\0", b"abc\0x", b"\xff" * 65_535, stored.encode()):
        assert not is_password(wrong, stored)


def test_bcrypt_reads_the_first_72_bytes_even_within_a_character():
    password = ("a" + "é" * 50).encode()
    stored = bcrypt.hashpw(password[:72], bcrypt.gensalt(4)).decode()
    assert is_password(password, stored)
    assert not is_password(password[:71], stored)


@pytest.mark.parametrize(
    ("stored", "said"),
    [
        (BCRYPT.replace("$06$", "$15$"), "more than 16,384 rounds"),
        (BCRYPT.replace("$06$", "$03$"), "damaged"),
        (BCRYPT.replace("$2a$", "$2x$"), "damaged"),
        (BCRYPT.replace("DeDu", "DeDv"), "damaged"),
        (BCRYPT[:-1] + "j", "damaged"),
        (BCRYPT[:-1], "damaged"),
    ],
)
def test_a_bcrypt_hash_that_is_too_slow_or_can_never_match_is_rejected(stored, said):
    with pytest.raises(InvalidError, match=said):
        check_hash(stored)


@pytest.mark.parametrize("mechanism", SCRAM_MECHANISMS)
def test_scram_keys_are_derived_from_the_password(mechanism: str) -> None:
    verifier = scram_verifiers("pencil")[mechanism]
    digest = "sha256" if mechanism.endswith("256") else "sha512"
    salted = hashlib.pbkdf2_hmac(digest, b"pencil", verifier.salt, verifier.iterations)
    client_key = hmac.digest(salted, b"Client Key", digest)
    assert verifier.stored_key == hashlib.new(digest, client_key).digest()
    assert verifier.server_key == hmac.digest(salted, b"Server Key", digest)
    assert verifier.salt not in repr(verifier).encode()
    assert base64.b64encode(verifier.stored_key).decode() not in repr(verifier)


def test_salts_differ() -> None:
    salts = {verifier.salt for _ in range(2) for verifier in scram_verifiers("pencil").values()}
    assert len(salts) == 4


@pytest.mark.parametrize("password", ["", "bell\u0007here"])
def test_invalid_passwords_are_rejected(password: str) -> None:
    with pytest.raises(InvalidError) as caught:
        scram_verifiers(password)
    assert "bell" not in str(caught.value)
    if not password:
        with pytest.raises(InvalidError):
            hash_password(b"")
