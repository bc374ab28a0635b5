"""Says which features are off although they may look as if they were on; pure.

That can be deliberate, so a notice does not make a cluster unhealthy.
"""

from collections.abc import Iterator, Mapping, Sequence

from admin.cluster.states import StateView
from admin.formatting import counted, first_few


def notices(view: StateView) -> Iterator[str]:
    """The notices about the running nodes that accept clients."""
    nodes = [state for state in view.running_nodes() if state.listeners]
    yield from access_notices({state.node: state.authentication.providers for state in nodes})
    if asked := sum(state.counters.get("sessions_not_kept", 0) for state in nodes):
        yield (
            f"Persistent sessions are off, but clients have asked for one {counted(asked, 'time')}."
            " Nothing is queued while they are offline: set SLUICEMQ_STORE."
        )


def access_notices(providers: Mapping[str, Sequence[str]]) -> Iterator[str]:
    """Where anybody can connect, given each node's authentication providers."""
    if unchecked := [node for node, names in providers.items() if not names]:
        yield (
            f"Authentication is off on {first_few(unchecked)}: anybody who gets through to a listener can connect."
            " Passwords and access rules have no effect until you enable a provider."
        )
    if anonymous := [node for node, names in providers.items() if "anonymous" in names]:
        yield f"Anybody can connect to {first_few(anonymous)} without credentials, through the provider anonymous."
