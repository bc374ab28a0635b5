"""Logins with different rules that share client ids.

In such a seed every client has subscribe rules. Strangers try the ids of the persistent clients, and heirs resume
sessions with narrower rules than those under which their messages were queued.
"""

import asyncio
import itertools
from contextlib import suppress

from admin.clients.commands import Commands
from admin.clients.errors import NotReadyError
from edge.client import Client, ConnectionLostError
from edge.mqtt.packets import Connect, Subscription, Will
from edge.mqtt.properties import NO_PROPERTIES, Properties
from sluicemq.contracts import session_record
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.session_event import NOT_AUTHORIZED
from sluicemq.formats.system_topics import PRESENCE
from sluicemq.identity.answers import Rules
from sluicemq.identity.filter_rules import FILTER, WITHHOLD
from sluicemq.kafka_io.writing import Writer
from tests.chaos.history import LoginVisit
from tests.chaos.plan import V4, V5, WILLS
from tests.simulation.clients import ADMINISTRATORS_KAFKA, RestartingPlan
from tests.simulation.features import APPLICATION, ROOT
from tests.simulation.kafka.broker import broker

_FLEET = "fleet"
"""The login of the clients that have a plan, and of the bystanders."""
_FLEET_RULES = Rules(None, (f"{ROOT}/.*", f"{FILTER}{WILLS}/#", f"{FILTER}{PRESENCE}", "bystander-.*"))
_PATIENCE = 20.0
"""Seconds after which a visit is given up."""
_HEIRS_APART = (2.0, 8.0)
_STRANGERS_APART = (0.0, 2.0)


def login_of(attempt):
    """The credentials and rules that a password states after its tenant: `tenant login rule…`."""
    _, *stated = (attempt.password or b"").decode().split(" ")
    return (stated[0], Rules(None, tuple(stated[1:]))) if stated else (_FLEET, _FLEET_RULES)


class OtherLogins:
    """The strangers and the heirs of one tenant."""

    def __init__(self, context, plans):
        self._context, self._choice = context, context.options.random("logins")
        # A session that its client gives up is free for anybody.
        self._victims = [plan for plan in plans if plan.is_persistent and type(plan) is not RestartingPlan]
        self._nodes = [name for name, node in context.history.nodes.items() if not node.spools]
        self._commands = Commands(ADMINISTRATORS_KAFKA, KafkaTopics(), Writer(ADMINISTRATORS_KAFKA))
        context.history.logins = []

    async def run(self):
        """Until it is cancelled."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self._repeat(self._intrude, _STRANGERS_APART))
            group.create_task(self._repeat(self._inherit, _HEIRS_APART))

    async def _repeat(self, visit, pauses):
        for number in itertools.count():
            await asyncio.sleep(self._choice.uniform(*pauses))
            if self._context.is_roaming:
                with suppress(ConnectionLostError, OSError, NotReadyError):
                    async with asyncio.timeout(_PATIENCE):
                        await visit(number)

    async def _intrude(self, _number):
        """Its will is on a topic that the witness reads, where nobody has published it."""
        plan = self._choice.choice(self._victims)
        if self._stored(plan.name) is None:  # So far, only an offline edge has it.
            return
        node = plan.home or self._choice.choice(list(self._context.history.nodes))
        will = None if self._context.history.nodes[node].spools else Will(f"{ROOT}/stranger", b"", 1)
        is_clean = self._choice.random() < 0.5
        client = await self._connect(
            plan.name, node, "stranger", "#", is_entitled=False, is_clean=is_clean, will=will
        )
        try:
            await asyncio.wait([client.ended], timeout=1.0)
        finally:
            client.drop()

    async def _inherit(self, number):
        """It queues fewer messages than the smallest limit, so that it adds nothing to the counted drops."""
        name = f"{self._choice.choice(('device-', APPLICATION))}heir-{number}"
        secret, common, wide = (f"heir/{number}/{level}" for level in ("secret", "common", "#"))
        backend = await self._connect(f"backend-heir-{number}", self._node(), "backend", wide, is_clean=True)
        try:
            await self._leave_messages(name, wide, backend, (secret, common))
        finally:
            backend.drop()
        heir = self._choice.choice(("ann", "bob"))
        if heir != "ann":
            with suppress(ConnectionLostError):
                (await self._connect(name, self._node(), heir, common, is_entitled=False)).drop()
            await self._hand_over(name, "ann", heir)
        client = await self._connect(name, self._node(), heir, common, withholds=self._choice.random() < 0.3)
        try:
            await client.subscribe(Subscription(wide, 1), Subscription(common, 1))
            await asyncio.sleep(2.0)
            if heir != "ann":
                (await self._connect(name, self._node(), "ann", wide, is_entitled=False)).drop()
        finally:
            client.drop()

    async def _leave_messages(self, name, filter, backend, topics):
        """Some are unacknowledged and retained, and the others only queued."""
        qos = self._choice.choice((1, 2))
        device = await self._connect(name, self._node(), "ann", filter)
        try:
            await device.subscribe(Subscription(filter, qos))
            device.ignore()
            for topic in topics:
                await backend.publish(topic, b"sent", qos, retain=True)
            await asyncio.sleep(0.5)
        finally:
            if self._choice.random() < 0.7:  # Otherwise the heir has to take its connection over.
                device.drop()
        for topic in topics:
            await backend.publish(topic, b"queued", qos)

    async def _hand_over(self, name, holder, successor):
        await asyncio.to_thread(self._commands.hand_over, {self._context.cluster_id(name): holder}, successor)
        while self._stored(name).successor != successor:  # noqa: ASYNC110 - no event
            await asyncio.sleep(0.1)

    def _stored(self, name):
        """The session as its owner has last committed it."""
        key = session_record.session_key(self._context.cluster_id(name))
        entries = [
            entry
            for partition in broker.topics[KafkaTopics().sessions].partitions
            for entry in partition.committed()
            if entry.key == key
        ]
        return session_record.decode_session(entries[-1].value) if entries and entries[-1].value else None

    def _node(self):
        return self._choice.choice(self._nodes)

    async def _connect(
        self, name, node, login, allowed, *, is_entitled=True, is_clean=False, withholds=False, will=None
    ):
        context, version = self._context, self._choice.choice((V4, V5))
        visit = LoginVisit(name, node, login, allowed, is_entitled, context.timeline.now())
        context.history.logins.append(visit)
        rules = (f"{FILTER}{allowed}", WITHHOLD) if withholds else (f"{FILTER}{allowed}",)
        lasting = version is V5 and not is_clean
        packet = Connect(
            name,
            version,
            clean_start=is_clean,
            keep_alive=0,
            user_name=login,
            password=" ".join((context.tenant, login, *rules)).encode(),
            will=will,
            properties=Properties(session_expiry_interval=86_400) if lasting else NO_PROPERTIES,
        )

        def receive(message):
            context.timeline.record(f"{name}@{node} of {login} received {message.topic}")
            visit.received.append(message.topic)

        address, client = context.history.nodes[node], Client(packet, receive)
        context.timeline.record(f"{name}@{node} CONNECT of {login} clean_start={is_clean:d}")
        await asyncio.get_running_loop().create_connection(lambda: client, address.host, address.port)
        try:
            visit.session_present = (await client.connected).session_present
        except BaseException:
            visit.is_refused = client.ended.done() and client.ended.result() == NOT_AUTHORIZED
            client.drop()
            raise
        visit.accepted_at = context.timeline.now()
        context.timeline.record(f"{name}@{node} CONNACK for {login}")
        return client
