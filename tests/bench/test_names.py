"""Each bench is listed with its question, and merged ones still run by their released names."""

import re
from pathlib import Path

import pytest
from typer.testing import CliRunner

from bench import cli
from bench.benches import ALIASES, BENCHES
from bench.figures import Result

pytestmark = pytest.mark.integration


def test_the_readme_lists_exactly_the_benches():
    page = (Path(cli.__file__).parent / "README.md").read_text()
    assert sorted(re.findall(r"^\| `([a-z-]+)` \| [^|]*\?[^|]*\|$", page, re.MULTILINE)) == sorted(BENCHES)


@pytest.mark.parametrize("alias", ALIASES)
def test_an_alias_runs_its_bench(alias, tmp_path, monkeypatch):
    ran = []
    fakes = {name: lambda _, name=name: ran.append(name) or Result(name, name) for name in BENCHES}
    monkeypatch.setattr(cli, "BENCHES", fakes)
    done = CliRunner().invoke(cli.app, ["--only", alias, "--out", str(tmp_path)])
    assert (done.exit_code, ran) == (0, [ALIASES[alias]])
