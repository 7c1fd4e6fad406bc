"""Rounds in which no client computes anything, beside bare ones (bare/bare_rounds.h).

A round lasts from the asking of the cohort to the new model. The clients share four processes.
"""

from __future__ import annotations

import collections
import json
import os
import statistics
import subprocess
import sys
import tempfile

from tables import ROOT, Setup, head, ratio, row

from ports import reserve_port
from processes import Server, idle_clients, idle_run_file, rounds_of

SIZES = [(100_000, 10), (1_000_000, 10), (10_000_000, 10), (100_000, 50), (1_000_000, 50),
         (100_000, 200), (100_000, 1000)]
BARE = {"sockets": "sockets", "sockets with checks": "checked", "bare gRPC": "grpc"}
WARM_UP = 2
MOST_FLOWER_CLIENTS = 50  # each is a Python process


def median_round(folder: str) -> float:
    return statistics.median(sum(r["seconds"].values()) for r in rounds_of(folder)[WARM_UP:])


def parley_round(bin_dir: str, parameters: int, clients: int, rounds: int) -> float:
    with tempfile.TemporaryDirectory() as folder:
        run = idle_run_file(f"{folder}/idle.textproto", parameters, clients, rounds)
        with Server(bin_dir, run, f"{folder}/run", "--log", f"{folder}/log") as server:
            processes = idle_clients(bin_dir, server.address, clients, 4)
            if any([process.wait() for process in (server, *processes)]):
                with open(f"{folder}/log") as log:
                    sys.exit(f"the run failed:\n{log.read()[-2000:]}")
        return median_round(f"{folder}/run")


def flower_round(python: str, parameters: int, clients: int, rounds: int) -> float:
    seconds: list[float] = json.loads(subprocess.check_output(
        [python, ROOT / "tests/bench/flower_rounds.py", f"127.0.0.1:{reserve_port()}",
         *map(str, (parameters, clients, rounds))],
        env=os.environ | {"FLWR_TELEMETRY_ENABLED": "0", "FLWR_DISABLE_UPDATE_CHECK": "1",
                          "FLWR_LOG_LEVEL": "ERROR"}))
    return statistics.median(seconds[WARM_UP:])


def table(setup: Setup) -> None:
    columns = [*setup.builds, "sockets with checks", "bare gRPC", "messages alone"]
    if setup.flower:
        columns.append("Flower")
    head("A round without work, as a multiple of the time that plain sockets take",
         "parameters × clients", "sockets", *columns)
    for parameters, clients in SIZES:
        rounds = WARM_UP + max(5, 150_000_000 // (parameters * clients))
        seconds = collections.defaultdict(list)
        for _ in range(setup.turns):
            for name, bin_dir in setup.builds.items():
                seconds[name].append(parley_round(bin_dir, parameters, clients, rounds))
            for name, way in BARE.items():
                seconds[name].append(float(subprocess.check_output(
                    [f"{setup.bin}/bare_rounds", way, *map(str, (parameters, clients, rounds))])))
            seconds["messages alone"].append(parley_round(setup.bin, 1, clients, rounds))
            if setup.flower and clients <= MOST_FLOWER_CLIENTS:
                seconds["Flower"].append(flower_round(setup.flower, parameters, clients, rounds))
        sockets = seconds["sockets"]
        row(f"{parameters:,} × {clients:,}", f"{1000 * statistics.median(sockets):.1f} ms",
            *(f"{ratio(seconds[name], sockets):.1f}" if seconds[name] else "" for name in columns))
