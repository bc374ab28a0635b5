"""Waits for the end of processes that are not this one's children."""

import time

import psutil


def has_ended(pid):
    """If a container's init process does not reap orphans, they remain as zombies."""
    try:
        return psutil.Process(pid).status() == psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return True


def wait_until_gone(pids, seconds=30):
    """It polls, because conda-forge's Python lacks `os.pidfd_open`."""
    deadline = time.monotonic() + seconds
    for pid in pids:
        while not has_ended(pid):
            assert time.monotonic() < deadline, f"still running: {psutil.Process(pid).cmdline()}"
            time.sleep(0.02)
