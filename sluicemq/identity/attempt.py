"""The input to authentication providers."""

from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True)
class ConnectAttempt:
    """A CONNECT and its connection details. `repr` omits the password and certificates."""

    client_id: str
    """May have been assigned by the gateway."""
    username: str | None = None
    password: bytes | None = field(default=None, repr=False)
    certificates: tuple[bytes, ...] = field(default=(), repr=False)
    """The chain that TLS **verified**, leaf first, in DER: `SSLObject.get_verified_chain()`.

    Never use `get_unverified_chain()`, whose content the client controls.
    """
    address: str | None = None
    """The client's IP address, as reported by a trusted proxy if there is one."""
    is_id_assigned: bool = False
    """Whether the gateway assigned the client id because CONNECT had none."""
