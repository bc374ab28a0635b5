"""The released name of `edge.client`."""

from edge.client import Client, ConnectionLostError, OnMessage, new_session

__all__ = ["Client", "ConnectionLostError", "OnMessage", "new_session"]
