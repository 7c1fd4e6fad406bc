"""Times `parley.run` with a PyTorch model beside Apple's pfl, on the work of simulator.py.

usage: PYTHON torch_clients.py PFL_PYTHON [--turns N]

PYTHON needs Parley's package and PyTorch, and PFL_PYTHON 'pfl[pytorch]==0.6.0'. A round's time
is the mean over all rounds but the first and the last.
"""

from __future__ import annotations

import argparse
import gzip
import statistics
import tempfile

import torch
from simulator import DATA, WORK, pfl_training, training
from tables import head, ratio, row
from torch import nn
from torch.utils.data import DataLoader, TensorDataset

import parley

MODELS = {"softmax": lambda: nn.Linear(784, 10),
          "mlp": lambda: nn.Sequential(nn.Linear(784, 200), nn.ReLU(), nn.Linear(200, 10))}


def read_idx(name: str, header: int) -> torch.Tensor:
    with gzip.open(f"{DATA}/train-{name}-ubyte.gz") as file:
        return torch.frombuffer(bytearray(file.read()), dtype=torch.uint8, offset=header)


def parley_training(work: str) -> float:
    _, clients, batch, rounds = WORK[work]
    rows = TensorDataset(read_idx("images-idx3", 16).reshape(-1, 784) / 255,
                         read_idx("labels-idx1", 8).long())
    client = parley.torch.client(MODELS[work](), nn.CrossEntropyLoss(),
                                 DataLoader(rows, batch, shuffle=True))
    with tempfile.TemporaryDirectory() as folder:
        run = parley.run(client, clients=clients, rounds=rounds, run="cohort { max: 10 }",
                         folder=folder, progress=False)
        return training([entry["elapsed_seconds"] for entry in run.metrics])


def main() -> None:
    flags = argparse.ArgumentParser(description=__doc__)
    flags.add_argument("pfl")
    flags.add_argument("--turns", type=int, default=3)
    args = flags.parse_args()
    head("A round's elapsed time, and in brackets its multiple of parley.run's",
         "model", "clients", "parley.run", "pfl", "pfl with two workers")
    for work in MODELS:
        _, clients, _, rounds = WORK[work]
        turns = [(parley_training(work), pfl_training(args.pfl, work, workers=1),
                  pfl_training(args.pfl, work, workers=2)) for _ in range(args.turns)]
        ours, *theirs = zip(*turns)
        row(work, f"{clients:,}", f"{1000 * statistics.median(ours) / rounds:.0f} ms",
            *(f"{1000 * statistics.median(pfl) / rounds:.0f} ms ({ratio(pfl, ours):.1f})"
              for pfl in theirs))


if __name__ == "__main__":
    main()
