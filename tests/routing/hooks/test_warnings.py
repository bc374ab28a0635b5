"""What an author of hooks is warned of."""

from routing.hooks.configuration import NO_HOOKS, read_configuration
from routing.supervision import hooks_file
from routing.supervision.hooks_file import HooksFile

TRANSFORMATION = '[[transformations]]\nsql = "SELECT topic FROM messages"\n'
RULE = '[[rules]]\nname = "r"\nnumber = 1\nsql = "SELECT topic FROM messages"\n'


def test_warnings_depend_on_the_kinds_of_hooks(tmp_path):
    def warnings(text):
        (tmp_path / "hooks.toml").write_text(text)
        return read_configuration(tmp_path / "hooks.toml").warnings

    assert warnings("# nothing\n") == [NO_HOOKS]
    assert warnings(RULE) == []
    assert warnings(TRANSFORMATION) == []
    [dropped] = warnings(TRANSFORMATION + RULE)
    assert "rules see only" in dropped


def test_an_edit_that_empties_the_file_is_logged(tmp_path, monkeypatch, caplog):
    monkeypatch.setattr(hooks_file, "POLL_SECONDS", 0)
    file = tmp_path / "hooks.toml"
    file.write_text(TRANSFORMATION)
    watched = HooksFile(file, lambda _: None)
    assert [hook.name for hook in watched.states()] == ["transformations[0]"]
    file.write_text("")
    watched.follow()
    watched.follow()
    assert watched.states() == ()
    assert NO_HOOKS in caplog.text
