"""Stands in for a container engine, with util-linux alone.

A container has its own mounts, processes, host name and network, the image's user, and no capabilities.
It has no seccomp profile and no resource limits.
"""

import os
import shlex
import signal
import subprocess
import tempfile
from dataclasses import dataclass, field
from pathlib import Path

import psutil
import pytest

from tests.containers.images import Image
from tests.hosts.commands import run, wait_for


@dataclass(frozen=True)
class Mount:
    """A bind mount, or without a source a tmpfs."""

    target: str
    source: Path | None = None
    options: str = "rw"


@dataclass(frozen=True)
class Specification:
    """What to run."""

    name: str
    image: Image
    command: list[str]
    """With the entry point."""
    environment: dict[str, str] = field(default_factory=dict)
    mounts: list[Mount] = field(default_factory=list)
    read_only: bool = False


class Process:
    """A server with a log file. Leaving its block kills it."""

    def __init__(self, log_file, *command, **options):
        self._log_file = log_file
        with log_file.open("w") as log:
            self._process = subprocess.Popen(
                ["setpriv", "--pdeathsig=KILL", *command],  # noqa: S607
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                **options,
            )

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill()

    @property
    def log(self):
        return self._log_file.read_text(errors="replace")

    def kill(self):
        self._process.kill()
        self._process.wait()

    def wait(self, seconds=120):
        """The exit status."""
        return self._process.wait(seconds)

    def wait_for(self, what, condition, seconds=180):
        """Wait for something that this process brings about. Fails at once if it exits."""

        def checked():
            if (status := self._process.poll()) is not None:
                pytest.fail(f"Exit status {status} before {what}. {self._log_file}:\n{self.log[-4000:]}")
            return condition()

        return wait_for(f"{what} (see {self._log_file})", checked, seconds, interval=1)


class Container(Process):
    """A running container."""

    def __init__(self, specification, network, folder):
        self.specification = specification
        namespace, self.address = network.link(specification.name)
        own = Path(tempfile.mkdtemp(prefix=f"{specification.name}-", dir=folder))
        steps = [
            *self._set_up(own, network),
            ["exec", "chroot", own / "root", *self._as_user(specification.command)],
        ]
        script = "\n".join(shlex.join(map(str, step)) for step in steps)
        isolated = "unshare", "--mount", "--uts", "--ipc", "--pid", "--kill-child"
        super().__init__(own / "log", "nsenter", f"--net={namespace}", *isolated, "sh", "-ec", script)

    def execute(self, *command, **options):
        """Like `docker exec`; returns the output."""
        return run("nsenter", f"--target={self._pid}", "--all", "--root", *self._as_user(command), **options)

    def terminate(self):
        os.kill(self._pid, signal.SIGTERM)

    @property
    def _pid(self):
        [first] = psutil.Process(self._process.pid).children()
        return first.pid

    def _set_up(self, own, network):
        root = own / "root"
        yield ["hostname", self.specification.name]
        yield ["mkdir", root, own / "upper", own / "work"]
        layers = f"lowerdir={self.specification.image.root},upperdir={own}/upper,workdir={own}/work"
        yield ["mount", "-t", "overlay", "-o", layers, "overlay", root]
        yield ["mount", "-t", "proc", "proc", root / "proc"]
        standard = [Mount("/etc/hosts", network.hosts_file, "ro"), Mount("/dev/shm")]  # noqa: S108
        standard += [Mount("/etc/resolv.conf", Path(os.devnull))]
        standard += [
            Mount(f"/dev/{name}", Path("/dev", name)) for name in ("null", "zero", "random", "urandom")
        ]
        for mount in (*standard, *self.specification.mounts):
            # /var/run is an absolute link, which would lead out of the root here.
            target = f"{root}{mount.target.replace('/var/run/', '/run/')}"
            is_file = mount.source and not mount.source.is_dir()
            yield ["install", "-D", os.devnull, target] if is_file else ["mkdir", "-p", target]
            source = ("--bind", mount.source) if mount.source else ("-t", "tmpfs", "tmpfs")
            yield ["mount", "-o", mount.options, *source, target]
        if self.specification.read_only:
            yield ["mount", "-o", "remount,bind,ro", root]

    def _as_user(self, command):
        config = self.specification.image.config
        accounts = (
            line.split(":")
            for line in (self.specification.image.root / "etc/passwd").read_text().splitlines()
        )
        _, _, user, group, _, home, _ = next(account for account in accounts if account[2] == config["User"])
        variables = [f"HOME={home}", *config["Env"], *map("=".join, self.specification.environment.items())]
        words = ["setpriv", f"--reuid={user}", f"--regid={group}", "--clear-groups", "--no-new-privs"]
        words += ["--bounding-set=-all", "--inh-caps=-all", "--pdeathsig=keep"]
        return [*words, "env", "-i", f"--chdir={config['WorkingDir'] or '/'}", *variables, *command]
