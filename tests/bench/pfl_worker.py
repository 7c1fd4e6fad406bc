"""One of the workers with which Apple's pfl 0.6 does the work of simulator.py.

    pfl_worker.py DATA softmax|mlp|cnn CLIENTS BATCH ROUNDS

Prints when each round ended, as JSON.
"""

from __future__ import annotations

import gzip
import itertools
import json
import sys
import time

import numpy as np
import torch
from pfl.aggregate.simulate import SimulatedBackend
from pfl.algorithm.base import NNAlgorithmParams
from pfl.algorithm.federated_averaging import FederatedAveraging
from pfl.callback.base import TrainingProcessCallback
from pfl.data.dataset import Dataset
from pfl.data.federated_dataset import FederatedDataset
from pfl.hyperparam import NNEvalHyperParams, NNTrainHyperParams
from pfl.metrics import Metrics, Weighted
from pfl.model.pytorch import PyTorchModel
from torch import nn

COHORT = 10
LAYERS = {
    "softmax": lambda: [nn.Linear(784, 10)],
    "mlp": lambda: [nn.Linear(784, 200), nn.ReLU(), nn.Linear(200, 10)],
    # Pooling before ReLU gives the same numbers sooner.
    "cnn": lambda: [nn.Unflatten(1, (1, 28, 28)), nn.Conv2d(1, 16, 3), nn.MaxPool2d(2), nn.ReLU(),
                    nn.Conv2d(16, 32, 3), nn.MaxPool2d(2), nn.ReLU(), nn.Flatten(),
                    nn.Linear(800, 10)],
}


class Classifier(nn.Sequential):
    def loss(self, x: torch.Tensor, y: torch.Tensor) -> torch.Tensor:
        return nn.functional.cross_entropy(self(x), y)

    @torch.no_grad()
    def metrics(self, x: torch.Tensor, y: torch.Tensor) -> dict[str, Weighted]:
        return {"loss": Weighted(self.loss(x, y).item(), 1)}


class Stopwatch(TrainingProcessCallback):
    def __init__(self) -> None:
        self.ends: list[float] = []

    def after_central_iteration(self, *_: object, **__: object) -> tuple[bool, Metrics]:
        self.ends.append(time.perf_counter())
        return False, Metrics()


def read_idx(path: str, header: int) -> torch.Tensor:
    with gzip.open(path) as file:
        return torch.frombuffer(bytearray(file.read()), dtype=torch.uint8, offset=header)


def main(data: str, work: str, clients: int, batch: int, rounds: int) -> None:
    torch.set_num_threads(1)
    torch.manual_seed(1)
    np.random.seed(1)
    rng = np.random.default_rng(1)
    images = read_idx(f"{data}/train-images-idx3-ubyte.gz", 16).reshape(-1, 784)
    labels = read_idx(f"{data}/train-labels-idx1-ubyte.gz", 8).long()
    parts = [Dataset((images[rows] / 255, labels[rows]))
             for rows in torch.randperm(len(labels)).chunk(clients)]
    asked = (client for _ in itertools.count()
             for client in rng.choice(clients, COHORT, replace=False))
    federation = FederatedDataset(parts.__getitem__, asked.__next__)
    net = Classifier(*LAYERS[work]()).to(memory_format=torch.channels_last)
    stopwatch = Stopwatch()
    FederatedAveraging().run(
        NNAlgorithmParams(central_num_iterations=rounds, evaluation_frequency=rounds,
                          train_cohort_size=COHORT, val_cohort_size=0),
        SimulatedBackend(federation, federation),
        PyTorchModel(net, torch.optim.SGD, torch.optim.SGD(net.parameters(), lr=1)),
        NNTrainHyperParams(local_num_epochs=1, local_learning_rate=0.1, local_batch_size=batch),
        NNEvalHyperParams(local_batch_size=500), [stopwatch], send_metrics_to_platform=False)
    print(json.dumps(stopwatch.ends))


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2], *map(int, sys.argv[3:]))
