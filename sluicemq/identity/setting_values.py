"""Validates authentication settings: secret files, URLs, names and rules.

Errors give the remedy, and never quote a secret or a URL, which may contain one.
"""

import ipaddress
import logging
from collections.abc import Collection
from pathlib import Path
from urllib.parse import urlsplit

from pydantic import SecretStr

from sluicemq.formats.text_files import TextFileError, read_text
from sluicemq.identity.answers import Rules
from sluicemq.identity.rule_mistakes import Verbatim
from sluicemq.identity.rules import check_rules, syntax_warnings

log = logging.getLogger(__name__)


def known_names(names: tuple[str, ...], known: Collection[str]) -> tuple[str, ...]:
    """Return `names`; raises ValueError for an unknown or duplicate one."""
    for name in names:
        if name not in known:
            raise ValueError(f"unknown value {name!r}: choose from {', '.join(known)}")
        if names.count(name) > 1:
            raise ValueError(f"{name!r} is listed twice: remove one")
    return names


def checked_rules(publish: tuple[str, ...] | None, subscribe: tuple[str, ...] | None) -> Rules:
    """Build and validate rules; raises InvalidError, a ValueError, for an invalid pattern.

    A likely mistake is only logged, since a gateway must start with the settings that are already stored.
    """
    rules = Rules(publish and tuple(map(Verbatim, publish)), subscribe and tuple(map(Verbatim, subscribe)))
    check_rules(rules)
    for warning in syntax_warnings(rules):
        log.warning("Check the rules in the authentication settings: %s", warning)
    return rules


def secret_of(name: str, value: SecretStr | None, file: Path | None) -> SecretStr | None:
    """A secret given inline or in a file, without the file's trailing newline; None if neither is set.

    Raises:
        ValueError: Both are set, or the file is unreadable or empty.
    """
    if file is None:
        return value
    if value is not None:
        raise ValueError(f"{name} and {name}_file are both set: remove one")
    secret = text_of(f"{name}_file", file).rstrip("\r\n")
    if not secret:
        raise ValueError(f"{name}_file: the file is empty")
    return SecretStr(secret)


def text_of(name: str, file: Path) -> str:
    """Read the file of setting `name`; raises ValueError if it is unreadable."""
    try:
        return read_text(file)
    except TextFileError as error:
        raise ValueError(f"{name}: {error}") from None


def check_url(url: str, allow_plaintext: bool) -> None:
    """Raise ValueError if a service URL is malformed or insecure.

    Without TLS, an on-path attacker can read requests and forge responses.
    """
    try:
        parts = urlsplit(url)
        has_port = parts.port is None or parts.port > 0
    except ValueError:
        raise ValueError("invalid URL: use the form https://host/path") from None
    if parts.scheme not in ("http", "https") or not parts.hostname or not has_port:
        raise ValueError("invalid URL: use the form https://host/path")
    if parts.username is not None or parts.password is not None:
        raise ValueError("a URL with a user name or password would expose it in logs: remove it")
    if parts.scheme == "http" and not allow_plaintext and not _is_loopback(parts.hostname):
        raise ValueError("this URL is not protected by TLS: write https://, or set allow_plaintext")


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"
