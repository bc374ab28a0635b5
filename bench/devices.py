"""Made-up readings, in the payload shapes of LoRaWAN, OPC UA and Sparkplug B devices."""

import json
from collections.abc import Mapping
from datetime import datetime
from typing import Any

from sluicemq.spark.sparkplug.protocol import payload_class

_INT32 = 3

Message = tuple[str, bytes]
"""Topic and payload."""


class SparkplugNode:
    """An edge node with Int32 metrics. Its data messages have only aliases, which each birth assigns anew."""

    def __init__(self, group: str, name: str) -> None:
        self.group, self.name = group, name
        self._payload = payload_class()
        self._aliases: dict[str, int] = {}
        self._seq = 0

    def birth(self, values: Mapping[str, int], at_ms: int) -> Message:
        """An NBIRTH."""
        self._aliases, self._seq = {name: alias for alias, name in enumerate(values)}, 0
        return self._message("NBIRTH", values, at_ms)

    def data(self, values: Mapping[str, int], at_ms: int) -> Message:
        """An NDATA."""
        return self._message("NDATA", values, at_ms)

    def _message(self, kind: str, values: Mapping[str, int], at_ms: int) -> Message:
        payload = self._payload(timestamp=at_ms, seq=self._seq)
        self._seq = (self._seq + 1) % 256
        for name, value in values.items():
            described = {"name": name.encode(), "datatype": _INT32} if kind == "NBIRTH" else {}
            payload.metrics.add(alias=self._aliases[name], int=value % 2**32, **described)
        return f"spBv1.0/{self.group}/{kind}/{self.name}", payload.SerializeToString()


def lorawan_uplink(number: int, at: datetime) -> Message:
    """An uplink in the shape of ChirpStack's. Some have no tags, no location or no decoded object."""
    device = f"{0xA84041000000 + number % 1_000:016x}"
    receptions = [
        {
            "gatewayId": f"{0x16C001F153A1 + gateway:016x}",
            "uplinkId": number % 65_536,
            "nsTime": at.isoformat(),
            "rssi": -60 - number % 50,
            "snr": number % 40 / 4,
            "location": {"latitude": 52.37403, "longitude": 4.88969} if gateway else {},
            "metadata": {"region_config_id": "eu868", "region_common_name": "EU868"},
        }
        for gateway in range(1 + number % 3)
    ]
    tags = {"hall": "B"} if number % 2 else {}
    lora = {"bandwidth": 125_000, "spreadingFactor": 7 + number % 6, "codeRate": "CR_4_5"}
    uplink = {
        "time": at.isoformat(),
        "deviceInfo": {"applicationName": "climate", "devEui": device, "tags": tags},
        "adr": True,
        "fCnt": number,
        "data": "y7gJrAIPAX//f/8=",
        **({"object": {"celsius": number % 400 / 10, "humidity": number % 100}} if number % 5 else {}),
        "rxInfo": receptions,
        "txInfo": {"frequency": 868_100_000, "modulation": {"lora": lora}},
    }
    return _json(f"application/1/device/{device}/event/up", uplink)


def opc_ua_message(number: int, at: datetime, tags: int = 200) -> Message:
    """A message in the shape of OPC UA PubSub's JSON. Every tenth tag is a switch."""
    time = at.isoformat()
    values = ((number + tag) % 1_000 / 4 if tag % 10 else number % 2 == 0 for tag in range(tags))
    payload = {f"T{tag}": {"Value": value, "SourceTimestamp": time} for tag, value in enumerate(values)}
    fields = {"MessageId": str(number), "Messages": [{"DataSetWriterId": 1, "Payload": payload}]}
    return _json(f"opcua/json/data/plc{number % 100}", fields)


def _json(topic: str, fields: Mapping[str, Any]) -> Message:
    return topic, json.dumps(fields, separators=(",", ":")).encode()
