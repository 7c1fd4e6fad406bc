"""Clients made of models of scikit-learn and PyTorch."""

import subprocess
import sys

import numpy as np
import pytest

import parley


@pytest.fixture(autouse=True)
def in_a_new_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def mixture(rows=200):
    rng = np.random.default_rng(3)
    y = rng.integers(0, 3, rows)
    return rng.normal(size=(3, 8))[y] * 3 + rng.normal(size=(rows, 8)), y


@pytest.mark.parametrize("kind", ["SGDClassifier", "SGDRegressor", "MLPClassifier"])
def test_scikit_learn(kind):
    pytest.importorskip("sklearn", reason="scikit-learn is not installed (python3-sklearn)")
    from sklearn import linear_model, neural_network
    x, y = mixture()
    model = getattr(neural_network if kind.startswith("MLP") else linear_model, kind)()
    run = parley.run(parley.sklearn.client(model, x, y, epochs=20), clients=2, rounds=8,
                     simulate=kind != "SGDClassifier")
    assert all(values.dtype == np.float64 for values in run.parameters.values())
    if kind == "SGDRegressor":
        assert run.loss < 0.3
    else:
        assert run.accuracy > 0.8


CUDA_SCRIPT = """
import numpy as np, parley, torch
torch.cuda.is_available()

def train(parameters, task):
    return parley.Update({"w": parameters["w"] + 1}, 1, {"lost": torch.cuda._is_in_bad_fork()})

run = parley.run(train, start={"w": np.zeros(1)}, clients=1, rounds=1)
assert run.metrics[0]["metrics.lost"] == 0
"""


def test_asking_for_cuda_does_not_keep_the_clients_from_using_it():
    pytest.importorskip("torch", reason="PyTorch is not installed")
    subprocess.run([sys.executable, "-c", CUDA_SCRIPT], check=True)


@pytest.mark.parametrize("simulate", [False, True])
def test_pytorch_with_batch_normalization(simulate):
    torch = pytest.importorskip("torch", reason="PyTorch is not installed")
    from torch import nn
    from torch.utils.data import DataLoader, TensorDataset
    x, y = mixture()
    rows = TensorDataset(torch.tensor(x, dtype=torch.float32), torch.tensor(y))
    model = nn.Sequential(nn.Linear(8, 16), nn.BatchNorm1d(16), nn.ReLU(), nn.Linear(16, 3))
    client = parley.torch.client(model, nn.CrossEntropyLoss(),
                                 DataLoader(rows, 10, shuffle=True), test=DataLoader(rows, 50))
    run = parley.run(client, clients=2, rounds=4, simulate=simulate)
    assert run.accuracy > 0.9
    assert run.parameters["1.num_batches_tracked"] == 4 * 10  # a counter, and no average
    model.load_state_dict({name: torch.as_tensor(x) for name, x in run.parameters.items()})
