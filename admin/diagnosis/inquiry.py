"""Collects the facts about one client and one message: from the views, its node, the store and the router."""

from admin.clients.errors import ClusterError
from admin.clients.queued import QueuedMessages
from admin.clients.sessions import ClientQuery
from admin.clients.subscriptions import SubscriptionQuery
from admin.clients.view import ClusterView
from admin.cluster.cluster import ObservedCluster
from admin.cluster.states import StateView
from admin.diagnosis.causes import Explanation, Facts, Question, explain, routed_topic
from sluicemq.contracts.client_drops import ClientDrops, shortened
from sluicemq.contracts.hook_trial import TrialResult, TrialWanted
from sluicemq.contracts.session_event import APPLICATION
from sluicemq.contracts.session_record import CONNECTED, SessionRecord
from sluicemq.contracts.state_record import SESSION_SINK, SinkState
from sluicemq.contracts.wall_clock import epoch_ms

_MOST_LISTED = 100  # similar ids, and members of a group


def inquire(
    question: Question, view: ClusterView, cluster: ObservedCluster, queues: QueuedMessages
) -> Explanation:
    """Explain a question whose topic is valid. Blocking.

    Raises:
        NotReadyError, KafkaUnavailableError: The views are not loaded.
    """
    facts = _from_view(question.client_id, view)
    if (session := facts.session) is not None:
        facts.trial = _try_hooks(question, cluster, facts.notes)
        try:
            topic = routed_topic(question, facts.trial)
            facts.activity = cluster.questions.activity(session.node, question.client_id, topic)
        except ClusterError as error:
            facts.notes.append(f"The client's access rules and window were not checked: {error}.")
        if session.is_persistent and session.client_type != APPLICATION:
            facts.is_queue_full = _is_queue_full(question.client_id, session, cluster.states.view, queues)
    facts.now_ms = epoch_ms()
    return explain(question, facts)


def queue_drops(client_id: str, states: StateView) -> list[ClientDrops]:
    """What the session sink has dropped from a client's queue, if the client is among those with the most drops."""
    sink = _session_sink(states)
    return [drops for drops in (sink.most_dropped if sink else ()) if drops.name == shortened(client_id)]


def _from_view(client_id: str, view: ClusterView) -> Facts:
    with view.reading():
        if (session := view.sessions.get(client_id)) is None:
            _, similar = view.sessions.find(ClientQuery(client_id), 0, _MOST_LISTED)
            same = (name for name, _ in similar if name.casefold() == client_id.casefold())
            return Facts(epoch_ms(), similar_id=next(same, None))
        subscriptions = view.subscriptions.of_client(client_id)
        others = {}
        for filter in (held.subscribed_filter for held in subscriptions if held.share_group is not None):
            _, members = view.subscriptions.find(SubscriptionQuery(filter=filter), 0, _MOST_LISTED)
            others[filter] = [member for member in members if member.client_id != client_id]
    return Facts(epoch_ms(), session, subscriptions=subscriptions, other_members=others)


def _try_hooks(question: Question, cluster: ObservedCluster, notes: list[str]) -> TrialResult | None:
    router = cluster.states.view.active_router()
    if router is None:
        notes.append("No router is running, so every message waits until one starts.")
        return None
    if not router[0].hooks or question.topic.startswith("$"):  # such topics bypass the hooks
        return None
    wanted = TrialWanted(question.topic, question.payload, question.qos, question.publisher or "")
    try:
        return cluster.questions.try_hooks(wanted)
    except ClusterError as error:
        notes.append(f"The hooks were not checked: {error}.")
        return None


def _is_queue_full(client_id: str, session: SessionRecord, states: StateView, queues: QueuedMessages) -> bool:
    sink = _session_sink(states)
    stored = queues.of_device(client_id).stored
    if sink is not None and sink.queue_limit is not None and stored is not None:
        return stored >= sink.queue_limit
    # Without the store, the sink's drops tell: nothing empties the queue of a client that is offline.
    overflows = [drops for drops in queue_drops(client_id, states) if drops.reason == "queue_limit"]
    return session.state != CONNECTED and any(drops.last_at_ms > session.ended_at_ms for drops in overflows)


def _session_sink(states: StateView) -> SinkState | None:
    return next((sink for sink, _ in states.sinks() if sink.name == SESSION_SINK), None)
