"""A clean virtual environment, used from a folder that holds a user's own modules."""

import os
import subprocess
import sys
from contextlib import contextmanager
from importlib.metadata import distribution

from admin.stack.spark_submit import submit_environment
from admin.stack.wheel import build_wheel, packages
from tests.packaging.dependencies import dependencies


class Installation:
    """It sees nothing of the clone, and only the dependencies that the package declares."""

    def __init__(self, root, python=sys.executable):
        self.bin = root / "venv" / "bin"
        self.folder = root / "my project"
        self.environment = {
            name: value
            for name, value in os.environ.items()
            if not name.startswith(("PYTHON", "PYSPARK", "SPARK", "VIRTUAL_ENV"))
        }
        subprocess.run([python, "-Im", "venv", "--without-pip", self.bin.parent], check=True)
        self.folder.mkdir()
        for name in (*packages(), "pyspark", "pandas"):
            (self.folder / f"{name}.py").write_text("open(__file__ + '.imported', 'w').close()\n")

    def imported_decoys(self):
        """The user's modules that some process has imported."""
        return [path.stem for path in self.folder.glob("*.imported")]

    def install(self, *requirements):
        pip = [sys.executable, "-m", "pip", "--python", self.bin / "python"]
        # Compiling every module takes far longer than compiling those that get imported.
        command = [*pip, "install", "--quiet", "--no-compile", *requirements]
        subprocess.run(command, env=self.environment, cwd=self.bin, check=True)

    def install_wheel(self, extra):
        """Install this clone's wheel. Its dependencies are linked, because unpacking Spark takes half a minute."""
        [site_packages] = self.bin.parent.glob("lib/*/site-packages")
        linked = {
            found.locate_file(top)
            for found in map(distribution, dependencies({extra}))
            for top in {file.parts[0] for file in found.files} - {"..", "__pycache__"}
        }
        for source in linked:
            (site_packages / source.name).symlink_to(source)
        # With no source of packages, pip checks the linked ones but cannot replace them.
        self.install("--isolated", "--no-index", f"{build_wheel(self.folder.parent / 'dist')}[{extra}]")
        # The jars are the same files, so their class archive fits.
        self.environment["SPARK_SUBMIT_OPTS"] = submit_environment()["SPARK_SUBMIT_OPTS"]

    def run(self, program, *arguments):
        return subprocess.run(
            [self.bin / program, *arguments],
            env=self.environment,
            cwd=self.folder,
            capture_output=True,
            text=True,
        )

    @contextmanager
    def running(self, *arguments, **variables):
        """Run `sluicemq` until the block ends."""
        with subprocess.Popen(
            [self.bin / "sluicemq", *arguments],
            env=self.environment | variables,
            cwd=self.folder,
            stdout=subprocess.PIPE,
            text=True,
        ) as process:
            try:
                yield process
            finally:
                process.terminate()
