#!/usr/bin/python3
"""Rounds and bytes to a target accuracy, and the cost of failures, for gossip and FedAvg.

    tests/bench/gossip_choices.py BIN

Prints the table of docs/choosing.md, and the details. README.md has the method.
"""

from __future__ import annotations

import gzip
import json
import math
import pathlib
import random
import subprocess
import sys
import tempfile
from statistics import mean
from typing import Any

from tables import ROOT, head, row

PEERS = 10
ROUNDS = 120
TARGET = 0.9
TUNING_SEED = 1
SEEDS = (2, 3, 4)
STEPS = tuple(2.0 ** power for power in range(-5, 3))
DATA = {"similar": "iid {}", "different": "shards { per_part: 2 }"}
RING = "topology { ring {} }"
ORDERS = ("d_sgd { order: ADAPT_WHILE_COMMUNICATING }", "d_sgd {}")
# The variants of each method, among which the tuning chooses.
METHODS = {
    "FedAvg": [""],
    "`exact_average`": ["exact_average {}"],
    "`d_sgd`, default graph": list(ORDERS),
    "`d_sgd`, ring": [f"{RING} {order}" for order in ORDERS],
    "`gradient_tracking`, ring": [f"{RING} gradient_tracking {{}}"],
    "`gradient_tracking`, `random_matching`": [
        "topology { random_matching {} } gradient_tracking {}"],
    "`choco`, ring": [f"{RING} choco {{ compress {{ ratio: 10 }} consensus_step: {step} }}"
                      for step in (0.5, 1)],
}
# --dropout needs federated clients that check in. Each round selects all of them.
CHECK_IN = f"cohort {{ check_in_seconds: 60 max: {PEERS} quorum: 0.1 }}"
Rounds = list[dict[str, Any]]


def split_digits(folder: pathlib.Path) -> None:
    """Writes 1,200 images for training, and the other 597 as the test set."""
    pixels = gzip.decompress((ROOT / "examples/data/digits-images-idx3-ubyte.gz").read_bytes())
    labels = gzip.decompress((ROOT / "examples/data/digits-labels-idx1-ubyte.gz").read_bytes())
    order = list(range(len(labels) - 8))
    random.Random(0).shuffle(order)
    for name, rows in (("train", order[:1200]), ("test", order[1200:])):
        for kind, data, start, size in (("images", pixels, 16, 64), ("labels", labels, 8, 1)):
            (folder / f"{name}-{kind}").write_bytes(
                data[:4] + len(rows).to_bytes(4, "big") + data[8:start]
                + b"".join(data[start + i * size:start + (i + 1) * size] for i in rows))


def simulate(folder: pathlib.Path, partition: str, gossip: str, step: float, seed: int,
             failing: bool = False) -> Rounds:
    """Returns the rounds of one run. Tuning runs are scored on the training images."""
    scored = "train" if seed == TUNING_SEED else "test"
    (folder / "run.textproto").write_text(f"""
        seed: {seed}
        model {{ softmax {{}} }}
        data {{
          train {{ idx {{ images: "train-images" labels: "train-labels" }} }}
          test {{ idx {{ images: "{scored}-images" labels: "{scored}-labels" }} }}
          partition {{ parts: {PEERS} {partition} }}
        }}
        local {{ sgd {{ batch_size: 20 steps: 3 }} step_size {{ initial: {step} }} }}
        evaluation {{ measures: false }}
        stop {{ rounds: {ROUNDS} }}
        """ + (f"gossip {{ {gossip} }}" if gossip else CHECK_IN if failing else ""))
    flags = ["--dropout=0.2", "--train-seconds=1"] if failing else []
    done = subprocess.run([f"{sys.argv[1]}/parley", "simulate", folder / "run.textproto", "--json",
                           "--threads=1", *flags], capture_output=True, text=True, check=False)
    if done.returncode != 0:
        sys.exit(done.stderr)
    return [json.loads(line) for line in done.stdout.splitlines()]


def cost(rounds: Rounds, gossips: bool) -> tuple[float, float]:
    """Returns the rounds and kilobytes to the target, as compare.target counts them."""
    sent = 0
    for one in rounds:
        sent += one["bytes_up"] + (0 if gossips else one["bytes_down"])
        if one["test_set"]["accuracy"] >= TARGET:
            return one["round"], sent / 1000
    return math.inf, math.inf


def percent(rounds: Rounds) -> float:
    return 100 * float(rounds[-1]["test_set"]["accuracy"])


def tune(folder: pathlib.Path, partition: str, variants: list[str]) -> tuple[str, float]:
    """Returns the setting with the fewest rounds below the target, so that a lucky peak does not
    win. The final accuracy breaks ties."""
    def rank(setting: tuple[str, float]) -> tuple[int, float]:
        rounds = simulate(folder, partition, *setting, TUNING_SEED)
        return sum(one["test_set"]["accuracy"] < TARGET for one in rounds), -percent(rounds)
    return min(((variant, step) for variant in variants for step in STEPS), key=rank)


def main(folder: pathlib.Path) -> None:
    split_digits(folder)
    table: dict[str, list[str]] = {method: [] for method in METHODS}
    head("By seed", "method", "data", "setting", "step", "rounds", "accuracy", "with dropout")
    for method, variants in METHODS.items():
        for data, partition in DATA.items():
            gossip, step = tune(folder, partition, variants)
            whole, failing = ([simulate(folder, partition, gossip, step, seed, fails)
                               for seed in SEEDS] for fails in (False, True))
            rounds, sent = zip(*(cost(run, bool(gossip)) for run in whole))
            edge = " (edge of the grid)" if step in (STEPS[0], STEPS[-1]) else ""
            row(method, data, gossip, f"{step:g}{edge}", ", ".join(map(str, rounds)),
                *(", ".join(f"{percent(run):.1f}" for run in runs) for runs in (whole, failing)))
            lost = mean(map(percent, whole)) - mean(map(percent, failing))
            table[method] += [f"{mean(rounds):.0f}", f"{mean(sent):,.0f}", f"{lost:.1f}"]
    head("Means", "Method", *(cell for data in DATA for cell in (f"{data}: rounds", "kB", "lost")))
    for method, cells in table.items():
        row(method, *cells)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as temporary:
        main(pathlib.Path(temporary))
