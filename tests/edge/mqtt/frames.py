"""Decodes one frame, as a connection does."""

from edge.mqtt.reading import READERS


def read_packet(first, body, version):
    return READERS[first >> 4](first, body, version)
