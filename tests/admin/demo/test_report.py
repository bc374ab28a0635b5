"""What the demo shows, with and without a terminal."""

import io
from dataclasses import replace

from rich.console import Console

from admin.demo.replay import Outcome
from admin.demo.report import closing_line, closing_table, latency_table, pause_line, shown_progress
from admin.demo.verdict import SubscriptionResult

GOOD = SubscriptionResult("a/+", 1, 1000, 1000, 0, 0, 0, (0.002, 0.0255))
BAD = replace(GOOD, delivered=998, duplicates=3, late=4, wrong=5)


def rendered(*verdicts: SubscriptionResult, acknowledged: int = 1000) -> str:
    console = Console(file=io.StringIO(), width=120)
    outcome = Outcome(list(verdicts), 1000, acknowledged, 5.0)
    console.print(closing_table(outcome))
    console.print(closing_line(outcome))
    return console.file.getvalue()


def test_report_of_a_successful_run() -> None:
    text = rendered(GOOD)
    assert "1,000 of 1,000 │ kept  │          0 │ intact  │" in text
    assert "All checks passed: 1,000 messages published and acknowledged, 1,000 deliveries in 5 s" in text


def test_each_situation_has_the_latency_of_all_its_subscribers() -> None:
    console, slow = Console(file=io.StringIO(), width=120), replace(GOOD, latencies=(0.003, 0.004, 1.5))
    console.print(
        latency_table({"calm": Outcome([GOOD], 2, 2, 1.0), "busy": Outcome([GOOD, slow], 2, 2, 1.0)})
    )
    text = " ".join(console.file.getvalue().split())
    assert "calm │ 2.0 │ 25.5" in text
    assert "busy │ 4.0 │ 1,500.0" in text


def test_the_pauses_after_a_kill_have_their_own_line() -> None:
    outcome = Outcome([GOOD], 1000, 1000, 5.0)
    assert pause_line(outcome) == ""
    line = pause_line(replace(outcome, pauses=(8.25, 0.31)))
    assert "8.2 s at that gateway's client, and for up to 0.3 s at the other" in line


def test_a_note_follows_the_filter() -> None:
    assert "a/+ (roamer)" in rendered(replace(GOOD, note="(roamer)"))


def test_report_of_a_failed_run() -> None:
    text = rendered(GOOD, BAD)
    assert "998 of 1,000 │ 4 late │          3 │ 5 wrong" in text
    assert "Checks FAILED" in text
    assert "2 deliveries are missing, and 1 of 2 subscribers failed" in " ".join(text.split())


def test_a_missing_acknowledgement_is_a_failure() -> None:
    assert "Checks FAILED: 999 of 1,000" in rendered(GOOD, acknowledged=999)


def test_progress_in_a_pipe_is_a_few_lines() -> None:
    console = Console(file=io.StringIO(), width=120, force_terminal=False)
    with shown_progress(console, 100, 300) as notify:
        for number in range(1, 101):
            notify(number, number, 3 * number)
    assert console.file.getvalue().count("\n") == 5


def test_progress_in_a_terminal() -> None:
    console = Console(file=io.StringIO(), width=120, force_terminal=True)
    with shown_progress(console, 100, 300) as notify:
        notify(50, 40, 110)
    assert "110/300" in console.file.getvalue()
