"""Which web pages may use a WebSocket listener that has no authentication.

A browser lets any page open a WebSocket to any address, also on loopback, and only names the page in `Origin`.
Comparing that with `Host` is not enough: whoever owns a public DNS name can point it at this machine (DNS rebinding).
"""

import socket
from collections.abc import Collection
from ipaddress import ip_address
from urllib.parse import urlsplit

ANY_ORIGIN = "*"
_WEB_SCHEMES = ("http", "https", "ws", "wss", "")
_PRIVATE_DOMAINS = (".local", ".lan", ".internal", ".home.arpa")  # public DNS has none of these


def is_foreign(origin: str, host: str, user_agent: str, own_address: str, allowed: Collection[str]) -> bool:
    """Whether an upgrade request may come from a page that is neither this machine's nor allowed.

    Args:
        origin: The header `Origin`. Some clients that are no browsers name their target in it.
        host: The header `Host`.
        user_agent: The header `User-Agent`, which a page cannot change.
        own_address: The IP address to which the client has connected.
        allowed: Origins in lower case, or `ANY_ORIGIN`.
    """
    origin = origin.lower()
    if ANY_ORIGIN in allowed or origin in allowed:
        return False
    try:
        page, target = urlsplit(origin), urlsplit(f"//{host}").hostname
    except ValueError:
        return True
    if page.scheme not in _WEB_SCHEMES:  # an installed application, or a browser's extension
        return False
    if page.hostname is None:  # `null`, which any page can send from a sandboxed frame
        return True
    if _is_loopback(page.hostname):
        return False
    if page.hostname != target:
        return True
    if _is_beyond_public_dns(target):
        return False
    return user_agent.startswith("Mozilla/") or _is_loopback(own_address)


def _is_loopback(host: str) -> bool:
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost" or host.endswith(".localhost")


def _is_beyond_public_dns(host: str) -> bool:
    """Whether no stranger can make this name lead to a page of their own."""
    try:
        ip_address(host)
    except ValueError:
        return "." not in host or host.endswith(_PRIVATE_DOMAINS) or host == socket.gethostname().lower()
    return True
