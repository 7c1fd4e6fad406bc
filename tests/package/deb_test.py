#!/usr/bin/python3
"""Makes the Debian packages and unpacks them, as dpkg would below /.

usage: deb_test.py BUILD_FOLDER
"""

from __future__ import annotations

import os
import pathlib
import shutil
import subprocess
import sys
import unittest

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TOP / "tests/support"))
from folders import TestFolder  # noqa: E402

BUILD = pathlib.Path(sys.argv.pop(1)).resolve()
FIND = """
cmake_minimum_required(VERSION 3.25)
project(finds LANGUAGES CXX)
find_package(parley REQUIRED)
get_target_property(library parley::client LOCATION)
message(STATUS "client: ${library}")
"""


def output_of(*command: str | pathlib.Path) -> str:
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True,
                          env={**os.environ, "SOURCE_DATE_EPOCH": "1700000000"}).stdout


class DebTest(unittest.TestCase):
    folder: pathlib.Path
    packages: list[pathlib.Path]

    @classmethod
    def make(cls, out: str) -> list[pathlib.Path]:
        made = output_of("sh", TOP / "packaging/deb.sh", BUILD, cls.folder / out)
        return [pathlib.Path(line) for line in made.splitlines()]

    @classmethod
    def setUpClass(cls) -> None:
        temp = TestFolder()
        cls.addClassCleanup(temp.cleanup)
        cls.folder = pathlib.Path(temp.name)
        cls.packages = cls.make("one")
        for package in cls.packages:
            output_of("dpkg-deb", "--extract", package, cls.folder / package.name.split("_")[0])

    def test_one_has_the_programs_and_names_their_libraries(self) -> None:
        root = self.folder / "parley"
        for name in ("parley", "parley-server", "parley-client"):
            self.assertIn(name, output_of(root / "usr/bin" / name, "--version"))
            self.assertTrue((root / f"usr/share/man/man1/{name}.1").is_file())
            self.assertTrue((root / "usr/share/bash-completion/completions" / name).is_file())
        self.assertFalse((root / "usr/include").exists())
        programs = next(p for p in self.packages if p.name.startswith("parley_"))
        self.assertIn("libgrpc++", output_of("dpkg-deb", "--field", programs, "Depends"))
        self.assertNotIn("@", output_of("dpkg-deb", "--field", programs, "Maintainer"))

    def test_one_brings_services_that_may_do_little(self) -> None:
        root = self.folder / "parley"
        control = self.folder / "control"
        programs = next(p for p in self.packages if p.name.startswith("parley_"))
        output_of("dpkg-deb", "--control", programs, control)
        for file in (control / "conffiles").read_text().splitlines():
            self.assertTrue((root / file[1:]).is_file(), file)
        for script in ("postinst", "prerm", "postrm"):
            self.assertTrue(os.access(control / script, os.X_OK))
            output_of("sh", "-n", control / script)
        for unit in ("parley-server.service", "parley-client@.service",
                     "parley-coordinator.service", "parley-site@.service"):
            path = root / "lib/systemd/system" / unit
            self.assertIn("Type=notify\n", path.read_text())
            if shutil.which("systemd-analyze"):
                # Of 100, where systemd says 3.0.
                output_of("systemd-analyze", "security", "--offline=true", "--threshold=30",
                          "--no-pager", path)

    def test_find_package_works_from_the_other(self) -> None:
        root = self.folder / "parley-dev"
        source = self.folder / "finds"
        source.mkdir()
        (source / "CMakeLists.txt").write_text(FIND)
        said = output_of("cmake", "-S", source, "-B", source / "build", "-G", "Ninja",
                         f"-DCMAKE_PREFIX_PATH={root}/usr")
        self.assertIn(f"client: {root}/usr/lib", said)
        self.assertFalse((root / "usr/bin").exists())

    def test_the_same_bytes_each_time(self) -> None:
        for first, again in zip(self.packages, self.make("two")):
            self.assertTrue(first.read_bytes() == again.read_bytes(), f"two {first.name} differ")


if __name__ == "__main__":
    unittest.main()
