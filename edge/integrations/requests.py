"""Builds a webhook's HTTP requests. No I/O, and no message can change a request's structure."""

import base64
import hashlib
import hmac
import string
from collections.abc import Sequence
from dataclasses import dataclass
from urllib.parse import quote

import httpx
import msgspec

from edge.integrations.errors import RejectedError
from sluicemq.configuration.errors import ConfigurationError
from sluicemq.configuration.integrations.values import Secret
from sluicemq.configuration.integrations.webhook import PROPERTY_PREFIX, Webhook
from sluicemq.contracts.dead_letter import Document
from sluicemq.formats.patterns import Template
from sluicemq.formats.topics import matches
from sluicemq.telemetry.version import installed_version

MAX_HEAD_LENGTH = 16_384
"""The length of the URL and headers. Beyond their limit some servers just close, which is retried for ever."""
_HEADER_SIGNS = string.punctuation.replace("%", "")
_KEY_PREFIX = "whsec_"


@dataclass(frozen=True, repr=False)
class Request:
    """What stays the same in all attempts."""

    url: httpx.URL
    headers: dict[str, str]
    body: bytes


class Requests:
    """Those of one webhook."""

    def __init__(self, settings: Webhook) -> None:
        """Read the secrets; raises `ConfigurationError`."""
        self._settings = settings
        self._url = _template(settings.url)
        self._headers = {name.lower(): _template(text) for name, text in settings.headers.items()}
        self._key = _key(settings.signing_secret.read()) if settings.signing_secret else None
        self._agent = f"SluiceMQ/{installed_version()}"
        self._fixed_url = _checked_url(self._url.render(lambda _name: "x"), settings)
        self.origin = f"{self._fixed_url.scheme}://{self._fixed_url.netloc.decode()}"
        """The part of the URL that may be shown."""
        for name, template in self._headers.items():
            if not ((text := template.render(lambda _name: "")).isascii() and text.isprintable()):
                raise ConfigurationError(f"The header {name} must be one line of ASCII.")

    def build(self, documents: Sequence[Document]) -> Request:
        """The request for a message or batch; raises `RejectedError`."""
        first = documents[0]
        ids = ",".join(document.id for document in documents)
        body, headers = self._content(documents, ids)
        headers["user-agent"] = self._agent
        headers["webhook-id"] = ids if len(documents) == 1 else hashlib.sha256(ids.encode()).hexdigest()[:32]
        for name, template in self._headers.items():
            headers[name] = template.render(lambda name: _header_text(self._value(first, name))).strip()
        url = self._url.render(lambda name: quote(self._value(first, name), safe=""))
        if len(url) + sum(map(len, headers.values())) > MAX_HEAD_LENGTH:
            raise RejectedError(f"its URL and headers would exceed {MAX_HEAD_LENGTH:,} characters")
        if not self._url.names:
            return Request(self._fixed_url, headers, body)
        # Servers resolve these even if they are percent-encoded, some after decoding slashes.
        if {".", ".."} & set(url.partition("?")[0].replace("%2F", "/").replace("%5C", "/").split("/")):
            raise RejectedError("it would put . or .. into the URL's path")
        return Request(httpx.URL(url), headers, body)

    def signed_headers(self, request: Request, now: float) -> dict[str, str]:
        """The headers of one attempt, as the Standard Webhooks specification defines them."""
        headers = request.headers | {"webhook-timestamp": str(int(now))}
        if self._key:
            content = f"{headers['webhook-id']}.{int(now)}.".encode() + request.body
            headers["webhook-signature"] = (
                "v1," + base64.b64encode(hmac.digest(self._key, content, "sha256")).decode()
            )
        return headers

    def _content(self, documents: Sequence[Document], ids: str) -> tuple[bytes, dict[str, str]]:
        first = documents[0]
        is_batch = self._settings.batch_size > 1
        if self._settings.format == "json":
            return msgspec.json.encode(documents if is_batch else first), {"content-type": "application/json"}
        headers = {"content-type": "application/octet-stream"}
        if is_batch:
            lines = (document.payload_bytes.removesuffix(b"\n") + b"\n" for document in documents)
            return b"".join(lines), headers | {"mqtt-ids": ids}
        if content_type := (first.content_type or "").strip():
            headers["content-type"] = quote(content_type, safe=_HEADER_SIGNS + " ")
        return first.payload_bytes, headers | {"mqtt-topic": _header_text(first.topic)}

    def _value(self, document: Document, name: str) -> str:
        if name.startswith(PROPERTY_PREFIX):
            return dict(reversed(document.user_properties or ())).get(name.removeprefix(PROPERTY_PREFIX), "")
        for pattern in self._settings.filters:
            if name in pattern.names and matches(pattern.filter, document.topic):
                return pattern.value(document.topic, name)
        return "" if (value := getattr(document, name)) is None else str(value)


def _header_text(value: str) -> str:
    """Commas, semicolons and quotes have a meaning in headers too."""
    return quote(value, safe="/:$")


def _template(text: Template | Secret) -> Template:
    return Template(((text.read().strip(), None),)) if isinstance(text, Secret) else text


def _checked_url(text: str, settings: Webhook) -> httpx.URL:
    try:
        url = httpx.URL(text)
    except httpx.InvalidURL, UnicodeError:
        url = httpx.URL()
    if url.scheme not in ("http", "https") or not url.host or not 0 <= (url.port or 0) <= 0xFFFF:
        raise ConfigurationError("The url is invalid: write http[s]://HOST[:PORT]/PATH.")
    if url.scheme == "http" and (settings.ca_file or settings.cert_file):
        raise ConfigurationError("Certificates need a url that begins with https://.")
    return url


def _key(secret: str) -> bytes:
    if not secret.startswith(_KEY_PREFIX):
        return secret.encode()
    try:
        if key := base64.b64decode(secret.removeprefix(_KEY_PREFIX) + "=="):
            return key
    except ValueError:
        pass
    raise ConfigurationError(f"The signing_secret begins with {_KEY_PREFIX}, but the rest is not Base64.")
