"""Text files as editors on any system save them."""

from pathlib import Path

import pytest

from sluicemq.formats.text_files import TextFileError, decode_text, read_text, stream_lines

TEXT = "name = 'Küche'\nsecond\n"


@pytest.mark.parametrize("ending", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_encodings_and_line_endings_read_alike(encoding, ending):
    assert decode_text(TEXT.replace("\n", ending).encode(encoding)) == TEXT


@pytest.mark.parametrize(
    ("data", "cause"),
    [
        (b"a\r\nK\xfcche", "not UTF-8 at line 2"),
        (TEXT.encode("utf-16")[:-1], "at line 2"),
        (b"a\rK\x9fche", "not UTF-8 at line 2"),
        (b"PK\x03\x04\x14\0", "binary"),
        ("name".encode("utf-16-le"), "another encoding"),
        (TEXT.encode("utf-32"), "another encoding"),
    ],
)
def test_other_content_is_rejected_with_its_cause(data, cause):
    with pytest.raises(TextFileError, match=f"{cause}.*save it as plain UTF-8"):
        decode_text(data)


def test_the_size_limit_is_exact_and_stops_an_endless_file(tmp_path):
    file = tmp_path / "file"
    file.write_text("12345")
    assert read_text(file, 5) == "12345"
    with pytest.raises(TextFileError, match="limit of 4 bytes"):
        read_text(file, 4)
    with pytest.raises(TextFileError, match="limit of 1 MiB"):
        read_text(Path("/dev/zero"))


def test_a_missing_file_is_named(tmp_path):
    with pytest.raises(TextFileError, match="absent cannot be read: No such file"):
        read_text(tmp_path / "absent")


@pytest.mark.parametrize("ending", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_streamed_lines_do_not_depend_on_where_chunks_end(tmp_path, monkeypatch, encoding, ending):
    lines = ["name\n", "\n", "Küche 🍳\u2028x\n", "\ufeffkept\n", "last"]
    (tmp_path / "f").write_bytes("".join(lines).replace("\n", ending).encode(encoding))
    for size in range(1, 12):
        monkeypatch.setattr("sluicemq.formats.text_files._CHUNK_BYTES", size)
        assert list(stream_lines(tmp_path / "f", 100)) == lines


@pytest.mark.parametrize(
    ("end", "cause"),
    [
        (b"K\xfcche\n", "not UTF-8 at line 50001"),
        (b"K\xc3", "not UTF-8 at line 50001"),
        (b"\0", "NUL"),
        (b"a" * 101, "line 50001 of .* more than 100 characters"),
    ],
)
def test_a_fault_is_found_at_the_end_of_a_stream(tmp_path, end, cause):
    (tmp_path / "f").write_bytes(b"a\r\n" * 50_000 + end)
    with pytest.raises(TextFileError, match=cause):
        list(stream_lines(tmp_path / "f", 100))
