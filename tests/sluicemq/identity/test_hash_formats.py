"""Telling password hashes from passwords."""

import pytest

from sluicemq.identity.errors import InvalidError
from sluicemq.identity.hash_formats import looks_like_hash
from sluicemq.identity.imports.credentials_file import import_credentials
from sluicemq.identity.passwords import hash_password
from sluicemq.identity.stored_credentials import StoredCredentials

BCRYPT = "$2a$10$" + "N9qo8uLOickgx2ZMRZoMye" * 2 + "abc./DEFG"
DIGEST = "c2FsdHNhbHQ+c2FsdHNhbHQ/c2FsdA"


@pytest.mark.parametrize(
    "text",
    [
        BCRYPT,
        BCRYPT[:12],
        f" {BCRYPT.replace('2a', '2y')} ",
        f"{{bcrypt}}{BCRYPT}",
        f"bcrypt_sha256${BCRYPT}",
        f"anna:{BCRYPT}",
        f"$6$c2FsdA==${DIGEST}==",
        f"$7$101$c2FsdA==${DIGEST}==",
        f"$argon2id$v=19$m=19456,t=2,p=1$c2FsdA${DIGEST}",
        f"$apr1$salt${DIGEST}",
        f"$pbkdf2-sha256$29000$salt${DIGEST}",
        f"pbkdf2_sha256$600000$salt${DIGEST}",
        f"scrypt:32768:8:1$salt${DIGEST}",
        f"PBKDF2$sha512$100000$salt${DIGEST}",
        f"{{SSHA}}{DIGEST}",
        f"SCRAM-SHA-256$4096:salt${DIGEST}",
        '{"SCRAM-SHA-256": [10000, "00", "00", "00"]}',
        "*" + "0A" * 20,
    ],
)
def test_a_hash_is_recognized(text):
    assert looks_like_hash(text)


@pytest.mark.parametrize(
    "text", ["", "pa$$word", "$2a", "$1$short", "$ecret$" + DIGEST, "0a" * 32, "{x}" + DIGEST]
)
def test_a_password_is_not(text):
    assert not looks_like_hash(text)


@pytest.mark.parametrize("kind", ["basic", "scram"])
def test_a_hash_in_the_password_column_is_rejected(database, kind):
    repository, start = StoredCredentials(database), f"Name,Kind,Username,Password\na,{kind},a,"
    with pytest.raises(InvalidError, match=r"line 2: .*column Password hash") as caught:
        import_credentials(repository, start + BCRYPT, dry_run=True)
    assert BCRYPT not in str(caught.value)
    assert import_credentials(repository, start + "plain").added == 1


def test_a_hash_is_no_password_for_commands_and_the_api():
    with pytest.raises(InvalidError, match="is a hash"):
        hash_password(BCRYPT.encode())
