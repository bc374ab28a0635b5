"""Every TOML reader names a no-break space, which text from a web page often has."""

import pytest

from routing.errors import HooksError
from routing.hooks.configuration import read_configuration
from sluicemq.configuration.errors import ConfigurationError
from sluicemq.configuration.integrations.file import read_integrations
from sluicemq.configuration.sources import _read


@pytest.mark.parametrize("read", [_read, read_integrations, read_configuration])
@pytest.mark.parametrize(
    ("line", "says"),
    [
        ('name =\u00a0"secret"', r"line 2 has an invisible no-break space \(U\+00A0\) in column 7"),
        ('name\u00a0= "secret"', "no-break space"),
        ('\u00a0 name = "secret"', "no-break space"),
        ('name = "secret"\u200b', "zero width space"),
        ("name = secret # \u00a0", "Invalid value"),
    ],
)
def test_the_character_is_named(tmp_path, read, line, says):
    file = tmp_path / "file.toml"
    file.write_text(f"# first\r\n{line}\n")
    with pytest.raises((ConfigurationError, HooksError), match=says) as raised:
        read(file)
    assert "secret" not in str(raised.value)
