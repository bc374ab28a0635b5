"""`sluicemq messages` on a message store."""

from contextlib import closing
from pathlib import Path

import pytest

from sluicemq.stores.messages import ArrivedMessage, MessageStore
from tests.admin.cli.identity_command import Command


@pytest.fixture
def url(tmp_path: Path) -> str:
    url = f"sqlite:///{tmp_path}/messages.db"
    payloads = [b"21.5", b"[bold]22", b"\xff\x00", b"x" * 100, b"\x1b[31m"]
    with closing(MessageStore(url)) as store:
        store.write(0, None, 5, [
            ArrivedMessage(offset, 1_700_000_000_000 + offset, f"room/{offset % 2}", "c", 1, [], payload)
            for offset, payload in enumerate(payloads)
        ])  # fmt: skip
    return url


def test_table(url: str, sluicemq: Command, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SLUICEMQ_MESSAGE_STORE", url)
    shown = sluicemq.works("messages room/# --from 2023-11-14T00:00").out
    for text in ("room/0", "2023-11-14 22:13:20Z", "21.5", "[bold]22", "ff 00", "(100 bytes)", r"\x1b[31m"):
        assert text in shown
    assert "\x1b" not in shown


def test_range(url: str, sluicemq: Command) -> None:
    command = f"messages room/0 --database {url}"
    shown = sluicemq.works(f"{command} --from-offset 2 --to-offset 4 --newest --limit 1").out
    assert r"\x1b[31m" in shown
    assert "21.5" not in shown
    assert "21.5" not in sluicemq.works(f"{command} --to 2000d").out


@pytest.mark.parametrize(
    ("words", "sentence"),
    [
        (["a/#/b"], "must be the last level"),
        (["a", "--from", "yesterday"], "is not a valid time"),
        (["a", "--database", "redis://x"], "must begin with sqlite:/// or postgresql://"),
    ],
)
def test_invalid_input_is_rejected(
    url: str, words: list[str], sentence: str, sluicemq: Command, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SLUICEMQ_MESSAGE_STORE", url)
    assert sentence in sluicemq.fails("messages", *words, status=2)
