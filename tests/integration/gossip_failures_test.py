#!/usr/bin/python3
"""The failures of gossip runs in parley simulate, against direct calculations.

Peer i has the loss ½(w − i²)², so that a round can be calculated with one number for each peer.
"""

from __future__ import annotations

import json
import pathlib
import struct
import subprocess
import sys
import tempfile
import unittest
from statistics import mean
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from folders import TestFolder  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
STEP = 0.05
RING = "topology { ring {} } "
COMPLETE = "topology { complete {} } d_sgd { order: ADAPT_THEN_COMBINE }"
PATIENT = " edge_seconds: 10000"
DAYS = ("--availability=0.7", "--train-seconds=3600")
JOINABLE = ("", "exact_average {}", "topology { random_matching {} } outer {}",
            *(RING + name for name in ("", "push_sum {}", "gradient_tracking {}", "d2 {}",
                                       "decent_lam {}", "choco { int8 {} }", "average_every: 3")))
FIXED = (RING + "ad_psgd {}", "topology { complete {} } clipped_gossip {}")


def trained(weight: float, peer: int) -> float:
    return weight + STEP * (peer ** 2 - weight)


class GossipFailuresTest(unittest.TestCase):
    def setUp(self) -> None:
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.cwd = pathlib.Path(temp.name)

    def simulate(self, gossip: str | None, *flags: str, peers: int = 6, rounds: int = 30,
                 code: int = 0) -> list[dict[str, Any]]:
        (self.cwd / "rows.csv").write_text(
            "x,y\n" + "".join(f"1,{i ** 2}\n-1,{-i ** 2}\n" for i in range(peers)))
        (self.cwd / "run.textproto").write_text(f"""
            model {{ linear_regression {{ bias: false }} }}
            data {{ train {{ csv {{ path: "rows.csv" target: "y" }} }}
                    test {{ csv {{ path: "rows.csv" target: "y" }} }}
                    partition {{ parts: {peers} consecutive {{}} }} }}
            local {{ gd {{ steps: 1 }} step_size {{ initial: {STEP} }} }}
            stop {{ rounds: {rounds} }}""" + ("" if gossip is None else f" gossip {{ {gossip} }}"))
        self.out = pathlib.Path(tempfile.mkdtemp(dir=self.cwd))
        done = subprocess.run([BIN / "parley", "simulate", "run.textproto", "--json", "--dir",
                               self.out, *flags], cwd=self.cwd, capture_output=True, text=True,
                              check=False, timeout=60)
        self.assertEqual(done.returncode, code, done.stderr)
        self.said = done.stderr
        return [json.loads(line) for line in done.stdout.splitlines()]

    def assert_model(self, expected: float) -> None:
        data = (self.out / "model.safetensors").read_bytes()
        self.assertAlmostEqual(struct.unpack("<f", data[-4:])[0], expected, places=4)

    def test_lost_exchange_counts_at_neither_end(self) -> None:
        for flag in ("--dropout=0.3", "--link-loss=0.5"):
            weights, lost = [0.0, 0.0], 0
            for one in self.simulate(COMPLETE, flag, peers=2):
                weights = [trained(weight, i) for i, weight in enumerate(weights)]
                if one["metrics"]["lost_edges"]:
                    lost += 2
                else:
                    weights = [mean(weights)] * 2
                self.assertAlmostEqual(one["metrics"]["consensus"],
                                       (weights[0] - weights[1]) ** 2 / 4, places=6)
            self.assert_model(mean(weights))
            self.assertTrue(0 < lost < 60)
            self.assertIn(f"{lost} of 60 transfers", (self.out / "status.json").read_text())

    def test_losses_have_the_requested_probability(self) -> None:
        for flag, share in (("--link-loss=0.2", 0.2), ("--dropout=0.2", 1 - 0.8 ** 2)):
            for gossip, transfers in ((RING, 16), ("", 8)):
                rounds = self.simulate(gossip, flag, peers=8, rounds=120)
                used = mean(one["metrics"]["used_edges"] for one in rounds)
                self.assertAlmostEqual(1 - used / transfers, share, delta=0.05)

    def test_counts_skipped_averages(self) -> None:
        rounds = self.simulate("exact_average {}", "--dropout=0.1")
        skipped = sum(one["metrics"]["consensus"] > 1e-9 for one in rounds)
        self.assertAlmostEqual(skipped, 30 * (1 - 0.9 ** 6), delta=7)
        self.assertIn(f"{skipped} of 30 exact averages", self.said)

    def test_only_available_peers_train(self) -> None:
        rounds = self.simulate(COMPLETE + PATIENT, *DAYS)
        lists = [{int(name[-4:]) - 1 for name in one["counted"]} for one in rounds]
        self.assertTrue(any(after - before for before, after in zip(lists, lists[1:])))
        weight = 0.0
        for present in lists:
            self.assertGreaterEqual(len(present), 3)
            weight = mean(trained(weight, peer) for peer in present)
        self.assert_model(weight)
        self.assertIn(f"{180 - sum(map(len, lists))} of their 180 rounds", self.said)

    def test_push_sum_weight_that_leaves_does_not_enlarge_the_steps(self) -> None:
        rounds = self.simulate("topology { complete {} } push_sum {}" + PATIENT, *DAYS, rounds=12)
        lists = [set(one["counted"]) for one in rounds]
        mass = 6.0
        for before, after in zip(lists, lists[1:]):
            mass *= len(before & after) / len(before)
        self.assertAlmostEqual(rounds[-1]["metrics"]["written_off"], 6 - mass)
        self.assertLess(mass / len(lists[-1]), 0.9)
        weight = 0.0
        for before, after in zip(lists[:1] + lists, lists):  # A new peer has no model at first.
            weight = mean(trained(weight, int(name[-4:]) - 1) for name in before & after)
        self.assert_model(weight)

    def test_lost_transfers_do_not_make_push_sum_diverge(self) -> None:
        rounds = self.simulate("", "--link-loss=0.6", rounds=200)
        self.assertLess(max(one["metrics"]["consensus"] for one in rounds), 25 ** 2)

    def test_slowness_costs_only_time(self) -> None:
        plain = self.simulate(RING)
        # A peer sends two models of 32 bits in a round, and each takes three one-way delays.
        for flags, low, high in ((["--link=1kb/s,0ms"], 0.064, 0.14),
                                 (["--link=1Gb/s,2s"], 3, 16),
                                 (["--train-seconds=2", "--speed-spread=4"], 8, 8.1)):
            last = self.simulate(RING, *flags)[-1]
            self.assertEqual(last["model_hash"], plain[-1]["model_hash"])
            self.assertTrue(low <= last["elapsed_seconds"] / 30 <= high, last["elapsed_seconds"])

    def test_transfer_may_outlast_the_timeout(self) -> None:
        rows = "{ regression { rows: 8 features: 1000 } }"
        rounds = self.simulate("", "--link=1kb/s,0ms", f"--set=data.train={rows}",
                               f"--set=data.test={rows}", "--set=local.step_size.initial=1e-4",
                               peers=4, rounds=3)
        self.assertAlmostEqual(rounds[-1]["elapsed_seconds"], 3 * 32, delta=0.1)
        self.assertIn("; 0 of 12 transfers", self.said)

    def test_every_algorithm_is_deterministic_and_keeps_its_books(self) -> None:
        for gossip in JOINABLE + FIXED:
            with self.subTest(gossip):
                flags = ["--dropout=0.1", "--link-loss=0.1", "--link=1Mb/s,20ms",
                         "--set=stop.rounds=10",
                         *(DAYS if gossip in JOINABLE else ["--speed-spread=3"])]
                rounds = self.simulate(gossip + PATIENT, *flags, "--threads=1")
                self.assertEqual([one["round"] for one in rounds], list(range(1, 11)))
                self.assertEqual(rounds, self.simulate(gossip + PATIENT, *flags, "--threads=3"))
                self.assertNotIn("averaging failed", self.said)
                self.assertRegex(self.said, r"; [1-9]\d* of \d+ (transfers|exact)")
                self.assertLess(max(one["metrics"]["balance_error"] for one in rounds), 1e-4)

    def test_stops_early_despite_failures(self) -> None:
        for stop in ("loss=55", "wall_seconds=80000"):
            rounds = self.simulate(RING + PATIENT, *DAYS, "--dropout=0.2", f"--set=stop.{stop}",
                                   rounds=100)
            self.assertLess(len(rounds), 100)
            self.assertNotIn("averaging failed", self.said)

    def test_refusals_name_the_reason(self) -> None:
        for gossip, flags, code, reason in (
                (FIXED[0], DAYS, 1, "ad_psgd"),
                (FIXED[1], DAYS, 1, "clipped_gossip"),
                ("topology { hypercube {} }", DAYS, 1, "7 peers"),
                ("evaluate_average: true", (*DAYS, "--set=evaluation.every=2"), 1, "every"),
                ("", ("--availability=0.001",), 1, "min_to_continue"),
                ("", ("--link=1Mb/s,30s",), 1, "round trip"),
                ("", ("--link-loss=1",), 2, "0.9"),
                (None, ("--link-loss=0.1",), 2, "gossip")):
            self.simulate(gossip, *flags, peers=8, code=code)
            self.assertIn(reason, self.said)


if __name__ == "__main__":
    unittest.main()
