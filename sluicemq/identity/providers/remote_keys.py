"""A remote JSON Web Key Set: fetched on demand, cached, and refetched when a token has an unknown key id.

Unauthenticated clients control key ids, so fetches, successful or not, are at least a minimum interval apart. Tokens
with known keys wait for a fetch only if the cache is too stale to trust.
"""

import asyncio
import json
import logging
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

import jwt
from cryptography.hazmat.primitives.asymmetric import rsa
from jwt.algorithms import AllowedPublicKeys

from sluicemq.identity.providers.bounded_http import BoundedHttp, HttpServiceError
from sluicemq.identity.providers.signing_keys import MIN_RSA_BITS
from sluicemq.identity.waiting import outside_wait

_log = logging.getLogger(__name__)


class KeysUnavailableError(Exception):
    """No usable keys are cached, and none could be fetched."""


_FAMILIES = {"RS": "RSA", "PS": "RSA", "ES": "EC", "Ed": "OKP"}
"""Algorithm name prefix → JWK key type (`kty`)."""


@dataclass(frozen=True, slots=True)
class PublicKey:
    """One key of a set."""

    kid: str | None
    family: str
    """RSA, EC or OKP."""
    algorithm: str | None
    """The algorithm that the JWK restricts the key to, if any."""
    key: AllowedPublicKeys

    def fits(self, algorithm: str) -> bool:
        """Whether it may check signatures of this algorithm."""
        if self.algorithm is not None:
            return self.algorithm == algorithm
        return self.family == _FAMILIES.get(algorithm[:2])


class RemoteKeys:
    """The public keys at a URL."""

    def __init__(
        self,
        url: str,
        http: BoundedHttp,
        algorithms: Sequence[str],
        *,
        refresh: float = 300.0,
        max_stale: float = 3600.0,
        minimum_interval: float = 10.0,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        """Create the cache without fetching.

        Args:
            url: The JWKS URL.
            http: The client; closed by `close`.
            algorithms: The allowed algorithms, none of them HMAC.
            refresh: The age in seconds at which keys are refreshed in the background.
            max_stale: The age in seconds at which keys expire. Bounds how long a revoked key works during an outage.
            minimum_interval: Minimum seconds between fetches.
            clock: Returns monotonic seconds.
        """
        self._url = url
        self._http = http
        self._algorithms = tuple(algorithms)
        self._refresh_after = refresh
        self._max_stale = max_stale
        self._minimum_interval = minimum_interval
        self._clock = clock
        self._keys: tuple[PublicKey, ...] = ()
        self._fetched_at: float | None = None
        self._tried_at: float | None = None
        self._fetching: asyncio.Task[None] | None = None

    @property
    def algorithms(self) -> Sequence[str]:
        """The algorithms that tokens may be signed with."""
        return self._algorithms

    async def find(self, kid: str | None, algorithm: str) -> AllowedPublicKeys | None:
        """The key for an id and algorithm, or None. Without an id, exactly one key must fit the algorithm.

        Raises:
            KeysUnavailableError: The cache is empty or expired, and could not be refreshed.
        """
        age = self._age()
        if age is None or age > self._max_stale:
            await self._fetch()
            age = self._age()
            if age is None or age > self._max_stale:
                raise KeysUnavailableError(f"there is no usable key set at {self._url}")
        elif age > self._refresh_after:
            self._start_fetching()
        key = self._known(kid, algorithm)
        if key is None and kid is not None:
            await self._fetch()
            key = self._known(kid, algorithm)
        return key

    def _age(self) -> float | None:
        return None if self._fetched_at is None else self._clock() - self._fetched_at

    def _known(self, kid: str | None, algorithm: str) -> AllowedPublicKeys | None:
        fitting = [key for key in self._keys if key.fits(algorithm) and kid in (None, key.kid)]
        # Without an id the match must be unique: trying each key would let unauthenticated clients waste CPU.
        return fitting[0].key if len(fitting) == 1 or (fitting and kid is not None) else None

    async def _fetch(self) -> None:
        task = self._start_fetching()
        if task is not None:
            # A disconnecting client must not cancel a fetch that others are awaiting.
            with outside_wait():
                await asyncio.shield(task)

    def _start_fetching(self) -> asyncio.Task[None] | None:
        """Return the running fetch or start one; None if the last one was too recent."""
        if self._fetching is None:
            now = self._clock()
            if self._tried_at is not None and now - self._tried_at < self._minimum_interval:
                return None
            self._tried_at = now
            self._fetching = asyncio.create_task(self._request())
            self._fetching.add_done_callback(self._fetch_done)
        return self._fetching

    def _fetch_done(self, _task: asyncio.Task[None]) -> None:
        self._fetching = None

    async def _request(self) -> None:
        try:
            answer = await self._http.get(self._url)
            if answer.status != 200:
                raise HttpServiceError(f"unexpected HTTP status {answer.status}")
            keys = parse_key_set(answer.body)
        except (HttpServiceError, ValueError) as error:
            _log.warning("Cannot fetch the key set from %s: %s", self._url, error)
            return
        self._keys = keys
        self._fetched_at = self._clock()

    async def close(self) -> None:
        """Cancel any running fetch and close the connections."""
        if self._fetching is not None:
            self._fetching.cancel()
            await asyncio.wait([self._fetching])
        await self._http.close()


def parse_key_set(body: bytes) -> tuple[PublicKey, ...]:
    """The public signing keys of a JSON Web Key Set; raises ValueError if there are none.

    Skips symmetric (`oct`) keys, which anyone could fetch, as well as encryption keys, unknown types and weak RSA keys.
    """
    try:
        entries = list(json.loads(body)["keys"])
    except ValueError, RecursionError, TypeError, KeyError:
        raise ValueError("the response is not a JSON Web Key Set") from None
    keys = tuple(key for entry in entries if (key := _public_key(entry)) is not None)
    if not keys:
        raise ValueError("the key set has no public signing key")
    return keys


def _public_key(entry: Any) -> PublicKey | None:
    if not isinstance(entry, dict) or entry.get("use", "sig") != "sig":
        return None
    family = entry.get("kty")
    if not isinstance(family, str) or family not in _FAMILIES.values():
        return None
    try:
        key = jwt.PyJWK(entry)
    except jwt.PyJWTError, ValueError, TypeError:
        return None
    if isinstance(key.key, rsa.RSAPublicKey) and key.key.key_size < MIN_RSA_BITS:
        return None
    kid = entry.get("kid")
    return PublicKey(kid if isinstance(kid, str) else None, family, entry.get("alg"), key.key)
