#!/usr/bin/python3
"""Tests the steps of ./check --long in a temporary repository, with stand-ins for CMake."""

import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

CHECK = pathlib.Path(__file__).resolve().parents[2] / "check"
# Like a test, it ignores how the program in $PROGRAM ends.
CTEST = """#!/bin/sh
echo "$2" >>build/ran
$PROGRAM
[ "$2" != "build/$FAILING" ]
"""
FAULTY = """int main(int count, char** words) {
  if (count == 1) return 0;
  if (words[1][0] == 'u') return 2147483646 + count;
  int* freed = new int;
  delete freed;
  return *freed;
}"""


class LongChecksTest(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copy(CHECK, self.folder)
        for name, text in {"bin/ctest": CTEST, "bin/cmake": '#!/bin/sh\nmkdir -p build/asan\n',
                           "packaging/dependencies.sh": "provide_dependencies() { :; }\n",
                           ".gitignore": "build\n"}.items():
            path = self.folder / name
            path.parent.mkdir(exist_ok=True)
            path.write_text(text)
            path.chmod(0o755)
        (self.folder / "build").mkdir()
        self.call("git", "init", "-q")
        self.commit()

    def call(self, *command, **options):
        subprocess.run(command, cwd=self.folder, check=True, **options)

    def commit(self):
        self.call("git", "add", "-A")
        self.call("git", "-c", "user.name=Test", "-c", "user.email=test@example.org", "commit",
                  "-qm", "Change")

    def check(self, words, **variables):
        """Returns the exit code, and the steps whose tests have run."""
        ran = self.folder / "build/ran"
        ran.write_text("")
        variables["PATH"] = f"{self.folder}/bin:{os.environ['PATH']}"
        done = subprocess.run(["sh", "check", "--long", *words.split()], cwd=self.folder,
                              env=variables)
        return done.returncode, ran.read_text().replace("build/", "").split()

    def test_a_commit_repeats_only_the_steps_that_it_has_not_passed(self):
        self.assertEqual(self.check("tsan core", FAILING="tsan"), (1, ["tsan", "core"]))
        self.assertEqual(self.check("tsan core -R some"), (0, ["tsan", "core"]))
        self.assertEqual(self.check("tsan core"), (0, ["tsan"]))
        self.assertEqual(self.check("tsan core"), (0, []))
        (self.folder / "changed").touch()
        for _ in range(2):
            self.assertEqual(self.check("core"), (0, ["core"]))
        self.commit()
        self.assertEqual(self.check("core"), (0, ["core"]))

    def test_a_report_from_any_process_fails_the_step(self):
        self.call("g++", "-w", "-fsanitize=address,undefined", "-fno-sanitize-recover=all",
                  "-o", "build/faulty", "-x", "c++", "-", input=FAULTY, text=True)
        for fault, code in (("address", 1), ("undefined", 1), ("", 0)):
            self.assertEqual(self.check("asan", PROGRAM=f"build/faulty {fault}"), (code, ["asan"]))


if __name__ == "__main__":
    unittest.main()
