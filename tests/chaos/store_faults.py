"""Makes the embedded Valkey fail a write halfway, or lose its latest writes."""

import asyncio
import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from redis.asyncio import Redis

_POLL_SECONDS = 0.2


@asynccontextmanager
async def denying(url: str, command: str) -> AsyncIterator[None]:
    """Deny a command by ACL. The block begins once a script has failed at it, which Valkey does not roll back."""
    async with Redis.from_url(url) as server:
        await server.acl_log_reset()
        await server.acl_setuser("default", enabled=True, commands=[f"-{command}"])
        try:
            while not await server.acl_log():  # noqa: ASYNC110 - another process
                await asyncio.sleep(_POLL_SECONDS)
            yield
        finally:
            await server.acl_setuser("default", enabled=True, commands=[f"+{command}"])


class Replica:
    """A copy of a server's append-only files, as a replica has them that stopped following at this moment."""

    def __init__(self, data: Path) -> None:
        """`data` is the server's folder. Valkey drops a last transaction that was copied in part."""
        self._original, self._copy = data / "appendonlydir", data / "replica"
        shutil.copytree(self._original, self._copy)

    @property
    def lag(self) -> int:
        """The bytes that the server has written since."""
        return _size(self._original) - _size(self._copy)

    def promote(self) -> None:
        """Let the server start from the copy next time. Until then, it writes to deleted files."""
        shutil.rmtree(self._original)
        self._copy.rename(self._original)


def _size(folder: Path) -> int:
    return sum(file.stat().st_size for file in folder.iterdir())
