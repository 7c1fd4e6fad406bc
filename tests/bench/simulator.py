"""`parley simulate`, as a whole command and beside Apple's pfl (pfl_worker.py).

FedAvg on Fashion-MNIST: ten clients a round, an epoch of SGD each. Training alone is the
rounds without the first and the last, scaled to all.
"""

from __future__ import annotations

import collections
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time

from tables import ROOT, Setup, head, ratio, row

from ports import reserve_port

DATA = "/usr/share/datasets/fashion-mnist"  # Debian's dataset-fashion-mnist
# The model, clients, rows of a batch, rounds.
WORK = {"softmax": ("softmax {}", 1000, 10, 100),
        "mlp": ("mlp { hidden: 200 }", 100, 32, 50),
        "cnn": ("cnn { conv { channels: 16 } conv { channels: 32 } }", 100, 32, 20)}


def training(ends: list[float]) -> float:
    return (ends[-2] - ends[0]) * len(ends) / (len(ends) - 2)


def simulate(bin_dir: str, run: str) -> tuple[float, float, float]:
    """Seconds of the whole command and of training alone, and peak MB."""
    start = time.perf_counter()
    process = subprocess.Popen(["stdbuf", "-oL", f"{bin_dir}/parley", "simulate", run, "--json"],
                               stdout=subprocess.PIPE)
    assert process.stdout is not None
    ends = [time.perf_counter() for _ in process.stdout]
    _, process.returncode, usage = os.wait4(process.pid, 0)
    if process.returncode:
        sys.exit(f"{run} failed")
    return time.perf_counter() - start, training(ends), usage.ru_maxrss * 1024 / 1e6


def pfl_training(python: str, work: str, workers: int = 2) -> float:
    addresses = ",".join([f"localhost:{reserve_port()}"] * workers)
    environment = os.environ | {"PFL_PYTORCH_DEVICE": "cpu", "PYTHONWARNINGS": "ignore"}
    if workers > 1:
        environment["PFL_WORKER_ADDRESSES"] = addresses
    processes = [subprocess.Popen(
        [python, ROOT / "tests/bench/pfl_worker.py", DATA, work, *map(str, WORK[work][1:])],
        env=environment | {"PFL_WORKER_RANK": str(rank)},
        stdout=subprocess.PIPE) for rank in range(workers)]
    outputs = [process.communicate()[0] for process in processes]
    if any(process.returncode for process in processes):
        sys.exit("pfl failed")
    return training(json.loads(outputs[0].splitlines()[-1]))


def compare(setup: Setup, name: str, run: str) -> None:
    results = collections.defaultdict(list)
    pfl = []
    for _ in range(setup.turns):
        for build, bin_dir in setup.builds.items():
            results[build].append(simulate(bin_dir, run))
        if setup.pfl and name in WORK:
            pfl.append(pfl_training(setup.pfl, name))
    commands, speeds = [], []
    for turns in results.values():
        whole, alone, memory = zip(*turns)
        commands.append(f"{statistics.median(whole):.2f} s, {statistics.median(memory):.0f} MB")
        speeds.append(f"{ratio(pfl, alone):.1f}" if pfl else "")
    row(name, *commands, *speeds)


def table(setup: Setup) -> None:
    head("The simulator: the whole command, and how many times as fast it trains as pfl"
         + ("" if setup.pfl else " (not measured without --pfl)"),
         "run", *setup.builds, *(f"{build} against pfl" for build in setup.builds))
    compare(setup, "thousand_clients", str(ROOT / "examples/thousand_clients.textproto"))
    for name, (model, clients, batch, rounds) in WORK.items():
        with tempfile.NamedTemporaryFile("w", suffix=".textproto") as run:
            print(f"""
                name: "{name}" model {{ {model} }}
                data {{ train {{ idx {{ images: "{DATA}/train-images-idx3-ubyte.gz"
                                        labels: "{DATA}/train-labels-idx1-ubyte.gz" }} }}
                        partition {{ parts: {clients} }} }}
                local {{ sgd {{ batch_size: {batch} epochs: 1 }} step_size {{ initial: 0.1 }} }}
                cohort {{ max: 10 }} evaluation {{ every: 0 }} stop {{ rounds: {rounds} }}
                """, file=run, flush=True)
            compare(setup, name, run.name)
