"""The moments of Adam and its relatives travel with the weights."""

from __future__ import annotations

import copy
import functools
from typing import Any

import numpy as np
import pytest

import parley
from tasks import call, sites_with_a_rare_class

torch = pytest.importorskip("torch", reason="PyTorch is not installed")
nn, optim, data = torch.nn, torch.optim, torch.utils.data

CE = nn.CrossEntropyLoss()
SITES = [data.TensorDataset(torch.tensor(x).float(), torch.tensor(y))
         for x, y in sites_with_a_rare_class()]
LOADER = data.DataLoader(data.Subset(SITES[0], range(24)), 8)
STEPS = "sgd {} step_size { initial: 0.001 }"


@pytest.fixture(autouse=True)
def in_a_new_folder(tmp_path: Any, monkeypatch: Any) -> None:
    monkeypatch.chdir(tmp_path)
    torch.manual_seed(0)


def network() -> Any:
    return nn.Sequential(nn.Linear(3, 32), nn.ReLU(), nn.Linear(32, 3))


@pytest.mark.parametrize("epochs", [None, 1])
def test_adam_learns_the_class_of_a_small_site(epochs: int | None) -> None:
    model = network()
    clients = [parley.torch.client(model, CE, data.DataLoader(rows, 100, True), epochs=epochs,
                                   optimizer=lambda p: optim.Adam(p, 0.003)) for rows in SITES]
    model.load_state_dict({name: torch.tensor(values) for name, values
                           in parley.run(clients, rounds=120).parameters.items()})
    for x, y in (rows.tensors for rows in SITES):
        assert (model(x).argmax(1) == y).float().mean() > 0.9


def test_the_adam_w_of_a_run_file_equals_a_plain_loop() -> None:
    model = network()
    client = parley.torch.client(model, CE, LOADER)
    result = parley.run(client, clients=1, rounds=4, simulate=True,
                        run=f"local {{ {STEPS} adam_w {{}} }}\n").parameters
    optimizer = optim.AdamW(model.parameters(), 0.001, weight_decay=0)
    for x, y in 4 * list(LOADER):
        optimizer.zero_grad()
        CE(model(x), y).backward()
        optimizer.step()
    for name, expected in model.state_dict().items():
        np.testing.assert_allclose(result[name], expected, atol=1e-6)


@pytest.mark.parametrize("text", ["", "gossip {}"])
def test_the_loss_of_a_run_without_test_rows_is_that_of_its_result(text: str) -> None:
    model = network()
    clients = [parley.torch.client(model, CE, data.DataLoader(rows, 100), optimizer=optim.Adam)
               for rows in SITES]
    run = parley.run(clients, rounds=3, run=text + "\n")
    model.load_state_dict({name: torch.tensor(values) for name, values in run.parameters.items()})
    x, y = (torch.cat(parts) for parts in zip(*(rows.tensors for rows in SITES)))
    assert run.loss == pytest.approx(CE(model(x), y).item(), rel=1e-5)


@pytest.mark.parametrize("evaluates", [False, True])
def test_a_classifier_that_too_large_steps_have_ruined_fails(evaluates: bool) -> None:
    noise = [data.TensorDataset(torch.randn(200, 3), torch.randint(3, [200])) for _ in range(4)]
    model = nn.Linear(3, 3)
    test = data.DataLoader(noise[0], 50) if evaluates else None
    clients = [parley.torch.client(model, CE, data.DataLoader(rows, 10), test=test,
                                   optimizer=lambda p: optim.Adam(p, 8)) for rows in noise[1:]]
    with pytest.raises(RuntimeError, match="useless model"):
        parley.run(clients, rounds=10)


@pytest.mark.parametrize("text", ["", "gossip {}"])
def test_steps_of_size_0_fail_the_run(text: str) -> None:
    model = network()
    clients = [parley.torch.client(model, CE, data.DataLoader(rows, 100),
                                   optimizer=lambda p: optim.SGD(p, 0)) for rows in SITES]
    with pytest.raises(RuntimeError, match="has not changed the model"):
        parley.run(clients, rounds=3, run=text + "\n")


@pytest.mark.parametrize("text", ["", "gossip {}", "privacy { secure_sum {} }"])
@pytest.mark.parametrize("make", [lambda p: optim.SGD(p, 0), lambda p: optim.Adam(p, 1e-12)])
def test_statistics_and_moments_that_move_are_no_training(text: str, make) -> None:
    model = nn.Sequential(nn.BatchNorm1d(SITES[0][0][0].shape[0]), network())
    clients = [parley.torch.client(model, CE, data.DataLoader(rows, 100), optimizer=make)
               for rows in SITES]
    with pytest.raises(RuntimeError, match="has not changed the model"):
        parley.run(clients, rounds=3, run=text + "\n")


@pytest.mark.parametrize("make, tolerance", [
    (optim.Adam, 1e-6), (functools.partial(optim.AdamW, fused=True), 1e-6), (optim.RAdam, 1e-6),
    (optim.Adamax, 1e-6), (optim.Adagrad, 1e-6),
    (functools.partial(optim.RMSprop, centered=True), 1e-5),
    # A part of the state of these is only approximated.
    (optim.NAdam, 3e-4), (functools.partial(optim.Adam, amsgrad=True), 3e-4)])
def test_one_client_gives_the_result_of_a_plain_loop(make: Any, tolerance: float) -> None:
    model = network()
    client = parley.torch.client(model, CE, LOADER, optimizer=make(model.parameters()))
    result = parley.run(client, clients=1, rounds=4, simulate=True).parameters
    optimizer = make(model.parameters())
    for x, y in 4 * list(LOADER):
        optimizer.zero_grad()
        CE(model(x), y).backward()
        optimizer.step()
    for name, expected in model.state_dict().items():
        np.testing.assert_allclose(result[name], expected, atol=tolerance)


@pytest.mark.parametrize("text, travel", [
    ("", True), ("aggregation { adam {} }", True), ("gossip {}", True),
    ("gossip { gradient_tracking {} }", False), ("aggregation { fed_buff { size: 2 } }", False),
    (f"local {{ {STEPS} keep_optimizer_state: true }}", False),
    ('model { custom { name: "a" merge { tensors: "2.*" rule: LOCAL } } }', False)])
def test_they_travel_only_in_a_run_that_can_average_them(text: str, travel: bool) -> None:
    client = parley.torch.client(network(), CE, LOADER, optimizer=optim.Adam)
    run = parley.run(client, clients=2, rounds=2, run=text + "\n", simulate=True)
    assert len(run.config.model.custom.spec.tensors) == (12 if travel else 4)
    assert len(parley.load_parameters(run.folder / "model.safetensors")) <= 4


def test_the_moments_of_a_local_tensor_do_not_leave_the_site() -> None:
    client = parley.torch.client(network(), CE, LOADER, optimizer=optim.Adam)
    for text, leave in (("", True),
                        ('model { custom { merge { tensors: "2.*" rule: LOCAL } } }', False)):
        sent = call(client, "train", text).parameters
        assert sent["parley.moments/2.weight/running_mean"].any() == leave


def test_functions_of_the_user_get_only_the_weights() -> None:
    model = network()

    def evaluate(parameters: Any, _: Any) -> Any:
        return parley.Evaluation(1, {"loss": len(parameters)})

    run = parley.run(parley.torch.client(model, CE, LOADER, optimizer=optim.Adam), evaluate,
                     evaluate_central=evaluate, clients=1, rounds=1, simulate=True)
    assert run.metrics[-1]["held_out.loss"] == run.metrics[-1]["test_set.loss"] == 4


@pytest.mark.parametrize("has_moments", [True, False])
def test_remote_sites_share_them_if_the_start_file_has_them(serve: Any, both: Any, caplog: Any,
                                                            has_moments: bool) -> None:
    model = network()
    model[0].requires_grad_(False)
    local, site = (parley.torch.client(one, CE, LOADER, optimizer=optim.Adam)
                   for one in (model, copy.deepcopy(model)))
    np.savez("start.npz", **{name: values for name, values in site.parameters.items()
                             if has_moments or name.startswith("2.")})
    server = serve('model { custom { name: "a" } } start { file: "start.npz" } '
                   "cohort { min: 1 } stop { rounds: 3 }")
    both.start(site, server.address)
    assert not any(both.join().values()) and server.wait() == 0
    assert ("lacks the moments of Adam" in caplog.text) != has_moments
    assert ("cannot verify" in caplog.text) != both.native
    expected = parley.run(local, clients=1, rounds=3, simulate=True).parameters["2.weight"]
    found = parley.load_run(server.folder).parameters["2.weight"]
    assert np.allclose(found, expected, atol=1e-6, rtol=0) == has_moments
