"""What a run of the `fleet` bench includes. Plain data, no I/O."""

from dataclasses import dataclass
from typing import Literal

Transport = Literal["tcp", "tls"]
PasswordHash = Literal["bcrypt", "pbkdf2"]


@dataclass(frozen=True)
class Variant:
    """How the devices connect."""

    patience: float = 10.0
    """Seconds that a device waits for TCP, TLS and the CONNACK together."""
    transport: Transport = "tcp"
    hashing: PasswordHash | None = None
    """How SluiceMQ stores the passwords; None for anonymous devices."""
    requests: int = 1
    """How many SUBSCRIBEs, and how many retained states, follow each CONNACK."""
    most_devices: int | None = None
    """If its fleet is smaller than `--fleet-devices`."""


VARIANTS = {
    "plain": Variant(),
    "impatient": Variant(patience=5.0),
    "tls": Variant(transport="tls", hashing="bcrypt"),
    "tls-pbkdf2": Variant(transport="tls", hashing="pbkdf2"),
    "busy": Variant(requests=10, most_devices=1_000),
}
PHASES = (
    "arrival",
    "quiet",
    "broadcasts",
    "commands",
    "return",
    "kill",
    "restart",
)
COMPARISONS = ("paced", "firmware", "stored-firmware")


@dataclass(frozen=True)
class FleetOptions:
    """The `--fleet-*` options."""

    devices: int = 15_000
    variants: tuple[str, ...] = tuple(VARIANTS)
    phases: tuple[str, ...] = PHASES
    """In this order, after `arrival`, which always runs."""
    comparisons: tuple[str, ...] = COMPARISONS
    has_peer: bool = True
    limit: float = 600.0
    """Seconds after which a phase ends, although devices are missing."""
    pace: int = 100
    """Devices a second in the comparison `paced`; the broker must be able to follow."""
    stored: tuple[int, ...] = (15_000, 100_000, 1_000_000)
    """The numbers of devices in the runs of `fleet-growth`. `stored-firmware` takes the largest."""


def chosen(text: str, known: tuple[str, ...]) -> tuple[str, ...]:
    """The names in a list that commas separate; `all` and `none` stand for all and none of `known`.

    Raises:
        ValueError: A name is unknown.
    """
    names = {"all": known, "none": ()}.get(text, tuple(text.split(",")))
    if unknown := [name for name in names if name not in known]:
        raise ValueError(f"unknown name {unknown[0]!r}: choose from {', '.join(known)}, all or none")
    return names
