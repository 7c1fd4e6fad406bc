"""The run's seed decides all random numbers, and each client has its own."""

import random

import numpy as np
import pytest

import parley
from tasks import moved

RNG = np.random.default_rng(0)


@pytest.fixture(autouse=True)
def in_a_new_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def draw():
    return {"random": random.random(), "numpy": np.random.rand(), "generator": RNG.random()}


def results(client, of, **options):
    """Of a forked and a simulated run with one seed, and a run with another."""
    return [of(parley.run(client, clients=2, rounds=2, sets={"seed": seed}, simulate=simulate,
                          **options)) for seed, simulate in ((1, True), (1, False), (2, True))]


def assert_own_streams(draw):
    def train(parameters, task):
        return parley.Update(moved(parameters), 1,
                             {f"{name}{task.part}": x for name, x in draw().items()})

    def numbers(run):
        return [x for record in run.metrics for name, x in sorted(record.items())
                if name.startswith("metrics.")]

    simulated, forked, other = results(train, numbers, start={"w": np.zeros(1)})
    assert simulated == forked
    assert len(set(forked + other)) == 8 * len(draw())


def test_clients_draw_different_numbers():
    assert_own_streams(draw)


def test_clients_draw_different_numbers_from_pytorch():
    torch = pytest.importorskip("torch", reason="PyTorch is not installed")
    own = torch.Generator()
    assert_own_streams(lambda: {"torch": torch.rand(1).item(),
                                "own": torch.rand(1, generator=own).item()})


def test_the_callers_generators_and_those_of_one_client_are_left_alone():
    def site(seed):
        rng = np.random.default_rng(seed)
        return lambda parameters, task: parley.Update(moved(parameters), 1, {
            f"own{seed}": rng.random(), "global": np.random.rand()})

    np.random.seed(5)
    run = parley.run([site(1), site(2)], start={"w": np.zeros(1)}, rounds=1, simulate=True)
    assert run.metrics[0]["metrics.own2"] == pytest.approx(np.random.default_rng(2).random())
    assert np.random.rand() == np.random.RandomState(5).rand()


def torch_client(x, y):
    torch = pytest.importorskip("torch", reason="PyTorch is not installed")
    nn, data = torch.nn, torch.utils.data
    loader = data.DataLoader(data.TensorDataset(torch.tensor(x), torch.tensor(y)), 4, shuffle=True)
    model = nn.Sequential(nn.Linear(3, 4), nn.Dropout(), nn.Linear(4, 2)).double()
    return parley.torch.client(model, nn.CrossEntropyLoss(), loader)


def sklearn_client(x, y):
    networks = pytest.importorskip("sklearn.neural_network", reason="scikit-learn is not installed")
    return parley.sklearn.client(networks.MLPClassifier(4, batch_size=4), x, y)


@pytest.mark.parametrize("make", [torch_client, sklearn_client])
def test_equal_runs_give_equal_models(make):
    x = np.random.default_rng(1).normal(size=(32, 3))
    simulated, forked, other = results(make(x, (x[:, 0] > 0).astype(int)),
                                       lambda run: run.metrics[-1]["model_hash"])
    assert simulated == forked != other
