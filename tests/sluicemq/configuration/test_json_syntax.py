"""Errors in hand-written JSON."""

import json

import pytest

from sluicemq.configuration.json_syntax import describe_json_error


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ('{\n "a": "secret",\n}', "line 2, column 15: remove the trailing comma"),
        ("[1, ]", "line 1, column 3: remove the trailing comma"),
        ("{\n// secret\n}", "line 2, column 1: remove the comment"),
        ("{'secret': 1}", "line 1, column 2: use straight double quotes"),
        ('["secret', "line 1, column 2: unterminated string"),
    ],
)
def test_the_place_and_cause_are_named(text, said):
    with pytest.raises(json.JSONDecodeError) as caught:
        json.loads(text)
    assert describe_json_error(caught.value) == said
