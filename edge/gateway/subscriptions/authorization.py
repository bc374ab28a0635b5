"""Which filters a client may hold, and when its deliveries need a check.

A client without rules has no `permissions`, so that its messages cost no check. If it was authenticated, it still may
not read presence and client events. Its filters decide: only one that reaches those topics, such as `$SYS/#`, starts
the checks. Without authentication there are no rules that could name them, and every client may read everything.
"""

from collections.abc import Iterable, Mapping

from edge.gateway.connections.connection import Connection
from edge.gateway.publish.rewriting import TOO_LONG
from edge.gateway.subscriptions.writer import kind_of
from edge.mqtt.reason_codes import ReasonCode, code_name
from sluicemq.contracts.shared_record import is_group
from sluicemq.contracts.subscription_record import APPLICATION_KIND
from sluicemq.formats.mount_points import is_too_long
from sluicemq.formats.system_topics import BRIDGES, PRESENCE, SYSTEM_PREFIX, reaches_clients
from sluicemq.formats.topics import overlaps, parse_exclusive, parse_share
lazy from sluicemq.identity.rules import UNRESTRICTED, Permissions


def permissions_of(connection: Connection) -> Permissions | None:
    """What a client may receive; None without authentication."""
    if connection.permissions is not None or not connection.login.credentials:
        return connection.permissions
    return UNRESTRICTED


def unauthorized(connection: Connection, filters: Iterable[str]) -> Mapping[str, int]:
    """The filters that a client's rules do not allow, with the reason code for SUBACK."""
    permissions = permissions_of(connection)
    if permissions is None:
        return {}
    if connection.permissions is None:
        filters = [filter for filter in filters if _may_reach_clients(filter)]
    mount = connection.mount
    denied = {}
    for filter in filters:
        own_filter = filter if mount is None else mount.own_filter(filter)
        if own_filter is None or not permissions.accepts(own_filter):
            denied[filter] = ReasonCode.NOT_AUTHORIZED
    return denied


def withhold_client_topics(connection: Connection, filters: Iterable[str]) -> None:
    """Check a client's deliveries from now on, if one of these filters may bring presence or client events."""
    permissions = permissions_of(connection)
    if permissions is None or connection.core.may_receive is not None:
        return
    if any(map(_may_reach_clients, filters)):
        connection.core.may_receive = permissions.may_receive


def is_of_the_cluster(own_filter: str) -> bool:
    """Whether a tenant's filter is under `$SYS`, but for none of its own topics.

    Granting it would hide why nothing arrives.
    """
    plain = _plain(own_filter)
    return plain.startswith(SYSTEM_PREFIX) and not overlaps(plain, PRESENCE) and not overlaps(plain, BRIDGES)


def refusal_reason(connection: Connection, filter: str, reason_code: int) -> str:
    """Why a filter was refused, for the log and the client's page."""
    if is_too_long(filter):
        return TOO_LONG
    if reason_code == ReasonCode.IMPLEMENTATION_SPECIFIC_ERROR and is_group(filter):
        if kind_of(connection) == APPLICATION_KIND:
            return (
                f"{code_name(reason_code)} (the filter has no Kafka topic, or other clients are in the group)"
            )
        return f"{code_name(reason_code)} (persistent APPLICATIONs are in the group)"
    if (
        reason_code == ReasonCode.NOT_AUTHORIZED
        and connection.login.credentials
        and _may_reach_clients(filter)
    ):
        return f"{code_name(reason_code)} (presence and client events need a rule that names them)"
    return code_name(reason_code)


def _may_reach_clients(filter: str) -> bool:
    return filter.startswith("$") and reaches_clients(_plain(filter))


def _plain(filter: str) -> str:
    share = parse_share(filter)
    if share is not None:
        return share.filter
    return parse_exclusive(filter) or filter
