"""While there are transformations, a viewer gets no topic and no payload as it was published."""

from dataclasses import replace
from unittest.mock import Mock

import pytest

from sluicemq.contracts.client_activity import PUBLISH, ClientActivity, Refusal
from sluicemq.contracts.hooked_record import Notice, announcement
from sluicemq.contracts.publish_record import PublishRecord
from sluicemq.contracts.retained_record import ORIGINAL_PAYLOAD, HookStamp, RetainedRecord, encode_headers
from sluicemq.contracts.state_record import HookState
from sluicemq.contracts.will_record import Will
from sluicemq.identity.roles import UserRole
from tests.admin.api.test_explain import ACTIVE

SECRET = "pin4711"
READS = (
    "/retained?preview=true",
    "/retained/message?topic=old",
    "/topic-tree",
    "/delayed",
    "/client?client_id=c",
    "/client/activity?client_id=c",
    "/hooks",
)


def store(cluster, record):
    cluster.retain(record.record, encode_headers(record))


@pytest.fixture
def reveals(cluster, fakes):
    """The reads that show a user the secret."""
    cluster.retain(PublishRecord("old", SECRET.encode(), retain=True))
    stamp = HookStamp("digest", ((ORIGINAL_PAYLOAD, SECRET.encode()),))
    store(cluster, RetainedRecord(PublishRecord("door", b"hidden", retain=True), 0, 9, stamp=stamp))
    key, headers = Notice(SECRET, 0, 10).encode()
    cluster.view.retained.take((0, 10), 0, key, None, headers, 0)
    cluster.delay(SECRET, "id")
    cluster.connect("c", will=Will(SECRET, b"", (), 0))
    fakes.states.say(replace(ACTIVE, hooks=(HookState("t", "", failures=1, last_error_topic=SECRET),)))
    activity = ClientActivity(refusals=(Refusal(PUBLISH, SECRET, "not_authorized", 1, 0),))
    fakes.cluster.questions = Mock(activity=lambda *_: activity)

    def reveals(user):
        user.get("/topic-tree")
        cluster.carry((f"live-{SECRET}", b""))
        return [
            path for path in (*READS, "/router", "/routers", "/overview") if SECRET in user.get(path).text
        ]

    yield reveals
    cluster.topics.close()


def test_only_operators_see_what_has_not_passed_the_transformations(log_in, cluster, reveals):
    viewer, operator = log_in(UserRole.VIEWER), log_in(UserRole.OPERATOR)
    assert reveals(viewer) == list(READS)

    store(cluster, announcement("digest", 11))
    assert reveals(viewer) == []
    assert reveals(operator) == list(READS)
    assert [(row["path"], row["value"]) for row in viewer.get("/topic-tree").json()["items"]] == [
        ("door", "hidden")
    ]
    for path in ("/delayed", "/stored-messages?topic=old", "/stored-messages/topics", "/traces/any"):
        answer = viewer.get(path)
        assert (answer.status_code, "transformations" in answer.json()["detail"]) == (403, True), path

    store(cluster, announcement("edited", 12))
    assert viewer.get("/retained/message?topic=door").status_code == 404

    store(cluster, announcement("", 13))
    assert reveals(viewer) == list(READS)
