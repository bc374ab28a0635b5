"""The providers' HTTP client: verified TLS, no redirects, no proxies, and bounded responses.

httpx ignores the environment, so a stray proxy variable or .netrc has no effect. Never logs request headers or bodies.
"""

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

import httpx

from sluicemq.configuration.tls import client_context


class HttpServiceError(Exception):
    """The request failed or its response is unusable. The message contains no secret."""


@dataclass(frozen=True, slots=True)
class HttpResponse:
    """An HTTP response."""

    status: int
    body: bytes


class BoundedHttp:
    """A pool of connections to one service."""

    def __init__(
        self,
        *,
        timeout: float,
        max_body: int,
        max_connections: int = 10,
        ca_file: Path | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> None:
        """Create the pool without connecting.

        Args:
            timeout: Seconds for the entire request, so that a trickling response also times out.
            max_body: Maximum response body size in bytes.
            max_connections: Maximum concurrent connections.
            ca_file: A PEM file of CAs to trust instead of the system's.
            headers: Sent with each request.

        Raises:
            OSError: `ca_file` is unreadable or contains no certificates.
        """
        self._max_body = max_body
        self._timeout = timeout
        self._client = httpx.AsyncClient(
            verify=client_context(ca_file),
            timeout=timeout,
            limits=httpx.Limits(max_connections=max_connections, max_keepalive_connections=max_connections),
            # A compressed body could expand beyond the size limit.
            headers={"Accept": "application/json", "Accept-Encoding": "identity", **(headers or {})},
            follow_redirects=False,  # a redirect could send a client's password to another host
            trust_env=False,
        )

    async def get(self, url: str) -> HttpResponse:
        """Send a GET request; raises HttpServiceError on failure."""
        return await self._request(self._client.build_request("GET", url))

    async def post_json(self, url: str, body: bytes) -> HttpResponse:
        """POST a JSON body; raises HttpServiceError on failure."""
        headers = {"Content-Type": "application/json"}
        return await self._request(self._client.build_request("POST", url, content=body, headers=headers))

    async def _request(self, request: httpx.Request) -> HttpResponse:
        try:
            async with asyncio.timeout(self._timeout):
                response = await self._client.send(request, stream=True)
                try:
                    return HttpResponse(response.status_code, await self._read(response))
                finally:
                    await response.aclose()
        except TimeoutError, httpx.TimeoutException:
            raise HttpServiceError("the request timed out") from None
        except httpx.HTTPError as error:
            # Transport errors may include addresses, but no headers or bodies.
            raise HttpServiceError(f"{type(error).__name__}: {error}") from None

    async def _read(self, response: httpx.Response) -> bytes:
        if response.headers.get("Content-Encoding", "identity") != "identity":
            raise HttpServiceError("the response is compressed, which is not supported")
        body = bytearray()
        async for chunk in response.aiter_raw():
            body += chunk
            if len(body) > self._max_body:
                raise HttpServiceError(f"the response has more than {self._max_body} bytes")
        return bytes(body)

    async def close(self) -> None:
        """Close the connections."""
        await self._client.aclose()
