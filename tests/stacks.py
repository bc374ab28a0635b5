"""A stack whose data nobody reads after the test."""

import signal
from contextlib import contextmanager

from admin.stack.embedded import embedded_stack


@contextmanager
def disposable_stack(options):
    """Like `embedded_stack`, but it ends by killing the components: an orderly stop takes about ten seconds."""
    with embedded_stack(options) as stack:
        try:
            yield stack
        finally:
            for name in reversed(stack.supervisor.names):
                stack.supervisor.signal(name, signal.SIGKILL)
                stack.supervisor.stop_part(name)
