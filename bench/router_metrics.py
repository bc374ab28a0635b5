"""Reads the router's metrics."""

from contextlib import closing
from http.client import HTTPConnection, HTTPException
from urllib.parse import urlsplit

_PREFIX = "sluicemq_router_"
_SECONDS_TO_ANSWER = 10.0


def router_metrics(url: str) -> dict[str, float]:
    """The values by name and labels, without `sluicemq_router_`; empty if the router does not answer."""
    address = urlsplit(url)
    try:
        # Not urllib, which would send a loopback request to the user's HTTP proxy.
        with closing(HTTPConnection(address.netloc, timeout=_SECONDS_TO_ANSWER)) as connection:
            connection.request("GET", address.path)
            lines = connection.getresponse().read().decode().splitlines()
    except OSError, HTTPException:
        return {}
    pairs = (line.removeprefix(_PREFIX).rsplit(" ", 1) for line in lines if line.startswith(_PREFIX))
    return {name: float(value) for name, value in pairs}
