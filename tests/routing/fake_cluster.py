"""What the planner asks of Kafka, answered from fields that a test sets."""

from contracts.kafka_topics import KafkaTopics
from kafkaio.metadata import Replicas
from routing.errors import LogTruncatedError, RouteTableError
from routing.survey import Survey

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
        for name in (
            "planning.RouteLog",
            "supervision.RouteLog",
            "target_watch.RouteLog",
            "target_watch.Metadata",
        ):
            monkeypatch.setattr(f"routing.{name}", lambda *_: self)
        monkeypatch.setattr("routing.planning.survey_table", self.survey)
        monkeypatch.setattr("routing.planning.REFRESH_SECONDS", 0)
        monkeypatch.setattr("routing.target_watch.GRACE_SECONDS", 0)

    def survey(self, *_):
        if self.failing_surveys:
            self.failing_surveys -= 1
            raise RouteTableError("waiting for controller")
        return Survey(frozenset(), frozenset({APP}))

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
