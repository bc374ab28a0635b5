"""A disk that can lose power: ext4 in an image file of the test's own, which is shut down without a flush."""

# ruff: noqa: S607

import fcntl
import os
import shutil
import struct
import subprocess
import time
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest

needs_loop_device = pytest.mark.skipif(
    os.geteuid() != 0 or not Path("/dev/loop-control").exists() or not shutil.which("mkfs.ext4"),
    reason="mounting an image needs root, loop devices and mkfs.ext4",
)

_SHUTDOWN = 0x8004587D  # EXT4_IOC_SHUTDOWN
_WITHOUT_FLUSH = struct.pack("I", 2)  # EXT4_GOING_FLAGS_NOLOGFLUSH
_IMAGE_BYTES = 2 << 30  # sparse


@dataclass(frozen=True)
class Disk:
    image: Path
    folder: Path

    def mount(self):
        subprocess.run(["mount", "-o", "loop", self.image, self.folder], check=True)

    def unmount(self):
        """The threads of a killed process may keep their files open for a moment."""
        deadline = time.monotonic() + 30
        while (done := subprocess.run(["umount", self.folder], capture_output=True)).returncode:
            assert time.monotonic() < deadline, done.stderr
            time.sleep(0.1)

    def cut_power(self):
        """Drop all that was not synced, and mount the rest. Kill the processes that use it first."""
        descriptor = os.open(self.folder, os.O_RDONLY)
        try:
            # Never the file system around it, whatever has happened to the mount.
            if os.fstat(descriptor).st_dev == self.folder.parent.stat().st_dev:
                raise RuntimeError(f"{self.folder} is not mounted")
            fcntl.ioctl(descriptor, _SHUTDOWN, _WITHOUT_FLUSH)
        finally:
            os.close(descriptor)
        self.unmount()
        self.mount()


@contextmanager
def mounted_disk(place):
    disk = Disk(place / "disk.img", place / "disk")
    disk.folder.mkdir()
    with disk.image.open("xb") as image:
        image.truncate(_IMAGE_BYTES)
    subprocess.run(["mkfs.ext4", "-q", "-b", "4096", "-E", "lazy_journal_init=1", disk.image], check=True)
    disk.mount()
    try:
        yield disk
    finally:
        if disk.folder.is_mount():
            disk.unmount()
        disk.image.unlink()
