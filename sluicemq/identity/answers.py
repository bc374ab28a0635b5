"""The results of an authentication provider, and the permissions that a success grants.

Providers run in the configured order. `Success` accepts the client, `Failure` rejects it, and `Skipped` defers to the
next provider. Results never contain a password, token or key.
"""

from dataclasses import dataclass, field
from enum import StrEnum

from sluicemq.identity.limits import NO_LIMITS, Limits


class ClientType(StrEnum):
    """How a client's messages are kept; the names are those of `sluicemq.contracts.session_event`."""

    DEVICE = "DEVICE"
    APPLICATION = "APPLICATION"


@dataclass(frozen=True, slots=True)
class Rules:
    """What a client may publish and subscribe to, checked and applied by `sluicemq.identity.rules`.

    A rule is an RE2 pattern or a marked MQTT filter (`sluicemq.identity.filter_rules`).
    In both lists: None allows everything, and an empty list nothing.
    """

    publish: tuple[str, ...] | None = None
    """Patterns of topics; one that matches a whole topic allows it."""
    subscribe: tuple[str, ...] | None = None
    """Patterns of filters, written without `$share/<group>/`, `$queue/` and `$exclusive/`."""


NO_RULES = Rules()
"""No restrictions."""


@dataclass(frozen=True, slots=True)
class Success:
    """The client is authenticated."""

    client_type: ClientType
    rules: Rules
    """With `${clientid}` and `${username}` not yet substituted."""
    who: str
    """Provider and credentials, such as `basic:sensors`, for logs and the admin API; never a secret."""
    credentials_id: int | None = None
    """The stored credentials used, if any; later changes to them apply to this connection."""
    username: str | None = None
    """The verified name that replaces `${username}` in rules, regardless of CONNECT. If empty, no name was verified and
    such rules allow nothing. If None, the CONNECT user name was verified and is used.
    """
    expires_at: float | None = None
    """When to disconnect the client, in epoch seconds; None for never."""
    limits: Limits = NO_LIMITS
    """Those of the stored credentials."""
    mount_point: str = ""
    """Its tenant; empty for a client that has the cluster's own names."""
    client_id_prefix: str = ""
    """With which a client id that it has chosen must begin."""
    subject: str = ""
    """The verified name that tells it from other clients with the same `who`. Their sessions are kept apart."""
    all_tenants: bool = False
    """Whether it may see every tenant. With neither this nor a mount point, it is accepted only while there is none."""


@dataclass(frozen=True, slots=True)
class Skipped:
    """The provider does not recognize the client; try the next one."""

    reason: str
    """One line for the log and for the list of unauthorized clients; never sent to the client."""
    is_temporary: bool = field(default=False, compare=False)
    """Whether the provider could not decide, because its service has failed."""


@dataclass(frozen=True, slots=True)
class Failure:
    """The client is rejected without trying other providers."""

    reason: str
    """One line for the log and for the list of unauthorized clients; never sent to the client."""
    is_temporary: bool = False
    """The provider was unavailable, so the credentials may be valid and the client may retry."""
    mount_point: str = ""
    """The tenant whose login it has tried, if that is known. It is not proven, so it only labels the failure."""


Answer = Success | Skipped | Failure
