"""Sends messages to an HTTP endpoint. A topic always uses the same queue, and a queue makes one request at a time."""

from __future__ import annotations

import asyncio
import logging
import time
from contextlib import aclosing
from email.utils import mktime_tz, parsedate_tz
from http import HTTPStatus
from typing import NoReturn

import httpx
from typing_extensions import override

from configuration.integrations.bridge import Broker
from configuration.integrations.webhook import Webhook
from edge.integrations import retries
from edge.integrations.documents import document_of
from edge.integrations.endpoint import tls_context
from edge.integrations.errors import IntegrationError, RejectedError
from edge.integrations.integration import Integration
from edge.integrations.receiver import Message
from edge.integrations.requests import Request, Requests
from edge.mqtt.packets import Subscription
from sluicemq.formats.topics import matches
from sluicemq.kafka.timeouts import Backoff
from telemetry.integrations import RUNNING, IntegrationStats

MAX_BATCH_BYTES = 1 << 20
BATCH_WAIT_SECONDS = 0.01
"""How long a batch waits for more messages."""
MAX_RETRY_AFTER_SECONDS = 3_600.0
_CONCURRENCY = 8
_MAX_RESPONSE_BYTES = 1 << 16  # a response is read only to keep its connection
_RETRIED = (HTTPStatus.REQUEST_TIMEOUT, HTTPStatus.TOO_MANY_REQUESTS)
_OF_CONTENT = (
    HTTPStatus.BAD_REQUEST,
    HTTPStatus.CONFLICT,
    HTTPStatus.REQUEST_ENTITY_TOO_LARGE,
    HTTPStatus.UNPROCESSABLE_ENTITY,
)
"""A batch with such an answer is halved until the messages at fault are alone."""

# They log URLs and headers, which may be secret.
logging.getLogger("httpx").setLevel(logging.WARNING)
logging.getLogger("httpcore").setLevel(logging.WARNING)


class WebhookIntegration(Integration):
    """Retries without a limit, while later messages wait in the session."""

    def __init__(self, name: str, settings: Webhook, broker: Broker) -> None:
        self._settings, self._requests, self._tls = settings, Requests(settings), tls_context(settings)
        self._filters = [pattern.filter for pattern in settings.filters]
        subscriptions = [
            Subscription(filter, 1, no_local=True, retain_as_published=True, retain_handling=2)
            for filter in self._filters
        ]
        stats = IntegrationStats(name, "webhook", self._requests.origin)
        super().__init__(stats, broker, subscriptions, settings.dead_letter_topic)
        self._not_before = 0.0
        self._retrying = 0
        self._clear()

    @override
    async def check_target(self) -> str:
        async with self._client() as client:
            await self._exchange(client, client.build_request("OPTIONS", self._requests.origin))
        return self._requests.origin

    @override
    def _clear(self) -> None:
        count = self._settings.concurrency or (1 if self._settings.batch_size > 1 else _CONCURRENCY)
        self._queues = [asyncio.Queue[Message]() for _ in range(count)]

    @override
    def _accept(self, message: Message) -> None:
        topic = message.packet.topic
        for filter in self._filters:
            if matches(filter, topic):
                self._queues[hash(topic) % len(self._queues)].put_nowait(message)
                return
        self.session.drop(message)  # its filter was removed from the file

    @override
    async def _forward(self) -> None:
        self.stats.role = RUNNING
        await retries.until_first(*map(self._drain, self._queues))

    async def _drain(self, queue: asyncio.Queue[Message]) -> NoReturn:
        async with self._client() as client:
            while True:
                if batch := await self._next_batch(queue):
                    await self._deliver(client, batch)

    async def _next_batch(self, queue: asyncio.Queue[Message]) -> list[Message]:
        message, limit = await queue.get(), self._settings.batch_size
        if 1 + queue.qsize() < limit:
            await asyncio.sleep(BATCH_WAIT_SECONDS)
        batch, size, now = list[Message](), 0, time.monotonic()
        while True:
            if message.expires_at is not None and message.expires_at <= now:
                self.session.drop(message)
            else:
                batch.append(message)
                size += message.size
            if queue.empty() or len(batch) == limit or size >= MAX_BATCH_BYTES:
                return batch
            message = queue.get_nowait()

    async def _deliver(self, client: httpx.AsyncClient, batch: list[Message]) -> None:
        try:
            response = await self._answer(client, self._requests.build([document_of(one) for one in batch]))
        except RejectedError as error:
            rejection: str | None = str(error)
        else:
            if response.status_code in _OF_CONTENT and (half := len(batch) // 2):
                await self._deliver(client, batch[:half])
                await self._deliver(client, batch[half:])
                return
            rejection = None if response.is_success else self._describe(response)
        for message in batch:
            self.session.settle(message, rejection)

    async def _answer(self, client: httpx.AsyncClient, request: Request) -> httpx.Response:
        """Repeat a request until its answer is final."""
        backoff, has_failed = Backoff(retries.FIRST_PAUSE_SECONDS, retries.LONGEST_PAUSE_SECONDS), False
        try:
            while True:
                try:
                    return await self._attempt_request(client, request)
                except IntegrationError as error:
                    self.stats.failed("endpoint", str(error))
                self._retrying, has_failed = self._retrying + (not has_failed), True
                await asyncio.sleep(backoff.pause())
        finally:
            self._retrying -= has_failed
            if not self._retrying:
                self.stats.recovered("endpoint")

    async def _attempt_request(self, client: httpx.AsyncClient, request: Request) -> httpx.Response:
        while (seconds := self._not_before - time.monotonic()) > 0:  # noqa: ASYNC110 - another queue may extend it
            await asyncio.sleep(seconds)
        headers = self._requests.signed_headers(request, time.time())
        response = await self._exchange(
            client, httpx.Request(self._settings.method, request.url, headers=headers, content=request.body)
        )
        if response.status_code in _RETRIED or response.is_server_error:
            seconds = retry_after(response.headers.get("retry-after", ""), time.time())
            self._not_before = max(self._not_before, time.monotonic() + seconds)
            raise IntegrationError(self._describe(response))
        return response

    async def _exchange(self, client: httpx.AsyncClient, request: httpx.Request) -> httpx.Response:
        origin, seconds = self._requests.origin, self._settings.timeout_seconds
        try:
            async with (
                asyncio.timeout(seconds),
                aclosing(await client.send(request, stream=True)) as response,
            ):
                async for _ in response.aiter_raw():
                    if response.num_bytes_downloaded > _MAX_RESPONSE_BYTES:
                        break
                return response
        except TimeoutError:
            raise IntegrationError(f"{origin} did not answer within {seconds:g} s") from None
        except (httpx.ConnectError, OSError) as error:
            raise IntegrationError(f"cannot connect to {origin}: {error}") from None
        except httpx.HTTPError as error:  # its text can quote headers
            raise IntegrationError(f"the request to {origin} failed with {type(error).__name__}") from None

    def _describe(self, response: httpx.Response) -> str:
        code = response.status_code
        return f"{self._requests.origin} answered {code} {httpx.codes.get_reason_phrase(code)}".strip()

    def _client(self) -> httpx.AsyncClient:
        return httpx.AsyncClient(verify=self._tls, timeout=self._settings.timeout_seconds + 1)


def retry_after(value: str, now: float) -> float:
    """The seconds that a Retry-After header asks for, as a number or a date; 0 if it is invalid."""
    try:
        seconds = mktime_tz(date) - now if (date := parsedate_tz(value)) else float(value)
    except (ValueError, OverflowError):
        return 0.0
    return min(seconds, MAX_RETRY_AFTER_SECONDS) if seconds > 0 else 0.0
