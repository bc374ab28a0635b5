"""Keeps from viewers what has not passed the router's transformations (docs/hooks.md)."""

from http import HTTPStatus
from typing import Annotated

from fastapi import Depends

from admin.api.caller import AppServices, Viewer
from admin.api.problems import ProblemError
from sluicemq.identity.roles import UserRole

HIDDEN_TOPIC = "(hidden from viewers)"


def sees_unhooked(caller: Viewer, services: AppServices) -> bool:
    """Whether the caller may see topics and payloads as they were published.

    Raises:
        NotReadyError: It is not known yet whether there are transformations.
    """
    if caller.login.role.includes(UserRole.OPERATOR) or services.clients is None:
        return True
    with services.clients.view.reading() as view:
        return not view.retained.has_transformations


SeesUnhooked = Annotated[bool, Depends(sees_unhooked)]


def require_unhooked(is_allowed: SeesUnhooked) -> None:
    """Raise `ProblemError` unless `sees_unhooked`."""
    if not is_allowed:
        raise ProblemError(
            HTTPStatus.FORBIDDEN,
            "these messages have not passed the router's transformations, so this requires the operator role:"
            " ask an administrator",
        )


UnhookedViewer = Annotated[None, Depends(require_unhooked)]
"""In place of `Viewer`, for a route that has only messages as they were published."""
