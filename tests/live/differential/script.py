"""A script is a list of steps. In each step one client sends some packets in a single write."""

from __future__ import annotations

from dataclasses import dataclass, fields, is_dataclass


@dataclass(frozen=True)
class Step:
    client_id: str
    packets: tuple = ()
    gateway: int | None = None
    """Open a new connection to this gateway first. The first packet is then a CONNECT."""
    close: bool = False
    """Send FIN after the packets, without waiting for any response."""
    mute: bool = False
    """Acknowledge nothing more on this connection."""

    def __str__(self):
        actions = [] if self.gateway is None else [f"open a connection to gateway {self.gateway + 1}"]
        actions += map(describe, self.packets)
        actions += ["close"] * self.close + ["stop acknowledging"] * self.mute
        return f"{self.client_id}: " + "\n        ".join(actions)


@dataclass(frozen=True)
class Script:
    seed: int
    namespace: str
    """The first level of every topic, and the suffix of every client id."""
    steps: list[Step]


def describe(value):
    """Like `repr`, without the fields that have their default value."""
    if isinstance(value, tuple | list):
        return f"[{', '.join(map(describe, value))}]"
    if not is_dataclass(value):
        return str(value)
    names = [field.name for field in fields(value) if getattr(value, field.name) != field.default]
    arguments = ", ".join(f"{name}={describe(getattr(value, name))}" for name in names)
    return f"{type(value).__name__}({arguments})"
