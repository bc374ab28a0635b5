"""`sluicemq trace`: its options, and the grouping of steps by message."""

import weakref
from typing import Any

import pytest
from rich.console import Console
from typer.testing import CliRunner

from admin.cli.main import app
from admin.cli.trace import MAX_KEPT, MAX_MESSAGES, TraceView, parse_seconds
from admin.errors import UsageError


def step(kind: str, at_ms: float, **more: Any) -> dict[str, Any]:
    return {"step": kind, "node": "gw1", "at_ms": at_ms, "traces": ["t"], "topic": "a/b", **more}


def record(topic: str, at_ms: int) -> dict[str, Any]:
    return {"topic": topic, "partition": 0, "offset": 9, "at_ms": at_ms}


WAY = [
    step("received", 1_000.0, publish="gw1-1", client="c1", qos=1, packet_id=7, bytes=3),
    step(
        "appended", 1_004.0, publish="gw1-1", message="2:17", client="c1", kafka=record("tbmq.msg.all", 1_003)
    ),
    step("routed", 1_009.0, message="2:17", filter="a/+", kafka=record("tbmq.msg.downlink.basic.gw1", 1_007)),
    step("sent", 1_010.0, message="2:17", client="c2", qos=1),
    step("acknowledged", 1_012.5, message="2:17", client="c2", packet_id=3),
]


def shown(view: TraceView) -> str:
    console = Console(width=200)
    with console.capture() as captured:
        console.print(view.render("Trace"))
    return captured.get()


@pytest.mark.parametrize("order", [[0, 1, 2, 3, 4], [2, 3, 0, 1, 4], [4, 3, 2, 1, 0]])
def test_steps_are_grouped_in_any_arrival_order(order: list[int]) -> None:
    view = TraceView()
    for number in order:
        view.take(WAY[number])
    assert len(view.messages) == 1
    text = shown(view)
    kinds = ["received", "appended", "routed", "sent", "acknowledged"]
    assert sorted(kinds, key=text.index) == kinds
    assert "message 2:17 on a/b" in text
    assert "+7.0 ms" in text, "when the router wrote, not when the gateway read"
    assert "+12.5 ms" in text


@pytest.mark.parametrize("order", [[0, 1, 2, 3], [2, 3, 0, 1]])
def test_a_remote_publish_joins_its_deliveries_by_its_id(order):
    steps = [WAY[0], step("appended", 1_004.0, uplink=True), *WAY[2:4]]
    view = TraceView()
    for number in order:
        view.take(steps[number] | {"publish": "edge1-1"})
        assert f"message {'2:17' if 2 in order[: order.index(number) + 1] else 'edge1-1'} " in shown(view)
    assert len(view.messages) == 1
    assert "in the edge's uplink" in shown(view)


def test_only_the_newest_messages_are_shown() -> None:
    view = TraceView()
    for number in range(MAX_MESSAGES + 3):
        view.take(step("routed", 1.0, message=f"0:{number}", filter="#", kafka=record("x", 1)))
    view.take(step("sent", 2.0, message="0:1", client="c", left_out=4))
    text = shown(view)
    assert len(view.messages) == MAX_MESSAGES + 3
    assert "message 0:2 " not in text
    assert f"message 0:{MAX_MESSAGES + 2} " in text
    assert "4 steps were omitted" in text


def test_client_text_is_escaped() -> None:
    view = TraceView()
    view.take(step("sent", 1.0, message="0:1", client="[red]\x1b[2J") | {"topic": "[bold]x\x07"})
    text = shown(view)
    assert "[red]" in text
    assert "[bold]x" in text
    assert "\x1b[2J" not in text
    assert "\x07" not in text


def test_times() -> None:
    assert [parse_seconds(text) for text in ("30s", "5m", "1h")] == [30, 300, 3_600]
    for wrong in ("", "5", "0s", "2h", "5 m", "-5m"):
        with pytest.raises(UsageError):
            parse_seconds(wrong)


@pytest.mark.parametrize(
    "arguments",
    [
        [],
        ["--topic", "a/#/b"],
        ["--client", "c", "--for", "tomorrow"],
        ["--client", "c", "--topic-prefix", "?"],
    ],
)
def test_options_are_validated_before_connecting(arguments: list[str]) -> None:
    result = CliRunner().invoke(app, ["trace", "--kafka", "127.0.0.1:1", *arguments])
    assert isinstance(result.exception, UsageError)


def test_old_messages_are_evicted_but_counted():
    view = TraceView()
    first = weakref.ref([view.take(WAY[number]) for number in (2, 0, 1)][-1])
    for number in range(MAX_KEPT):
        view.take(step("sent", 2_000.0, publish=f"gw2-{number}", message=f"0:{number}"))
    assert first() is None
    assert f"{MAX_KEPT + 1 - MAX_MESSAGES} earlier messages" in shown(view)
