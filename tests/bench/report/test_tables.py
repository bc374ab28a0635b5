"""Tables show target, verdict, peers and ratios, and mark missing peers."""

import io

from rich.console import Console

from bench.figures import Figure, Result, at_least
from bench.report.tables import peer_value, peers_of, terminal_table, value, verdict

FAST = Figure("rate", 50_000.0, "msg/s", at_least(40_000), {"mosquitto": 200_000.0, "nats": None})
SLOW = Figure("rate", 30_000.0, "msg/s", at_least(40_000))
PLAIN = Figure("cpu", 12.5, "µs", peers={"other": 25.0}, note="of the gateway")


def test_verdicts() -> None:
    assert [verdict(figure) for figure in (FAST, SLOW, PLAIN)] == ["met", "NOT MET", ""]
    assert verdict(Figure("rate", None, "msg/s", at_least(1))) == "not measured"


def test_values_and_ratios() -> None:
    assert value(FAST) == "50,000 msg/s"
    assert value(Figure("lost", 0.0, "")) == "0"
    assert peer_value(FAST, "mosquitto") == "200,000 (0.25×)"
    assert peer_value(FAST, "nats") == "not installed"
    assert peer_value(FAST, "other") == ""
    assert peers_of([FAST, SLOW, PLAIN]) == ["mosquitto", "nats", "other"]


def test_a_ratio_s_range_compares_each_round_with_the_peer_s_same_round():
    rounds = {"SluiceMQ": [100, 200, 300], "mosquitto": [500, 200, 400]}
    figure = Figure("rate", 200, "msg/s", peers={"mosquitto": 400}, rounds=rounds)
    assert peer_value(figure, "mosquitto") == "400 (0.50×, 0.20 to 1.00)"


def test_terminal_table_is_complete() -> None:
    shown = io.StringIO()
    Console(file=shown, width=160).print(terminal_table(Result("ingest", "Ingest", [FAST, SLOW, PLAIN])))
    for text in ("Ingest", "NOT MET", "200,000 (0.25×)", "not installed", "of the gateway"):
        assert text in shown.getvalue()
