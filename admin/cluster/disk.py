"""What operators are told about Kafka's disk; pure."""

from admin.formatting import duration, listed, size
from sluicemq.contracts.state_record import DiskState

_DAY = 86_400
_WARNING_SECONDS = 7 * _DAY
# An hour's traffic justifies a warning about the next day, but not about next week.
_EXTRAPOLATION = 24
_LOW_SHARE, _LOW_BYTES = 0.1, 2 << 30


def space(disk: DiskState) -> str:
    """What the cluster's topics use, and what is free."""
    free = "" if disk.free_bytes is None else f", {size(disk.free_bytes)} free"
    return f"{size(disk.used_bytes)} used{free}"


def outlook(disk: DiskState) -> str:
    """Its growth, and when it will be full."""
    if not disk.observed_s:
        return "growth not measured yet"
    growth = f"{size(round(disk.written_per_s * _DAY))} a day"
    return growth if disk.full_in_s is None else f"{growth}, full in {duration(disk.full_in_s)}"


def disk_problem(disk: DiskState) -> str | None:
    """The rest of a sentence about the disk, if an operator has to act."""
    if disk.free_bytes is None or disk.total_bytes is None:
        return None
    if disk.full_in_s is not None and disk.full_in_s < min(
        _WARNING_SECONDS, _EXTRAPOLATION * disk.observed_s
    ):
        state = f"will be full in {duration(disk.full_in_s)} at the present rate and retention"
    elif disk.free_bytes < min(_LOW_SHARE * disk.total_bytes, _LOW_BYTES):
        state = "is nearly full"
    else:
        return None
    largest = listed([f"{name} ({size(used)})" for name, used in disk.largest.items()])
    return (
        f"{state}: broker {disk.broker} has {size(disk.free_bytes)} free. Its largest topics are {largest}."
        " Add space, or shorten SLUICEMQ_RETENTION (docs/topics.md)"
    )
