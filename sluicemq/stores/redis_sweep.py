"""Deletes the Redis store's unused bodies (`stores.bodies`), in steps that block the server for milliseconds."""

from collections import Counter
from collections.abc import Callable, Sequence
from importlib.resources import files
from typing import Any

_SWEEP = (files("sluicemq.stores") / "sweep_bodies.lua").read_text()
_BODIES, _HOLDERS = 200, 2_000  # in one step


class Sweeper:
    """Its methods raise `redis_client.FAILURES`."""

    def __init__(self, client: Any, key: Callable[..., str]) -> None:
        """`key` makes a key of a partition and names."""
        self._client = client
        self._key = key
        self._ranks = Counter[int]()
        """By partition, the body at which `sweep_some` continues."""

    def sweep_some(self, partition: int) -> None:
        """Check the next bodies, and go on as long as that deletes any."""
        while True:
            digests = self._digests(partition, self._ranks[partition])
            kept = self._sweep(partition, digests, all_holders=False)
            self._ranks[partition] = self._ranks[partition] + kept if len(digests) == _BODIES else 0
            if kept == _BODIES or len(digests) < _BODIES:
                return

    def sweep_all(self, partition: int, *, all_holders: bool) -> None:
        """Check every body. With `all_holders`, one that a straggler keeps also loses its other holders."""
        rank = 0
        while digests := self._digests(partition, rank):
            rank += self._sweep(partition, digests, all_holders=all_holders)

    def _digests(self, partition: int, rank: int) -> list[str]:
        found = self._client.zrange(self._key(partition, "bodies"), rank, rank + _BODIES - 1)
        return [member.decode() for member in found]

    def _sweep(self, partition: int, digests: Sequence[str], *, all_holders: bool) -> int:
        """Returns how many of the bodies are in use. For most, the first holder shows that."""
        live = Counter[str]()
        count = 1
        while digests:
            pipeline = self._client.pipeline(transaction=False)
            for digest in digests:
                pipeline.zrange(
                    self._key(partition, "holders", digest), live[digest], live[digest] + count - 1
                )
            holders = dict(zip(digests, pipeline.execute(), strict=True))
            keys = [self._key(partition, "bodies")]
            arguments = []
            for digest, some in holders.items():
                keys += self._key(partition, "body", digest), self._key(partition, "holders", digest)
                keys += (
                    self._key(partition, "messages", reference.decode().partition(":")[2])
                    for reference in some
                )
                arguments += [digest, len(some), *some]
            remaining = self._client.eval(_SWEEP, len(keys), *keys, *arguments)
            live.update(dict(zip(digests, remaining, strict=True)))
            digests = [
                digest
                for digest in digests
                if len(holders[digest]) == count and (all_holders or not live[digest])
            ]
            count = _HOLDERS // max(len(digests), 1)
        return len(+live)
