"""The `fleet` bench's figures and their targets. Pure."""

from collections.abc import Callable, Iterator, Mapping

from bench.brokers import MOSQUITTO
from bench.figures import Figure, at_most
from bench.fleet.outcomes import PhaseOutcome, RunOutcome

COMPARED_PHASES = ("arrival", "return")
_TIMES_THE_PEER = 6.0
_BYSTANDER_P99_SECONDS = 1.0
_BACKEND_WAIT_SECONDS = 2.0
_DISRUPTIONS = ("kill", "restart")
"""These end connections, and interrupt the bystander's path."""
FIRMWARE_PHASES = ("quiet", "chunks", "image", "queued-image")
_IMAGE_MIB = 30


def variant_figures(variant: str, ours: RunOutcome, peers: Mapping[str, RunOutcome]) -> Iterator[Figure]:
    """Each phase of a variant, and its losses."""
    for name, phase in ours.phases.items():
        theirs = {peer: run.phases[name] for peer, run in peers.items() if name in run.phases}
        yield from _phase_figures(f"{variant}, {name}", name, phase, theirs)
    counts: dict[str, Callable[[RunOutcome], int]] = {
        "acknowledged messages lost": lambda run: run.lost_readings + (run.lost_commands or 0),
        "retained statuses that stay offline": lambda run: run.wrong_statuses,
    }
    for name, count in counts.items():
        beside = {peer: count(run) for peer, run in peers.items()}
        yield Figure(f"{variant}: {name}", count(ours), "", at_most(0), beside)


def paced_figures(ours: RunOutcome, others: Mapping[str, RunOutcome]) -> Iterator[Figure]:
    """The stack's CPU for each device, where all got in."""
    for name in COMPARED_PHASES:
        title = f"paced, {name}: CPU per device"
        if not (phase := ours.completed(name)):
            yield Figure(title, None, "ms", note="devices were missing")
            continue
        theirs = {who: completed for who, run in others.items() if (completed := run.completed(name))}
        is_too_fast = any(each.attempts.given_up for each in (phase, *theirs.values()))
        note = "devices gave up, so the pace was too high" if is_too_fast else phase.cpu_text
        beside = {who: each.total_cpu_ms for who, each in theirs.items()}
        yield Figure(title, phase.total_cpu_ms, "ms", None, beside, note)


def firmware_figures(ours: RunOutcome, others: Mapping[str, RunOutcome]) -> Iterator[Figure]:
    """The phases after the quiet minute, in which the JVMs warm up."""
    for name, phase in list(ours.phases.items())[2:]:
        times = {who: completed.seconds for who, run in others.items() if (completed := run.completed(name))}
        yield Figure(f"{name}: all devices", phase.seconds, "s", None, times, phase.cpu_text)
        if name == "chunks":
            yield Figure(
                f"{name}: bystander's p99", phase.bystander.p99, "s", at_most(_BYSTANDER_P99_SECONDS)
            )
        if phase.written_mib is not None:
            yield Figure(
                f"{name}: added to Kafka and the store", phase.written_mib, "MiB", at_most(_IMAGE_MIB)
            )
    missing = (
        sum(phase.missing for phase in ours.phases.values()) + ours.lost_readings + (ours.lost_commands or 0)
    )
    yield Figure("firmware: devices and messages missing", missing, "", at_most(0))


def _phase_figures(
    title: str, name: str, ours: PhaseOutcome, peers: Mapping[str, PhaseOutcome]
) -> Iterator[Figure]:
    def figure(
        what: str, value: Callable[[PhaseOutcome], float], unit: str, limit: float | None, note: str = ""
    ) -> Figure:
        target = None if limit is None else at_most(limit)
        beside = {peer: value(phase) for peer, phase in peers.items()}
        return Figure(f"{title}: {what}", value(ours), unit, target, beside, note)

    if name != "quiet":
        peer = peers.get(MOSQUITTO)
        is_compared = name in COMPARED_PHASES and not ours.missing
        limit = _TIMES_THE_PEER * peer.seconds if is_compared and peer and not peer.missing else None
        yield figure(
            "until the limit" if ours.missing else "all devices", lambda phase: phase.seconds, "s", limit
        )
    yield figure("devices missing", lambda phase: phase.missing, "", 0, ours.attempts_text)
    yield figure("CPU per device", lambda phase: phase.total_cpu_ms, "ms", None, ours.cpu_text)
    limit = None if name in _DISRUPTIONS else _BYSTANDER_P99_SECONDS
    yield figure("bystander's p99", lambda phase: phase.bystander.p99, "s", limit, ours.bystander_text)
    if ours.backend_wait is not None:
        yield figure(
            "a backend's longest wait", lambda phase: phase.backend_wait or 0, "s", _BACKEND_WAIT_SECONDS
        )
