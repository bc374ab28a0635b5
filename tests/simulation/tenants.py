"""Two tenants whose clients have the same ids and topics. Each has a history of its own, which is judged alone."""

import re
from dataclasses import replace

from edge.gateway import gateway
from edge.gateway.access import access
from sluicemq.formats.mount_points import MountPoint
from sluicemq.formats.system_topics import PRESENCE
from sluicemq.identity.answers import NO_RULES, ClientType, Rules, Success
from sluicemq.identity.chain import Chain
from sluicemq.identity.filter_rules import FILTER
from tests.chaos.history import History
from tests.chaos.verdict import Guarantee, Verdict, judge
from tests.chaos.workload import Workload

TENANTS = ("acme", "customers/globex")
AUTHENTICATING = {"providers": ("jwt",)}
"""The setting that makes a node use `mount_clients`. The provider that it names is never built."""


def without_rules(attempt):
    """Presence needs a rule that names it."""
    is_watcher = attempt.client_id.endswith("presence") or attempt.client_id.startswith("watcher-")
    return "fleet", Rules(subscribe=(".*", f"{FILTER}{PRESENCE}")) if is_watcher else NO_RULES


def mount_clients(mount_point_of, application_clients, login_of=without_rules):
    """Have nodes accept every client, with the mount point, login and rules that functions give for its CONNECT."""

    class Provider:
        name = "mounting"

        async def authenticate(self, attempt):
            is_application = application_clients and re.fullmatch(application_clients, attempt.client_id)
            client_type = ClientType.APPLICATION if is_application else ClientType.DEVICE
            who, rules = login_of(attempt)
            mount_point = mount_point_of(attempt)  # the bystanders have none
            return Success(
                client_type,
                rules,
                who,
                credentials_id=1,
                mount_point=mount_point,
                all_tenants=not mount_point,
            )

        async def close(self):
            pass

    gateway.open_access = lambda _url, *others: access.Access(Chain([Provider()]), None, *others)


def in_password(attempt):
    return (attempt.password or b"").decode().partition(" ")[0]


class TenantTimeline:
    """Marks a tenant's events in the run's timeline."""

    def __init__(self, timeline, tenant):
        self.now = timeline.now
        self.record = self.announce = lambda event: timeline.record(f"{event} [{tenant}]")
        self.violation = lambda description: timeline.violation(f"{tenant}: {description}")


def histories_of(tenants, whole):
    """An empty history for each tenant, which shares the nodes and the faults of the whole run."""
    shared = {name: getattr(whole, name) for name in ("nodes", "failures", "offline", "stalls", "limits")}
    return {tenant: History(**shared) for tenant in tenants}


def judge_drops(whole, histories):
    """Nodes and the store count what all tenants lose together, so that is judged on one history of all."""
    began_at = min(history.began_at for history in histories.values())
    aborted_at = min(history.aborted_at for history in histories.values())
    merged = replace(
        whole, published={}, wills={}, publishers={}, sessions=[], began_at=began_at, aborted_at=aborted_at
    )
    for tenant, history in histories.items():
        mount = MountPoint(tenant)
        for own, all_tenants in ((history.published, merged.published), (history.wills, merged.wills)):
            for topic, messages in own.items():
                all_tenants[mount.topic(topic)] = [_mounted(mount, message) for message in messages]
        for topic, client in history.publishers.items():
            merged.publishers[mount.topic(topic)] = mount.client_id(client)
        merged.sessions += (_mounted_session(mount, session) for session in history.sessions)
    return Verdict({Guarantee.DROPS: judge(merged).rows[Guarantee.DROPS]})


def _mounted(mount, message):
    return message and replace(message, topic=mount.topic(message.topic))


def _mounted_session(mount, session):
    return replace(
        session,
        client=mount.client_id(session.client),
        connections=[replace(visit, will=_mounted(mount, visit.will)) for visit in session.connections],
        changes=[replace(change, filter=mount.filter(change.filter)) for change in session.changes],
        arrivals=[_mounted(mount, arrival) for arrival in session.arrivals],
    )


class TenantWorkload(Workload):
    """It also waits for the counts of drops."""

    def __init__(self, context, clients, whole, histories):
        super().__init__(context, clients)
        self._whole, self._histories = whole, histories

    async def _awaits_anything(self):
        if await super()._awaits_anything():
            return True
        return bool(judge_drops(self._whole, self._histories).awaited(self._timeline.now()))
