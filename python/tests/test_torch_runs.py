"""parley.torch.client with SCAFFOLD, gossip, remote coordinators and loaders with workers."""

import gc
import multiprocessing
import tempfile
import weakref

import numpy as np
import pytest

import parley
from conftest import write_libsvm

torch = pytest.importorskip("torch", reason="PyTorch is not installed")
nn, data = torch.nn, torch.utils.data

torch.manual_seed(0)
X = torch.randn(48, 4)
Y = (X[:, 0] > 0).long() + (X[:, 1] > 0).long()
ROWS = data.TensorDataset(X, Y)


@pytest.fixture(autouse=True)
def in_a_new_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("strategy", ["scaffold", "q_fed_avg"])
def test_a_strategy_gives_the_built_in_clients_model(serve, native, clients, tmp_path, strategy):
    text = """model { softmax {} features: 4 classes: 3 } cohort { min: 2 } stop { rounds: 4 }
              local { gd { steps: 5 } step_size { initial: 0.3 } weight_decay: 0.1 }"""
    sites = {"a": Y == 0, "b": Y > 0}

    def result(folder, aggregation, built_in):
        server = serve(f"{text} aggregation {{ {aggregation} {{}} }}", folder=folder)
        for name, own in sites.items():
            if built_in:
                write_libsvm(tmp_path / name, X[own], Y[own])
                native(server.address, name, "--data", f"libsvm:{tmp_path / name}")
            else:
                clients.start(parley.torch.client(nn.Linear(4, 3), nn.CrossEntropyLoss(),
                                                  [(X[own], Y[own])], name=name), server.address)
        assert not any(clients.join().values()) and server.wait() == 0
        return parley.load_run(server.folder).parameters["weight"]

    expected = result("built-in", strategy, True)
    np.testing.assert_allclose(result("torch", strategy, False), expected, atol=1e-5)
    assert np.abs(result("plain", "fed_avg", True) - expected).max() > 0.01


def normalised():
    torch.manual_seed(0)
    model = nn.Sequential(nn.Linear(4, 16), nn.BatchNorm1d(16), nn.Linear(16, 3))
    model[0].requires_grad_(False)
    return model, parley.torch.client(model, nn.CrossEntropyLoss(), data.DataLoader(ROWS, 8),
                                      test=data.DataLoader(ROWS, 48))


def test_gossip_with_batch_normalization():
    model, client = normalised()
    run = parley.run(client, clients=3, rounds=8, gossip="ring")
    model.load_state_dict({name: torch.as_tensor(x) for name, x in run.parameters.items()})
    assert model[1].num_batches_tracked == 8 * 2
    np.testing.assert_allclose(model[1].running_mean, model[0](X).mean(0), atol=0.2)
    assert (model.eval()(X).argmax(1) == Y).float().mean() > 0.6
    assert run.metrics[-1]["train_loss"] < 0.8 * run.metrics[0]["train_loss"]


def test_overlap_and_compression_give_the_same_model_in_processes():
    hashes = [parley.run(normalised()[1], clients=2, rounds=6, simulate=simulate,
                         run="wire { overlap: true compress {} }").metrics[-1]["model_hash"]
              for simulate in (True, False)]
    assert hashes[0] == hashes[1]


def test_gossip_that_would_corrupt_running_statistics_is_refused():
    with pytest.raises(ValueError, match="running_mean"):
        parley.run(normalised()[1], clients=3, rounds=1,
                   run="gossip { topology { ring {} } gradient_tracking {} }")


def test_a_site_joins_a_run_that_has_the_whole_state_dict(serve, clients, tmp_path):
    model, client = normalised()
    start = {name: values + 1 for name, values in parley.torch.read(model).items()}
    np.savez(tmp_path / "start.npz", **start)
    server = serve('model { custom { name: "a" } } start { file: "start.npz" } '
                   "cohort { min: 1 } stop { rounds: 2 }")
    clients.start(client, server.address)
    assert not any(clients.join().values()) and server.wait() == 0
    result = parley.load_run(server.folder).parameters
    np.testing.assert_array_equal(model[0].weight, start["0.weight"])
    np.testing.assert_array_equal(result["0.weight"], start["0.weight"])
    assert result["1.num_batches_tracked"] == 1 + 2 * 6


@pytest.mark.parametrize("count, simulate", [(1, False), (2, False), (2, True)])
def test_a_loader_with_workers_gives_the_same_model(count, simulate):
    def run(**workers):
        torch.manual_seed(0)
        loader = data.DataLoader(ROWS, 8, **workers)
        list(loader)  # persistent workers now belong to this process
        client = parley.torch.client(nn.Linear(4, 3), nn.CrossEntropyLoss(), loader)
        before = set(multiprocessing.active_children())
        result = parley.run(client, clients=count, rounds=2, simulate=simulate)
        assert set(multiprocessing.active_children()) <= before
        return result.parameters["weight"]

    np.testing.assert_array_equal(run(num_workers=1, persistent_workers=True, timeout=60), run())


@pytest.mark.parametrize("simulate", [False, True])
def test_a_run_leaves_nothing_of_a_loaders_persistent_workers(simulate, tmp_path, monkeypatch):
    """A process that is forked later would collect a leftover loader, and print errors."""
    def client():
        loader = data.DataLoader(ROWS, 8, True, num_workers=1, persistent_workers=True)
        loaders.add(loader)
        return parley.torch.client(nn.Linear(4, 3), nn.CrossEntropyLoss(), loader)

    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    loaders, before = weakref.WeakSet(), set(multiprocessing.active_children())
    gc.disable()
    try:
        clients = [client(), client()]
        parley.run(clients, rounds=1, simulate=simulate)
        assert set(multiprocessing.active_children()) <= before
        del clients
        assert not loaders
    finally:
        gc.enable()
    assert not list(tmp_path.glob("pymp-*"))  # Workers that are killed leave these folders.
