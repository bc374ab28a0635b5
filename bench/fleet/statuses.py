"""The devices' statuses as a subscriber sees them: retained ones, and wills as they are published."""

from bench.fleet.devices import ONLINE, Fleet
from bench.fleet.retrying import Attempts, Retries, RetryingClient
from bench.fleet.waiting import until
from bench.load import packets

CLIENT_ID = "statuses"


class StatusWatcher(RetryingClient):
    """A clean session that subscribes to every status of a fleet."""

    def __init__(self, fleet: Fleet, client_id: str = CLIENT_ID) -> None:
        self.attempts = Attempts()
        super().__init__(client_id, fleet.listeners, Retries(pause=(0.2, 0.5)), self.attempts)
        self.is_subscribed = False
        self.online: set[int] = set()
        """The devices whose last status is `online`."""
        self.false_wills: list[str] = []
        """The client ids of devices whose will arrived while its connection was accepted and open."""
        self._fleet = fleet

    def _connect_packet(self) -> bytes:
        return packets.connect(self.client_id, 0, clean=True, login=self._login)

    def _connected(self) -> None:
        self.send(packets.subscribe(f"{self._fleet.name}/+/status"))

    def _answer_received(self, kind: int, packet_id: int) -> None:  # noqa: ARG002 - only a SUBACK comes
        self.is_subscribed = True

    def _message_received(self, topic: bytes, payload: bytes) -> None:
        device = self._fleet.devices[int(topic.split(b"/")[1])]
        if payload == ONLINE:
            self.online.add(device.number)
            return
        self.online.discard(device.number)
        if device.is_connected and payload == device.will:
            self.false_wills.append(device.client_id)


async def wrong_statuses(fleet: Fleet, seconds: float) -> int:
    """How many devices are in, but have no retained status `online` for a new subscriber within so many seconds."""
    watcher = StatusWatcher(fleet)
    watcher.start()
    try:
        await until(lambda: fleet.present <= watcher.online, seconds)
        return len(fleet.present - watcher.online)
    finally:
        watcher.stop()
