"""Every TOML reader says where a file is malformed, and quotes no value."""

import pytest

from routing.errors import HooksError
from routing.hooks.configuration import read_configuration
from sluicemq.configuration.errors import ConfigurationError
from sluicemq.configuration.integrations.file import read_integrations
from sluicemq.configuration.sources import _read


@pytest.mark.parametrize("read", [_read, read_integrations, read_configuration])
@pytest.mark.parametrize("line", ['name =\u00a0"secret"', "name = secret", 'name = "secret', "name secret"])
def test_the_line_is_named(tmp_path, read, line):
    file = tmp_path / "file.toml"
    file.write_text(f"# first\r\n{line}\n")
    with pytest.raises((ConfigurationError, HooksError), match="at line 2, column") as raised:
        read(file)
    assert "secret" not in str(raised.value)
