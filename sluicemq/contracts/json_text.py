"""JSON for Kafka records: compact UTF-8.

A lone surrogate cannot be converted to UTF-8 or Arrow, and NaN is not JSON. A record with either is rejected when it is
read, so that it cannot crash a later writer.
"""

import msgspec

load = msgspec.json.Decoder().decode
"""Read a value. Raises `ValueError` if it is malformed, or `RecursionError` if it is nested too deeply."""

encode = msgspec.json.Encoder().encode
"""Write a value. A dataclass becomes an object with all its fields, and a float that is not finite becomes null."""
