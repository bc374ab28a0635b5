"""The inbound QoS 2 exchanges of persistent sessions whose messages are spooled.

The cluster never learns of them, so they prevent a duplicate only if the client returns to this edge.
"""

from edge.gateway.spool.writer import SpoolWriter
from edge.mqtt.inflight import Inbound, Session
from edge.mqtt.limits import ServerLimits
from sluicemq.contracts.link.port import Done

_PREFIX = "qos2/"


class SpooledExchanges:
    """The packet ids between PUBLISH and PUBREL, each stored as a note."""

    def __init__(self, writer: SpoolWriter, notes: dict[str, bytes]) -> None:
        """Take the exchanges out of the stored `notes`."""
        self._writer = writer
        self._open: dict[str, set[int]] = {}
        for key in [key for key in notes if key.startswith(_PREFIX)]:
            del notes[key]
            _, packet_id, client_id = key.split("/", 2)
            self._open.setdefault(client_id, set()).add(int(packet_id))

    def is_open(self, client_id: str, packet_id: int) -> bool:
        """Whether the spool has this exchange, rather than the cluster."""
        return packet_id in self._open.get(client_id, ())

    def begin(self, client_id: str, packet_id: int) -> None:
        """Store the exchange of the message that has just been added."""
        self._open.setdefault(client_id, set()).add(packet_id)
        self._writer.note(_key(client_id, packet_id), b"")

    def release(self, client_id: str, packet_id: int, done: Done) -> None:
        """End an open exchange, and call back after fsync. The client must not be resumed before that."""
        self._open[client_id].remove(packet_id)
        if not self._open[client_id]:
            del self._open[client_id]
        self._writer.note(_key(client_id, packet_id), None, done)

    def resume(
        self, client_id: str, is_present: bool, session: Session | None, limits: ServerLimits
    ) -> Session | None:
        """Add a client's exchanges to the state that its CONNACK resumes, or discard them if the session is new."""
        if not is_present:
            for packet_id in self._open.pop(client_id, ()):
                self._writer.note(_key(client_id, packet_id), None)
        for packet_id in self._open.get(client_id, ()):
            session = session or Session(limits.maximum_queued, limits.maximum_queued_bytes)
            session.inbound.put(packet_id, Inbound.QOS_2_CONFIRMED)
        return session


def _key(client_id: str, packet_id: int) -> str:
    return f"{_PREFIX}{packet_id}/{client_id}"
