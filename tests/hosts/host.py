"""One test host: Debian under systemd-nspawn, with its changes in an overlay.

All state is in its folder, so that a later test process can reuse or remove it.
"""

from contextlib import suppress
from pathlib import Path

import psutil

from admin.stack.jars import ensure_jars
from tests.hosts import network
from tests.hosts.commands import run, wait_for
from tests.hosts.debian import CACHE, debian_root
from tests.hosts.releases import CURRENT, OPT, PREVIOUS, PREVIOUS_RUNTIME, RUNTIME

STATE = CACHE / "running"
PACKAGES = ("redis-server", "redis-sentinel", "haproxy", "postgresql", "prometheus")

_JAVA_OPTIONS = (
    "JDK_JAVA_OPTIONS=-XX:TieredStopAtLevel=1 -XX:ReservedCodeCacheSize=128m -XX:+UseSerialGC"
    " -XX:MetaspaceSize=128m -XX:+UnlockDiagnosticVMOptions -XX:-BytecodeVerificationRemote"
)
"""All hosts share this machine's cores, and their JVMs start often."""
_BOOT = """
exec > console.log 2>&1
echo $$ > pid
while read -r group; do mkdir -p "$group"; echo $$ > "$group/cgroup.procs"; done < groups
mount -t overlay overlay -o "lowerdir=$0,upperdir=changes,workdir=work" root
mount --mkdir -t tmpfs tmpfs /run/systemd/nspawn
exec systemd-nspawn --quiet --boot --directory=root --register=no --keep-unit --resolv-conf=off --link-journal=no "$@"
"""


class Host:
    """It has no disk until its first boot."""

    def __init__(self, name):
        self.name = name
        self.address = network.ADDRESSES[name]
        self.folder = STATE / name

    @property
    def is_running(self):
        return self._init() is not None

    def boot(self):
        """Connect it and, unless it runs, start it. Wait until systemd has started the enabled units."""
        network.connect(self.name)
        if self.is_running:
            return
        if not self.folder.exists():
            self._create_disk()
        (self.folder / "groups").write_text("".join(f"{group}\n" for group in self._new_groups()))
        options = [
            f"--machine=sluicemq-{self.name}",
            f"--network-namespace-path={network.namespace(self.name)}",
            f"--bind-ro={ensure_jars()}/broker:/opt/kafka/libs",
            *(
                f"--bind-ro={OPT / name}:/opt/{name}"
                for name in (RUNTIME, CURRENT, PREVIOUS_RUNTIME, PREVIOUS)
            ),
        ]
        # The mounts are in a namespace that ends with the host.
        run(
            "setsid",
            "--fork",
            "unshare",
            "--mount",
            "sh",
            "-ec",
            _BOOT,
            debian_root(*PACKAGES),
            *options,
            cwd=self.folder,
        )
        wait_for(f"{self.name} to boot", lambda: self.sh("systemctl is-active multi-user.target"), 60)

    def cut_off(self):
        """It keeps running, but its packets vanish until `boot`."""
        network.disconnect(self.name)

    def unplug(self):
        """End all its processes at once. No peer gets a reset."""
        self.cut_off()
        self.kill()

    def kill(self):
        """End its processes, if any, and remove its control groups."""
        if init := self._init():
            init.kill()
        wait_for(f"{self.name} to end", self._remove_groups, 30, interval=0.1)

    def sh(self, script, **options):
        """Run a shell script as root in /root, and return its output."""
        init = self._init()
        assert init, f"{self.name} is not running: {(self.folder / 'console.log').read_text()[-500:]}"
        enter = "nsenter", f"--target={init.pid}", "--mount", "--uts", "--ipc", "--net", "--pid"
        variables = "PATH=/opt/sluicemq/bin:/usr/local/bin:/usr/sbin:/usr/bin", "LANG=C.UTF-8", _JAVA_OPTIONS
        return run(*enter, "env", "-i", "--chdir=/root", *variables, "sh", "-ec", script, **options)

    def write(self, path, text):
        """Create or replace a file, and its folder."""
        self.sh(f"mkdir -p $(dirname {path}); cat > {path}", input=text)

    def journal(self, *options):
        """Its journal of all boots, with microseconds. It need not be running."""
        directory = self.folder / "changes/var/log/journal"
        return run("journalctl", "--quiet", f"--directory={directory}", "--output=short-precise", *options)

    def _create_disk(self):
        for name in ("changes/etc/systemd", "work", "root"):
            (self.folder / name).mkdir(parents=True)
        names = {"localhost": "127.0.0.1", **network.ADDRESSES}
        files = {
            "hostname": self.name,
            "hosts": "\n".join(f"{address} {name}" for name, address in names.items()),
            "resolv.conf": "",
            "systemd/system.conf": f'[Manager]\nDefaultEnvironment="{_JAVA_OPTIONS}" SLUICEMQ_LOG_LEVEL=info',
        }
        for name, text in files.items():
            (self.folder / "changes/etc" / name).write_text(f"{text}\n")

    def _new_groups(self):
        """Each systemd needs its own control group. It lies below this process's, whose limits still apply."""
        mounts = {"": ("", "unified"), "name=systemd": ("systemd",)}
        for line in Path("/proc/self/cgroup").read_text().splitlines():
            _, controllers, own = line.split(":", 2)
            for mount in mounts.get(controllers, ()):
                parent = Path("/sys/fs/cgroup", mount, own.lstrip("/"))
                if (parent / "cgroup.procs").exists():
                    yield parent / f"sluicemq-{self.name}"

    def _remove_groups(self):
        """Fails while they have a process."""
        with suppress(FileNotFoundError):
            for group in filter(Path.exists, map(Path, (self.folder / "groups").read_text().splitlines())):
                run("find", group, "-depth", "-type", "d", "-delete")
        return True

    def _nspawn(self):
        with suppress(FileNotFoundError, ValueError, psutil.Error):
            process = psutil.Process(int((self.folder / "pid").read_text()))
            if f"--machine=sluicemq-{self.name}" in process.cmdline():  # The id may have been reused.
                return process
        return None

    def _init(self):
        with suppress(psutil.Error):
            if nspawn := self._nspawn():
                return next((child for child in nspawn.children() if child.name() == "systemd"), None)
        return None
