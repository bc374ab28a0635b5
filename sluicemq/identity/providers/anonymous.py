"""Accepts clients that present no user name and no password, with the rules of the credentials `ANONYMOUS`."""

import asyncio
from typing import Protocol

from sluicemq.identity.answers import Answer, Failure, Skipped
from sluicemq.identity.attempt import ConnectAttempt
from sluicemq.identity.credentials import ANONYMOUS, Credentials, is_anonymous
from sluicemq.identity.errors import DatabaseUnavailableError, EntryNotFoundError


class NamedLookup(Protocol):
    """The anonymous provider's database query. Blocking: call it in a thread."""

    def get(self, name: str) -> Credentials:
        """The credentials of this name; raises `EntryNotFoundError` or `DatabaseUnavailableError`."""
        ...


class AnonymousProvider:
    """Accepts nobody until those credentials exist, so that enabling it never grants everything."""

    name = "anonymous"

    def __init__(self, lookup: NamedLookup) -> None:
        self._lookup = lookup

    async def authenticate(self, attempt: ConnectAttempt) -> Answer:
        """Accept a client without a user name and password; skip any other."""
        if attempt.username is not None or attempt.password is not None:
            return Skipped("the client has a user name or password")
        try:
            found = await asyncio.to_thread(self._lookup.get, ANONYMOUS)
        except EntryNotFoundError:
            return Skipped(f"there are no credentials {ANONYMOUS!r}")
        except DatabaseUnavailableError as error:
            return Failure(str(error), is_temporary=True)
        if not is_anonymous(found):
            return Skipped(f"the credentials {ANONYMOUS!r} are for a particular client")
        return found.answer(self.name, "")

    async def close(self) -> None:
        """There is nothing to release."""
