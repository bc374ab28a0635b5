"""Who a client has proved to be. A persistent session belongs to the login that made it (I30).

A login does not include its secret, so a new password, token or certificate is still the same login.
"""

from dataclasses import dataclass

ANY_LOGIN = "any"
"""Selects every login, and also clients that have not authenticated."""
OF_ANOTHER_LOGIN = "the client id's persistent session belongs to another login"
"""Why a CONNECT is refused, for operators."""


@dataclass(frozen=True, slots=True)
class Login:
    """The default is that of a client without authentication."""

    credentials: str = ""
    """The provider, and the name of stored credentials or a token's `sub`: `basic:sensors`, `jwt:pump-7`, `http`."""
    subject: str = ""
    """The verified name that tells apart the clients of those credentials, such as a certificate's common name."""

    def __str__(self) -> str:
        if not self.credentials:
            return "a client without a login"
        if not self.subject:
            return f"the login {self.credentials!r}"
        return f"the login {self.credentials!r} of {self.subject!r}"

    def admits(self, other: Login) -> bool:
        """Whether another connection may have this login's session. What it has not recorded restricts nothing."""
        if not self.credentials:
            return True
        return self.credentials == other.credentials and self.subject in ("", other.subject)

    def is_among(self, selection: str) -> bool:
        """Whether an operator means it by these credentials, by this provider, or by `ANY_LOGIN`."""
        provider, _, _ = self.credentials.partition(":")
        return bool(selection) and selection in (self.credentials, provider, ANY_LOGIN)


NO_LOGIN = Login()


@dataclass(frozen=True, slots=True)
class RefusedLogin:
    """A CONNECT that was refused because its client id's session belongs to another login."""

    login: Login
    address: str
    """The client's host; empty if unknown."""
    at_ms: int
