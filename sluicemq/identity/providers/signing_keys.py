"""Configured keys and algorithms for verifying JWT signatures.

A token's header is untrusted, so it can only select among the configured algorithms. To prevent algorithm confusion,
a public key never allows HMAC and a secret allows only HMAC. `none` is never allowed.
"""

from collections.abc import Sequence
from typing import Protocol

import jwt
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric import ec, ed448, ed25519, rsa
from cryptography.hazmat.primitives.serialization import load_pem_public_key
from jwt.algorithms import AllowedPublicKeys

HMAC_ALGORITHMS = ("HS256", "HS384", "HS512")
RSA_ALGORITHMS = ("RS256", "RS384", "RS512", "PS256", "PS384", "PS512")
EC_ALGORITHMS = ("ES256", "ES384", "ES512")
EDWARDS_ALGORITHMS = ("EdDSA",)
PUBLIC_KEY_ALGORITHMS = RSA_ALGORITHMS + EC_ALGORITHMS + EDWARDS_ALGORITHMS


_CURVES = {"ES256": "secp256r1", "ES384": "secp384r1", "ES512": "secp521r1"}
MIN_RSA_BITS = 2048
"""The minimum RSA key size (RFC 7518, section 3.3)."""


class SigningKeys(Protocol):
    """A source of verification keys."""

    @property
    def algorithms(self) -> Sequence[str]:
        """The algorithms that tokens may be signed with."""
        ...

    async def find(self, kid: str | None, algorithm: str) -> AllowedPublicKeys | str | bytes | None:
        """The key for a token's key id and (allowed) algorithm, or None.

        Raises:
            KeysUnavailableError: Remote keys cannot be fetched (`sluicemq.identity.providers.remote_keys`).
        """
        ...

    async def close(self) -> None:
        """Release resources."""
        ...


class FixedKey:
    """One key, for every token."""

    def __init__(self, key: AllowedPublicKeys | str | bytes, algorithms: Sequence[str]) -> None:
        """Made by `shared_secret` and `public_key`, which check that key and algorithms belong together."""
        self._key = key
        self._algorithms = tuple(algorithms)

    @property
    def algorithms(self) -> Sequence[str]:
        """The algorithms that tokens may be signed with."""
        return self._algorithms

    async def find(self, kid: str | None, algorithm: str) -> AllowedPublicKeys | str | bytes | None:  # noqa: ARG002
        """Return the key, regardless of the token's key id."""
        return self._key

    async def close(self) -> None:
        """There is nothing to release."""


def shared_secret(secret: str, algorithms: Sequence[str]) -> FixedKey:
    """An HMAC secret.

    Raises:
        ValueError: An algorithm is not HMAC, or the secret is too short for it (RFC 7518, section 3.2) or a public key.
    """
    wrong = [name for name in algorithms if name not in HMAC_ALGORITHMS]
    if wrong or not algorithms:
        raise ValueError(f"with a secret, the algorithms can be {', '.join(HMAC_ALGORITHMS)}, not {wrong}")
    needed = max(int(name[2:]) // 8 for name in algorithms)
    if len(secret.encode()) < needed:
        raise ValueError(f"the secret is too short: {max(algorithms)} requires at least {needed} bytes")
    try:
        jwt.Key.load(secret, algorithms[0])
    except jwt.InvalidKeyError:
        raise ValueError("the secret is a key in PEM or SSH form: configure it as a public key") from None
    return FixedKey(secret, algorithms)


def public_key(pem: bytes, algorithms: Sequence[str]) -> FixedKey:
    """A public key in PEM (SubjectPublicKeyInfo).

    Raises:
        ValueError: The key is invalid or does not support one of the algorithms.
    """
    try:
        key = load_pem_public_key(pem)
    except ValueError, UnsupportedAlgorithm:
        raise ValueError("expected a public key in PEM format (-----BEGIN PUBLIC KEY-----)") from None
    if isinstance(key, rsa.RSAPublicKey):
        if key.key_size < MIN_RSA_BITS:
            raise ValueError(f"the key has {key.key_size} bits: RSA requires at least {MIN_RSA_BITS}")
        fitting: Sequence[str] = RSA_ALGORITHMS
    elif isinstance(key, ec.EllipticCurvePublicKey):
        fitting = tuple(name for name in EC_ALGORITHMS if _CURVES[name] == key.curve.name)
    elif isinstance(key, ed25519.Ed25519PublicKey | ed448.Ed448PublicKey):
        fitting = EDWARDS_ALGORITHMS
    else:
        raise ValueError("unsupported key type: use an RSA, EC or EdDSA key")
    wrong = [name for name in algorithms if name not in fitting]
    if wrong or not algorithms:
        raise ValueError(f"with this key, the algorithms can be {', '.join(fitting)}, not {wrong}")
    return FixedKey(key, algorithms)
