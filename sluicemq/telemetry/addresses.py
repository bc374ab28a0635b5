"""Parsing and formatting of HOST:PORT addresses."""

Address = tuple[str, int]
"""Host and port."""
ADMIN_ADDRESS = "127.0.0.1:8083"
"""Where the web console and the HTTP API listen by default."""


def parse_listen(text: str) -> Address:
    """Split HOST:PORT; an IPv6 address is in brackets.

    Raises:
        ValueError: It is malformed; the message says what to write.
    """
    host, colon, port = text.rpartition(":")
    if not colon or not host or not port.isdecimal() or int(port) > 65535:
        raise ValueError(f"{text!r} is not an address: give HOST:PORT, as in 127.0.0.1:1883 or [::1]:1883.")
    return host.removeprefix("[").removesuffix("]"), int(port)


def address_text(host: str, port: int) -> str:
    """The reverse of `parse_listen`."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def http_url(address: Address) -> str:
    """The base URL of an address."""
    return f"http://{address_text(*address)}"
