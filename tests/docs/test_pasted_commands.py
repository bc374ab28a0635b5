"""The documentation's shell commands work when they are pasted."""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from sluicemq.configuration.catalog import SETTINGS
from tests.docs.test_references import PAGES, ROOT

each_page = pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))


def shell_lines(page):
    """The lines of a page's shell blocks, fenced or indented."""
    text = page.read_text("utf-8").replace("\\\n", " ")
    blocks = re.findall(r"^```(\w*)\n(.*?)^```|^ {4,}(\S[^\n]*)", text, re.MULTILINE | re.DOTALL)
    return [
        line.strip().removeprefix("$ ")
        for language, fenced, indented in blocks
        if language in ("", "sh", "console")
        for line in (fenced or indented).splitlines()
    ]


@pytest.mark.integration
@each_page
def test_settings_are_exported(page):
    """Without `export` or a command after it, an assignment never reaches the broker."""
    alone = re.compile(r"""(\w+)=('[^']*'|"[^"]*"|[^\s'"]*)\s*(#.*)?""")
    assert [
        line for line in shell_lines(page) if (found := alone.fullmatch(line)) and found[1] in SETTINGS
    ] == []


@pytest.mark.integration
@each_page
def test_identity_commands_have_a_database(page):
    for line in shell_lines(page):
        if line.startswith("export SLUICEMQ_DATABASE="):
            return
        if re.match(r"sluicemq (credentials|users|acl|blocked|unauthorized) ", line):
            assert "--database" in line


@pytest.mark.integration
@pytest.mark.skipif(not shutil.which("openssl"), reason="needs openssl")
@pytest.mark.timeout(600)
def test_the_authentication_page_secures_the_broker(tmp_path):
    """Runs every command that needs no cluster. `config show` stands in for `up`, and loads the same files."""
    needs_cluster = "mosquitto_", "sluicemq sessions"  # tests/live/test_tenants.py runs the latter
    script = "\n".join(
        line for line in shell_lines(ROOT / "docs/authentication.md") if not line.startswith(needs_cluster)
    )
    script = re.sub(
        r"sluicemq credentials add(-scram)? ", r"echo a-long-password | \g<0>--password-stdin ", script
    )
    script = re.sub(r"sluicemq up.*", "sluicemq config show --json", script)
    script += "\nsluicemq config show --json"
    done = subprocess.run(
        ["/bin/bash", "-ec", script],
        cwd=tmp_path,
        env=os.environ | {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"},
        capture_output=True,
        text=True,
    )
    assert done.returncode == 0, done.stderr
    assert "Unknown setting" not in done.stderr
    first, *_, last = (
        {row["key"]: row["value"] for row in json.loads(line)}
        for line in done.stdout.splitlines()
        if line.startswith("[")
    )
    assert first["auth.providers"] == "basic"
    assert (last["gateway.tls_enabled"], last["gateway.tls_client_auth"]) == ("true", "optional")
    verify = "openssl verify -x509_strict -CAfile ca.pem -verify_hostname localhost server.pem"
    subprocess.run(verify.split(), cwd=tmp_path, check=True, capture_output=True)


@pytest.mark.parametrize("page", ["mosquitto.md", "tbmq.md"])
def test_the_migration_tables_name_real_settings(page):
    named = set(re.findall(r"`(SLUICEMQ_[A-Z_]*[A-Z])[`=]", (ROOT / "docs" / page).read_text("utf-8")))
    assert named
    assert named <= SETTINGS.keys()
