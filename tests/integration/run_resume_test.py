#!/usr/bin/python3
"""`parley run --resume` ends with the model of an uninterrupted run.

usage: run_resume_test.py BIN_DIR
"""

import pathlib
import signal
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from guards import PATIENCE, GuardTest  # noqa: E402
from processes import rounds_of  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
RUN = """
model { softmax {} }
data {
  train { mixture { rows: 90 features: 4 classes: 3 } }
  partition { parts: 3 dirichlet { alpha: 0.5 min_rows: 10 } }
}
local { sgd { batch_size: 5 steps: 2 } step_size { initial: 0.01 } }
checkpoints { every: 7 }
stop { rounds: 100000000 }
"""


class RunResumeTest(GuardTest):
    bin = BIN

    def interrupt(self, line, how):
        """Lets the command train some more rounds. Returns the number of the last one."""
        folder = self.cwd / "runs/run-1"
        before = len(rounds_of(folder))
        process = self.start("run.log", line)
        self.wait_until(lambda: len(rounds_of(folder)) > before + 10)
        self.assertIn("still running", self.call("parley run --resume runs/run-1").stdout)
        process.send_signal(how)
        process.wait(PATIENCE)
        self.wait_until(lambda: "running" not in self.call("parley ls").stdout)
        return len(rounds_of(folder))

    def check_resumes(self, text):
        self.write("run.textproto", text)
        self.interrupt("parley run run.textproto", signal.SIGINT)
        last = self.interrupt("parley run run.textproto --resume", signal.SIGKILL)
        self.assertRegex(self.call("parley ls").stdout, "run-1 +interrupted")
        self.assertIn("parley run --resume --dir runs/run-1",
                      self.call("parley watch runs/run-1").stdout)
        end = f"--set stop.rounds={last + 3}"
        self.check_call(f"parley run --resume runs/run-1 {end}")
        self.check_call(f"parley run run.textproto --dir whole {end}")
        resumed, whole = ([r["model_hash"] for r in rounds_of(self.cwd / folder)]
                          for folder in ("runs/run-1", "whole"))
        self.assertEqual(resumed, whole)

    def test_after_ctrl_c_and_kill(self):
        self.check_resumes(RUN + "aggregation { adam { step_size: 0.1 } }")
        self.check_call("parley run --resume --dir runs/run-1")  # It has finished.
        self.check_call("parley rm runs/run-1")
        self.assertIn("runs/run-2",
                      self.call("parley run run.textproto --set stop.rounds=1").stdout)

    def test_with_state_at_the_clients(self):
        self.check_resumes(RUN + "aggregation { scaffold {} }")

    def test_a_refused_resumption_prints_no_earlier_result(self):
        self.write("run.textproto", RUN)
        self.assertIn("finished", self.call("parley run run.textproto --set stop.rounds=2").stdout)
        done = self.call("parley run --resume runs/run-1 --set stop.rounds=4 --set seed=7")
        self.assertEqual(done.returncode, 1)
        self.assertIn("seed", done.stdout)
        self.assertNotIn("finished", done.stdout)

    def test_refusals(self):
        self.write("run.textproto", RUN.replace("checkpoints { every: 7 }",
                                                "gossip { topology { ring {} } }"))
        for line, text, code in (("run.textproto", "no run runs/run-N", 1),
                                 ("--dir none", "no run to resume in none", 2),
                                 ("run.textproto --dir .", "not empty", 1)):
            done = self.call(f"parley run --resume {line}")
            self.assertIn(text, done.stdout)
            self.assertEqual(done.returncode, code)
        self.interrupt("parley run run.textproto", signal.SIGKILL)
        self.assertIn("--resume", self.call("parley watch runs/run-1").stdout)


if __name__ == "__main__":
    unittest.main(verbosity=2)
