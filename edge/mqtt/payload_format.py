"""Validates a payload against its Payload Format Indicator (sections 3.1.3.2.3 and 3.3.2.3.2)."""

from edge.mqtt.packets import Publish, Will


def is_as_indicated(message: Publish | Will) -> bool:
    """False if the payload is marked as UTF-8 but is not. U+0000 is allowed."""
    if message.properties.payload_format_indicator != 1 or message.payload.isascii():
        return True
    try:
        message.payload.decode("utf-8")
    except UnicodeDecodeError:
        return False
    return True
