"""Runs programs, and waits for conditions."""

import shlex
import subprocess
import time


class CommandError(AssertionError):
    """A program failed."""


def run(*words, timeout=900, **options):
    """Return a program's output, or raise `CommandError` with the end of it."""
    words = list(map(str, words))
    options.setdefault("input", "")
    done = subprocess.run(words, capture_output=True, text=True, errors="replace", timeout=timeout, **options)
    if done.returncode:
        output = done.stdout[-2000:] + done.stderr[-3000:]
        raise CommandError(f"{shlex.join(words)} exited with {done.returncode}:\n{output}")
    return done.stdout.strip()


def wait_for(what, condition, seconds=120, interval=0.5):
    """Return the first true result of `condition`, which may also fail an assertion to say what is missing."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            if result := condition():
                return result
        except AssertionError as error:
            result = error
        if time.monotonic() > deadline:
            raise TimeoutError(f"Waited {seconds} s for {what}: {result}")
        time.sleep(interval)
