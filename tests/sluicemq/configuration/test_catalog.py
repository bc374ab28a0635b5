"""The catalog has every setting, and loads no component."""

import re
import subprocess
import sys
from pathlib import Path

from admin.stack.wheel import packages
from edge.gateway.settings.config import GatewayConfig
from sluicemq.configuration.catalog import OTHER_VARIABLES, SETTINGS
from sluicemq.configuration.tbmq_names import ACCEPTED, ALIASES, remedy_for

ROOT = Path(__file__).parents[3]


def test_every_variable_in_the_source_is_declared():
    source = "".join(file.read_text() for package in packages() for file in (ROOT / package).rglob("*.py"))
    used = set(re.findall(r'"((?:SLUICEMQ|TB|LISTENER)_[A-Z_]*[A-Z])"', source))
    used |= {setting.variable for setting in GatewayConfig.settings().values()}
    assert {name for name in used if not remedy_for(name)} <= {*SETTINGS, *OTHER_VARIABLES, *ACCEPTED}


def test_every_alias_stands_for_a_setting():
    assert ALIASES.keys() <= SETTINGS.keys()
    assert ACCEPTED.isdisjoint(SETTINGS)


def test_spark_workers_do_not_load_pydantic():
    code = "import sys, sluicemq.configuration.arguments, sluicemq.kafka_io.topics; sys.exit('pydantic' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", code]).returncode == 0
