"""Builds and caches Debian root file systems. Callers must not change them."""

import hashlib
import shutil

from filelock import FileLock

from admin.stack.wheel import SOURCE
from sluicemq.configuration.cache_folder import home
from tests.hosts.commands import run

CACHE = home() / "hosts"
PYTHON = f"python={(SOURCE / '.python-version').read_text().strip()}"
CONDA_CREATE = ("create", "--yes", "--quiet", "--override-channels", "--channel=conda-forge")
"""For micromamba. Debian has no Python that is new enough."""

_BASE = "systemd,dbus,libnss-systemd,python3,python3-venv,procps,iproute2,ca-certificates"
_INSTALL = """
root=$1; shift
mount -t proc proc "$root/proc"
mount --rbind /dev "$root/dev"
# Installing a server must not start it on this machine.
printf '#!/bin/sh\\nexit 101\\n' | install /dev/stdin "$root/usr/sbin/policy-rc.d"
export DEBIAN_FRONTEND=noninteractive LC_ALL=C.UTF-8
chroot "$root" apt-get -q update
chroot "$root" apt-get -qy -o Dpkg::Options::=--force-unsafe-io install --no-install-recommends "$@"
chroot "$root" apt-get clean
rm -rf "$root"/etc/systemd/system/multi-user.target.wants "$root"/etc/systemd/system/timers.target.wants
"""


def debian_root(*packages, suite="bookworm"):
    """The folder of a Debian with systemd and these packages, whose services are disabled."""
    name = hashlib.sha256(" ".join(sorted(packages)).encode()).hexdigest()[:12] if packages else "base"
    root = CACHE / f"{suite}-{name}"
    with FileLock(root.with_suffix(".lock")):
        if not root.exists():
            partial = root.with_suffix(".partial")
            shutil.rmtree(partial, ignore_errors=True)
            if packages:
                run("cp", "-a", debian_root(suite=suite), partial)
                run("unshare", "--mount", "sh", "-ec", _INSTALL, "-", partial, *packages)
            else:
                options = "--variant=minbase", f"--include={_BASE}"
                run("unshare", "--mount", "debootstrap", *options, suite, partial)
            partial.rename(root)
    return root
