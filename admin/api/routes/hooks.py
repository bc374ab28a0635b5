"""The router's transformations and rules."""

from dataclasses import replace

from fastapi import APIRouter
from pydantic import BaseModel

from admin.api.caller import Viewer
from admin.api.dependencies import NeedsCluster
from admin.api.unhooked import HIDDEN_TOPIC, SeesUnhooked
from admin.clients.errors import ConflictError
from admin.cluster.cluster import ObservedCluster
from sluicemq.contracts.hook_trial import HookCounts, TrialWanted
from sluicemq.contracts.state_record import HOOKS_CHECK, HookState, RouterState

router = APIRouter(prefix="/hooks", tags=["cluster"])


class HooksModel(BaseModel):
    """The hooks of the active router."""

    has_file: bool
    hooks: list[HookState]
    """In the order in which they apply."""
    problem: str | None
    """What is wrong with the file, such as a rejected edit."""


@router.get("")
def list_hooks(sees_unhooked: SeesUnhooked, cluster: NeedsCluster) -> HooksModel:
    """List the running transformations and rules, with their failures."""
    state = _active_router(cluster)
    problem = next((check.reason for check in state.failing if check.name == HOOKS_CHECK), None)
    hooks = list(state.hooks or ())
    if not sees_unhooked:
        hooks = [replace(hook, last_error_topic=HIDDEN_TOPIC) if hook.failures else hook for hook in hooks]
    return HooksModel(has_file=state.hooks is not None, hooks=hooks, problem=problem)


@router.get("/counts")
def count_effects(_: Viewer, cluster: NeedsCluster) -> list[HookCounts]:
    """Have the router count what each hook does to the latest 1,000 messages. It takes a few seconds."""
    if not _active_router(cluster).hooks:
        return []
    return list(cluster.questions.try_hooks(TrialWanted()).hooks)


def _active_router(cluster: ObservedCluster) -> RouterState:
    found = cluster.states.view.active_router()
    if found is None:
        raise ConflictError("no router is running")
    return found[0]
