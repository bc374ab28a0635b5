"""Password hashes for fixtures, which would otherwise spend most of their time on them."""

from unittest.mock import patch

from argon2 import PasswordHasher


def cheap_hashes():
    """Passwords that are set in this block get Argon2id's lowest cost, which also applies to verifying them."""
    return patch(
        "sluicemq.identity.passwords._HASHER", PasswordHasher(time_cost=1, memory_cost=8, parallelism=1)
    )
