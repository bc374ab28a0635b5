"""The `fleet` bench's figures and their targets. Pure."""

from collections.abc import Callable, Iterator, Mapping

from bench.brokers import MOSQUITTO
from bench.figures import Figure, at_most
from bench.fleet.outcomes import PhaseOutcome, RunOutcome

COMPARED_PHASES = ("arrival", "return")
_TIMES_THE_PEER = 6.0
_TIMES_THE_BEST_PACE = 1.3
_SHARE_OF_RELEASE_CPU = {"arrival": 0.75, "return": 0.6}
_BYSTANDER_P99_SECONDS = 1.0
_BACKEND_WAIT_SECONDS = 2.0
_DISRUPTIONS = ("kill", "restart", "rolling")
"""These end connections, and interrupt the bystander's path."""
BROADCAST_PHASES = ("quiet", "broadcasts", "commands")
FIRMWARE_PHASES = ("quiet", "chunks", "image", "queued-image")
_BROADCAST_TIMES_THE_PEER = {"broadcasts": 2.0, "chunks": 3.0}
_BROADCAST_SHARE_OF_RELEASE = {"broadcasts": 0.5, "commands": 0.75}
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


def pace_figures(storm: RunOutcome, paced: Mapping[int, RunOutcome]) -> Iterator[Figure]:
    """The storm's times, divided by those at the best pace at which all devices got in."""
    for name in COMPARED_PHASES:
        times = {pace: phase.seconds for pace, run in paced.items() if (phase := run.completed(name))}
        phase = storm.completed(name)
        ratio = phase.seconds / min(times.values()) if phase and times else None
        note = ", ".join(
            f"{pace}/s: " + (f"{times[pace]:.1f} s" if pace in times else "failed") for pace in paced
        )
        yield Figure(
            f"{name} against the best fixed pace", ratio, "×", at_most(_TIMES_THE_BEST_PACE), note=note
        )


def release_figures(commit: str, ours: RunOutcome, release: RunOutcome) -> Iterator[Figure]:
    """The stack's CPU for each device, divided by a release's."""
    for name, target in _SHARE_OF_RELEASE_CPU.items():
        new, old = ours.completed(name), release.completed(name)
        ratio, note = None, "devices were missing"
        if new and old:
            ratio = new.total_cpu_ms / old.total_cpu_ms
            note = f"{new.total_cpu_ms:.2f} against {old.total_cpu_ms:.2f} ms"
            if new.attempts.given_up or old.attempts.given_up:
                note += "; devices gave up, so the pace was too high"
        yield Figure(f"{name}: CPU per device against {commit}", ratio, "×", at_most(target), note=note)


def broadcast_figures(title: str, ours: RunOutcome, others: Mapping[str, RunOutcome]) -> Iterator[Figure]:
    """The phases after the quiet minute, in which the JVMs warm up, beside Mosquitto's and a release's."""
    for name, phase in list(ours.phases.items())[2:]:
        times = {who: completed.seconds for who, run in others.items() if (completed := run.completed(name))}
        yield Figure(f"{name}: all devices", phase.seconds, "s", None, times, phase.cpu_text)
        for who, seconds in times.items():
            if limit := (_BROADCAST_TIMES_THE_PEER if who == MOSQUITTO else _BROADCAST_SHARE_OF_RELEASE).get(
                name
            ):
                yield Figure(f"{name}: against {who}", phase.seconds / seconds, "×", at_most(limit))
        for kind, felt in (("clean", phase.bystander), ("persistent", phase.persistent_bystander)):
            if felt is not None and name in _BROADCAST_TIMES_THE_PEER:
                yield Figure(
                    f"{name}: {kind} bystander's p99", felt.p99, "s", at_most(_BYSTANDER_P99_SECONDS)
                )
        if phase.written_mib is not None:
            yield Figure(
                f"{name}: added to Kafka and the store", phase.written_mib, "MiB", at_most(_IMAGE_MIB)
            )
    missing = (
        sum(phase.missing for phase in ours.phases.values()) + ours.lost_readings + (ours.lost_commands or 0)
    )
    yield Figure(f"{title}: devices and messages missing", missing, "", at_most(0))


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
