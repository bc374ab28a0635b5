"""What a process needs to open tens of thousands of connections."""

import resource

_SOURCES = 250


def source_address(number: int) -> tuple[str, int]:
    """One of many loopback addresses. Linux searches linearly for a free port once half of an address's are in use."""
    return f"127.0.0.{1 + number % _SOURCES}", 0


def allow_files(wanted: int) -> None:
    """Raise the open-file limit, up to the hard limit."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft < wanted:
        resource.setrlimit(resource.RLIMIT_NOFILE, (min(wanted, hard), hard))
