#!/usr/bin/python3
"""Tests the selection of files for the linters and suites on a temporary git repository."""

import os
import pathlib
import shutil
import sys
import tempfile
import unittest

import selection
from selection import changed_paths, git, new_files


def write(name, text="// changed\n"):
    path = selection.ROOT / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def header(folder, text):
    guard = f"PARLEY_{folder.upper()}_A_H_"
    return f'#ifndef {guard}\n#define {guard}\n#include "{folder}/b.h"\n{text}\n#endif  // {guard}'


def commit(date="2029-01-01T00:00"):
    os.environ["GIT_COMMITTER_DATE"] = f"{date}:00Z"
    git("add", "-A")
    git("commit", "-qm", "Change")
    return git("rev-parse", "HEAD").strip()


class SelectionTest(unittest.TestCase):
    def setUp(self):
        selection.ROOT = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        git("init", "-q")
        git("config", "user.name", "Test")
        git("config", "user.email", "test@example.org")
        write("common/b.h", "int B();\n")
        write("common/a.h", header("common", "int A();"))
        write("common/other.cc", "int other;\n")
        write("modules/m/user.cc", '#include "common/a.h"\n')
        self.base = commit()

    def test_changes_of_the_last_day_come_latest_first(self):
        for name, date in ("old", "2030-01-01T11:00"), ("b", "2030-01-01T13:00"):
            write(name)
            commit(date)
        git("mv", "common/b.h", "moved")
        commit("2030-01-02T12:00")
        write("untracked")
        self.assertEqual(changed_paths(), ["untracked", "common/b.h", "moved", "b"])
        self.assertEqual(changed_paths("HEAD"), ["untracked"])
        self.assertEqual(changed_paths(self.base)[-1], "old")

    def test_a_merge_brings_its_older_commits(self):
        git("checkout", "-qb", "side")
        write("from the side")
        commit("2030-01-01T00:00")
        git("checkout", "-q", "-")
        git("merge", "-q", "--no-ff", "--no-commit", "side")
        commit("2030-02-01T00:00")
        self.assertEqual(changed_paths(), ["from the side"])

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
