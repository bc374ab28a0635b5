"""Sends messages to an HTTP endpoint. Each topic has one request at a time, which keeps its order."""

import asyncio
import logging
import time
from contextlib import aclosing, suppress
from dataclasses import dataclass, field
from email.utils import mktime_tz, parsedate_tz
from functools import partial
from typing import NoReturn, override

import httpx

from edge.integrations import retries
from edge.integrations.documents import document_of
from edge.integrations.endpoint import tls_context
from edge.integrations.errors import IntegrationError, RejectedError
from edge.integrations.integration import Integration
from edge.integrations.policy import RefusalPolicy
from edge.integrations.receiver import Message
from edge.integrations.refusals import Refusal, Scope, scope_of_status
from edge.integrations.requests import Requests
from edge.integrations.retry_queue import Queued, RetryQueue
from edge.integrations.sender import EXPIRED
from edge.integrations.topic_map import cached_by_topic
from edge.mqtt.packets import Subscription
from edge.pacing import Pace
from sluicemq.configuration.integrations.bridge import Broker
from sluicemq.configuration.integrations.webhook import Webhook
from sluicemq.formats.topics import matches
from sluicemq.kafka_config.timeouts import Backoff
from sluicemq.telemetry.integrations import RUNNING, IntegrationStats

MAX_BATCH_BYTES = 1 << 20
BATCH_WAIT_SECONDS = 0.01
"""How long a batch waits for more messages."""
MAX_RETRY_AFTER_SECONDS = 3_600.0
_CONCURRENCY = 8
_MAX_RESPONSE_BYTES = 1 << 16  # a response is read only to keep its connection

# They log URLs and headers, which may be secret.
logging.getLogger("httpx").setLevel(logging.WARNING)
logging.getLogger("httpcore").setLevel(logging.WARNING)


@dataclass(slots=True, eq=False, kw_only=True)
class _Posting(Queued):
    message: Message


@dataclass
class _Lane:
    """Some topics, and their one request at a time."""

    queue: RetryQueue[_Posting]
    batch_size: int
    """It is halved after a refusal until the message at fault is alone, and doubles after a success."""
    added: asyncio.Event = field(default_factory=asyncio.Event)


class _NoAnswerError(IntegrationError):
    """The request was sent, so its content may be the cause."""


class WebhookIntegration(Integration):
    """Retries without a limit, while later messages wait in the session."""

    def __init__(self, name: str, settings: Webhook, broker: Broker) -> None:
        self._settings = settings
        self._requests = Requests(settings)
        self._tls = tls_context(settings)
        filters = [pattern.filter for pattern in settings.filters]
        self._is_wanted = cached_by_topic(lambda topic: any(matches(filter, topic) for filter in filters))
        subscriptions = [
            Subscription(filter, 1, no_local=True, retain_as_published=True, retain_handling=2)
            for filter in filters
        ]
        stats = IntegrationStats(name, "webhook", self._requests.origin)
        super().__init__(
            stats, broker, subscriptions, settings.dead_letter_topic, RefusalPolicy(stats, "endpoint")
        )
        self._not_before = 0.0
        self._pace = Pace(settings.max_rate or 0, 0.0)
        self._clear()

    @override
    async def check_target(self) -> str:
        async with self._client() as client:
            await self._exchange(client, client.build_request("OPTIONS", self._requests.origin))
        return self._requests.origin

    @override
    def _clear(self) -> None:
        count = self._settings.concurrency or (1 if self._settings.batch_size > 1 else _CONCURRENCY)
        self._lanes = [_Lane(RetryQueue(self._policy), self._settings.batch_size) for _ in range(count)]

    @override
    def _accept(self, message: Message) -> None:
        topic = message.packet.topic
        if self._is_wanted(topic):
            lane = self._lanes[hash(topic) % len(self._lanes)]
            lane.queue.add(_Posting(topic, partial(self.session.settle, message), message=message))
            lane.added.set()
        else:
            self.session.drop(message)  # its filter was removed from the file

    @override
    async def _forward(self) -> None:
        self.stats.role = RUNNING
        await retries.until_first(*map(self._drain, self._lanes))

    async def _drain(self, lane: _Lane) -> NoReturn:
        backoff = Backoff(retries.FIRST_PAUSE_SECONDS, retries.LONGEST_PAUSE_SECONDS)
        loop = asyncio.get_running_loop()
        async with self._client() as client:
            while True:
                if not (batch := await self._next_batch(lane)):
                    continue
                refusal = await self._post(client, batch)
                self._settle(lane, batch, refusal, loop.time())
                if refusal is not None and refusal.scope is Scope.TARGET:
                    await asyncio.sleep(backoff.pause())
                else:
                    backoff.reset()

    async def _next_batch(self, lane: _Lane) -> list[_Posting]:
        queue = lane.queue
        loop = asyncio.get_running_loop()
        while (queued := queue.peek(loop.time(), is_idle=True)) is None:
            lane.added.clear()
            with suppress(TimeoutError):
                async with asyncio.timeout_at(queue.retry_at(loop.time())):
                    await lane.added.wait()
        if len(queue) < lane.batch_size and self._policy.last_refusal(queued.topic) is None:
            await asyncio.sleep(BATCH_WAIT_SECONDS)
        batch = list[_Posting]()
        size = 0
        now = loop.time()
        while len(batch) < lane.batch_size and size < MAX_BATCH_BYTES:
            queued = queue.peek(now, is_idle=not batch)
            goes_alone = queued is not None and self._policy.last_refusal(queued.topic) is not None
            if queued is None or (goes_alone and batch):
                break
            queue.take(now)
            if queued.message.expires_at is not None and queued.message.expires_at <= time.monotonic():
                queue.refused(queued, Refusal(Scope.MESSAGE, EXPIRED), now)
                continue
            batch.append(queued)
            size += queued.message.size
            if goes_alone:
                break
        return batch

    def _settle(self, lane: _Lane, batch: list[_Posting], refusal: Refusal | None, now: float) -> None:
        if refusal is None:
            lane.batch_size = min(2 * lane.batch_size, self._settings.batch_size)
            for queued in batch:
                lane.queue.accepted(queued, now)
        elif refusal.scope is Scope.TARGET:
            lane.batch_size = len(batch)  # the same request again, with the same id
            lane.queue.put_back(batch, refusal, now)
        elif len(batch) > 1:
            lane.batch_size = len(batch) // 2
            lane.queue.put_back(batch, None if refusal.scope.blames_message else refusal, now)
        else:
            lane.queue.refused(batch[0], refusal, now)

    async def _post(self, client: httpx.AsyncClient, batch: list[_Posting]) -> Refusal | None:
        loop = asyncio.get_running_loop()
        try:
            request = self._requests.build([document_of(queued.message) for queued in batch])
            await self._wait_for_turn(len(batch))
            headers = self._requests.signed_headers(request, time.time())
            response = await self._exchange(
                client,
                httpx.Request(self._settings.method, request.url, headers=headers, content=request.body),
            )
        except RejectedError as error:
            return Refusal(Scope.MESSAGE, str(error))
        except _NoAnswerError as error:
            return Refusal(Scope.UNCLEAR, str(error))
        except IntegrationError as error:
            return Refusal(Scope.TARGET, str(error))
        if response.is_success:
            return None
        scope = scope_of_status(response.status_code)
        seconds = retry_after(response.headers.get("retry-after", ""), time.time())
        if seconds and not scope.blames_message:
            self._not_before = max(self._not_before, loop.time() + seconds)
            scope = Scope.TARGET
        return Refusal(scope, self._describe(response))

    async def _wait_for_turn(self, messages: int) -> None:
        loop = asyncio.get_running_loop()
        while True:  # another lane may extend the wait
            if not (
                seconds := max(0.0, self._not_before - loop.time()) or self._pace.wait(loop.time(), messages)
            ):
                return
            await asyncio.sleep(seconds)

    async def _exchange(self, client: httpx.AsyncClient, request: httpx.Request) -> httpx.Response:
        origin = self._requests.origin
        seconds = self._settings.timeout_seconds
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
            raise _NoAnswerError(f"{origin} did not answer within {seconds:g} s") from None
        except (httpx.ConnectError, OSError) as error:
            raise IntegrationError(f"cannot connect to {origin}: {error}") from None
        except httpx.HTTPError as error:  # its text can quote headers
            raise _NoAnswerError(f"the request to {origin} failed with {type(error).__name__}") from None

    def _describe(self, response: httpx.Response) -> str:
        code = response.status_code
        return f"{self._requests.origin} answered {code} {httpx.codes.get_reason_phrase(code)}".strip()

    def _client(self) -> httpx.AsyncClient:
        return httpx.AsyncClient(verify=self._tls, timeout=self._settings.timeout_seconds + 1)


def retry_after(value: str, now: float) -> float:
    """The seconds that a Retry-After header asks for, as a number or a date; 0 if it is invalid."""
    try:
        seconds = mktime_tz(date) - now if (date := parsedate_tz(value)) else float(value)
    except ValueError, OverflowError:
        return 0.0
    return min(seconds, MAX_RETRY_AFTER_SECONDS) if seconds > 0 else 0.0
