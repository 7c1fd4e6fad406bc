#!/usr/bin/python3
"""Status and log lines agree with what the programs do.

usage: status_test.py BIN_DIR
"""

import json
import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from guards import PATIENCE, GuardTest  # noqa: E402
from processes import rounds_of  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
DATA = "data { train { mixture { rows: 90 features: 4 classes: 2 } } partition { parts: 3 } } "
GD = "model { logistic {} } local { gd { steps: 1 } step_size { initial: 0.01 } } "
ENDLESS = "stop { rounds: 100000000 } "
SECURE = "privacy { secure_sum {} } "


class StatusTest(GuardTest):
    bin = BIN

    def begin(self, text, flags="--run-file run.textproto"):
        self.write("run.textproto", text)
        self.server, self.address = self.serve(f"{flags} --dir run --listen localhost:0")
        self.clients = [self.start(f"{i}.log", f"parley-client --server {self.address} "
                                               f"--name c{i} --data part:{i}") for i in range(3)]

    def status_once(self, text):
        """Returns the run's status as soon as it contains `text`."""
        lines = []
        self.wait_until(lambda: lines.append(self.call(f"parley ls {self.address} --json").stdout)
                        or text in lines[-1])
        return json.loads(lines[-1])

    def resume_without_one(self, text):
        self.begin(text + ENDLESS)
        self.wait_until(lambda: len(rounds_of(self.cwd / "run")) > 2)
        self.server.terminate()
        self.server.wait(PATIENCE)
        self.kill(self.clients[2])
        # The clients of a round that was cut short would be awaited first.
        (self.cwd / "run/journal").unlink()
        self.serve("--resume --dir run")
        return self.status_once("2 of 3 registered")

    def test_a_resumed_run_counts_its_rounds_and_traffic(self):
        status = self.resume_without_one(DATA + GD)
        rounds = rounds_of(self.cwd / "run")
        self.assertIn("continuing without", status["detail"])
        self.assertIn(f" {len(rounds)}/100000000", self.call(f"parley ls {self.address}").stdout)
        self.assertEqual(int(status["bytes_up"]), sum(r["bytes_up"] for r in rounds))

    def test_no_promise_to_start_a_round_with_too_few(self):
        self.assertNotIn("continuing", self.resume_without_one(DATA + GD + SECURE)["detail"])

    def test_no_promise_to_finish_a_secure_sum_with_too_few(self):
        self.begin(DATA + GD + SECURE + ENDLESS + "limits { lease_seconds: 6 }")
        self.wait_until(lambda: len(rounds_of(self.cwd / "run")) > 2)
        self.assertEqual(self.read("0.log").count("done: training of round 1,"), 1)
        self.kill(self.clients[2])
        self.wait_until(lambda: "c2 is lost" in self.read("server.log"))
        status = self.status_once("waiting for 1 ")
        self.assertNotIn("continuing", status["detail"])
        self.assertNotIn("eta_seconds", status)

    def test_a_client_at_work_is_not_waiting_for_a_run(self):
        self.begin(DATA + GD + "stop { rounds: 50 }", "--queue")
        self.check_call("parley submit run.textproto run --watch")
        during = self.read("0.log").split("joined run")[1].split("round 50")[0]
        self.assertNotIn("waiting for a run", during)

    def test_an_exact_fit_counts_its_hessians(self):
        self.write("run.textproto", DATA + "model { logistic {} } local { newton {} }")
        self.check_call("parley simulate run.textproto --dir run")
        # Each of three sites sends at least a triangle of 5 x 5 doubles.
        self.assertGreater(rounds_of(self.cwd / "run")[0]["bytes_up"], 3 * 15 * 8)

    def test_a_replay_does_not_judge_the_evaluation(self):
        self.write("run.textproto", DATA.replace("partition", "held_out: 0.3 partition") + GD +
                   "stop { rounds: 4 patience: 2 }")
        self.assertNotIn("no effect", self.call("parley simulate run.textproto --dir run").stdout)
        replay = self.call("parley replay run").stdout
        self.assertIn("bit for bit", replay)
        self.assertNotIn("no effect", replay)


if __name__ == "__main__":
    unittest.main(verbosity=2)
