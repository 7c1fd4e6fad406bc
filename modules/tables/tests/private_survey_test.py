#!/usr/bin/python3
"""Surveys of the sites' own files with privacy.secure_sum and privacy.dp.

usage: private_survey_test.py BIN_DIR
"""

import contextlib
import pathlib
import random
import re
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from folders import TestFolder  # noqa: E402
from ports import reserve_port  # noqa: E402
from processes import Server, rounds_of  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
SITES = ("north", "south", "east")
RUN = """model { logistic {} } data { prepare { auto {} } held_out: 0.2 }
local { sgd { batch_size: 128 epochs: 1 } step_size { initial: 1 } }
cohort { min: 3 } stop { rounds: 3 }
"""


class PrivateSurveyTest(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(TestFolder()))
        for site in SITES:
            rng = random.Random(site)
            lines = ["age,dose,ward,y"]
            for _ in range(2000):
                age, dose = rng.gauss(0, 1), rng.gauss(0, 1)
                lines.append(f"{55 + 10 * age:.1f},{0.02 * dose:.4f},"
                             f"{rng.choice(['icu', 'ward-' + site])},{int(age + dose > 0)}")
            (self.folder / f"{site}.csv").write_text("\n".join(lines) + "\n")

    def train(self, name, privacy, text=RUN, target="y", limits=None, code=0):
        """Returns the completed run file and the coordinator's log."""
        run, log = self.folder / f"{name}.textproto", self.folder / f"{name}.log"
        run.write_text(text + privacy)
        for site in SITES:
            (self.folder / f"{site}.site").write_text(limits or "")
        with contextlib.ExitStack() as stack:
            server = stack.enter_context(Server(BIN, run, self.folder / name, "--log", log))
            for site in SITES:
                client = subprocess.Popen(
                    [BIN / "parley-client", "--name", site, "--server", server.address,
                     "--data", f"csv:{site}.csv,target={target}", "--state", f"{name}-{site}",
                     *(["--site-file", f"{site}.site"] if limits else []),
                     "--log", f"{name}-{site}.log"], cwd=self.folder)
                stack.callback(client.wait)
                stack.callback(client.kill)
            self.assertEqual(server.wait(), code, log.read_text())
        return (self.folder / name / "run.textproto").read_text(), log.read_text()

    def test_secure_sums_prepare_columns_as_a_plain_survey_does(self):
        plain, secure = (re.search(r"(?ms)^data {.*?^}", self.train(name, privacy)[0])[0]
                         for name, privacy in (("plain", ""),
                                               ("secure", "privacy { secure_sum {} }")))
        self.assertIn("ward-east", secure)
        self.assertEqual(secure, plain)

    def test_noised_counts_suffice_to_train(self):
        for name, more in (("alone", ""), ("shared", "secure_sum {}")):
            run, log = self.train(name, f"privacy {{ dp {{ epsilon: 3 }} {more} }}")
            self.assertIn("column ward is dropped", log)
            self.assertNotIn("icu", run + log)
            self.assertAlmostEqual(int(re.search(r"\brows: (\d+)", run)[1]), 1600, delta=100)
            self.assertGreater(rounds_of(self.folder / name)[-1]["held_out"]["accuracy"], 0.7)

    def test_a_site_checks_its_table_without_showing_it(self):
        with open(self.folder / "east.csv", "a") as file:
            file.write("-99,0.01,icu,1\n" * 20)
        (self.folder / "data.site").write_text('dataset { name: "d" data: "csv:east.csv" '
                                               'limits { max_epsilon: 3 } }')
        (self.folder / "own.site").write_text("max_epsilon: 3")
        for flags in ("--site-file data.site", "--site-file own.site --data csv:east.csv"):
            done = subprocess.run(
                [BIN / "parley-client", "--name", "east", "--state", "state", "--server",
                 f"127.0.0.1:{reserve_port()}", *flags.split()],
                cwd=self.folder, capture_output=True, text=True, timeout=120)
            self.assertNotEqual(done.returncode, 0)
            self.assertIn("replace=age:-99=NA", done.stderr)
        # A site without a budget starts, but declines all private runs.
        _, log = self.train("run", "privacy { dp { epsilon: 3 } }", code=1)
        self.assertIn("needs a correction", log)
        self.assertNotIn("column age", log)
        self.assertIn("replace=age:-99=NA", (self.folder / "run-east.log").read_text())

    def test_one_run_with_its_survey_may_use_a_whole_budget(self):
        self.train("all", "privacy { dp { epsilon: 3 } }", limits="max_epsilon: 3")
        receipt = subprocess.run([BIN / "parley", "privacy", "ledger", "--site-file", "north.site"],
                                 cwd=self.folder, capture_output=True, text=True, check=True)
        self.assertRegex(receipt.stdout, r"Used +epsilon 3, 100.0 %")
        self.assertIn("3 of 3 planned updates", receipt.stdout)

    def test_a_regression_reaches_a_target_of_any_scale_within_the_sites_budgets(self):
        # The age has the mean 55 and the deviation 10, and y and dose explain two thirds of it.
        text = RUN.replace("logistic", "linear_regression").replace("128", "32")
        run, log = self.train("age", "privacy { dp { epsilon: 3 } }", text, "age",
                              "max_epsilon: 4")
        self.assertIn("renyi_orders", run)
        self.assertNotIn("does not show", log)
        printed = subprocess.run([BIN / "parley", *"evaluate age north.csv --target age".split()],
                                 cwd=self.folder, capture_output=True, text=True, check=True)
        self.assertLess(float(re.search(r"rmse +(\S+)", printed.stdout)[1]), 8.5)


if __name__ == "__main__":
    unittest.main()
