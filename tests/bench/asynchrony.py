"""Virtual time until FedAvg and FedBuff reach an accuracy, if client speeds differ tenfold.

The target is the accuracy that FedAvg has after 30 rounds. Each turn has its own seed.
"""

from __future__ import annotations

import json
import statistics
import subprocess
import tempfile
from typing import Any

from tables import ROOT, Setup, head, ratio, row

RUN_FILE = ROOT / "examples/fashion_softmax.textproto"
SETTINGS = ["data.partition={parts: 50 dirichlet {alpha: 0.5}}", "cohort.fraction=1",
            "stop.accuracy=1", "checkpoints.every=0"]


def simulate(bin_dir: str, seed: int, *settings: str) -> list[dict[str, Any]]:
    with tempfile.TemporaryDirectory() as folder:
        words = [word for one in (*SETTINGS, f"seed={seed}", *settings) for word in ("--set", one)]
        subprocess.run([f"{bin_dir}/parley", "simulate", RUN_FILE,
                        "--dir", f"{folder}/run", "--speed-spread", "10", *words],
                       check=True, capture_output=True)
        with open(f"{folder}/run/metrics.jsonl") as lines:
            return [json.loads(line) for line in lines]


def table(setup: Setup) -> None:
    head("Time to FedAvg's accuracy: Fashion-MNIST, 50 clients, speeds spread tenfold",
         "seed", "accuracy", "FedAvg", "FedBuff, size 10", "ratio")
    synchronous, buffered = [], []
    for seed in range(1, setup.turns + 1):
        rounds = simulate(setup.bin, seed, "stop.rounds=30")
        target = rounds[-1]["test_set"]["accuracy"]
        synchronous.append(next(one["elapsed_seconds"] for one in rounds
                                if one["test_set"]["accuracy"] >= target))
        last = simulate(setup.bin, seed, "aggregation.fed_buff.size=10", "stop.rounds=2000",
                        f"stop.accuracy={target}")[-1]
        reached = last["test_set"]["accuracy"] >= target
        buffered.append(last["elapsed_seconds"] if reached else float("inf"))
        row(seed, f"{target:.4f}", f"{synchronous[-1]:.1f} s", f"{buffered[-1]:.1f} s",
            f"{buffered[-1] / synchronous[-1]:.2f}")
    row("median", "", *(f"{statistics.median(one):.1f} s" for one in (synchronous, buffered)),
        f"{ratio(buffered, synchronous):.2f}")
