"""What status knows of a sink that has not reported yet."""

from types import SimpleNamespace

from admin.cluster.states import StateView
from admin.stack import sink_announcement
from admin.stack.sink import Sinks


def test_a_starting_sink_is_listed(monkeypatch):
    view = StateView()
    writer = SimpleNamespace(write=lambda _topic, key, value: view.take(key, value, is_new=True))
    monkeypatch.setattr(sink_announcement, "Writer", lambda _kafka: writer)
    sink_announcement.announce_sinks("", "", Sinks(store="unused"), forget_others=False)
    assert [sink.state for sink, _ in view.sinks()] == ["starting"]
