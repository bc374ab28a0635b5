"""The units in deploy/systemd are valid and hardened, and run valid commands."""

import re
import shlex
import shutil
import subprocess
from pathlib import Path

import pytest

from sluicemq.telemetry.settings import LISTEN_VARIABLE
from tests.docs.deployment.product import DEPLOY, JOB_SERVICES, admin_port, check_command, gateway_ports

pytestmark = pytest.mark.system

FOLDER = DEPLOY / "systemd"
UNITS = sorted(FOLDER.glob("*.service"))
HARDENING = FOLDER / "sluicemq-.service.d" / "hardening.conf"
TARGETS = ("sysinit", "basic", "network-online", "multi-user", "shutdown")
ONE_SHOTS = ("sluicemq-topics", "sluicemq-upgrade")
EXPOSURE = 15
"""In tenths: what `systemd-analyze security` calls OK begins below 45."""
ANALYZE = shutil.which("systemd-analyze")
needs_systemd = pytest.mark.skipif(ANALYZE is None, reason="no systemd-analyze here")


def settings(path: Path) -> list[tuple[str, str, str]]:
    """Section, name and value of each setting, in order."""
    text = re.sub(r"\\\n\s*", "", path.read_text())
    found, section = [], ""
    for line in text.splitlines():
        if line.startswith("["):
            section = line.strip("[]")
        elif line and not line.startswith("#"):
            name, equals, value = line.partition("=")
            assert equals, line
            found.append((section, name, value))
    return found


def values(path: Path, wanted: str) -> list[str]:
    return [value for _, name, value in settings(path) if name == wanted]


def specified(text: str) -> str:
    return text.replace("%d", "/run/credentials").replace("%l", "host1").replace("%i", "10")


def environment_of(path: Path) -> dict[str, str]:
    """What systemd puts into a unit's environment, from the files that are installed in /etc/sluicemq."""
    pairs = values(path, "Environment") + values(HARDENING.with_name("kafka.conf"), "Environment")
    for file in values(path, "EnvironmentFile"):
        assert Path(file).parent == Path("/etc/sluicemq")
        pairs += [
            line for line in (FOLDER / Path(file).name).read_text().splitlines() if line and line[0] != "#"
        ]
    found = dict(specified(pair).split("=", 1) for pair in pairs)
    [start] = values(path, "ExecStart")
    for kind in re.findall(r"\$\{(\w+)_DIRECTORY\}", start):
        [folder] = values(path, f"{kind.title()}Directory")
        found[f"{kind}_DIRECTORY"] = f"/var/lib/{folder}"
    return found


@pytest.fixture
def root(tmp_path: Path) -> Path:
    """A machine on which the units and what they start are installed."""
    units = tmp_path / "etc/systemd/system"
    shutil.copytree(FOLDER, units, ignore=shutil.ignore_patterns("*.env"))
    for target in TARGETS:
        (units / f"{target}.target").write_text("[Unit]\nDescription=of systemd\n")
    for command in (value for path in UNITS for _, name, value in settings(path) if name.startswith("Exec")):
        program = tmp_path / shlex.split(command)[0].lstrip("+/")
        program.parent.mkdir(parents=True, exist_ok=True)
        program.touch(0o755)
    return tmp_path


@needs_systemd
def test_units_pass_systemd_verify(root: Path) -> None:
    found = sorted(str(path) for path in (root / "etc/systemd/system").glob("*.service"))
    done = subprocess.run(
        [str(ANALYZE), "verify", f"--root={root}", "--man=no", *found], capture_output=True, text=True
    )
    assert (done.returncode, done.stdout + done.stderr) == (0, "")


@needs_systemd
@pytest.mark.parametrize("path", UNITS, ids=lambda path: path.stem)
def test_units_meet_the_exposure_threshold(path: Path, root: Path) -> None:
    done = subprocess.run(
        [str(ANALYZE), "security", "--offline=true", f"--root={root}", f"--threshold={EXPOSURE}", path.name],
        capture_output=True, text=True,
    )  # fmt: skip
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize("path", UNITS, ids=lambda path: path.stem)
def test_commands_and_environment_are_valid(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    [start] = values(path, "ExecStart")
    environment, command = environment_of(path), shlex.split(specified(start))
    check_command(command, environment, monkeypatch)
    loaded = {value.partition(":")[0] for value in values(path, "LoadCredential")}
    assert set(re.findall(r"%d/(\S+)", start)) <= loaded


def test_every_job_has_a_unit() -> None:
    assert {path.stem.removeprefix("sluicemq-") for path in UNITS} >= set(JOB_SERVICES)


def test_the_hardening_drop_in_overrides_no_unit_setting() -> None:
    """A drop-in is read after the unit's own file."""
    shared = {(section, name) for section, name, _ in settings(HARDENING)} - {("Unit", "After")}
    for path in UNITS:
        assert not shared & {(section, name) for section, name, _ in settings(path)}, path.name


@pytest.mark.parametrize("path", UNITS, ids=lambda path: path.stem)
def test_units_restart_and_start_at_boot(path: Path) -> None:
    assert values(path, "WantedBy") == ([] if path.stem == "sluicemq-upgrade" else ["multi-user.target"])
    if path.stem in ONE_SHOTS:
        assert values(path, "Type") == ["oneshot"]
    else:
        assert values(path, "Restart") == ["always"]
        assert ("Unit", "StartLimitIntervalSec", "0") in settings(HARDENING), "for as long as Kafka is away"


def test_each_unit_has_its_own_loopback_metrics_port() -> None:
    parts = [path for path in UNITS if path.stem not in ONE_SHOTS]
    addresses = [environment_of(path)[LISTEN_VARIABLE] for path in parts]
    assert len(set(addresses)) == len(parts)
    assert all(address.startswith("127.0.0.1:") for address in addresses), "it tells anybody who reaches it"
    taken = {*gateway_ports().values(), admin_port()}
    assert not {int(address.rpartition(":")[2]) for address in addresses} & taken


def test_no_unit_hides_what_the_process_metrics_read():
    assert [path.name for path in (HARDENING, *UNITS) if "pid" in values(path, "ProcSubset")] == []


@pytest.mark.parametrize("unit", ["sluicemq-gateway", "sluicemq-edge", "sluicemq-edge@"])
def test_a_reload_renews_private_copies_of_the_tls_files(unit, tmp_path):
    path, names = FOLDER / f"{unit}.service", {"tls.crt", "tls.key", "tls.ca", "tls.crl"}

    def moved(setting):
        [value] = values(path, setting)
        return re.sub("/(run|etc/sluicemq)/", f"{tmp_path}/", value.lstrip("+-").replace("%N", unit))

    copies = Path(moved("BindReadOnlyPaths").partition(":")[0])
    seen_as = values(path, "BindReadOnlyPaths")[0].partition(":")[2]
    assert environment_of(path)["LISTENER_SSL_PEM_KEY"] == f"{seen_as}/tls.key"
    for step in ("ExecStartPre", "ExecReload"):
        for name in (*names, "admin.env"):
            (tmp_path / name).write_text(step)
        subprocess.run(shlex.split(moved(step)), check=True, umask=0o077)
        assert {file.name: file.read_text() for file in copies.iterdir()} == dict.fromkeys(names, step)
        modes = [path.stat().st_mode & 0o777 for path in (copies.parent, copies, copies / "tls.key")]
        assert modes == [0o700, 0o755, 0o444]
    subprocess.run(shlex.split(moved("ExecStopPost")), check=True)
    assert not list(copies.iterdir())
