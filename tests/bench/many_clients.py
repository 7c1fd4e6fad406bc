"""Measures how the start and the memory of `parley.run` grow with clients that keep no state.

usage: PYTHON many_clients.py [CLIENTS ...]

PYTHON needs Parley's package and PyTorch. All figures are taken when the first round has ended.
"""

from __future__ import annotations

import os
import pathlib
import sys
import tempfile
import time

import torch
from tables import head, row
from torch import nn
from torch.utils.data import DataLoader, TensorDataset

import parley


def usage() -> tuple[float, float]:
    """Returns the CPU seconds and the proportional MB of this process and its children."""
    own = pathlib.Path("/proc/self")
    children = [pathlib.Path("/proc", child) for task in own.glob("task/*")
                for child in (task / "children").read_text().split()]
    ticks = kilobytes = 0
    for process in (own, *children):
        ticks += sum(map(int, (process / "stat").read_text().rpartition(")")[2].split()[11:13]))
        kilobytes += int((process / "smaps_rollup").read_text().partition("\nPss:")[2].split()[0])
    return ticks / os.sysconf("SC_CLK_TCK"), kilobytes * 1024 / 1e6


def measure(clients: int) -> None:
    def note(*_: object) -> dict[str, float]:
        elapsed, (cpu, megabytes) = time.perf_counter() - start, usage()
        row(f"{clients:,}", f"{elapsed:.2f} s", f"{cpu - start_cpu:.2f} s", f"{megabytes:.0f} MB")
        return {"loss": 0}

    rows = TensorDataset(torch.rand(60_000, 20), torch.randint(2, (60_000,)))
    client = parley.torch.client(nn.Linear(20, 2), nn.CrossEntropyLoss(), DataLoader(rows, 1000))
    with tempfile.TemporaryDirectory() as folder:
        start, start_cpu = time.perf_counter(), usage()[0]
        parley.run(client, clients=clients, rounds=1, run="cohort { max: 10 }", folder=folder,
                   evaluate_central=note, progress=False)


def main() -> None:
    head("From the call to the end of the first round", "clients", "elapsed", "CPU", "memory")
    for clients in map(int, sys.argv[1:] or (100, 1000, 10_000)):
        measure(clients)


if __name__ == "__main__":
    main()
