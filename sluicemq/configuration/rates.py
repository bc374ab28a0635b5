"""Rates of the form `count:seconds,count:seconds`."""

import re
from dataclasses import dataclass

_FORM = re.compile(r"(\d{1,9}):(\d{1,9})", re.ASCII)


@dataclass(frozen=True, slots=True)
class Window:
    """A bucket of `count` tokens that refills in `seconds`."""

    count: int
    seconds: int

    @property
    def step(self) -> float:
        """Seconds to refill one token."""
        return self.seconds / self.count


def parse_windows(text: str) -> tuple[Window, ...]:
    """Parse `count:seconds,count:seconds`; an empty string has no windows.

    Raises:
        ValueError: It is malformed.
    """
    windows = []
    for part in filter(None, (part.strip() for part in text.split(","))):
        found = _FORM.fullmatch(part)
        if found is None or not all(int(number) for number in found.groups()):
            raise ValueError(f"{part!r} is not a valid rate: write count:seconds, such as 10:1,300:60")
        windows.append(Window(int(found[1]), int(found[2])))
    return tuple(windows)
