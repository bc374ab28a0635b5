"""The edge's end of its stream with one partition's forwarder (`sluicemq.contracts.link.forwarding`)."""

import asyncio
import logging

from edge.gateway.delivery.devices.buffer import Buffer
from sluicemq.contracts.link.forwarding import RESET, Command, Detach, Frame, Page, StreamRequest
from sluicemq.contracts.link.pages import decode_page
from sluicemq.contracts.link.port import Link
from sluicemq.contracts.shared_payloads import RecentlyUsed
from sluicemq.formats.errors import RecordError

log = logging.getLogger(__name__)

_REQUEST_CHARACTERS = 100_000  # at up to four bytes each, a request stays below 1 MB
_COMMAND_CHARACTERS = 10  # the same measure for a command without its client id
_OFFSET_CHARACTERS = 3


class Stream:
    """Batches commands, checks the order of frames, and reopens itself after a gap."""

    def __init__(self, link: Link, partition: int, payloads: RecentlyUsed[bytes]) -> None:
        self._payloads = payloads
        self.buffers: dict[int, Buffer] = {}
        """By attachment."""
        self.complete = 0
        """`Page.complete` of the last page that the buffers have taken."""
        self._link = link
        self._partition = partition
        self._loop = asyncio.get_running_loop()
        self._id = 0
        self._next_request = 0
        self._next_frame = 0
        self._writer = 0
        self._characters = 0
        self._commands: list[Command] = []
        self._fragments: list[bytes] = []
        self._flush_call: asyncio.Handle | None = None

    def attach(self, buffer: Buffer) -> None:
        """Request a client's messages."""
        self.buffers[buffer.attachment] = buffer
        if buffer.backlog is not None:
            self._characters += (
                _OFFSET_CHARACTERS * len(buffer.backlog.deduplication) + len(buffer.backlog.offsets) // 4
            )
        for command in buffer.attach(self.complete, self._payloads.max_bytes):
            self.send(command)

    def detach(self, buffer: Buffer) -> None:
        """Stop a client's messages."""
        del self.buffers[buffer.attachment]
        self.send(Detach(buffer.client_id))

    def send(self, command: Command) -> None:
        """Send a command, together with the others of this event loop iteration."""
        self._commands.append(command)
        self._characters += len(command.client_id) + _COMMAND_CHARACTERS
        if self._characters >= _REQUEST_CHARACTERS:
            self.flush()
        elif self._flush_call is None:
            self._flush_call = self._loop.call_soon(self.flush)

    def flush(self) -> None:
        """Send a request now. Even an empty one makes the coordinator send heartbeats for the stream."""
        if self._flush_call is not None:
            self._flush_call.cancel()
        request = StreamRequest(self._partition, self._id, self._next_request, self._commands)
        self._commands = []
        self._characters = 0
        self._flush_call = None
        self._next_request += 1
        self._link.send(request)

    def receive(self, frame: Frame) -> Page | None:
        """The page that a frame completes, if it is the next one."""
        if frame.stream != self._id:
            return None
        if not self._next_frame:
            self._writer = frame.writer
        if frame.sequence == RESET or frame.writer != self._writer:
            self._reopen("its forwarder has changed or has lost the stream")
        elif frame.sequence > self._next_frame:
            self._reopen("downlink records are missing")
        elif frame.sequence == self._next_frame:
            self._next_frame += 1
            if isinstance(frame.page, Page):
                return frame.page
            self._fragments.append(frame.page)
            return None if frame.is_partial else self._assemble()
        return None

    def _assemble(self) -> Page | None:
        data = b"".join(self._fragments)
        self._fragments = []
        try:
            return decode_page(data, self._payloads)
        except RecordError as error:
            self._reopen(str(error))
            return None

    def _reopen(self, reason: str) -> None:
        log.info(
            "Reattaching %d clients of persisted partition %d: %s", len(self.buffers), self._partition, reason
        )
        self._id += 1
        self._next_request = 0
        self._next_frame = 0
        self._characters = 0
        self._commands = []
        self._fragments = []
        for buffer in self.buffers.values():
            self.attach(buffer)
        self.flush()
