#!/usr/bin/python3
"""parley study --slurm, on a cluster of one node: this machine.

usage: slurm_test.py BIN_DIR

Needs root and Debian's slurm-wlm, and is skipped where they are not there.
"""

from __future__ import annotations

import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
import slurm  # noqa: E402
from folders import TestFolder  # noqa: E402
from waiting import wait_until  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
PATIENCE = 250
STUDY = """
run {
  data {
    train { separable { rows: 24 features: 6 margin: 0.5 } }
    partition { parts: 3 }
  }
  stop { rounds: 12 }
}
implicit_bias {
  algorithm { local_gd {} }
  algorithm { ppm { log_lambda: [-10, -100] } }
  local_steps: [1, 4]
  step_size { over_steps: 0.2 }
}
"""
ENDLESS = STUDY.replace("local_gd {}", "local_gd {} rounds: 1000000000")
COMPARISON = """
run {
  model { linear_regression {} }
  data { train { regression { rows: 90 features: 3 } } partition { parts: 3 } }
  local { gd { steps: 5 } }
  stop { rounds: 3 }
}
compare { method { label: "mean" } step_size: [0.1, 1e30] extensions: 1 repeats: 1 }
"""
REASON = slurm.why_not()


@unittest.skipIf(REASON, REASON)
class SlurmTest(unittest.TestCase):
    def setUp(self) -> None:
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.folder = pathlib.Path(temp.name)
        cluster = self.folder / "cluster"
        cluster.mkdir()
        self.cluster = slurm.Cluster(str(cluster))
        self.cluster.__enter__()
        self.addCleanup(self.cluster.__exit__)

    def start(self, *words: str, text: str = STUDY) -> subprocess.Popen[str]:
        (self.folder / "s.textproto").write_text(text)
        kind = "compare" if text == COMPARISON else "implicit-bias"
        process = subprocess.Popen(
            [BIN / "parley", "study", kind, "s.textproto", *words], cwd=self.folder,
            env=self.cluster.environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT, text=True)
        self.addCleanup(process.communicate)
        self.addCleanup(process.kill)
        return process

    def study(self, *words: str, code: int = 0, text: str = STUDY) -> str:
        """What it says, to its end."""
        process = self.start(*words, text=text)
        said = process.communicate(timeout=PATIENCE)[0]
        self.assertEqual(process.returncode, code, said)
        return said

    def read(self, folder: str = "studies/s") -> dict[str, object]:
        return dict(json.loads((self.folder / folder / "study.json").read_text()))

    def wait_for_rounds(self, cell: str) -> None:
        metrics = self.folder / "studies/s/cells" / cell / "metrics.jsonl"
        wait_until(lambda: metrics.exists() and metrics.stat().st_size > 0, cell, seconds=PATIENCE)

    def jobs(self) -> str:
        return self.cluster.command("squeue", "--noheader", "--format=%F")

    def test_it_runs_the_cells_to_the_same_numbers(self) -> None:
        said = self.study("--slurm", "--sbatch=--comment=ours", "--sbatch=--time=5")
        self.assertRegex(said, r"of which 0 are finished already; Slurm job \d+ is running")
        self.assertEqual(said.count(" finished after 12 rounds"), 4, said)
        self.study("--dir", "here")
        self.assertEqual(*((self.folder / f / "study.csv").read_bytes()
                           for f in ("studies/s", "here")))
        # What is finished is not run again, and of a longer study what is new.
        self.assertIn("of which 4 are finished already\n", self.study("--slurm"))
        more = self.study("--slurm", text=STUDY.replace("[1, 4]", "[1, 4, 16]"))
        self.assertRegex(more, r"of which 4 are finished already; Slurm job \d+ is running")
        self.assertEqual(more.count(" finished after "), 1, more)

    def test_comparison_runs_each_stage_as_a_job(self) -> None:
        said = self.study("--slurm", text=COMPARISON)
        self.assertEqual(said.count("is running the rest"), 3, said)
        self.study("--dir", "here", text=COMPARISON)
        for name in ("winner.textproto", "cells/mean-seed2_0.1/model.safetensors"):
            self.assertEqual(*((self.folder / f / name).read_bytes()
                               for f in ("studies/s", "here")))

    def test_an_interrupted_study_goes_on(self) -> None:
        process = self.start("--slurm", text=ENDLESS)
        self.wait_for_rounds("local_gd-L1-fixed0.2")
        # Whoever comes after a death waits for the same job, and nobody else begins.
        process.kill()
        process.wait()
        self.assertIn("Slurm job 1 is still running the study in", self.study(code=1, text=ENDLESS))
        self.assertIn("an earlier version of the study", self.study("--slurm", code=1))
        process = self.start("--slurm", text=ENDLESS)
        assert process.stdout is not None
        said = process.stdout.readline()
        self.assertIn("Slurm job 1 is running the rest", said)
        process.send_signal(signal.SIGTERM)  # leaves it
        self.assertEqual(process.wait(PATIENCE), 3)
        self.assertEqual(set(self.jobs().split()), {"1"})
        process = self.start("--slurm", text=ENDLESS)
        assert process.stdout is not None
        process.stdout.readline()
        process.send_signal(signal.SIGINT)  # ends it
        self.assertEqual(process.wait(PATIENCE), 3)
        self.assertEqual(self.jobs(), "")
        self.assertRegex(self.study("--slurm"), r"Slurm job (?!1 )\d+ is running the rest")
        self.assertNotIn("have not finished", json.dumps(self.read()))

    def test_a_task_that_dies_is_told_with_its_last_words(self) -> None:
        process = self.start("--slurm", text=ENDLESS)
        for cell in ("local_gd-L1-fixed0.2", "local_gd-L4-over_steps0.2"):
            self.wait_for_rounds(cell)
            task = self.cluster.command("pgrep", "-f", f"{self.folder}.* --cells {cell}$")
            os.kill(int(task), signal.SIGKILL)
        said = process.communicate(timeout=PATIENCE)[0]
        self.assertEqual(process.returncode, 1, said)
        self.assertEqual(len(re.findall(
            r"local_gd.* failed after 0 rounds in 0.0 s: the Slurm task ended without a result; "
            r".*/slurm/\d\.log ends with: 1 run in ", said)), 2, said)
        self.assertEqual(said.count(" finished after 12 rounds"), 2, said)
        # The words of that job are not those of the next.
        process = self.start("--slurm", "--sbatch=--begin=now+1hour", text=ENDLESS)
        assert process.stdout is not None
        process.stdout.readline()
        self.cluster.command("scancel", "--user=root")
        said = process.communicate(timeout=PATIENCE)[0]
        self.assertEqual(said.count("task never started"), 2 + 1, said)  # and the verdict

    def test_what_sbatch_refuses_is_said(self) -> None:
        self.assertIn("sbatch: error: ", self.study("--slurm", "--sbatch=--partition=none", code=1))


if __name__ == "__main__":
    unittest.main(verbosity=2)
