"""Runs a bridge or webhook for as long as this worker is its active one.

    connect ─► stand by ─► resume the session ─► forward
       ▲                                            │
       └──── either connection to SluiceMQ ends ────┘

The active worker is the one that holds an exclusive subscription, on a connection of its own. Safety does not depend on
that: the session has one connection at a time, and keeps what is unacknowledged.
"""

import asyncio
import secrets
from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import replace
from typing import NoReturn

from edge.integrations.connection import Connection, reason_text
from edge.integrations.endpoint import Endpoint
from edge.integrations.errors import ConnectionEndedError, IntegrationError
from edge.integrations.policy import RefusalPolicy
from edge.integrations.receiver import Message
from edge.integrations.retries import RECONNECT_SECONDS, keep_trying, until_first
from edge.integrations.session import Session
from edge.integrations.subscriber import Subscriber, require
from edge.mqtt.packets import Connect, Subscription, Will
from edge.mqtt.properties import Properties
from edge.mqtt.protocol import ProtocolVersion
from edge.mqtt.reason_codes import FAILURE, ReasonCode
from sluicemq.configuration.integrations.bridge import Broker
from sluicemq.contracts import integration_session
from sluicemq.contracts.session_event import NEVER
from sluicemq.formats.topics import EXCLUSIVE_PREFIX
from sluicemq.telemetry.integrations import STANDBY, STARTING, IntegrationStats

STANDBY_SECONDS = 1.0
"""How often a standby asks for the exclusive subscription."""
_RENEWAL_SECONDS = 3_600.0  # of the session that keeps the dead letters, which would expire
_DECLARATION = Properties(user_properties=(integration_session.CONNECT_PROPERTY,))


class Integration(ABC):
    """The side of a bridge or webhook that faces SluiceMQ. Constructors raise `ConfigurationError`."""

    def __init__(
        self,
        stats: IntegrationStats,
        broker: Broker,
        subscriptions: Sequence[Subscription],
        dead_letter_topic: str | None,
        policy: RefusalPolicy,
        will: Will | None = None,
    ) -> None:
        self.stats = stats
        self.client_id = integration_session.client_id(stats.name)
        self._gateways = Endpoint(broker)
        self._subscriptions = subscriptions
        self._policy = policy
        self._will = will
        self._resent = Subscription(integration_session.resent_topic(stats.name), 1, retain_handling=2)
        self._subscriber = Subscriber([*subscriptions, self._resent], stats)
        self._local_policy = RefusalPolicy(stats, "publishing", is_sluicemq=True)
        self._topics = f"{integration_session.TOPIC_PREFIX}{stats.name}"
        self._dead_letter_topic = dead_letter_topic or f"{self._topics}/dead-letters"
        # The same for all attempts, so that a takeover frees the claim that was left on a lost gateway.
        self._claimant = f"{self.client_id}-{secrets.token_hex(4)}"
        self.session = Session(self._accept, stats, self._dead_letter_topic, self._local_policy)
        self.is_active = False
        self._had_session = False

    @abstractmethod
    def _clear(self) -> None:
        """Forget the accepted messages."""

    @abstractmethod
    def _accept(self, message: Message) -> None:
        """Queue a message of the session, or drop it."""

    @abstractmethod
    async def _forward(self) -> None:
        """Deliver and settle the accepted messages until cancelled."""

    @abstractmethod
    async def check_target(self) -> str:
        """Connect to the other system without sending a message, and name it; raises `IntegrationError`."""

    def backlog(self, end_offset: int | None) -> int | None:
        """An upper bound of the waiting messages, given the end of the session's Kafka topic. Any thread may ask."""
        if not self.is_active:
            return None
        if (offset := self.session.receiver.offset) is None:
            return 0
        return None if end_offset is None else max(0, end_offset - offset)

    async def check_broker(self) -> str:
        """Try the login and the filters without touching the session; raises `IntegrationError`."""
        filters = [
            Subscription(subscription.filter, retain_handling=2) for subscription in self._subscriptions
        ]
        for _ in self._gateways.each_address():
            with closing(await self._connect_claimant()) as connection:
                await self._claim(connection)
                await require(connection, filters)
        return f"SluiceMQ at {self._gateways}"

    async def run(self) -> NoReturn:
        """Run until cancelled."""
        try:
            await keep_trying(self._attempt, self.stats, "broker")
        finally:
            self.stats.has_stopped = True

    async def _attempt(self, connected: Callable[[], None]) -> None:
        with closing(await self._connect_claimant()) as claimant:
            while not await self._claim(claimant):
                self.stats.role = STANDBY
                self.stats.recovered("broker")
                await asyncio.sleep(STANDBY_SECONDS)
            self.stats.role = STARTING
            await self._keep_dead_letters()
            await until_first(claimant.wait(), self._serve(connected), self._renew())

    async def _serve(self, connected: Callable[[], None]) -> NoReturn:
        while True:  # the receiver closes the connection to change its window, and after looking ahead
            window = self.session.receiver.next_window
            session = Session(self._accept, self.stats, self._dead_letter_topic, self._local_policy, window)
            self.session = session
            packet = replace(_persistent(self.client_id, window), will=self._will)
            try:
                with closing(await self._gateways.connect(packet, session.receive)) as connection:
                    if self._had_session and not connection.accepted.result().session_present:
                        self.stats.note("SluiceMQ has lost the session, with any messages that were waiting")
                    self._had_session = True
                    session.attach(connection)
                    await self._subscriber.subscribe(connection)
                    self.is_active = True
                    connected()
                    await until_first(
                        connection.wait(),
                        self._forward(),
                        self._subscriber.retry(connection),
                        self._look_ahead(),
                    )
            finally:
                self.is_active = False
                for policy in self._policy, self._local_policy:
                    policy.restart(asyncio.get_running_loop().time())
                self._clear()

    async def _look_ahead(self) -> None:
        """A window that is full of refused topics looks like an outage. Other topics behind it tell them apart.

        Returns to end the connection, if there are none.
        """
        receiver = self.session.receiver
        policy = self._policy
        loop = asyncio.get_running_loop()
        while True:
            skipped = receiver.skipped
            await asyncio.sleep(RECONNECT_SECONDS)
            has_seen_all = receiver.is_looking_ahead and receiver.skipped - skipped < receiver.window
            if has_seen_all and policy.wants_to_divert(loop.time()):
                return
            if policy.wants_other_topics(loop.time()):
                receiver.look_ahead()
                policy.is_looking_ahead = receiver.is_looking_ahead

    async def _keep_dead_letters(self) -> None:
        """A second session subscribes to them and acknowledges none, so that its Kafka topic lists them."""
        packet = _persistent(integration_session.dead_letters_client_id(self.stats.name), window=1)
        letters = Subscription(self._dead_letter_topic, 1, retain_handling=2)
        try:
            with closing(await self._gateways.connect(packet)) as connection:
                self._had_session |= connection.accepted.result().session_present
                await require(connection, [letters, self._resent])
        except IntegrationError as error:
            self.stats.note(f"dead letters are published, but not kept for listing: {error}")

    async def _renew(self) -> NoReturn:
        while True:
            await asyncio.sleep(_RENEWAL_SECONDS)
            await self._keep_dead_letters()

    async def _connect_claimant(self) -> Connection:
        try:
            return await self._gateways.connect(
                Connect(self._claimant, ProtocolVersion.V5, properties=_DECLARATION)
            )
        except ConnectionEndedError as error:
            if error.reason_code != ReasonCode.IMPLEMENTATION_SPECIFIC_ERROR:
                raise
            raise IntegrationError(
                "SluiceMQ cannot queue messages for this login: [broker] needs credentials of the type APPLICATION, "
                "and the cluster a session store"
            ) from None

    async def _claim(self, connection: Connection) -> bool:
        topic = f"{self._topics}/active"
        [code] = await connection.subscribe([Subscription(EXCLUSIVE_PREFIX + topic)])
        if code < FAILURE or code == ReasonCode.QUOTA_EXCEEDED:
            return code < FAILURE
        remedy = f"allow {self._topics}/# in the login's rules"
        raise IntegrationError(f"{connection.name} answered {reason_text(code)} for {topic}: {remedy}")


def _persistent(client_id: str, window: int) -> Connect:
    properties = _DECLARATION.changed(session_expiry_interval=NEVER, receive_maximum=window)
    return Connect(client_id, ProtocolVersion.V5, clean_start=False, properties=properties)
