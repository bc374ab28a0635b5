"""Start, read and stop message traces."""

from http import HTTPStatus
from typing import Annotated

from fastapi import APIRouter
from pydantic import BaseModel, Field

from admin.api.caller import Operator
from admin.api.dependencies import NeedsCluster
from admin.api.unhooked import UnhookedViewer
from admin.clients.errors import RejectedError
from admin.cluster.running_traces import TraceReport
from sluicemq.contracts.trace_record import LONGEST_SECONDS
from sluicemq.formats.topics import MAX_TOPIC_BYTES, validate_filter

router = APIRouter(prefix="/traces", tags=["traces"])

_Name = Annotated[str, Field(min_length=1, max_length=MAX_TOPIC_BYTES)]


class NewTrace(BaseModel, extra="forbid"):
    """What to trace. With both a client id and a filter, either is enough."""

    client_id: _Name | None = None
    filter: _Name | None = None
    seconds: Annotated[int, Field(ge=1, le=LONGEST_SECONDS)] = 300


@router.post("", status_code=HTTPStatus.CREATED)
def start_trace(_: Operator, cluster: NeedsCluster, wanted: NewTrace) -> TraceReport:
    """Trace the messages of a client or a topic filter on all gateways. Payloads are never included."""
    if wanted.client_id is None and wanted.filter is None:
        raise RejectedError("nothing to trace: give a client id, a topic filter or both")
    if wanted.filter is not None:
        validate_filter(wanted.filter)
    return cluster.traces.start(wanted.client_id, wanted.filter, wanted.seconds)


@router.get("/{name}")
def show_trace(name: str, _: UnhookedViewer, cluster: NeedsCluster) -> TraceReport:
    """Show a trace's newest messages. Only the admin server that started it has them."""
    return cluster.traces.report(name)


@router.delete("/{name}", status_code=HTTPStatus.NO_CONTENT)
def stop_trace(name: str, _: Operator, cluster: NeedsCluster) -> None:
    """Stop a trace early."""
    cluster.traces.stop(name)
