"""The ratios of bulk_bench and exchange_bench, which say what they measure."""

from __future__ import annotations

import statistics
import subprocess

from tables import Setup, head, row

LOADS = ["a single update", "one client, consecutive updates", "updates of 4 clients",
         "updates of 16 clients", "exchange of two peers"]


def ratios(bin_dir: str) -> list[float]:
    bulk = subprocess.check_output([f"{bin_dir}/bulk_bench", "100", "3"], text=True)
    exchange = subprocess.check_output([f"{bin_dir}/exchange_bench", "100", "9"], text=True)
    return [*(float(line.split()[5]) for line in bulk.splitlines() if line.split()[1] == "x"
              and line.split()[0].isdigit()),
            *(float(line.split()[-1]) for line in exchange.splitlines() if "same fold" in line)]


def table(setup: Setup) -> None:
    head("Throughput with models of 100 MiB, relative to plain sockets", "load", *setup.builds)
    turns = [[ratios(bin_dir) for bin_dir in setup.builds.values()] for _ in range(setup.turns)]
    for i, load in enumerate(LOADS):
        row(load, *(f"{statistics.median(turn[i] for turn in build):.2f}" for build in zip(*turns)))
