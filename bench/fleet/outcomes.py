"""What a fleet's run measured, and its lines for the terminal. Plain data, no I/O."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from bench.figures import number
from bench.fleet.bystander import Experience
from bench.fleet.retrying import Attempts


@dataclass(frozen=True)
class PhaseOutcome:
    """One phase on one broker."""

    seconds: float
    """Until all devices were in and had the phase's messages, or else until the limit."""
    missing: int
    """The devices that were not in at the end, or lacked a message."""
    attempts: Attempts
    cpu_ms: Mapping[str, float]
    """For each device, by component."""
    generator_cpu_ms: float
    """For each device."""
    bystander: Experience
    wrong_statuses: int | None = None
    """Devices that are in, but whose retained status stays `offline` or absent; None if it was not checked."""
    backend_wait: float | None = None
    """A preferred backend's longest wait for its CONNACK, in seconds; None if it was not measured."""
    written_mib: float | None = None
    """What the phase has added to Kafka and the store."""

    @property
    def total_cpu_ms(self) -> float:
        """The whole broker's CPU for each device."""
        return sum(self.cpu_ms.values())

    @property
    def cpu_text(self) -> str:
        """The components that used any CPU to speak of."""
        return ", ".join(f"{name} {ms:.2f}" for name, ms in sorted(self.cpu_ms.items()) if ms >= 0.005)

    @property
    def attempts_text(self) -> str:
        """The attempts, and how they ended."""
        attempts = self.attempts
        return (
            f"{attempts.begun:,} attempts, {attempts.given_up:,} given up, {attempts.refusing_connacks:,} refused, "
            f"{attempts.closed_before_connack:,} closed before and {attempts.closed_after_connack:,} after CONNACK"
        )

    @property
    def bystander_text(self) -> str:
        """What the bystander felt."""
        felt = self.bystander
        return (
            f"p50/p99/max {felt.p50:.2f}/{felt.p99:.2f}/{felt.longest:.2f} s, {felt.outstanding_messages} outstanding, "
            f"PINGRESP max {felt.longest_ping:.2f} s, {felt.outstanding_pings} outstanding, "
            f"{felt.lost_connections} connections lost"
        )

    @property
    def text(self) -> str:
        """Everything in one line."""
        statuses = "" if self.wrong_statuses is None else f", {self.wrong_statuses:,} statuses offline"
        more = "" if self.backend_wait is None else f" | a backend waited up to {self.backend_wait:.1f} s"
        if self.written_mib is not None:
            more += f" | {self.written_mib:,.1f} MiB written"
        return (
            f"{self.seconds:.1f} s, {self.missing:,} missing{statuses} | "
            f"{self.attempts_text} | "
            f"CPU {number(self.total_cpu_ms)} ms/device ({self.cpu_text}), generator {self.generator_cpu_ms:.2f} | "
            f"bystander {self.bystander_text}{more}"
        )


@dataclass
class RunOutcome:
    """One fleet on one broker."""

    phases: dict[str, PhaseOutcome] = field(default_factory=dict)
    """Up to the first in which devices were missing."""
    lost_readings: int = 0
    lost_commands: int | None = None
    """Deliveries of commands and broadcasts; None if devices were missing, which may still get theirs."""

    @property
    def wrong_statuses(self) -> int:
        """Over all phases, because each reconnect repairs a status."""
        return sum(phase.wrong_statuses or 0 for phase in self.phases.values())

    @property
    def text(self) -> str:
        """The losses in one line."""
        commands = "unknown" if self.lost_commands is None else f"{self.lost_commands:,}"
        return (
            f"acknowledged and lost: readings {self.lost_readings:,}, commands {commands}; "
            f"statuses offline: {self.wrong_statuses:,}"
        )

    def completed(self, phase: str) -> PhaseOutcome | None:
        """A phase, if it ran and no device was missing."""
        outcome = self.phases.get(phase)
        return outcome if outcome and not outcome.missing else None
