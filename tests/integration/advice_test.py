#!/usr/bin/python3
"""Provokes messages, follows the advice in them, and checks the result.

usage: advice_test.py BIN_DIR
"""

from __future__ import annotations

import dataclasses
import json
import math
import os
import pathlib
import re
import shlex
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from folders import TestFolder  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
RUN = """model { linear_regression {} } local { newton {} }
data { train { csv { path: "b.csv" } } formula: "y ~ age" partition { parts: 2 } }"""
OPTIONS = r"csv:FILE,([^\s;]+)"
FIT = "parley fit 'y ~ age + smoker + factor(ward)' a.csv {}"
PREDICT = "parley predict model {} | cut -d, -f6"


@dataclasses.dataclass
class Case:
    """With the advice followed, `command` must print for the faulty file what it does for b.csv."""

    command: str  # {} stands for the file.
    faults: dict[str, str]  # Regular expressions and their replacements, which spoil b.csv.
    fill: dict[str, str] = dataclasses.field(default_factory=dict)  # For the placeholders.


CASES = (
    Case(FIT, {",3,": ",9,"}, {"NEW": "3"}),
    Case(FIT.replace("factor(ward)", 'relevel(factor(WARD), ref = "2")'), {",3,": ",9,"},
         {"NEW": "3"}),
    Case("parley fit 'y ~ w' --derive 'w=factor(sex)' a.csv {}", {",F$": ",f"}),
    Case(FIT, {r"^(\S+?),(\d+),": r"\1,\g<2>00,"}, {"FACTOR": "0.01"}),
    Case(PREDICT, {",3,": ",9,"}, {"OLD": "9", "NEW": "3"}),
)


def rows(first: int) -> str:
    return "y,age,ward,smoker,sex\n" + "".join(
        f"{math.sin(i * i):.4f},{40 + i * 7 % 31},{1 + i % 3},{str(i % 5 < 2).upper()},"
        f"{'FM'[i % 2]}\n" for i in range(first, first + 120))


class AdviceTest(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = pathlib.Path(self.enterContext(TestFolder()))
        for name, text in (("a.csv", rows(0)), ("b.csv", rows(120)), ("run.textproto", RUN)):
            (self.folder / name).write_text(text)

    def shell(self, command: str, ok: bool | None = True) -> subprocess.CompletedProcess[str]:
        done = subprocess.run(
            ["bash", "-o", "pipefail", "-c", command], cwd=self.folder, capture_output=True,
            text=True, timeout=300, check=False, stdin=subprocess.DEVNULL,
            env=os.environ | {"PATH": f"{BIN}:{os.environ['PATH']}", "PARLEY_HOME": "none"})
        self.assertIn(ok, (None, done.returncode == 0), f"{command}\n{done.stdout}{done.stderr}")
        return done

    def spoil(self, faults: dict[str, str]) -> str:
        """Returns the name of a changed copy of b.csv, for a site with the same name."""
        text = rows(120)
        for old, new in faults.items():
            text = re.sub(old, new, text, flags=re.M)
        (self.folder / "other").mkdir(exist_ok=True)
        (self.folder / "other/b.csv").write_text(text)
        return "other/b.csv"

    def advice(self, pattern: str, command: str) -> str:
        done = self.shell(command, ok=None)
        found = re.search(pattern, done.stderr + done.stdout)
        assert found, f"{command} gives no advice:\n{done.stdout}{done.stderr}"
        return found[1]

    def test_advised_options_correct_the_data(self) -> None:
        self.shell(FIT.format("b.csv --dir model"))
        for case in CASES:
            with self.subTest(case):
                file = self.spoil(case.faults)
                options = self.advice(OPTIONS, case.command.format(file))
                for placeholder, value in case.fill.items():
                    options = options.replace(placeholder, value)
                done = self.shell(case.command.format(shlex.quote(f"csv:{file},{options}")))
                self.assertNotRegex(done.stderr + done.stdout, "(?i)warning|csv:FILE")
                self.assertEqual(done.stdout, self.shell(case.command.format("b.csv")).stdout)

    def test_no_option_is_advised_where_none_can_help(self) -> None:
        file = self.spoil({r"^(\S+?),(\d+),": r"\1,\g<2>00,"})
        self.assertEqual(self.advice(r"values of (\w+)", f"parley fit 'y ~ I(age^2)' a.csv {file}"),
                         "age")
        file = self.spoil({r"^(\S+?),4[0-3],": r"\1,-999,"})
        self.assertEqual(self.advice(r"-999.* is; (.*);", "parley simulate run.textproto --set "
                                     f"data.train.csv.path={file}"), "correct the file")

    def test_spellings_that_the_model_merges_change_nothing(self) -> None:
        self.shell(FIT.format("b.csv --dir model"))
        for faults in ({"TRUE": "True", "FALSE": "False"}, {r",([123]),": r",\1.0,"},
                       {r",([123]),": r",\1.000000000000000000e+00,", "TRUE": "1", "FALSE": "0"}):
            for command in (FIT, PREDICT):
                with self.subTest(command, faults=faults):
                    done = self.shell(command.format(self.spoil(faults)))
                    self.assertEqual(done.stderr, "")
                    self.assertEqual(done.stdout.lower(),
                                     self.shell(command.format("b.csv")).stdout.lower())

    def test_advised_conversions_give_a_file_that_is_read(self) -> None:
        import numpy
        import pandas  # type: ignore[import]

        table = pandas.read_csv(self.folder / "b.csv", usecols=[0, 1], header=0, names=["x0", "x1"])
        numpy.save(self.folder / "b.npy", table.to_numpy())
        line = self.advice(r"pandas\W+(.*False\))", "parley fit 'x0 ~ x1' b.npy")
        eval(f"pandas.{line}", {"numpy": numpy, "pandas": pandas,
                                "FILE": self.folder / "b.npy", "NAME": self.folder / "c.csv"})
        printed = self.shell("parley fit 'x0 ~ x1' c.csv --json").stdout
        self.assertAlmostEqual(json.loads(printed)["terms"][-1]["coefficient"],
                               numpy.polyfit(table.x1, table.x0, 1)[0])

    def test_a_pipe_is_read_like_a_file_or_refused_as_a_pipe(self) -> None:
        self.shell(FIT.format("b.csv --dir model"))
        train = "run.textproto --set data.train.csv.path={}"
        for command in (FIT + " --csv", "parley fit 'y ~ age' --csv csv:{},ignore=sex",
                        "parley describe {} --column age --csv | cut -d, -f1-3 | tail -n 2",
                        "parley describe a.csv {} --dir $(mktemp -d -p .) | grep -o '^age.*'",
                        "parley data {} | grep '^# age'", PREDICT, "parley evaluate model {}",
                        f"parley simulate {train} --dir $(mktemp -d -p .) | grep -o 'loss.*'"):
            with self.subTest(command):
                self.assertEqual(self.shell(command.format("<(cat b.csv)")).stdout,
                                 self.shell(command.format("b.csv")).stdout)
        for command in ("cat b.csv | {}", "{} < b.csv"):
            self.assertIn("240 used", self.shell(command.format(FIT.format("/dev/stdin"))).stdout)
        for command in (f"parley run {train}", "parley data {} --target y"):
            with self.subTest(command):
                self.assertIn("is a pipe", self.shell(command.format("<(cat b.csv)"), False).stderr)


if __name__ == "__main__":
    unittest.main()
