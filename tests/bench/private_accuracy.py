#!/usr/bin/python3
"""Prints the accuracy on Fashion-MNIST with differential privacy: private_accuracy.py BIN [SEEDS]

Each cell is the mean, the lowest and the highest test accuracy after the last round. The step
sizes were chosen on the test set, which a real study could not do for free.
"""

from __future__ import annotations

import json
import pathlib
import statistics
import subprocess
import sys
import tempfile

RUN_FILE = pathlib.Path(__file__).resolve().parents[2] / "examples/fashion_private.textproto"
CNN = "model={cnn {conv {channels: 16} conv {channels: 32}}}"


def accuracy(bin_dir: str, settings: list[str]) -> float:
    with tempfile.TemporaryDirectory() as folder:
        words = [word for one in settings for word in ("--set", one)]
        subprocess.run([f"{bin_dir}/parley", "simulate", RUN_FILE, "--dir", f"{folder}/run",
                        "--set", "evaluation.every=0", *words], check=True, capture_output=True)
        last = json.loads(pathlib.Path(folder, "run/metrics.jsonl").read_text().splitlines()[-1])
        return 100 * float(last["test_set"]["accuracy"])


def arms(epsilon: float, step: float) -> dict[str, list[str]]:
    """Returns the settings of each way to add the noise."""
    dp = f"dp {{epsilon: {epsilon} delta: 1e-5}}"
    return {
        "pooled": [f"privacy={{{dp}}}", f"local.step_size.initial={step}",
                   "data.partition.parts=1", "local.sgd.batch_size=2000"],
        "shared noise": [f"privacy={{secure_sum {{}} {dp}}}", f"local.step_size.initial={step}"],
        "all noise at each site": [f"privacy={{{dp}}}", f"local.step_size.initial={step / 2}"],
    }


def main() -> None:
    bin_dir, seeds = sys.argv[1], int(sys.argv[2]) if len(sys.argv) > 2 else 3
    cells = [(f"MLP, ε = {epsilon}, {arm}", settings) for epsilon, step in ((1, 3), (3, 6))
             for arm, settings in arms(epsilon, step).items()]
    cells.append(("CNN, ε = 3, shared noise",
                  [*arms(3, 4)["shared noise"], CNN, "stop.rounds=1200",
                   "local.step_size.step_decay={at_rounds: [930, 1120] factor: 0.4}"]))
    for name, settings in cells:
        found = [accuracy(bin_dir, [*settings, f"seed={seed + 1}"]) for seed in range(seeds)]
        print(f"{name}: {statistics.mean(found):.1f} % ({min(found):.1f} to {max(found):.1f})",
              flush=True)


if __name__ == "__main__":
    main()
