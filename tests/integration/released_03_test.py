#!/usr/bin/python3
"""Formats that Parley 0.3 introduced still open, and its interrupted runs end with its results.

usage: released_03_test.py BIN_DIR
"""

import contextlib
import csv
import io
import json
import os
import pathlib
import shutil
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from folders import TestFolder  # noqa: E402
from processes import Server, rounds_of  # noqa: E402
from waiting import wait_until  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
RELEASED = pathlib.Path(__file__).resolve().parents[1] / "released" / "0.3.0"
EXPECTED = json.loads((RELEASED / "expected.json").read_text())
SITES = ("north", "south", "west")
PATIENCE = 300  # seconds


@unittest.skipUnless("avx2" in pathlib.Path("/proc/cpuinfo").read_text(), "needs AVX2")
class Released03Test(unittest.TestCase):
    def setUp(self):
        os.environ["PARLEY_ISA"] = "avx2"
        self.folder = pathlib.Path(self.enterContext(TestFolder()), "study")
        shutil.copytree(RELEASED, self.folder)
        for ledger in self.folder.glob("**/*.ledger"):
            ledger.chmod(0o600)  # Git does not store this mode.

    def parley(self, *words):
        done = subprocess.run([BIN / "parley", *words], cwd=self.folder, capture_output=True,
                              text=True, timeout=PATIENCE, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def logs(self):
        return "".join(path.read_text() for path in sorted(self.folder.glob("*.log")))

    @contextlib.contextmanager
    def resumed(self, run, site_file=None):
        """Yields the coordinator and the clients. Only north has the site file."""
        with contextlib.ExitStack() as stack:
            server = stack.enter_context(Server(BIN, None, self.folder / run, "--resume",
                                                "--log", self.folder / "server.log"))
            clients = {}
            for site in SITES:
                limits = ("--site-file", site_file) if site_file and site == "north" else ()
                clients[site] = subprocess.Popen(
                    [BIN / "parley-client", "--server", server.address, "--name", site, "--data",
                     f"csv:{site}.csv,target=sick", "--state", f"state/{run}/{site}", "--log",
                     f"{site}.log", *limits], cwd=self.folder)
                stack.callback(clients[site].wait)
                stack.callback(clients[site].kill)
            yield server, clients

    def finish(self, run, site_file=None):
        """Returns the rounds, of which those up to the checkpoint must have been kept."""
        with self.resumed(run, site_file) as (server, _):
            status = self.folder / run / "status.json"
            wait_until(lambda: status.exists() or "waiting for approval" in self.logs(),
                       "the end of the run", seconds=PATIENCE, logs=self.folder)
            self.assertTrue(status.exists(), self.logs())
            self.assertEqual(server.wait(), 0, self.logs())
        self.assertNotIn("damaged", self.logs())
        saved = int(max((RELEASED / run).glob("checkpoint-????????")).name[-8:])
        rounds = rounds_of(self.folder / run)
        self.assertEqual(rounds[:saved], rounds_of(RELEASED / run)[:saved])
        self.assertCountEqual(rounds[-1]["counted"], SITES)
        return rounds

    def check_model(self, run, site_file=None):
        rounds = self.finish(run, site_file)
        self.assertEqual(rounds[-1]["model_hash"], EXPECTED["model_hash"][run])
        return rounds

    def check_loss(self, run):
        """Allows for other rounding. Lost control variates change the loss by over 1e-6."""
        self.assertAlmostEqual(self.finish(run)[-1]["train_loss"], EXPECTED["train_loss"][run],
                               delta=1e-7)

    def test_secure_run_resumes(self):
        self.check_loss("secure")

    def test_scaffold_resumes_with_its_control_variates(self):
        self.check_loss("scaffold")

    def test_secure_scaffold_resumes_with_its_control_variates(self):
        self.check_loss("secure_scaffold")

    def test_compressed_run_resumes_with_its_residuals_and_optimizer_state(self):
        self.check_model("compressed")

    def receipt(self):
        return json.loads(self.parley("privacy", "ledger", "--site-file", "budget.site", "--json"))

    def charges(self, receipt):
        return [(run["name"], run["survey_answers"], run["updates"]) for run in receipt["runs"]]

    def test_ledger_shows_the_same_charges(self):
        then, now = json.loads((RELEASED / "receipt.json").read_text()), self.receipt()
        self.assertEqual(self.charges(now), self.charges(then))
        self.assertAlmostEqual(now["used_epsilon"], then["used_epsilon"], delta=1e-6)

    def test_private_run_resumes_with_its_plan_and_its_ledger(self):
        # The sites have a few equal rows, which 0.3 held out together. So the rounds that are
        # repeated have other rows and are charged again, but under the same plan.
        before = self.charges(self.receipt())
        rounds = self.finish("private", "budget.site")
        self.assertGreaterEqual(len(rounds), 28)
        self.assertGreater(rounds[-1]["held_out"]["accuracy"], 0.6)
        self.assertTrue(3.9 < rounds[-1]["epsilon"] <= 4, rounds[-1])
        self.assertEqual(self.charges(self.receipt()), [before[0], ("private", 0, 30), *before[2:]])

    def test_private_run_with_shared_noise_resumes_within_its_budget(self):
        before = self.charges(self.receipt())
        rounds = self.finish("secure_private", "budget.site")
        self.assertGreaterEqual(len(rounds), 28)  # The interrupted round is charged again.
        self.assertTrue(3.8 < rounds[-1]["epsilon"] <= 4, rounds[-1])
        self.assertGreater(rounds[-1]["held_out"]["accuracy"], 0.6)
        self.assertEqual(self.charges(self.receipt()), [*before[:3], ("secure_private", 0, 30)])

    def check_table(self, name, *words):
        then, now = (list(csv.DictReader(io.StringIO(text)))
                     for text in ((RELEASED / name).read_text(), self.parley(*words, "--csv")))
        self.assertEqual([{key: row[key] for key in then[0]} for row in now], then)

    def test_fit_and_description_are_read(self):
        self.check_table("fit.summary.csv", "summary", "fit")
        self.check_table("description.table.csv", "describe", "description")
        for run, shown in (("fit", "ward: "), ("description", "log_rank")):
            self.parley("report", run)
            self.assertIn(shown, (self.folder / run / "report.html").read_text())

    def test_interrupted_fit_converges_to_the_same_coefficients(self):
        self.finish("interrupted_fit")
        self.check_table("fit.summary.csv", "summary", "interrupted_fit")

    def test_requests_keep_their_decisions(self):
        for run in ("approved", "rejected", "pending"):
            request = json.loads(
                self.parley("approve", "--dir", f"state/{run}/north", "--all", "--json"))
            self.assertEqual((request["run"], request["status"]), (run, run))

    def test_approved_run_resumes_without_a_new_approval(self):
        self.check_model("approved", "approval.site")

    def test_rejected_run_stays_rejected(self):
        with self.resumed("rejected", "approval.site") as (_, clients):
            clients["north"].wait(PATIENCE)
        self.assertEqual(rounds_of(self.folder / "rejected"), [])


if __name__ == "__main__":
    unittest.main()
