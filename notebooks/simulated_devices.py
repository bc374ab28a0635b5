"""Made-up readings for notebook 7, in the payload shapes of Tasmota, Zigbee2MQTT, Shelly and Sparkplug B devices."""

import json
import math
from collections.abc import Iterator, Mapping
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

TASMOTA_ZONE = "Europe/Berlin"
"""Tasmota sends its local time, without a zone."""

_STEP = timedelta(seconds=20)
# Field numbers of Sparkplug B's protobuf messages Payload and Metric, and its code for a type.
_TIMESTAMP, _METRICS, _SEQ = 1, 2, 3
_NAME, _ALIAS, _DATATYPE, _INT_VALUE = 1, 2, 4, 10
_INT32 = 3


def mixed_messages(end: datetime, steps: int = 90) -> Iterator[tuple[str, bytes]]:
    """A reading of each of four devices every 20 s until `end`, and then some faulty messages."""
    for step in range(steps):
        at = end - (steps - step) * _STEP
        at_ms, wave = round(at.timestamp() * 1000), math.sin(step / 7)
        local = f"{at.astimezone(ZoneInfo(TASMOTA_ZONE)):%Y-%m-%dT%H:%M:%S}"
        energy = {"Power": round(1_200 + 1_000 * wave), "Voltage": 230}
        yield _json("tele/heater/SENSOR", {"Time": local, "ENERGY": energy})
        power = f"{90 + 30 * wave:.1f}"  # some converters send numbers as text
        yield _json(
            "zigbee2mqtt/fridge", {"last_seen": at_ms, "power": power, "state": "ON", "linkquality": 87}
        )
        status = {"ts": at_ms / 1000, "switch:0": {"id": 0, "apower": 2_300.5 if step % 40 > 34 else 1.5}}
        yield _json(
            "shelly-oven/events/rpc", {"src": "shelly-oven", "method": "NotifyStatus", "params": status}
        )
        # It feeds power in. Halfway it restarts, and numbers its metrics the other way round.
        values = [("Power", round(-900 - 400 * wave)), ("Temperature", 41)][:: 1 if step < steps // 2 else -1]
        yield _inverter(dict(values), at_ms, seq=step % (steps // 2))
    yield _json("tele/heater/SENSOR", {"Time": local, "ENERGY": {"Power": [5, 7], "Voltage": 230}})
    yield "tele/heater/SENSOR", b'{"Time":"23:59:00","ENERGY":{"Power":nan}}'
    yield "zigbee2mqtt/fridge", b"offline"
    yield _json("zigbee2mqtt/fridge", {"last_seen": at_ms + 86_400_000, "power": 9_000})
    yield "shelly-oven/events/rpc", b'{"params":{"ts":17982'
    yield "spBv1.0/home/NDATA/meter", b"\xff"


def _json(topic: str, fields: Mapping[str, object]) -> tuple[str, bytes]:
    return topic, json.dumps(fields, separators=(",", ":")).encode()


def _inverter(values: Mapping[str, int], at_ms: int, seq: int) -> tuple[str, bytes]:
    """A Sparkplug message. Only a birth, whose `seq` is 0, has the names and types of its aliases."""
    payload = _field(_TIMESTAMP, at_ms) + _field(_SEQ, seq)
    for alias, (name, value) in enumerate(values.items()):
        metric = _field(_ALIAS, alias) + _field(_INT_VALUE, value % 2**32)
        if seq == 0:
            metric += _field(_NAME, name.encode()) + _field(_DATATYPE, _INT32)
        payload += _field(_METRICS, metric)
    return f"spBv1.0/home/{'NDATA' if seq else 'NBIRTH'}/inverter", payload


def _field(number: int, value: int | bytes) -> bytes:
    """A field in protobuf's wire format."""
    if isinstance(value, int):
        return _varint(number << 3) + _varint(value)
    return _varint(number << 3 | 2) + _varint(len(value)) + value


def _varint(value: int) -> bytes:
    return bytes([value]) if value < 0x80 else bytes([value & 0x7F | 0x80]) + _varint(value >> 7)
