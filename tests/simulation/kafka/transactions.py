"""The transaction coordinator: epochs, timeouts, and markers that follow the answer to a commit."""

from tests.simulation.machine.scheduler import scheduler


class Transaction:
    def __init__(self):
        self.partitions = {}
        self.offsets = []
        """The groups whose offsets it commits."""
        self.is_aborted = False


class TransactionalId:
    """The coordinator's state for one id."""

    def __init__(self, latency):
        """`latency` returns the seconds that one of the coordinator's own writes takes."""
        self.epoch, self.timeout = 0, 0.0
        self._latency, self._open = latency, None
        self._markers_due, self._waiting = 0, []

    def when_idle(self, handle):
        """Handle a request after the last transaction's markers, as a client's retries would."""
        if self._markers_due:
            self._waiting.append(handle)
        else:
            handle()

    def fence(self):
        """Reject all producers so far, and abort their transaction."""
        self.epoch += 1
        self.end(is_aborted=True)

    def current(self):
        """The open transaction. The first write begins it."""
        if self._open is None:
            self._open = Transaction()
            scheduler.call_later(self.timeout, self._expire, self._open)
        return self._open

    def end(self, *, is_aborted):
        """Each partition learns the outcome at a time of its own."""
        transaction, self._open = self._open, None
        if transaction is None:
            return
        transaction.is_aborted = is_aborted
        for partition in transaction.partitions:
            self._write_marker(self._mark_partition, partition, transaction)
        for group in transaction.offsets:
            self._write_marker(group.settle, transaction)

    def _expire(self, transaction):
        if transaction is self._open:
            self.fence()

    def _write_marker(self, write, *arguments):
        def written():
            write(*arguments)
            self._markers_due -= 1
            while self._waiting and not self._markers_due:
                self._waiting.pop(0)()

        self._markers_due += 1
        scheduler.call_later(self._latency() + self._latency(), written)

    def _mark_partition(self, partition, transaction):
        partition.append_marker(transaction)
        partition.notify()
