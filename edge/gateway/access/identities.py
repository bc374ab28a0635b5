"""The identity of an authenticated connection."""

from dataclasses import dataclass, field

from edge.mqtt.reason_codes import ReasonCode
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.identity.answers import Failure, Rules, Success
from sluicemq.identity.attempt import ConnectAttempt
from sluicemq.identity.block_list import Block, BlockList
from sluicemq.identity.limits import NO_LIMITS, Limits
from sluicemq.identity.rules import Permissions


@dataclass(slots=True)
class Identity:
    """Kept while the connection lasts; a change of its credentials changes `rules` and `limits`."""

    client_id: str
    """Without its mount point."""
    username: str | None
    """The user name of CONNECT."""
    address: str
    """The client's host."""
    rules: Rules
    proven_name: str | None = None
    """What `${username}` stands for in the rules; None: the user name of CONNECT."""
    credentials_id: int | None = None
    """The stored credentials that authenticated it."""
    expires_at: float | None = None
    """Seconds since 1970."""
    conversed: ConnectAttempt | None = field(default=None, repr=False)
    """Its CONNECT, kept for re-authentication if it named a method."""
    limits: Limits = NO_LIMITS
    mount_point: str = ""
    is_id_assigned: bool = False
    all_tenants: bool = False

    @property
    def names_tenants(self) -> bool:
        """Whether its login has a mount point or all tenants."""
        return bool(self.mount_point) or self.all_tenants

    def block(self, blocked: BlockList) -> Block | None:
        """The active block that concerns it, if any."""
        return blocked.find(self.client_id, self.username, self.address, epoch_ms(), self.mount_point)

    def lacks_prefix(self, prefix: str) -> bool:
        """Whether credentials with this client id prefix reject it. An assigned id cannot be another client's."""
        return not self.is_id_assigned and not self.client_id.startswith(prefix)

    @property
    def permissions(self) -> Permissions | None:
        """Its rules with placeholders expanded; None if they allow everything."""
        if self.rules.publish is None and self.rules.subscribe is None:
            return None
        name = self.username if self.proven_name is None else self.proven_name
        return Permissions(self.rules, self.client_id, name)


def identity_of(attempt: ConnectAttempt, success: Success) -> Identity:
    """The identity that a successful authentication establishes."""
    return Identity(
        attempt.client_id,
        attempt.username,
        attempt.address or "",
        success.rules,
        success.username,
        success.credentials_id,
        success.expires_at,
        limits=success.limits,
        mount_point=success.mount_point,
        is_id_assigned=attempt.is_id_assigned,
        all_tenants=success.all_tenants,
    )


def reason_of(failure: Failure, attempt: ConnectAttempt, has_method: bool) -> ReasonCode:
    """The reason code for CONNACK; MQTT 3.x has a return code for each."""
    if failure.is_temporary:
        return ReasonCode.SERVER_UNAVAILABLE
    if has_method or (attempt.username is None and attempt.password is None):
        return ReasonCode.NOT_AUTHORIZED  # it sent no user name or password
    return ReasonCode.BAD_USER_NAME_OR_PASSWORD
