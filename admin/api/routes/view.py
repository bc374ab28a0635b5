"""The status of the API's in-memory view of the cluster."""

from dataclasses import asdict

from fastapi import APIRouter
from pydantic import BaseModel

from admin.api.caller import AppServices, Viewer

router = APIRouter(tags=["cluster view"])


class ViewModel(BaseModel):
    """The loading progress and size of the cluster view."""

    state: str
    """`up`, `loading`, `unreachable` (cannot read from Kafka) or `not configured`."""
    detail: str = ""
    """A human-readable explanation; empty when up."""
    records_read: int = 0
    records_behind: int = 0
    """The total lag in offsets."""
    sessions: int = 0
    connected: int = 0
    subscriptions: int = 0
    retained: int = 0
    loaded_in_ms: int | None = None
    """The duration of the initial load."""


@router.get("/view")
def show_view(_: Viewer, services: AppServices) -> ViewModel:
    """Show the status of this server's view of sessions, subscriptions and retained messages."""
    if services.clients is None:
        return ViewModel(
            state="not configured", detail="start `sluicemq admin` with --kafka, or set TB_KAFKA_SERVERS"
        )
    view = services.clients.view
    status = view.follower.status()
    with view.lock:
        return ViewModel(
            **asdict(status),
            sessions=len(view.sessions),
            connected=view.sessions.connected,
            subscriptions=len(view.subscriptions),
            retained=len(view.retained),
        )
