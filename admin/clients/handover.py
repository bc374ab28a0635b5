"""Hands persistent sessions over to other logins, one or a whole fleet's at a time."""

from dataclasses import dataclass
from itertools import batched

from admin.clients.commands import Commands
from admin.clients.errors import ClusterTimeoutError, NotFoundError, RejectedError
from admin.clients.outcomes import recorded
from admin.clients.view import ClusterView
from admin.formatting import counted
from sluicemq.contracts.login import ANY_LOGIN

_NAMED_PROVIDERS = ("basic", "scram", "x509", "anonymous", "jwt")
"""Those whose logins are written `provider:name`."""
_PROVIDERS = (*_NAMED_PROVIDERS, "http")
_LONGEST = 300  # characters: a provider, and the longest name of credentials
_BATCH = 2_000  # commands that are written together; CONNECTs wait behind them at their owners


@dataclass(frozen=True)
class Handover:
    """Which sessions go to whom. Logins are selected as by `Login.is_among`.

    Raises:
        RejectedError: A login is misspelled.
    """

    successor: str
    """Empty withdraws an earlier handover."""
    holder: str = ANY_LOGIN
    client_id: str | None = None
    """None for all sessions of the holder."""

    def __post_init__(self) -> None:
        _check_logins(self.holder)
        if self.successor:
            _check_logins(self.successor)

    def described(self, sessions: str) -> str:
        """What has happened to these sessions."""
        if self.successor:
            return f"Handed {sessions} over to {self.successor}"
        return f"Withdrew the handover of {sessions}"


def hand_over(wanted: Handover, view: ClusterView, commands: Commands, seconds: float) -> int:
    """Let the successor have these sessions. Their present logins can use them until it connects.

    Returns:
        The number of sessions. All of them are handed over by then.

    Raises:
        NotFoundError: There is no such persistent session.
        ClusterTimeoutError: The owners have not confirmed a batch within `seconds`.
    """
    with view.reading():
        holders = view.sessions.holders(wanted.holder, wanted.client_id)
    if not holders:
        raise NotFoundError(_nothing_found(wanted))
    summary = wanted.described(counted(len(holders), "session"))
    with recorded(summary, holder=wanted.holder, client_id=wanted.client_id, successor=wanted.successor):
        for batch in batched(holders.items(), _BATCH, strict=False):
            _confirm(dict(batch), wanted.successor, view, commands, seconds)
    return len(holders)


def _check_logins(selection: str) -> None:
    provider, colon, name = selection.partition(":")
    is_valid = (
        (provider in _NAMED_PROVIDERS and bool(name)) if colon else provider in (*_PROVIDERS, ANY_LOGIN)
    )
    if not is_valid or len(selection) > _LONGEST or not selection.isprintable():
        raise RejectedError(
            f"{selection[:80]!r} names no login: write the provider and the name, such as basic:sensors, only a"
            f" provider ({', '.join(_PROVIDERS)}), or {ANY_LOGIN}"
        )


def _confirm(
    holders: dict[str, str], successor: str, view: ClusterView, commands: Commands, seconds: float
) -> None:
    def is_open(client_id: str) -> bool:
        session = view.sessions.get(client_id)
        if session is None or session.credentials != holders[client_id]:
            return False  # it has ended, or another login has it by now
        return session.successor != successor

    def is_confirmed() -> bool:
        while unconfirmed and not is_open(unconfirmed[-1]):
            unconfirmed.pop()
        return not unconfirmed

    unconfirmed = list(holders)
    commands.hand_over(holders, successor)
    if not view.follower.wait_for(is_confirmed, seconds):
        raise ClusterTimeoutError(
            "not every session's owner has confirmed the handover yet: check that a coordinator or combined"
            " gateway is running, and repeat it"
        )


def _nothing_found(wanted: Handover) -> str:
    of_holder = "" if wanted.holder == ANY_LOGIN else f" of {wanted.holder!r}"
    if wanted.client_id is None:
        return f"there is no persistent session{of_holder}"
    return f"client {wanted.client_id!r} has no persistent session{of_holder}"
