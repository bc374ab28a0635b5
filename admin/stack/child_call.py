"""Calls a function in a short-lived process, so that what it imports does not stay in the supervisor's memory.

The SQL libraries take 30 MiB, and `sluicemq up` needs them only to check its databases.
"""

import os
import pickle  # only between this process and its own child  # nosec B403
import subprocess
import sys
from collections.abc import Callable
from contextlib import redirect_stdout
from typing import cast

from admin.errors import AdminError


def call_in_child[T](function: Callable[..., T], *arguments: object) -> T:
    """Return the result of a module's function. The arguments may hold passwords, and pass through a pipe.

    Raises:
        AdminError: The function raised it, or the process failed.
    """
    done = subprocess.run(
        [sys.executable, "-P", "-m", __name__],
        input=pickle.dumps((function, arguments)),
        stdout=subprocess.PIPE,
        env={**os.environ, "PYTHONPATH": os.pathsep.join(filter(None, sys.path))},
    )
    if done.returncode != 0:
        raise AdminError(f"A start-up check ended with status {done.returncode}: see the error above.")
    result = pickle.loads(done.stdout)  # noqa: S301  # nosec B301
    if isinstance(result, AdminError):
        raise result
    return cast(T, result)


def _answer() -> None:
    function, arguments = pickle.load(sys.stdin.buffer)  # noqa: S301  # nosec B301
    try:
        with redirect_stdout(sys.stderr):
            result = function(*arguments)
    except AdminError as error:
        result = error
    pickle.dump(result, sys.stdout.buffer)


if __name__ == "__main__":
    _answer()
