"""The fault `fleet:storm`: many impatient devices arrive at once, beside the usual traffic."""

from collections.abc import Iterator

from admin.errors import AdminError
from bench.fleet.links import Listeners
from bench.load.process import LoadError
from tests.chaos.context import RunContext
from tests.chaos.faults import Injection
from tests.chaos.fleet_storm import Storm, run_storm
from tests.chaos.history import CLOSED, GIVEN_UP, NEVER, Connection, History
from tests.chaos.verdict.health import IN_TRANSIT


async def inject_storm(context: RunContext, injection: Injection) -> None:
    """Run a storm, and add what it must not cause to the timeline's violations.

    Raises:
        AdminError: A bystander could not connect before it.
    """
    options, timeline, history = context.options, context.timeline, context.history
    # An edge with a spool may go offline under load, and then owes no will.
    ports = [node.port for node in history.nodes.values() if not node.spools]
    storm = Storm(f"storm{options.namespace}{injection.at:.0f}", options.storm_devices, options.timeout)
    try:
        outcome = await run_storm(Listeners(ports), storm)
    except LoadError as error:
        raise AdminError(f"{injection} failed: {error}") from None
    injection.devices_admitted = storm.devices - outcome.missing
    injection.connects_given_up = outcome.attempts.given_up
    for violation in (*outcome.violations, *dropped_clients(history, injection.at)):
        timeline.violation(f"during {injection}, {violation}")


def dropped_clients(history: History, since: float) -> Iterator[str]:
    """Describe each accepted connection of the usual clients that has ended since then without the client's doing."""
    latest: dict[str, Connection] = {}
    for session in history.sessions:
        for connection in session.connections:
            before, latest[session.client] = latest.get(session.client), connection
            is_dropped = (
                connection.accepted_at < NEVER
                and connection.end.startswith(CLOSED)
                and connection.ended_at >= since
            )
            if is_dropped and not (before and _may_take_over(before, connection)):
                who = f"{session.client}@{connection.node}"
                yield f"the connection of {who} was {connection.end} at {connection.ended_at:.1f} s"


def _may_take_over(before: Connection, retry: Connection) -> bool:
    """An abandoned CONNECT can reach the session's owner after the retry, if that went to another node."""
    return (
        before.end == GIVEN_UP and before.node != retry.node and retry.ended_at < before.ended_at + IN_TRANSIT
    )
