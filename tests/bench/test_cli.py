"""`python -m bench` when a bench fails."""

import pytest
from typer.testing import CliRunner

from admin.errors import PartError
from bench import cli

pytestmark = pytest.mark.integration


def test_a_failed_bench_keeps_the_logs_but_not_the_data(tmp_path, monkeypatch):
    def fail(environment):
        for name in ("stack/logs/kafka.log", "stack/kafka/log/topic-0/000.log"):
            file = environment.folder / name
            file.parent.mkdir(parents=True)
            file.write_text("the cause")
        raise PartError(f"kafka died: see {environment.folder}/stack/logs/kafka.log.")

    monkeypatch.setattr(cli, "BENCHES", {"failing": fail})
    done = CliRunner().invoke(cli.app, ["--out", str(tmp_path)])

    kept = tmp_path / "failed/failing/stack/logs/kafka.log"
    assert done.exit_code == 1
    assert list(tmp_path.rglob("*.log")) == [kept]
    assert kept.read_text() == "the cause"
    assert str(kept) in done.output.replace("\n", "")
