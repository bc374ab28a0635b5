"""One connection of a script: sends packets as given, completes QoS flows, and records what arrives."""

import asyncio
from collections import Counter, defaultdict
from dataclasses import replace

from edge.mqtt import packets as p
from edge.mqtt.properties import NO_PROPERTIES
from edge.mqtt.reason_codes import ReasonCode
from edge.mqtt.writing import write_packet
from tests.edge.mqtt.frames import read_packet
from tests.live.raw import Raw

MARKER_IDS = 60_000
"""Packet ids from here on belong to the harness, and their acknowledgements are not recorded."""
_RESPONSES = {p.Connect: p.ConnAck, p.Subscribe: p.SubAck, p.Unsubscribe: p.UnsubAck, p.PingReq: p.PingResp}


class Client:
    def __init__(self, reader, writer, version, pool=None):
        """`pool` takes a message that is compared for all clients together, and returns whether it is one."""
        self.streams = defaultdict(list)
        """What arrived. MQTT defines an order only per packet type and, for messages, per topic and QoS."""
        self.markers = Counter()
        self.is_muted = False
        self.ignores_dup = False
        self.is_closed = False
        self.is_paused = False
        self.at_first_message, self.leave_at = (), None
        self._has_left = False
        self._pool = pool or (lambda _: False)
        self._awaited = set()  # (packet type, packet id)
        self._raw = Raw(reader, writer, version)
        self._changed = asyncio.Event()
        self._task = asyncio.create_task(self._read())

    def pause(self, is_paused):
        self.is_paused = is_paused
        transport = self._raw.writer.transport
        (transport.pause_reading if is_paused else transport.resume_reading)()

    def send(self, *packets):
        if self._has_left or not packets:
            return
        for packet in packets:
            response = _RESPONSES.get(type(packet))
            if isinstance(packet, p.Publish):
                response = (None, p.PubAck, p.PubComp)[packet.qos]
            if response:
                self._awaited.add((response, getattr(packet, "packet_id", 0)))
        self._raw.send(b"".join(write_packet(packet, self._raw.version) for packet in packets))

    async def until(self, condition):
        """Wait until the condition holds or the connection ends."""
        while not condition() and not self.is_closed:
            self._changed.clear()
            await self._changed.wait()

    async def request(self, *packets):
        """Send packets, and wait until no exchange is incomplete."""
        self.send(*packets)
        await self.until(lambda: not self._awaited)

    async def wait_for_packets(self, count):
        await self.until(lambda: sum(map(len, self.streams.values())) >= count)

    async def wait_for_markers(self, payload, count):
        await self.until(lambda: self.markers[payload] >= count)

    async def close_after(self, *packets):
        """Send packets and FIN, and wait for the server to close its side."""
        self.is_muted = True
        self.send(*packets)
        self._raw.writer.write_eof()
        await self.until(lambda: False)

    async def abort(self):
        self._raw.cut()
        await self._task

    async def _read(self):
        try:
            while frame := await self._raw.packet(None):
                body_start = next(index for index in range(1, 5) if frame[index] < 0x80) + 1
                packet = read_packet(frame[0], frame[body_start:], self._raw.version)
                self._awaited.discard((type(packet), getattr(packet, "packet_id", 0)))
                self._record(packet)
                if not self.is_muted:
                    self._acknowledge(packet)
                if isinstance(packet, p.Publish) and "/marker/" not in packet.topic:
                    self.send(*self.at_first_message)
                    self.at_first_message = ()
                if type(packet) is self.leave_at:
                    self.send(p.Disconnect())
                    self._has_left = True
                    await self._raw.until_end()
                self._changed.set()
        finally:
            self.is_closed = True
            self.streams["connection"].append("closed")
            self._changed.set()

    def _acknowledge(self, packet):
        match packet:
            case p.Publish(qos=1):
                self.send(p.PubAck(packet.packet_id))
            case p.Publish(qos=2):
                self._awaited.add((p.PubRel, packet.packet_id))
                self.send(p.PubRec(packet.packet_id))
            case p.PubRel():
                self.send(p.PubComp(packet.packet_id))
            case p.PubRec() if self.streams["PubRec"].count(p.PubRec(packet.packet_id)) == 1:
                self.send(p.PubRel(packet.packet_id))

    def _record(self, packet):
        """Record a packet without what the server may choose: its packet ids, capabilities and diagnostics."""
        match packet:
            case p.Publish() if "/marker/" in packet.topic:
                self.markers[packet.payload] += 1
            case p.Publish() if self._pool(packet):
                pass
            case p.Publish():
                message = replace(packet, packet_id=0, dup=packet.dup and not self.ignores_dup)
                self.streams[f"{packet.topic} at QoS {packet.qos}"].append(message)
            case p.PubRel() | p.PingResp():
                pass
            case _ if getattr(packet, "packet_id", 0) < MARKER_IDS:
                if getattr(packet, "reason_code", None) == ReasonCode.NO_MATCHING_SUBSCRIBERS:
                    packet = replace(packet, reason_code=ReasonCode.SUCCESS)
                stream = type(packet).__name__
                if isinstance(packet, p.SubAck | p.UnsubAck):  # these may come in any order
                    stream += f" {packet.packet_id}"
                self.streams[stream].append(replace(packet, properties=NO_PROPERTIES))
