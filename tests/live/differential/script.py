"""A script is a list of steps. In each step one client sends some packets in a single write."""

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
    pause: bool | None = None
    """Stop (True) or resume (False) reading from the socket."""
    at_first_message: tuple = ()
    """Packets to send when the next message arrives."""
    leave_at: type | None = None
    """Disconnect at the first packet of this type, and ignore all that follows it."""

    def __str__(self):
        actions = [] if self.gateway is None else [f"open a connection to gateway {self.gateway + 1}"]
        actions += _described(self.packets)
        actions += ["close"] * self.close + ["stop acknowledging"] * self.mute
        actions += {True: ["stop reading"], False: ["resume reading"], None: []}[self.pause]
        actions += [f"at the first message, {describe(packet)}" for packet in self.at_first_message]
        actions += [f"leave at the first {self.leave_at.__name__}"] if self.leave_at else []
        return f"{self.client_id}: " + "\n        ".join(actions)


@dataclass(frozen=True)
class Script:
    seed: int
    namespace: str
    """The first level of every topic, and the suffix of every client id."""
    steps: list[Step]


def jobs_topic(namespace):
    """The topic for share groups. Which member gets a message is the server's choice, so its messages are pooled."""
    return f"{namespace}/jobs"


def _described(values, most=20):
    return [*map(describe, values[:most]), *[f"… {len(values)} in all"] * (len(values) > most)]


def describe(value):
    """Like `repr`, without the fields that have their default value."""
    if isinstance(value, tuple | list):
        return f"[{', '.join(_described(value))}]"
    if isinstance(value, bytes) and len(value) > 40:
        return f"{value[:20]}… ({len(value)} bytes)"
    if not is_dataclass(value):
        return str(value)
    names = [field.name for field in fields(value) if getattr(value, field.name) != field.default]
    arguments = ", ".join(f"{name}={describe(getattr(value, name))}" for name in names)
    return f"{type(value).__name__}({arguments})"
