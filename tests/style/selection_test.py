#!/usr/bin/python3
"""Tests the selection of files for the linters on a temporary git repository."""

import os
import pathlib
import shutil
import sys
import tempfile
import unittest

import selection
from selection import LIBRARY_INPUTS, TIDY_INPUTS, git, new_files

SOURCES = ["common/other.cc", "modules/m/user.cc"]


def write(name, text="// changed\n"):
    path = selection.ROOT / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def header(folder, text):
    guard = f"PARLEY_{folder.upper()}_A_H_"
    return f'#ifndef {guard}\n#define {guard}\n#include "{folder}/b.h"\n{text}\n#endif  // {guard}'


def commit():
    git("add", "-A")
    git("-c", "user.name=Test", "-c", "user.email=test@example.org", "commit", "-qm", "Change")
    return git("rev-parse", "HEAD").strip()


class SelectionTest(unittest.TestCase):
    def setUp(self):
        selection.ROOT = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        git("init", "-q")
        write("proto/v1/inner.proto", "message Inner {}\n")
        write("proto/v1/outer.proto", 'import "v1/inner.proto";\n')
        write("common/b.h", '#include "v1/outer.grpc.pb.h"\n#include "table.inc"\n')
        write("common/a.h", header("common", "int A();"))
        write("common/other.cc", "int other;\n")
        write("modules/m/user.cc", '#include "common/a.h"\n')
        self.base = commit()

    def affected(self, inputs=TIDY_INPUTS, files=SOURCES):
        os.environ["PARLEY_LINT_BASE"] = self.base
        return selection.affected(files, inputs)

    def test_change_in_an_earlier_commit(self):
        for name, inputs, expected in [
                ("common/other.cc", TIDY_INPUTS, SOURCES[:1]),
                ("common/b.h", TIDY_INPUTS, SOURCES[1:]),
                ("common/table.inc.in", TIDY_INPUTS, SOURCES[1:]),
                ("proto/v1/inner.proto", TIDY_INPUTS, SOURCES[1:]),
                (".clang-tidy", TIDY_INPUTS, SOURCES),
                ("packaging/conda/build.lock", TIDY_INPUTS, []),
                ("packaging/conda/build.lock", LIBRARY_INPUTS, SOURCES),
                ("modules/m/CMakeLists.txt", LIBRARY_INPUTS, SOURCES),
                ("modules/m/tests/CMakeLists.txt", LIBRARY_INPUTS, [])]:
            with self.subTest(name):
                git("reset", "-q", "--hard", self.base)
                for changed in name, "README.md":
                    write(changed)
                    commit()
                self.assertEqual(self.affected(inputs), expected)

    def test_layout_ignores_includers_but_not_its_settings(self):
        os.environ["PARLEY_LINT_BASE"] = self.base
        for name, expected in (("common/b.h", []), ("common/other.cc", SOURCES[:1]),
                               (".clang-format", SOURCES)):
            write(name)
            self.assertEqual(
                selection.affected(SOURCES, selection.LAYOUT_INPUTS, includers=False), expected)

    def test_untracked_and_deleted_files(self):
        write("new.cc")
        (selection.ROOT / "common/b.h").unlink()
        self.assertEqual(self.affected(files=[*SOURCES, "new.cc"]), [SOURCES[1], "new.cc"])

    def test_unknown_base_selects_everything(self):
        write("README.md")
        abandoned = commit()
        git("reset", "-q", "--hard", self.base)
        for self.base in "", "1" * 40, abandoned:
            self.assertEqual(self.affected(), SOURCES)

    def test_moved_older_files_are_not_new(self):
        write("common/other.cc", "int rewritten;\n")
        write("common/new.cc")
        commit()
        git("mv", "common/a.h", "common/new.cc", "common/other.cc", "modules")
        write("modules/a.h", header("modules", "int A();"))
        write("server/a.h", header("server", "int Unrelated();"))
        expected = ["modules/new.cc", "server/a.h"]
        self.assertEqual(new_files(self.base), expected)
        commit()
        git("mv", "modules/a.h", "modules/m/renamed.h")
        commit()
        self.assertEqual(new_files(self.base), expected)


if __name__ == "__main__":
    if shutil.which("git") is None:
        print("skipped: this needs git")
        sys.exit(77)
    # In a git hook, these variables would point to the real repository.
    for variable in [name for name in os.environ if name.startswith("GIT_")]:
        del os.environ[variable]
    os.environ["GIT_CONFIG_GLOBAL"] = os.devnull
    unittest.main(buffer=True)
