#!/usr/bin/python3
"""Installs from a source distribution of the whole, where nothing is built yet."""

from __future__ import annotations

import os
import pathlib
import subprocess
import sys
import tarfile
import unittest
import unittest.mock
import zipfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path[:0] = [str(TOP / "tests/support"), str(TOP / "packaging")]
import backend  # noqa: E402
from folders import TestFolder  # noqa: E402


class SourceTest(unittest.TestCase):
    source: pathlib.Path

    @classmethod
    def setUpClass(cls) -> None:
        folder = cls.enterClassContext(TestFolder())
        cls.source = pathlib.Path(folder, backend.build_sdist(folder))

    def setUp(self) -> None:
        self.folder = pathlib.Path(self.enterContext(TestFolder()))

    def make_wheel(self, **variables: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [sys.executable, "-m", "pip", "wheel", "--no-build-isolation", "--no-index",
             "--no-deps", "--wheel-dir", self.folder / "made", self.source],
            capture_output=True, text=True, check=False, env={**os.environ, **variables})

    def test_without_compilers_it_names_the_command_that_installs_them(self) -> None:
        query = self.folder / "bin/dpkg-query"
        query.parent.mkdir()
        query.write_text("#!/bin/sh\necho cmake installed\n")
        query.chmod(0o755)
        made = self.make_wheel(PATH=f"{query.parent}:{os.environ['PATH']}",
                               PARLEY_DEPENDENCIES="apt")
        self.assertNotEqual(made.returncode, 0)
        said = made.stdout + made.stderr
        self.assertIn("apt-get install --no-install-recommends build-essential ", said)
        self.assertNotIn(" cmake ", said)
        self.assertIn("PARLEY_CLIENT_ONLY=1", said)

    def test_it_has_only_tracked_files(self) -> None:
        clone = self.folder / "clone"
        (clone / "python").mkdir(parents=True)
        (clone / "python/pyproject.toml").write_text('version = "1.0"')
        for words in (["init", "-q"], ["add", "."]):
            subprocess.run(["git", "-C", clone, *words], check=True)
        # The second archive is made from the first one, which has no .git.
        for top in (clone, self.folder / "parley_fl-1.0"):
            (top / "authority.key").write_text("secret")
            with unittest.mock.patch.object(backend, "TOP", top):
                made = self.folder / backend.build_sdist(str(self.folder))
            with tarfile.open(made) as archive:
                self.assertEqual([name.partition("/")[2] for name in archive.getnames()],
                                 ["PKG-INFO", "SOURCES.txt", "python/pyproject.toml"])
                archive.extractall(self.folder)

    def test_the_python_part_alone_needs_none(self) -> None:
        made = self.make_wheel(PARLEY_CLIENT_ONLY="1")
        self.assertEqual(made.returncode, 0, made.stdout + made.stderr)
        wheel = next((self.folder / "made").glob("parley_fl-*-py3-none-any.whl"))
        with zipfile.ZipFile(wheel) as files:
            self.assertIn("parley/protocol.bin", files.namelist())
            self.assertNotIn("parley/bin/parley", files.namelist())


if __name__ == "__main__":
    unittest.main()
