"""Stores the clients' credentials for SluiceMQ and for Mosquitto."""

import hashlib
import os
from base64 import b64encode
from collections.abc import Mapping
from contextlib import closing
from pathlib import Path

from sluicemq.identity.credentials import BasicCredentials
from sluicemq.identity.database import open_database
from sluicemq.identity.stored_credentials import StoredCredentials

_ITERATIONS, _SALT_BYTES = 101, 12  # as in mosquitto_passwd


def password_settings(folder: Path, hashes: Mapping[str, str]) -> dict[str, str]:
    """Store password hashes by user name in a new database, and return the settings of a gateway that uses it."""
    users = [
        BasicCredentials(name=user, username=user, password_hash=hashed) for user, hashed in hashes.items()
    ]
    url = f"sqlite:///{folder / 'identity.db'}"
    with closing(open_database(url)) as database:
        StoredCredentials(database).put_if_unchanged(users, {})
    return {"SLUICEMQ_DATABASE": url, "SLUICEMQ_AUTH_PROVIDERS": "basic"}


def password_file(folder: Path, passwords: Mapping[str, str]) -> str:
    """Write Mosquitto's password file, and return the configuration line that names it."""
    file = folder / "passwords"
    file.write_text("".join(f"{user}:{mosquitto_hash(text)}\n" for user, text in passwords.items()))
    return f"password_file {file}"


def mosquitto_hash(password: str) -> str:
    """A PBKDF2 hash in Mosquitto's format."""
    salt = os.urandom(_SALT_BYTES)
    digest = hashlib.pbkdf2_hmac("sha512", password.encode(), salt, _ITERATIONS)
    return f"$7${_ITERATIONS}${b64encode(salt).decode()}${b64encode(digest).decode()}"
