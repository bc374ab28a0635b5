"""Log formats and escaping."""

import json
import logging
import sys

import pytest

from sluicemq.telemetry.logs import LogFormat, configure_logs, formatter


def record(message: str, *arguments: object, **extra: object) -> logging.LogRecord:
    made = logging.getLogger("edge.test").makeRecord(
        "edge.test", logging.WARNING, __file__, 1, message, arguments, None, extra=extra
    )
    made.created = 0.25
    return made


def test_a_json_line_is_one_object_with_its_context() -> None:
    written = formatter(LogFormat.JSON, part="gateway", node="gw1").format(
        record("client %s is\nslow ü", "c1", client="c1", message_id="3:17")
    )
    assert "\n" not in written
    assert json.loads(written) == {
        "time": "1970-01-01T00:00:00.250+00:00",
        "level": "warning",
        "logger": "edge.test",
        "message": "client c1 is\nslow ü",
        "part": "gateway",
        "node": "gw1",
        "client": "c1",
        "message_id": "3:17",
    }
    assert next(iter(json.loads(written))) == "time"


def test_an_exception_stays_within_its_line() -> None:
    try:
        raise ValueError("no good")
    except ValueError:
        made = record("it broke")
        made.exc_info = sys.exc_info()
    written = formatter(LogFormat.JSON).format(made)
    assert "\n" not in written
    assert "ValueError: no good" in json.loads(written)["exc_info"]


def test_the_text_format_is_plain() -> None:
    assert formatter(LogFormat.TEXT, part="gateway").format(record("so")).endswith("WARNING edge.test so")


@pytest.mark.parametrize("format", list(LogFormat))
def test_an_unserializable_value_does_not_break_the_line(format: LogFormat) -> None:
    assert formatter(format).format(record("odd", client=object()))


CLIENT_ID = "é\x1b[2J\x9b\u2028\U000e0001\n1970 ERROR forged"


def test_a_client_id_cannot_start_a_line_or_control_the_terminal():
    written = formatter(LogFormat.TEXT).format(record("client %s", CLIENT_ID))
    assert written.endswith(r"client é\x1b[2J\x9b\u2028\U000e0001\n1970 ERROR forged")


def test_json_escapes_every_control_character_and_keeps_the_value():
    written = formatter(LogFormat.JSON).format(record("%s", CLIENT_ID))
    assert written.isprintable()
    assert json.loads(written)["message"] == CLIENT_ID


def test_a_traceback_is_escaped_and_indented():
    made = record("failed")
    made.exc_info = (ValueError, ValueError(CLIENT_ID), None)
    _, *traceback = formatter(LogFormat.TEXT).format(made).split("\n")
    assert traceback == [r"  ValueError: é\x1b[2J\x9b\u2028\U000e0001", "  1970 ERROR forged"]


@pytest.mark.parametrize(
    ("level", "shown"),
    [
        ("debug", ["ours", "connected", "slow", "lost"]),
        ("info", ["ours", "slow", "lost"]),
        ("warning", ["slow", "lost"]),
        ("error", ["lost"]),
    ],
)
def test_a_library_with_its_own_level_follows_ours(level, shown, caplog, capsys):
    library = logging.getLogger("kafka.net.connection")
    with (
        caplog.at_level("INFO"),
        caplog.at_level("INFO", library.name),
        pytest.MonkeyPatch.context() as patch,
    ):
        patch.setattr(logging.root, "handlers", [])
        configure_logs(LogFormat.JSON, level)
        logging.getLogger("sluicemq.kafka_io.test").info("ours")
        library.info("connected")
        library.warning("slow")
        library.error("lost")
    assert [json.loads(line)["message"] for line in capsys.readouterr().err.splitlines()] == shown
