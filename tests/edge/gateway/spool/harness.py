"""A real spool and a real intake state machine, with a list for Kafka."""

import asyncio

from coordinator.intake.sources import Effects, Uplink
from coordinator.publishing.records import Prepared
from edge.gateway.spool.spool import Spool
from edge.gateway.spool.uplink import SpoolingUplink
from sluicemq.contracts import publish_record
from sluicemq.contracts.cluster_version import VERSION
from sluicemq.contracts.link.leases import Committed, EdgeRecord, Join, decode_edge, encode_edge
from sluicemq.contracts.link.port import InboundMessage, Result
from sluicemq.kafka_io import Message
from tests.live.peers import eventually


class Publish(InboundMessage):
    def __init__(self, topic, payload=b"", retain=False, headers=(), connection="one", exchange=0):
        super().__init__(topic, payload, 1, retain, list(headers), "c", connection, exchange)
        self.result = asyncio.get_running_loop().create_future()

    def settle(self, result):
        self.result.set_result(result)


class Site:
    pending = 0

    def __init__(self, folder):
        self.folder, self.spool, self.uplink = folder, None, None
        self.in_flight, self.published, self.fatal = [], [], []
        self.state, self.boots = EdgeRecord(), 0

    async def restart(self, max_bytes=1 << 30, keeps_qos2=False):
        await self.stop()
        self.spool = Spool(self.folder, "edge", max_bytes, keeps_qos2, self.fatal.append)

    async def stop(self):
        if self.uplink:
            self.uplink.close()
        if self.spool:
            await self.spool.close()
        self.spool = self.uplink = None

    def join(self):
        if self.uplink:
            self.uplink.close()
        self.boots += 1
        self.uplink = SpoolingUplink("uplink", f"boot{self.boots}", self, self.spool)
        self.uplink.request(Join(60_000, VERSION), 0)
        self.commit()
        self.uplink.start()

    def publish(self, topic, payload=b"", **fields):
        message = Publish(topic, payload, **fields)
        (self.uplink or self.spool).publish(message)
        return message.result

    def enqueue(self, topic, value, key, headers, *_):
        self.in_flight.append(Message(topic=topic, offset=0, key=key, value=value, headers=headers))

    async def sent(self, count=1):
        await eventually(lambda: len(self.in_flight) >= count, "records in the uplink", 10)

    def commit(self, answers=True):
        """One transaction, by a coordinator that has just loaded the edge's record."""
        intake = Uplink("uplink", "edge", decode_edge(encode_edge(self.state)), "gw", lambda *_: False)
        records, self.in_flight, effects = self.in_flight, [], Effects()
        for entry in (entry for record in records for entry in intake.read(record)):
            is_message = isinstance(entry.content, InboundMessage)
            intake.apply(entry, Prepared(entry.content) if is_message else Result(), effects)
        self.state = intake.state
        for message, *_ in effects.publishes:
            self.published.append(
                publish_record.decode(message.topic.encode(), message.payload, message.headers)
            )
        if answers:
            self.uplink.committed(Committed(effects.results, effects.spooled))
        return effects

    async def drain(self):
        """Returns the topics of all that the cluster has."""
        async with asyncio.timeout(20):
            while self.in_flight or self.spool.backlog.forwarded < self.spool.last:
                await asyncio.sleep(0.001)
                self.commit()
        return [publish.topic for publish in self.published]

    def gauge(self, name):
        return self.spool.indicators.gauges[f"spool_{name}"]()

    def failure(self):
        return self.spool.indicators.components["spool"]()
