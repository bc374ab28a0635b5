"""The tree of topics, and the previews of retained messages."""

import pytest

from admin.clients import topic_tree, topic_watch
from sluicemq.contracts.publish_record import PublishRecord
from sluicemq.identity.roles import UserRole
from tests.admin.topic_states import wait_until


@pytest.fixture(autouse=True)
def _stopped(cluster):
    yield
    cluster.topics.close()


def tree(user, **query):
    answer = user.get("/topic-tree", params=query)
    assert answer.is_success, answer.text
    return answer.json()


def rows(user, **query):
    return [
        (row["path"], row["topics"], row["messages"], row["value"]) for row in tree(user, **query)["items"]
    ]


def test_branches_sum_their_topics_and_open_on_request(admin, cluster):
    cluster.retain(PublishRecord("a/b/kept", b"old", retain=True))
    assert rows(admin, filter="a/#") == [("a", 1, 0, None), ("a/b", 1, 0, None)]
    cluster.carry(
        ("a/b", b"1"), ("a/b-c", b"\xff\0"), ("a/b", b"<b>"), ("a//x", b""), ("z", b""), ("\0probe", b"")
    )
    assert rows(admin, filter="a/#", open=["a/b"]) == [
        ("a", 4, 4, None),
        ("a/", 1, 1, None),
        ("a/b", 2, 2, "<b>"),
        ("a/b/kept", 1, 0, "old"),
        ("a/b-c", 1, 1, "ff 00"),
    ]
    assert rows(admin, filter="a/#", search="b-c") == [("a", 1, 1, None), ("a/b-c", 1, 1, "ff 00")]


def test_a_viewer_sees_only_retained_values_and_an_operator_is_audited(log_in, admin, cluster):
    viewer = log_in(UserRole.VIEWER)
    cluster.retain(PublishRecord("kept", b"public", retain=True))
    tree(viewer)
    cluster.carry(("kept", b"secret"), ("live", b"secret"))
    assert rows(viewer) == [("kept", 1, 1, "public"), ("live", 1, 1, None)]
    assert rows(admin) == rows(admin) == [("kept", 1, 1, "secret"), ("live", 1, 1, "secret")]
    summaries = [entry["summary"] for entry in admin.get("/audit").json()["items"]]
    assert summaries.count("Watched the messages under #") == 1


@pytest.mark.parametrize(("length", "count"), [(10, topic_tree.MAX_TOPICS), (60_000, 900)])
def test_a_tree_is_bounded_in_topics_and_in_bytes(admin, cluster, length, count):
    tree(admin)
    cluster.carry(*((f"fleet/{number:0{length}}", b"x") for number in range(count + 1)))
    found = tree(admin, open=["fleet"], offset=500, limit=1)
    assert found["is_full"]
    assert 0.9 * count < found["topics"] <= count
    assert found["items"][0]["path"] == f"fleet/{499:0{length}}"


def test_trees_that_nobody_looks_at_end_and_then_so_does_the_reader(admin, log_in, cluster, monkeypatch):
    for number in range(topic_watch.MAX_FILTERS + 2):
        tree(admin, filter=str(number))
    assert log_in(UserRole.VIEWER).get("/topic-tree").status_code == 409
    assert len(cluster.readers) == 1
    cluster.topics.close()
    monkeypatch.setattr(topic_watch, "IDLE_SECONDS", 0.05)
    tree(admin)
    wait_until(lambda: not cluster.readers)


def test_a_preview_ends_with_a_whole_character(admin, cluster):
    cluster.retain(PublishRecord("t", ("a" + "é" * 100).encode(), retain=True))
    assert admin.get("/retained").json()["items"][0]["preview"] is None
    assert (
        admin.get("/retained", params={"preview": True}).json()["items"][0]["preview"] == "a" + "é" * 59 + "…"
    )
