"""What the planner asks of Kafka, answered from fields that a test sets."""

import json

from routing.supervision.survey import Survey
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.router_record import TableRequest
from sluicemq.kafka_io.metadata import Replicas
from sluicemq.routes.errors import LogTruncatedError, RouteTableError

TOPICS = KafkaTopics()
APP = TOPICS.application("app1")
HEALTHY, OFFLINE = Replicas(3, 3), Replicas(0, 1)


class FakeCluster:
    """One source partition, and one application with a route."""

    topic = TOPICS.publishes

    def __init__(self, monkeypatch):
        self.start, self.end, self.topic_id = 0, 1_000, "first"
        self.topics = {self.topic: HEALTHY, APP: HEALTHY}
        self.failing_surveys = 0
        self.routes, self.targets, self.removed = 1, {APP}, {}
        self.position, self.claims, self.versions = None, 0, {0: 0}
        self.table_request = TableRequest()
        for name in (
            "planning.RouteLog",
            "planning.RouterLog",
            "target_watch.RouteLog",
            "target_watch.Metadata",
        ):
            monkeypatch.setattr(f"routing.supervision.{name}", lambda *_: self)
        monkeypatch.setattr("routing.supervision.planning.survey_table", self.survey)
        monkeypatch.setattr("routing.supervision.planning.REFRESH_SECONDS", 0)
        monkeypatch.setattr("routing.supervision.target_watch.GRACE_SECONDS", 0)

    def survey(self, *_):
        if self.failing_surveys:
            self.failing_surveys -= 1
            raise RouteTableError("waiting for controller")
        return Survey(frozenset(), frozenset(self.targets), self.routes, self.versions)

    def starts(self):
        return {0: self.start}

    def ends(self):
        return {0: self.end}

    def bounds(self, _partition, read_to):
        if read_to > self.end:
            raise LogTruncatedError(f"ends at {self.end}")
        return self.start, self.end

    def identity(self):
        return "cluster", self.topic_id

    def replicas(self):
        return dict(self.topics)

    def setting(self, _name, topics):
        return dict.fromkeys(topics, "2")

    def existing_topics(self):
        return set(self.topics)

    def create(self):
        self.topics[TOPICS.router] = HEALTHY

    def claim(self):
        self.claims += 1
        return self.claims

    def removals(self):
        return self.removed

    def load(self):
        return self.position

    def store(self, position):
        self.position = position


def write_commit(checkpoint, offset):
    """Commit a batch, and plan the next one without committing it."""
    for name, end in (("offsets/0", offset), ("commits/0", 0), ("offsets/1", offset + 50)):
        file = checkpoint / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text("v1\n{}\n" + json.dumps({TOPICS.publishes: {"0": end}}))
