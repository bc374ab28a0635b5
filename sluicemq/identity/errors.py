"""Identity errors.

IdentityError
├── DatabaseUrlError (also a ValueError)   the URL is invalid or unsupported
├── DatabaseUnavailableError               the database is unreachable or rejected the request
├── DatabaseVersionError                   the database is of another release
├── InvalidError (also a ValueError)       invalid input, such as a pattern, name or address
├── EntryExistsError                       an entry with that name, or for that client, exists
├── ChangedMeanwhileError                  the entry has changed since the caller read it
├── EntryNotFoundError                     the entry does not exist
└── LastAdministratorError                 the change would leave no administrator

Messages never contain a password, including a URL's, or a hash.
"""


class IdentityError(Exception):
    """Base class of identity errors; the message is one sentence."""


class DatabaseUrlError(IdentityError, ValueError):
    """The URL is invalid or unsupported."""


class DatabaseUnavailableError(IdentityError):
    """The database is unreachable or rejected the request. A write may or may not have been applied; retry later."""

    def __init__(self, url: str, reason: str) -> None:
        """`url` without its password; `reason` is the driver's message."""
        super().__init__(f"the database at {url} cannot be used: {reason}")
        self.url = url


class DatabaseVersionError(IdentityError):
    """The database is of another release. Waiting does not help; the message says what does."""


class InvalidError(IdentityError, ValueError):
    """The input is invalid; the message says what to change."""


class EntryExistsError(IdentityError):
    """A conflicting entry exists."""


class ChangedMeanwhileError(IdentityError):
    """The change would overwrite one that the caller has not seen."""


class EntryNotFoundError(IdentityError):
    """The entry does not exist."""


class LastAdministratorError(IdentityError):
    """The change would leave no administrator."""
