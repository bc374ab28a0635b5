"""A run leaves JSON that can be read again, and one PNG a plot."""

import json
from pathlib import Path

import pytest

from bench.figures import Figure, Result, Rounds, at_most
from bench.report.files import write_files

pytestmark = pytest.mark.integration


@pytest.mark.long
def test_json_and_plots_are_written(tmp_path: Path) -> None:
    result = Result(
        "latency",
        "Latency",
        [Figure("p50", 2.5, "ms", at_most(6), {"mosquitto": 0.5, "nats": None})],
        [
            Rounds(
                "Rates", [Figure("clean", 5.0, "msg/s", rounds={"SluiceMQ": [4, 6], "mosquitto": [8, 9]})]
            ),
        ],
        {"raw": [1, 2]},
    )
    table, *plots = write_files([result], tmp_path / "results")
    found = json.loads(table.read_text())["benches"]["latency"]
    assert found["figures"][0]["ratios"] == {"mosquitto": 5.0, "nats": None}
    assert found["figures"][0]["is_met"] is True
    assert found["details"] == {"raw": [1, 2]}
    assert [plot.name for plot in plots] == ["latency-1.png"]
    assert all(plot.read_bytes().startswith(b"\x89PNG") for plot in plots)
