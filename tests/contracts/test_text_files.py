"""Text files as editors on any system save them."""

from pathlib import Path

import pytest

from contracts.text_files import TextFileError, decode_text, read_text

TEXT = "name = 'Küche'\nsecond\n"


@pytest.mark.parametrize("ending", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32"])
def test_encodings_and_line_endings_read_alike(encoding, ending):
    assert decode_text(TEXT.replace("\n", ending).encode(encoding)) == TEXT


@pytest.mark.parametrize(
    ("data", "cause"),
    [
        (b"a\r\nK\xfcche", "not UTF-8 at line 2"),
        (TEXT.encode("utf-16")[:-1], "not UTF-16-LE at line 2"),
        (b"PK\x03\x04", "workbook"),
        (b"text\0", "NUL"),
    ],
)
def test_other_content_is_rejected_with_its_cause(data, cause):
    with pytest.raises(TextFileError, match=cause):
        decode_text(data)


def test_a_format_can_define_a_fallback_encoding():
    assert decode_text(TEXT.encode("latin-1"), fallback="latin-1") == TEXT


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
