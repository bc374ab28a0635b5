"""Child processes import installed packages, whatever lies in the working directory or beside their script."""

import sys
from contextlib import closing

import pytest

from admin.stack.process import ChildProcess
from admin.stack.reaper import Reaper


@pytest.mark.parametrize("arguments", [["-m", "admin.errors"], ["job.py"]])
def test_a_users_module_does_not_shadow_ours(tmp_path, monkeypatch, arguments):
    (tmp_path / "admin.py").write_text("print('decoy')")
    (tmp_path / "job.py").write_text("import admin.errors")
    monkeypatch.chdir(tmp_path)
    lines = []
    with closing(Reaper()) as reaper:
        status = ChildProcess([sys.executable, *arguments], tmp_path / "log", reaper, lines.append).wait()
    assert (status, lines) == (0, [])
