"""Pattern validation and placeholder substitution."""

import pytest
import re2
from hypothesis import given
from hypothesis import strategies as st

from sluicemq.formats.topics import stays_within_level
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.patterns import (
    MAX_PATTERN,
    check_pattern,
    fill,
    matches,
    parts,
    placeholders_of,
)

NAMES = st.text(st.characters(exclude_categories=["Cs"], exclude_characters="\0"), min_size=1, max_size=20)


@pytest.mark.parametrize(
    "pattern",
    [
        ".*",
        "a/.*",
        "a/[^/]+/c",
        "${clientid}",
        "a/${clientid}/${username}/.*",
        "(?i)a/${clientid}",
        "(a|b)/x{2,3}",
        r"\$SYS/.*",
        r"\${clientid}",
        r"\Qa+b\E/.*",
        "[]^]/a",
        "[[:alpha:]]+",
        r"\p{Greek}\pN\x{e9}\x41\012",
        "é/漢",
    ],
)
def test_valid_patterns_are_accepted(pattern: str) -> None:
    check_pattern(pattern)
    assert "".join(text for _, text in parts(pattern)) == pattern


@pytest.mark.parametrize(
    ("pattern", "said"),
    [
        ("", "is empty: write"),
        ("(", r"is invalid: missing \)"),
        ("a**", "is invalid"),
        (r"(a)\1", "is invalid"),
        ("(?=a)", "is invalid"),
        ("a" * (MAX_PATTERN + 1), "1001 characters"),
        ("a/${clientId}", "the only placeholders are"),
        ("a/${cn}", "the only placeholders are"),
        ("a/[${clientid}]", "move it out"),
        ("a/[^${username}]*", "move it out"),
        (r"a/\Q${clientid}\E", "move it out"),
        (r"\x{${clientid}", "is invalid"),
        ("(?P<${clientid}>a)", "is invalid"),
        ("\ud800", "is invalid"),
        ("(?-s)a/.*", "keep it set"),
        ("(?i-ms:a/.*)", "keep it set"),
    ],
)
def test_invalid_input_is_rejected(pattern: str, said: str, capfd: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(InvalidError, match=said) as caught:
        check_pattern(pattern)
    assert "\n" not in str(caught.value)
    assert capfd.readouterr().err == ""


@pytest.mark.parametrize(
    ("pattern", "text", "matched"),
    [
        ("a/.*", "a/b/c", True),
        ("a/.*", "a/", True),
        ("a/.*", "a", False),
        ("a/.*", "xa/b", False),
        ("a", "a\n", False),
        ("a/.*", "a/b\nc", True),
        ("A", "a", False),
        ("(?i)A", "a", True),
        ("é+", "éé", True),
        ("a", "\ud800", False),
    ],
)
def test_the_whole_text_is_matched(pattern: str, text: str, matched: bool) -> None:
    assert matches(pattern, text) is matched


def test_escaped_placeholders_are_not_listed() -> None:
    assert placeholders_of(r"a/${clientid}/\${username}") == {"${clientid}"}


@given(NAMES)
def test_a_substituted_name_matches_itself(name: str) -> None:
    filled = fill("a/${clientid}/b", name, None)
    if filled is None:
        assert not stays_within_level(name)
    else:
        assert matches(filled, f"a/{name}/b")


@given(NAMES, NAMES)
def test_a_substituted_name_matches_only_itself(name: str, other: str) -> None:
    for pattern in ("a/${username}/b", "(?i)a/${username}/b", "a/(${username}){1}/b"):
        filled = fill(pattern, "c", name)
        if filled is not None:
            assert matches(filled, f"a/{other}/b") is (other == name)


@pytest.mark.parametrize(
    "name",
    [
        ".*",
        ".+",
        "a|b",
        "(",
        ")",
        "[^/]",
        "x)|(.*",
        r"\E.*\Q",
        "$",
        "^",
        "?",
        "{1,9}",
        r"\C*",
        "\\",
        "(?i)",
        "a)|.*|(?:b",
    ],
)
def test_regex_syntax_in_a_name_is_escaped(name: str) -> None:
    filled = fill("a/${clientid}", name, None) or "(never)"
    assert not matches(filled, "a/b")
    assert not matches(filled, "b")
    assert not matches(filled, "")


@pytest.mark.parametrize("name", ["", "/", "a/b", "+", "#", "a+", "$", "$SYS", "$share", "a\0b", None])
def test_a_name_that_would_leave_its_level_matches_nothing(name: str | None) -> None:
    assert fill("a/${username}/.*", "c", name) is None
    assert fill("a/b/.*", "c", name) is not None


def test_placeholders_in_names_are_not_expanded() -> None:
    filled = fill("a/${clientid}/${username}", "b${username}", "c")
    assert filled is not None
    assert matches(filled, "a/b${username}/c")
    assert not matches(filled, "a/bc/c")


def test_a_quantifier_applies_to_the_whole_placeholder() -> None:
    filled = fill("a/${clientid}*", "xy", None)
    assert filled is not None
    assert matches(filled, "a/xyxy")
    assert not matches(filled, "a/xyy")


def test_an_oversized_pattern_matches_nothing() -> None:
    filled = fill("${clientid}" * 20, "x" * 60_000, None)
    assert filled is not None
    with pytest.raises(re2.error):
        re2.compile(filled)
    assert not matches(filled, "x" * 1_200_000)
