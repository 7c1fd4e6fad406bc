#!/usr/bin/python3
"""Gossip with differential privacy.

usage: gossip_private_test.py BIN_DIR
"""

import json
import math
import pathlib
import shutil
import sys
import unittest

import numpy as np

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from peers import PeersTest, rounds_of, status_of  # noqa: E402

# Without sampling, the rounds together are one Gaussian mechanism.
PLAIN = """model { logistic {} features: 2000 }
data { train { libsvm { path: "zeros" } } partition { parts: 2 } }
local { gd { steps: 1 } step_size { initial: 1 } } start { zeros {} }
gossip { topology { ring {} } edge_seconds: 60 } stop { rounds: 8 }
privacy { dp { epsilon: 2 } }"""
OWN = """model { logistic {} } data { partition { parts: 2 } held_out: 0.3 }
local { sgd { batch_size: 50 steps: 1 } step_size { initial: 0.1 } }
gossip { topology { ring {} } edge_seconds: 60 } stop { rounds: 300 }
checkpoints { every: 1000 } privacy { dp { epsilon: 8 unit_column: "id" } }"""


def gaussian_delta(epsilon, mu):
    """Balle and Wang (2018), theorem 8."""
    return (math.erfc((epsilon / mu - mu / 2) / 2**0.5)
            - math.exp(epsilon) * math.erfc((epsilon / mu + mu / 2) / 2**0.5)) / 2


class PrivateGossipTest(PeersTest):
    def setUp(self):
        super().setUp()
        self.file = self.folder / "run.textproto"
        self.file.write_text(PLAIN)
        (self.folder / "zeros").write_text("0 2000:1\n1 2000:1\n" * 10)

    def check_noise(self, folder):
        plan = json.loads(self.parley("explain", self.file, "--json"))["privacy"]["dp"]
        noise = plan["noise_multiplier"]
        for line in rounds_of(self.folder / folder)[:8]:
            self.assertAlmostEqual(
                gaussian_delta(line["epsilon"], line["round"]**0.5 / noise), 0.95e-5, delta=0.06e-5)
            self.assertIsNone(line["train_loss"])
            self.assertNotIn("peer_rows", line["metrics"])
        # These features are 0, so their weights are the mean of both peers' noise.
        model = f"{folder}/model.safetensors"
        weights = np.frombuffer(self.tensors_in(model), np.float32)[2:1990]
        self.assertAlmostEqual(weights.std() / (noise / 10 * (8 / 2)**0.5), 1, delta=0.1)
        self.assertIn(b"dp_epsilon", (self.folder / model).read_bytes())

    def test_every_way_adds_the_noise_that_its_epsilon_needs(self):
        self.start_list(2, lambda i: ("--state", self.folder / f"state{i}"))
        self.ends_well(0, 1)
        self.check_noise("peer-0")
        for way in ("run", "simulate"):
            self.parley(way, self.file, "--dir", way)
            self.check_noise(way)
        self.parley("run", self.file, "--dir", "further", "--set", "start.run=run")
        self.assertAlmostEqual(rounds_of(self.folder / "further")[-1]["epsilon"], 4, delta=0.05)
        self.assertIn(b'"dp_epsilon":"4"', (self.folder / "further/model.safetensors").read_bytes())

    def test_a_peer_from_a_list_needs_its_ledger_to_resume(self):
        self.file.write_text(PLAIN.replace("rounds: 8", "rounds: 100000"))
        self.start_list(2, lambda i: ("--state", self.folder / f"state{i}"))
        self.wait_for_rounds(self.folder_of(0), 1)
        self.kill(0)
        self.start_listed(0, "--state", self.folder / "other")
        self.assertEqual(self.ends(0), 1)
        self.assertIn("use the same --state", self.log(0))

    def test_what_noise_would_not_cover_is_refused(self):
        for setting, reason in (
                ("privacy.secure_sum={}", "cancels their masks"),
                ("privacy.dp.unit=CLIENT", "protect rows or persons"),
                ("privacy.dp.rounds_per_client=2", "train in every round"),
                ("gossip.weights=ROWS", "number of rows"),
                ("diagnostics.average_direction={}", "reads rows without noise")):
            self.assertIn(reason, self.parley("simulate", self.file, "--set", setting, code=2))
        self.start_list(1, listed=2)
        self.assertEqual(self.ends(0), 1)
        self.assertIn("requires --state", self.log(0))

    def write_table(self, i, seed):
        x = np.random.default_rng(seed).normal(size=2000)
        (self.folder / f"{i}.csv").write_text("id,x,y\n" + "".join(
            f"{n // 2},{value},{int(value > 0)}\n" for n, value in enumerate(x)))

    def start_site(self, i):
        self.join(i, self.server.address, "--state", self.folder / f"state{i}", "--site-file",
                  self.folder / f"site{i}", data=f"csv:{self.folder}/{i}.csv,target=y")

    def begin(self, rounds=300, more=""):
        """Starts two sites whose budgets hold one run."""
        self.file.write_text(OWN.replace("300", str(rounds)) + more)
        self.server = self.enterContext(self.serve(self.file, self.folder / "run"))
        for i in range(2):
            (self.folder / f"site{i}").write_text('max_epsilon: 8 unit_column: "id"')
            self.write_table(i, i)
            self.start_site(i)
        self.wait_until(lambda: any(self.folder.glob("state0/**/checkpoint-*")), "the start")

    def interrupt(self):
        self.begin()
        with self.slowed(0):
            self.wait_for_rounds(self.folder / "run", 3)
            with self.held(1):
                self.kill(0)
                self.kill(1)

    def finish(self):
        for i in range(2):
            self.start_site(i)
        self.ends_well(0, 1)
        self.assertEqual(self.server.wait(), 0)
        last = rounds_of(self.folder / "run")[-1]
        self.assertEqual(last["metrics"]["dp_updates"], 300)
        self.assertAlmostEqual(status_of(self.folder / "run")["epsilon"], 7.95, delta=0.05)
        self.assertGreater(last["held_out"]["accuracy"], 0.85)
        self.assertGreater(last["held_out"]["accuracy_dp_noise"], 0)
        self.assertEqual(last["evaluations"], [])
        return (self.folder / "run/report.html").read_text()

    def test_resumed_peers_repeat_their_rounds_for_free(self):
        self.interrupt()
        self.assertFalse("some peers only mixed" in self.finish())

    def test_the_evaluation_of_a_stop_counts_after_resuming(self):
        run = self.folder / "run"

        def stop_after(rounds):
            self.wait_for_rounds(run, rounds)
            self.parley("stop", self.server.address)
            self.server.wait()
            for i in range(2):
                self.ends(i)
            return rounds_of(run)

        self.begin(rounds=20000)
        first = stop_after(1)
        self.assertGreater(first[-1]["epsilon"], 1.5)
        self.server = self.enterContext(self.serve(self.file, run, "--resume"))
        for i in range(2):
            self.start_site(i)
        self.assertGreater(stop_after(len(first) + 1)[-1]["epsilon"], first[-1]["epsilon"])
        self.assertIn("has no held-out score", self.rendezvous_log())

    def test_patience_implies_evaluating_the_average(self):
        self.begin("20 patience: 2", " evaluation { every: 5 }")
        self.ends_well(0, 1)
        self.assertEqual(self.server.wait(), 0)
        self.assertIn("accuracy_dp_noise", rounds_of(self.folder / "run")[4]["held_out"])
        self.assertNotIn("no differential privacy",
                         self.parley("record", "--dir", "state0", "--json"))

    def test_other_rows_get_new_noise_and_are_charged(self):
        self.interrupt()
        self.write_table(0, 7)
        self.assertTrue("some peers only mixed" in self.finish())

    def test_a_peer_that_has_lost_its_ledger_stays_out(self):
        self.interrupt()
        shutil.rmtree(self.folder / "state0")
        self.start_site(0)
        self.assertEqual(self.ends(0), 1)
        self.assertIn("restarted without its checkpoints", self.log(0))


if __name__ == "__main__":
    PrivateGossipTest.BIN = pathlib.Path(sys.argv.pop(1)).resolve()
    unittest.main()
