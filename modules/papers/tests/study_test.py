#!/usr/bin/python3
"""parley study, as a user runs it."""

import csv
import json
import os
import pathlib
import signal
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from folders import TestFolder  # noqa: E402
from waiting import wait_until  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
EXAMPLES = pathlib.Path(__file__).resolve().parents[3] / "examples"
SMALL = """
run {
  data {
    train { separable { rows: 24 features: 6 margin: 0.5 } }
    partition { parts: 3 dirichlet { alpha: 0.5 } }
  }
  stop { rounds: 12 }
}
implicit_bias {
  algorithm { local_gd {} }
  algorithm { local_sgd { batch_size: 2 } }
  algorithm { loss_normalised { step_size: 0.1 } }
  algorithm { fed_prox { mu: 0.1 } }
  algorithm { ppm {} }
  algorithm { modified_local_gd {} }
  algorithm { one_shot {} }
  local_steps: [1, 4]
  step_size { over_steps: 0.2 }
}
"""


def study(*words, cwd, code=0, env=None):
    done = subprocess.run([BIN / "parley", "study", "implicit-bias", *words], cwd=cwd,
                          capture_output=True, text=True, timeout=250, stdin=subprocess.DEVNULL,
                          check=False, env=env)
    assert done.returncode == code, f"exit code {done.returncode}\n{done.stdout}\n{done.stderr}"
    return done.stdout if code == 0 else done.stdout + done.stderr


class StudyTest(unittest.TestCase):
    def setUp(self):
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.cwd = temp.name

    def write(self, text):
        pathlib.Path(self.cwd, "s.textproto").write_text(text)

    def read(self, folder):
        return json.loads(pathlib.Path(self.cwd, folder, "study.json").read_text())

    def test_every_algorithm_is_the_same_in_the_simulator_and_over_processes(self):
        self.write(SMALL)
        study("s.textproto", "--dir", "simulated", cwd=self.cwd)
        study("s.textproto", "--dir", "processes", "--processes", cwd=self.cwd)
        simulated, processes = self.read("simulated"), self.read("processes")
        self.assertEqual(len(simulated["cells"]), 11)
        for one, other in zip(simulated["cells"], processes["cells"]):
            with self.subTest(one["name"]):
                self.assertEqual(one["state"], "finished", one["reason"])
                self.assertNotEqual(one["hash"], "0" * 16)
                self.assertEqual(one["hash"], other["hash"])
                self.assertEqual(one["columns"], other["columns"])
        self.assertEqual(*(pathlib.Path(self.cwd, folder, "study.csv").read_bytes()
                           for folder in ("simulated", "processes")))
        # A cell is a run that anybody can run.
        name = simulated["cells"][1]["name"]
        done = subprocess.run(
            [BIN / "parley", "simulate", f"simulated/cells/{name}/run.textproto"], cwd=self.cwd,
            capture_output=True, text=True, timeout=100, check=True)
        self.assertIn(f"model {simulated['cells'][1]['hash']}", done.stdout)

    def test_ctrl_c_ends_it_and_the_same_command_goes_on(self):
        self.write(SMALL.replace("algorithm { ppm {} }", "algorithm { ppm {} rounds: 10000000 }"))
        process = subprocess.Popen(
            [BIN / "parley", "study", "implicit-bias", "s.textproto", "--threads", "1"],
            cwd=self.cwd, stdout=subprocess.PIPE, text=True)
        self.addCleanup(process.stdout.close)
        self.addCleanup(lambda: process.poll() is None and process.kill())
        said = ""
        while "run 8/11" not in said:  # the ninth does not end by itself
            line = process.stdout.readline()
            self.assertNotEqual(line, "", said)
            said += line
        metrics = pathlib.Path(self.cwd, "studies/s/cells/ppm-lnlambda-100/metrics.jsonl")
        wait_until(lambda: metrics.exists() and metrics.stat().st_size > 0, "the ninth cell")
        process.send_signal(signal.SIGINT)
        self.assertEqual(process.wait(timeout=60), 3)
        self.assertIn("3 of 11 runs have not finished", self.read("studies/s")["notes"][0])
        self.write(SMALL)
        again = study("s.textproto", cwd=self.cwd)
        self.assertIn("11 runs in studies/s, of which 8 are finished already", again)
        self.assertEqual(again.count(" finished after "), 3)
        study("s.textproto", "--dir", "whole", cwd=self.cwd)
        self.assertEqual(*(pathlib.Path(self.cwd, folder, "study.csv").read_bytes()
                           for folder in ("studies/s", "whole")))

    def test_a_killed_cell_goes_on_over_processes(self):
        self.write(SMALL)
        words = ["s.textproto", "--set", "implicit_bias.algorithm=[{ppm {}}]", "--set",
                 "run.checkpoints.every=5"]
        study(*words, cwd=self.cwd)
        whole = self.read("studies/s")["cells"][0]
        # As a kill in round 12 leaves it.
        cell = pathlib.Path(self.cwd, "studies/s/cells", whole["name"])
        (cell / "status.json").unlink()
        max(cell.glob("checkpoint-*")).unlink()
        lines = (cell / "metrics.jsonl").read_text().splitlines(keepends=True)
        (cell / "metrics.jsonl").write_text("".join(lines[:11]))
        study(*words, "--processes", cwd=self.cwd)
        self.assertEqual(self.read("studies/s")["cells"][0]["columns"], whole["columns"])
        self.assertTrue((cell / "metrics.jsonl").read_text().startswith("".join(lines[:10])))

    def test_what_is_wrong_is_said_all_at_once(self):
        self.write("run { stop { rounds: 0 } }\nimplicit_bias {\n  algorithm { localgd {} }\n}\n")
        said = study("s.textproto", cwd=self.cwd, code=2)
        self.assertIn("s.textproto:1: run.stop.rounds is 0", said)
        self.assertIn("s.textproto:3: ImplicitBias.Algorithm has no field localgd; did you mean "
                      "local_gd?", said)
        self.assertIn("no.textproto: no such file", study("no.textproto", cwd=self.cwd, code=2))
        self.write(SMALL.replace("train { separable { rows: 24 features: 6 margin: 0.5 } }",
                                 "train { libsvm { path: 'no.svm' } }"))
        self.assertIn("no.svm", study("s.textproto", cwd=self.cwd, code=1))
        self.assertFalse(pathlib.Path(self.cwd, "studies").exists())

    def test_processes_refuse_faults_and_pipes(self):
        self.write(SMALL)
        faults = ("--processes", "--set", "run.faults={ clients: 1 flip_signs {} }")
        for source in ("s.textproto", "--paper"):
            self.assertIn("--processes cannot be used with faults",
                          study(source, *faults, cwd=self.cwd, code=2))
        os.mkfifo(f"{self.cwd}/rows")
        said = study("s.textproto", "--processes", "--cells", "local_gd-L1-fixed0.2",
                     "--set", "run.data.train={ libsvm { path: 'rows' } }", cwd=self.cwd, code=1)
        self.assertIn("rows is a pipe", said)

    def test_a_report_of_nothing_but_failures(self):
        self.write(SMALL)
        study("s.textproto", "--set", "run.cohort.deadline_seconds=0.000001", cwd=self.cwd, code=1)
        self.assertIn("<li>Failed runs:", pathlib.Path(self.cwd, "studies/s/report.html").read_text())
        self.assertEqual(os.listdir(f"{self.cwd}/studies/s/figures"), [])

    def test_a_cell_alone_and_no_slurm(self):
        self.write(SMALL)
        said = study("s.textproto", "--cells", "one_shot-lnlambda-1000,local_gd-L1-fixed0.2", cwd=self.cwd)
        self.assertIn("2 runs in studies/s", said)
        self.assertEqual(sorted(os.listdir(f"{self.cwd}/studies/s")), ["cells"])
        self.assertIn('--cells: the study has no run named "ppm"',
                      study("s.textproto", "--cells", "ppm", cwd=self.cwd, code=2))
        self.assertIn("cannot find sbatch in PATH",
                      study("s.textproto", "--slurm", cwd=self.cwd, code=1, env={"PATH": self.cwd}))
        self.assertIn("11 runs in studies/s, of which 2 are finished already",
                      study("s.textproto", cwd=self.cwd))

    def test_the_examples(self):
        for name, folder in (("implicit_bias", "one"), ("implicit_bias_plane", "two")):
            with self.subTest(name):
                out = study(str(EXAMPLES / f"{name}.textproto"), "--dir", folder, "--set",
                            "run.stop.rounds=30", "--set", "implicit_bias.local_steps=[1, 4]",
                            "--json", cwd=self.cwd)
                summary = json.loads(out)
                self.assertEqual(summary["name"], name)
                self.assertEqual({cell["state"] for cell in summary["cells"]}, {"finished"})
                self.assertIn("separable with margin", summary["verdict"][0])
                with open(f"{self.cwd}/{folder}/study.csv") as lines:
                    rows = list(csv.DictReader(lines))
                self.assertEqual({row["cell"] for row in rows},
                                 {cell["name"] for cell in summary["cells"]})
                self.assertTrue(all(float(row["gap"]) > 0 for row in rows))


if __name__ == "__main__":
    unittest.main(verbosity=2)
