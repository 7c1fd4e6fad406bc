#!/usr/bin/python3
"""What a person at another machine gets of a run: its models, metrics and log.

usage: remote_test.py BIN_DIR
"""

import json
import pathlib
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from folders import TestFolder  # noqa: E402
from processes import Server, rounds_of  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
# Does not end by itself within the test's time.
RUN = """
model { softmax {} }
data {
  train { mixture { rows: 600 features: 20 classes: 5 separation: 1 } }
  test { mixture { rows: 200 features: 20 classes: 5 separation: 1 } }
  partition { parts: 1 }
}
local { sgd { batch_size: 20 epochs: 1 } step_size { initial: 0.5 } }
checkpoints { every: 5 }
stop { rounds: 1000000 }
"""


class RemoteTest(unittest.TestCase):
    def setUp(self):
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.folder = pathlib.Path(temp.name)
        self.runs = self.folder / "runs"
        self.elsewhere = self.folder / "elsewhere"
        self.elsewhere.mkdir()
        (self.folder / "q").write_text(RUN)

    def popen(self, *command, **options):
        process = subprocess.Popen(command, cwd=self.elsewhere, text=True, **options)
        self.addCleanup(lambda: (process.kill(), process.wait()))
        return process

    def parley(self, *words, code=0):
        done = subprocess.run([BIN / "parley", *words], cwd=self.elsewhere, capture_output=True,
                              text=True, timeout=100, check=False)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def model(self, *words):
        return json.loads(self.parley("model", "show", "--json", *words))

    def test_a_run_that_goes_on_and_one_that_is_over(self):
        with Server(BIN, None, self.runs) as server:
            at = server.address
            self.assertEqual(self.parley("submit", self.folder / "q", at), "q-1\n")
            self.assertIn("there is no model.safetensors in",
                          self.parley("model", "show", at, code=1))
            follow = self.popen(BIN / "parley", "logs", at, "--run", "q-1", "--follow",
                                stdout=subprocess.PIPE)
            client = self.popen(BIN / "parley-client", "--server", at, "--name", "a")
            with follow.stdout as log:
                first = log.readline()
                watch = self.popen(BIN / "parley", "watch", at, stdout=subprocess.PIPE)
                with watch.stdout as lines:
                    # Where it began to look, and then not each of them.
                    next(line for line in lines if line.startswith("round ") and
                         int(line.split()[1].split("/")[0]) >= 12)
                latest = self.model(at)
                self.assertEqual(latest["round"] % 5, 0)
                hashes = {r["round"]: r["model_hash"] for r in rounds_of(self.runs / "q-1")}
                self.assertEqual(latest["hash"], hashes[latest["round"]])
                self.parley("stop", at, "--run", "q-1")
                self.parley("watch", at, "--run", "q-1", code=3)
                followed = first + log.read()
            self.assertEqual(follow.wait(100), 0)
            self.assertTrue((self.runs / "q-1" / "log").read_text().startswith(followed))
            self.assertIn("the best model is from round", followed)
            client.terminate()

        # One that never knew the run serves its files all the same.
        with Server(BIN, None, self.runs) as server:
            run = (server.address, "--run", "q-1")
            rounds = rounds_of(self.runs / "q-1")
            metrics = self.parley("logs", *run, "--metrics")
            self.assertEqual([json.loads(line) for line in metrics.splitlines()], rounds)
            self.assertEqual(self.model(*run)["hash"], rounds[-1]["model_hash"])
            best = min((r for r in rounds if "test_set" in r),  # the last one was stopped
                       key=lambda r: r["test_set"]["loss"])
            found = self.model(*run, "--best")
            self.assertEqual((found["round"], found["hash"]), (best["round"], best["model_hash"]))
            self.parley("model", "export", *run, "--best", "best.npz")
            self.assertEqual(self.model("best.npz")["hash"], best["model_hash"])
            self.assertIn("there is no run in", self.parley("logs", server.address, "--run", "q-2",
                                                            code=1))


if __name__ == "__main__":
    unittest.main()
