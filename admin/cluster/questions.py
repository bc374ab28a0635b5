"""Asks a running component, through Kafka, for what its status reports do not hold."""

import uuid
from contextlib import closing
from dataclasses import replace
from functools import partial

from admin.clients.asking import ask
from admin.clients.errors import ClusterTimeoutError, ConflictError, NotReadyError
from admin.cluster.states import StateView
from sluicemq.contracts import client_activity, command_answer, hook_trial, typed_json
from sluicemq.contracts.client_activity import ActivityWanted, ClientActivity
from sluicemq.contracts.hook_trial import TrialResult, TrialWanted
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.kafka_io import Kafka, KafkaException, Message
from sluicemq.kafka_io.writing import Record, Writer

_NODE_SECONDS = 5.0
_NODE_ROUND_TRIPS = 12  # an edge's answer passes through a coordinator's transaction


class Questions:
    """Each method blocks until the answer arrives, and raises a `ClusterError` if there is none. Thread-safe."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics, states: StateView) -> None:
        self._kafka = kafka
        self._topics = topics
        self._states = states
        self._writer = Writer(kafka)

    def activity(self, node: str, client_id: str, topic: str | None = None) -> ClientActivity:
        """What a node knows about a client, and whether that may receive a topic."""
        running = {state.node: state for state in self._states.running_nodes()}
        if node not in running:
            raise ConflictError(f"its node {node} is not running, or cannot reach Kafka")
        wanted = ActivityWanted(uuid.uuid4().hex, client_id, topic)
        node_round_trip = running[node].kafka_round_trip_ms / 1_000
        seconds = _NODE_SECONDS + _NODE_ROUND_TRIPS * node_round_trip
        request = Record(self._topics.disconnects(node), *client_activity.encode_request(wanted))
        answer = self._ask(f"its node {node}", request, self._topics.command_answers, wanted.command, seconds)
        try:
            return command_answer.decode(answer.key(), answer.value()).activity or ClientActivity()
        except RecordError as error:
            raise ConflictError(f"the answer of its node {node} is invalid: {error}") from None

    def try_hooks(self, wanted: TrialWanted) -> TrialResult:
        """What the active router's hooks do. The request's id and time are filled in here."""
        wanted = replace(wanted, id=uuid.uuid4().hex, at_ms=epoch_ms())
        topic = self._topics.of_hook_trials().name
        request = Record(topic, hook_trial.REQUEST_KEY, typed_json.dump(wanted))
        answer = self._ask("the router", request, topic, wanted.id, hook_trial.SECONDS)
        result = hook_trial.decode_result(answer.value())
        if result.failure is not None:
            raise ConflictError(f"the router cannot try its hooks: {result.failure}")
        return result

    def _ask(self, who: str, request: Record, answers_topic: str, answer_key: str, seconds: float) -> Message:
        limit = partial(round_trip(self._kafka).limit, seconds)
        try:
            with closing(
                ask(self._kafka, self._writer, request, answers_topic, answer_key, limit)
            ) as answers:
                for answer in answers:
                    return answer
        except (KafkaException, KafkaNotReadyError) as error:
            raise NotReadyError(f"cannot ask {who} through Kafka at {self._kafka}: {error}") from error
        raise ClusterTimeoutError(f"{who} has not answered within {limit():.0f} s")
