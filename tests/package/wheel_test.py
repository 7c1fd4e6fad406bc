#!/usr/bin/python3
"""Makes the wheel, installs it without a network, and trains with it.

usage: wheel_test.py BUILD_FOLDER
"""

from __future__ import annotations

import os
import pathlib
import re
import subprocess
import sys
import unittest
import zipfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TOP / "tests/support"))
from folders import TestFolder  # noqa: E402

BUILD = pathlib.Path(sys.argv.pop(1)).resolve()
MOST_BYTES = 17 << 20

TRAIN = """
import numpy, parley
def train(parameters, task):
    return parley.Update({"w": parameters["w"] + 1}, examples=1)
run = parley.run(train, start={"w": numpy.zeros(2)}, clients=2, rounds=3)
print(run.state, *run.parameters["w"])
"""


class WheelTest(unittest.TestCase):
    folder: pathlib.Path
    wheel: pathlib.Path

    @classmethod
    def call(cls, *command: str | pathlib.Path, **variables: str) -> str:
        """With the system's programs on the PATH and nothing of this build."""
        done = subprocess.run(command, capture_output=True, text=True, check=False, cwd=cls.folder,
                              env={"PATH": "/usr/bin:/bin", "HOME": str(cls.folder), **variables})
        if done.returncode != 0:
            raise AssertionError(f"{command}: {done.returncode}\n{done.stdout}{done.stderr}")
        return done.stdout

    @classmethod
    def make(cls, out: str) -> pathlib.Path:
        return pathlib.Path(cls.call("sh", TOP / "packaging/wheel.sh", BUILD, cls.folder / out,
                                     SOURCE_DATE_EPOCH="1700000000").strip())

    @classmethod
    def setUpClass(cls) -> None:
        temp = TestFolder()
        cls.addClassCleanup(temp.cleanup)
        cls.folder = pathlib.Path(temp.name)
        cls.wheel = cls.make("one")
        # What the package needs of others is the system's.
        cls.call(sys.executable, "-m", "venv", "--without-pip", "--system-site-packages",
                 "venv")
        cls.call(sys.executable, "-m", "pip", "--python", "venv/bin/python", "install",
                 "--quiet", "--root-user-action=ignore", "--no-index", "--no-deps", cls.wheel)

    def test_the_demo_trains_and_leaves_a_report(self) -> None:
        said = self.call("venv/bin/parley", "demo")
        accuracy = re.search(r"result .*accuracy ([0-9.]+) %", said)
        assert accuracy is not None, said
        self.assertGreater(float(accuracy[1]), 85)
        self.assertIn("</html>", (self.folder / "runs/digits-1/report.html").read_text())

    def test_python_finds_the_programs(self) -> None:
        self.assertIn("FINISHED 3.0 3.0", self.call("venv/bin/python", "-c", TRAIN))

    def test_all_three_programs_are_there_with_man_pages(self) -> None:
        version = self.wheel.name.split("-")[1]
        for name in ("parley", "parley-server", "parley-client"):
            self.assertTrue(self.call(f"venv/bin/{name}", "--version").startswith(
                f"{name} {version}"))
            self.assertTrue((self.folder / f"venv/share/man/man1/{name}.1").is_file())

    def test_it_brings_the_libraries_that_a_bare_system_lacks(self) -> None:
        package = next((self.folder / "venv").glob("lib/python3*/site-packages/parley"))
        used = re.findall(r"(\S+) => (\S+)", self.call("ldd", package / "bin/parley"))
        self.assertIn("libgrpc", " ".join(name for name, _ in used))
        for name, path in used:
            if not re.match(r"lib(c|m|gcc_s|stdc\+\+)\.so", name):
                self.assertTrue(pathlib.Path(os.path.normpath(path)).is_relative_to(package),
                                f"{name} is {path}")

    def test_the_same_bytes_each_time_and_few_of_them(self) -> None:
        first, again = self.wheel.read_bytes(), self.make("two").read_bytes()
        self.assertLess(len(first), MOST_BYTES)
        with zipfile.ZipFile(self.wheel) as made:
            self.assertIn("parley/licenses/bundled.json", made.namelist())
        self.assertTrue(first == again, "two wheels of one build differ")


if __name__ == "__main__":
    unittest.main()
