"""Clients that wait for answers: calls with a reply topic each, and CONNECTs and SUBSCRIBEs one at a time."""

import asyncio
import itertools
import os
import time
from statistics import median

from bench.load import packets
from bench.load.client import answering_client, forget_session, open_client
from bench.load.process import Measured
from edge.mqtt.protocol import MAXIMUM_PACKET_ID

_DRAIN_SECONDS = 120.0


async def calls(host: str, ports: tuple[int, ...], rate: int, seconds: float) -> Measured:
    """A persistent caller subscribes and asks in one write, and unsubscribes at the reply from another node."""
    name, ids = f"calls{os.urandom(3).hex()}", itertools.cycle(range(1, MAXIMUM_PACKET_ID))
    caller = await answering_client(host, ports[0], name, clean=False)
    responder = await answering_client(host, ports[-1], f"{name}r", f"{name}/request")
    count, asked_at, latencies = round(rate * seconds), dict[bytes, float](), list[float]()
    finished = asyncio.get_running_loop().create_future()

    def answered(topic: bytes) -> None:
        latencies.append(time.perf_counter() - asked_at[topic])
        caller.write(packets.unsubscribe(topic.decode(), next(ids)))
        if len(latencies) == count:
            finished.set_result(None)

    caller.on_message = answered
    responder.on_message = lambda to: responder.write(packets.publish(to.decode(), to, next(ids)))
    began_at = time.perf_counter()
    for number in range(count):
        await asyncio.sleep(began_at + number / rate - time.perf_counter())
        topic = f"{name}/reply/{number}"
        asked_at[topic.encode()] = time.perf_counter()
        request = packets.publish(f"{name}/request", topic.encode(), next(ids))
        caller.write(packets.subscribe(topic, packet_id=next(ids)) + request)
    await asyncio.wait([finished], timeout=_DRAIN_SECONDS)
    caller.close()
    responder.close()
    await forget_session(host, ports[0], name)
    return {"p50": median(latencies), "missing": count - len(latencies)}


async def lone_connects(host: str, ports: tuple[int, ...], seconds: float) -> Measured:
    """Each client connects when the one before it has left."""
    deadline, latencies = time.perf_counter() + seconds, []
    while (began_at := time.perf_counter()) < deadline:
        client = await answering_client(host, ports[0], os.urandom(6).hex())
        latencies.append(time.perf_counter() - began_at)
        client.close()
    return {"p50": median(latencies), "missing": 0}


async def lone_subscribes(host: str, ports: tuple[int, ...], seconds: float) -> Measured:
    """A clean session subscribes to a new filter when it has the SUBACK of the one before."""
    name = os.urandom(6).hex()
    client = await open_client(host, ports[0], name)
    deadline, latencies = time.perf_counter() + seconds, list[float]()
    while (began_at := time.perf_counter()) < deadline:
        await client.subscribed(f"{name}/{len(latencies)}", qos=1)
        latencies.append(time.perf_counter() - began_at)
    client.close()
    return {"p50": median(latencies), "missing": 0}
