#!/usr/bin/python3
"""Checks that no failure passes through ./check unseen, and that each test is in a suite.

usage: run_test.py BUILD_FOLDER
"""

import dataclasses
import pathlib
import re
import sys
import tempfile
import time
import unittest
from unittest import mock

import run
import table
from clang_sources import ROOT, sources_of  # Importing run has put its folder on the path.

BUILD = sys.argv.pop(1)
TESTS = run.list_tests(pathlib.Path(BUILD))


class OutcomeTest(unittest.TestCase):
    def run_scripts(self, *scripts, **options):
        """Runs each shell script as a test of the real ctest."""
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "CTestTestfile.cmake").write_text("".join(
            f"add_test(t{i} sh -c [=[{script}]=])\n"
            f"set_tests_properties(t{i} PROPERTIES SKIP_RETURN_CODE 77)\n"
            for i, script in enumerate(scripts)))
        settings = run.Options(**options)
        run.run_ctest(folder, run.list_tests(folder, settings.filters), settings)

    def test_a_filter_runs_the_tests_that_it_matches(self):
        _, options = run.parse(["-E", "t[01]", "--strict"])
        with self.assertRaisesRegex(run.Failed, r"^t2 \(Skipped\)$"):
            self.run_scripts("false", "false", "exit 77", "true", **dataclasses.asdict(options))

    def test_a_skip_fails_only_a_strict_run(self):
        for script in "exit 77", "echo '[  SKIPPED ] A.B'", "echo 'OK (skipped=1)'":
            with self.subTest(script):
                self.run_scripts(script)
                with self.assertRaises(run.Failed):
                    self.run_scripts(script, strict=True)

    def test_a_sanitizers_report_fails_a_test_that_passes(self):
        with self.assertRaisesRegex(run.Failed, "a sanitizer has written"):
            self.run_scripts("echo 'SUMMARY: AddressSanitizer' >reports/report.1")

    @mock.patch.object(run, "MIN_SECONDS_TO_START", 0)
    def test_the_deadline_hides_no_failure(self):
        with self.assertRaises(run.OutOfTime):
            self.run_scripts("true", "exec sleep 600", deadline=int(time.time()) + 6)
        with self.assertRaisesRegex(run.Failed, r"^t0 \(Subprocess aborted[^,]*$"):
            self.run_scripts("kill -ABRT $$", "exec sleep 600", deadline=int(time.time()) + 6)


class TableTest(unittest.TestCase):
    def selected(self, *paths):
        return [suite.name for suite in table.selected_by(list(paths), TESTS)]

    def test_every_pattern_matches_a_test(self):
        """Otherwise a renamed test would silently leave its suite."""
        for suite in table.SUITES.values():
            if suite.preset != "release":
                continue
            tests = table.tests_of(suite, TESTS, "release")
            for pattern in suite.tests.split():
                part = dataclasses.replace(suite, tests=pattern)
                self.assertTrue(any(table.has(part, test) for test in tests), pattern)

    def test_cmake_lists_every_test_file(self):
        listed = {source.path for source in sources_of(BUILD)}
        listed |= {ROOT / name for test in TESTS for name in test.files}
        for path in [*ROOT.glob("tests/**/*_test.*"), *ROOT.glob("modules/*/tests/**/*_test.*")]:
            lists = path.with_name("CMakeLists.txt")
            if path.suffix in (".cc", ".py") and path not in listed and lists.exists():
                # ctest does not show the command of a test whose Python is not installed yet.
                words = re.findall(r"\w+", lists.read_text())
                self.assertTrue(path.stem in words, f"Add {path.name} to {lists}.")

    def test_every_pattern_matches_a_path(self):
        for suite in table.SUITES.values():
            for pattern in suite.paths.split():
                self.assertTrue(any(ROOT.glob(pattern)), pattern)

    def test_paths_select_suites(self):
        self.assertEqual(self.selected("CHANGELOG.md"), [])
        self.assertEqual(self.selected("tests/integration/pairwise_test.py", "r/parley/NAMESPACE"),
                         ["gossip", "servers"])
        self.assertEqual(self.selected("common/base/mutex.h", "modules/trees/rules/trees.cc"),
                         ["statistics", "federated", "gossip", "hospital", "python",
                          "threads", "analyzer", "sanitizers"])


if __name__ == "__main__":
    unittest.main(buffer=True)
