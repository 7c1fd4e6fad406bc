"""The coordinator compares PyTorch sites with each other, and pools their measures."""

from __future__ import annotations

import copy
import logging
from typing import Any

import numpy as np
import pytest

import parley

torch = pytest.importorskip("torch", reason="PyTorch is not installed")
metrics = pytest.importorskip("sklearn.metrics", reason="scikit-learn is not installed")
nn, data = torch.nn, torch.utils.data

torch.manual_seed(0)
X = torch.randn(120, 4)
SCORE = X[:, 0] + X[:, 1] + torch.randn(120)
TWO, THREE = (SCORE > 0).long(), (SCORE > -1).long() + (SCORE > 1).long()
SHARES = SCORE.argsort().tensor_split([25, 80])  # No site has the pooled measures.
CUSTOM = 'model { custom { name: "a" } } start { file: "start.npz" } stop { rounds: 2 } '


@pytest.fixture(autouse=True)
def in_a_new_folder(tmp_path: Any, monkeypatch: Any) -> None:
    monkeypatch.chdir(tmp_path)


def site(name: str, seed: int = 0, classes: tuple[str, str] = ("cat", "dog")) -> Any:
    torch.manual_seed(seed)
    model = nn.Sequential(nn.Linear(4, 4).requires_grad_(False), nn.Linear(4, 2))
    rows = data.TensorDataset(X, TWO)
    rows.class_to_idx = {label: number for number, label in enumerate(classes)}
    return parley.torch.client(model, nn.CrossEntropyLoss(), data.DataLoader(rows, 8, True),
                               name=name)


@pytest.mark.parametrize("text", ["cohort { min: 2 }",
                                  "gossip {} data { partition { parts: 2 } }"])
@pytest.mark.parametrize("other, what", [({"seed": 1}, "frozen weights"),
                                         ({"classes": ("dog", "cat")}, "classes")])
def test_sites_that_differ_stop_the_run(serve: Any, clients: Any, text: str,
                                        other: dict[str, Any], what: str) -> None:
    sites = [site("north"), site("south", **other)]
    np.savez("start.npz", **sites[0].parameters)
    server = serve(CUSTOM + text)
    for one in sites:
        clients.start(one, server.address)
    assert server.wait() != 0
    reason = parley.load_run(server.folder).reason
    assert what in reason and "north" in reason and "south" in reason
    assert all(clients.join().values())


@pytest.mark.parametrize("gossip, native", [(None, True), (None, False), ("ring", True)])
def test_a_site_that_differs_from_the_starting_client_stops_the_run(
        clients: Any, gossip: str | None, native: bool) -> None:
    def connect(address: str) -> None:
        clients.start(site("south", seed=1), address, native=native)
        assert "frozen weights differ" in str(clients.join())

    with pytest.raises(RuntimeError, match="south: .*frozen weights differ"):
        parley.serve(start=site("start"), clients=2, rounds=2, gossip=gossip,
                     listen="127.0.0.1:0", on_listening=connect)


@pytest.mark.parametrize("travel", [False, True])
def test_frozen_weights_that_are_equal_or_travel_cause_no_warning(
        serve: Any, clients: Any, caplog: Any, travel: bool) -> None:
    sites = [site("north"), site("south", seed=int(travel))]
    np.savez("start.npz", **sites[0].start(travel))
    server = serve(CUSTOM + "cohort { min: 2 }")
    with caplog.at_level(logging.WARNING, "parley"):
        for one in sites:
            clients.start(one, server.address)
        assert not any(clients.join().values()) and server.wait() == 0
    assert "frozen" not in caplog.text


def measured(loss: Any, y: Any, outputs: int, text: str, **options: Any) -> tuple[Any, Any]:
    """Returns the last evaluation of a run of three sites, and the scores of its model."""
    torch.manual_seed(0)
    model = nn.Linear(4, outputs)
    loaders = [data.DataLoader(data.TensorDataset(X[own], y[own]), 16) for own in SHARES]
    run = parley.run([parley.torch.client(model, loss, one, test=one) for one in loaders],
                     rounds=3, run=text + "\n", **options)
    parley.torch.write(model, run.latest)
    found = {name.removeprefix("held_out."): value for name, value in run.metrics[-1].items()}
    return found, model(X).detach()


def test_a_built_in_model_gets_the_measures_of_pytorch_clients() -> None:
    found, scores = measured(nn.CrossEntropyLoss(), THREE, 3, """
        model { softmax {} features: 4 classes: 3 } data { held_out: 0.5 } stop { f1: 0.99 }
        local { sgd {} step_size { initial: 0.1 } }""")
    assert found["f1"] == pytest.approx(metrics.f1_score(THREE, scores.argmax(1), average="macro"))


@pytest.mark.parametrize("text", ["", "privacy { secure_sum {} }", "gossip {}"])
@pytest.mark.parametrize("loss, y, outputs", [(nn.CrossEntropyLoss(), TWO, 2),
                                              (nn.BCEWithLogitsLoss(), TWO[:, None].float(), 1)])
def test_a_classifier_has_the_measures_of_all_rows(loss: Any, y: Any, outputs: int,
                                                   text: str) -> None:
    found, scores = measured(loss, y, outputs, text)
    risks = scores.softmax(1)[:, 1] if outputs == 2 else scores[:, 0].sigmoid()
    assert found["auc"] == pytest.approx(metrics.roc_auc_score(TWO, risks), abs=0.005)
    assert found["f1"] == pytest.approx(metrics.f1_score(TWO, risks > 0.5))
    assert found["accuracy"] == pytest.approx(metrics.accuracy_score(TWO, risks > 0.5))
    assert found["brier"] == pytest.approx(metrics.brier_score_loss(TWO, risks), rel=1e-4)


@pytest.mark.parametrize("text", ["", "privacy { secure_sum {} }"])
@pytest.mark.parametrize("loss", [nn.MSELoss(), lambda scores, y: nn.MSELoss()(y, scores)])
def test_a_regression_has_the_measures_of_all_rows(text: str, loss: Any) -> None:
    found, scores = measured(loss, SCORE[:, None], 1, text, best_by="r2")
    assert found["r2"] == pytest.approx(metrics.r2_score(SCORE, scores), rel=1e-4)
    assert found["mae"] == pytest.approx(metrics.mean_absolute_error(SCORE, scores), rel=1e-4)


def test_measures_can_be_turned_off_and_a_missing_one_is_refused() -> None:
    assert "auc" not in measured(nn.CrossEntropyLoss(), TWO, 2, "evaluation { measures: false }")[0]
    with pytest.raises(ValueError, match="stop.auc needs auc"):
        measured(nn.MSELoss(), SCORE[:, None], 1, "stop { auc: 0.9 }")


def test_the_classes_of_joined_data_sets_are_compared() -> None:
    def client(*classes: str) -> Any:
        rows = data.TensorDataset(X, TWO)
        rows.class_to_idx = {label: number for number, label in enumerate(classes)}
        return parley.torch.client(nn.Linear(4, 2), nn.CrossEntropyLoss(),
                                   data.DataLoader(rows + rows, 8))

    with pytest.raises(ValueError, match="classes differ"):
        parley.run([client("cat", "dog"), client("dog", "fox")], rounds=1)


class WarmsUp(nn.Linear):
    def __init__(self) -> None:
        super().__init__(4, 2)
        self.steps = 0
        self.register_buffer("mean", torch.zeros(4), persistent=False)

    def forward(self, x: Any) -> Any:
        self.steps += 1
        self.mean.data.lerp_(x.mean(0), 0.1)
        if not hasattr(self, "scale"):
            self.register_buffer("scale", x.abs().max(), persistent=False)
        return super().forward((x - self.mean) / self.scale) * min(1, self.steps / 10)


@pytest.mark.parametrize("simulate", [False, True])
def test_clients_of_one_model_keep_their_own_attributes(serve: Any, clients: Any, caplog: Any,
                                                        simulate: bool) -> None:
    def sites(models: list[Any]) -> list[Any]:
        return [parley.torch.client(model, nn.CrossEntropyLoss(), name=f"site-{i}",
                                    loader=data.DataLoader(data.TensorDataset(X[own], TWO[own]), 8))
                for i, (model, own) in enumerate(zip(models, SHARES))]

    model = WarmsUp()
    shared = parley.run(sites([model] * 3), rounds=2, simulate=simulate)
    assert model.steps == 0 and not model.mean.any()
    assert not simulate or "training has changed steps, mean" in caplog.text
    # Each remote client has a model to itself, and its rounds end within an epoch.
    remote = sites([copy.deepcopy(model) for _ in range(3)])
    np.savez("start.npz", **remote[0].parameters)
    server = serve(CUSTOM + "cohort { min: 3 }")
    for one in remote:
        clients.start(one, server.address)
    assert server.wait() == 0
    clients.join()
    np.testing.assert_allclose(shared.parameters["weight"],
                               parley.load_run(server.folder).parameters["weight"], atol=1e-6)


def scaled_clients(dataset):
    model = nn.Linear(4, 2)
    return [parley.torch.client(model, nn.CrossEntropyLoss(),
                                data.DataLoader(dataset(X[rows] * scale, TWO[rows]), 8))
            for rows, scale in zip(torch.arange(120).chunk(3), (1, 1, 1000))]


@pytest.mark.parametrize("dataset", [data.TensorDataset, lambda x, y: list(zip(x, y))])
def test_tensors_on_another_scale_are_refused_before_the_first_round(dataset) -> None:
    with pytest.raises(RuntimeError, match="different units: the inputs .* at client-3 as at"):
        parley.run(scaled_clients(dataset), rounds=3)


def test_one_column_that_a_client_has_not_standardized_is_refused() -> None:
    x, model = X.clone(), nn.Linear(4, 2)
    x[80:, 0] = 25 + 5 * x[80:, 0]
    clients = [parley.torch.client(model, nn.CrossEntropyLoss(),
                                   data.DataLoader(data.TensorDataset(x[rows], TWO[rows]), 8))
               for rows in torch.arange(120).chunk(3)]
    with pytest.raises(RuntimeError, match="different units: the inputs .* at client-3 as at"):
        parley.run(clients, rounds=3)


def test_a_loss_that_sums_many_outputs_is_not_taken_for_divergence() -> None:
    loader = data.DataLoader(data.TensorDataset(X, TWO[:, None].repeat(1, 40).float()), 8)
    client = parley.torch.client(nn.Linear(4, 40), nn.BCEWithLogitsLoss(reduction="sum"), loader,
                                 optimizer=lambda weights: torch.optim.SGD(weights, 0.01))
    assert parley.run(client, clients=2, rounds=3).rounds == 3


def test_arrays_of_scikit_learn_on_another_scale_are_refused() -> None:
    estimator = pytest.importorskip("sklearn.linear_model").SGDClassifier()
    clients = [parley.sklearn.client(estimator, X.numpy() * scale, TWO.numpy(), name=name)
               for name, scale in (("north", 1), ("west", 255))]
    with pytest.raises(RuntimeError, match="255 times as large at west as at north"):
        parley.run(clients, rounds=3)


def test_a_site_with_unscaled_rows_fails_the_run_even_with_adam() -> None:
    clients = scaled_clients(lambda x, y: [{"input": a, "y": b} for a, b in zip(x, y)])
    with pytest.raises(Exception, match="over ten times that of a guess"):
        parley.run(clients, rounds=3)


def test_batch_norm_learns_a_noisy_task_at_sites_with_other_scales() -> None:
    torch.manual_seed(1)
    x = torch.randn(3, 256, 2) * torch.tensor([1, 0.5, 2]).view(3, 1, 1)
    x += torch.tensor([0, 3, -3]).view(3, 1, 1)
    chance = torch.sigmoid(x[..., 0] - x[..., 1])
    y = torch.bernoulli(chance).long()
    model = nn.Sequential(nn.BatchNorm1d(2), nn.Linear(2, 2))
    clients = [parley.torch.client(model, nn.CrossEntropyLoss(), data.DataLoader(
        data.TensorDataset(*rows), 32, shuffle=True)) for rows in zip(x, y)]
    parley.torch.write(model, parley.run(clients, rounds=30).parameters)
    predicted = model.eval()(x.view(-1, 2)).softmax(1)[:, 1]
    assert (predicted - chance.view(-1)).abs().mean() < 0.07


@pytest.mark.parametrize("run", ["", "gossip {}"])
def test_batch_norm_learns_from_sites_that_each_have_one_class(run) -> None:
    torch.manual_seed(1)
    y = (torch.arange(640) >= 480).long()
    x = torch.randn(640, 16)
    x[:, 0] = x[:, 0] / 2 + y  # The best accuracy is 87 %, and a constant has 75 %.
    model = nn.Sequential(nn.Linear(16, 8), nn.BatchNorm1d(8), nn.ReLU(), nn.Linear(8, 2))
    clients = [parley.torch.client(model, nn.CrossEntropyLoss(), data.DataLoader(
        data.TensorDataset(x[rows], y[rows]), 32, shuffle=True))
        for rows in torch.arange(640).chunk(4)]
    parley.torch.write(model, parley.run(clients, rounds=60, run=run or None).parameters)
    assert (model.eval()(x).argmax(1) == y).float().mean() > 0.85


def test_batch_norm_learns_what_tells_the_sites_apart_or_fails() -> None:
    torch.manual_seed(1)
    y = torch.arange(192) // 64
    y = torch.where(torch.arange(192) % 16 == 0, (y + 1) % 3, y)
    x = 4 * torch.eye(3)[y] + torch.randn(192, 3)
    model = nn.Sequential(nn.Linear(3, 16), nn.BatchNorm1d(16), nn.ReLU(), nn.Linear(16, 3))
    clients = [parley.torch.client(model, nn.CrossEntropyLoss(), data.DataLoader(
        data.TensorDataset(x[rows], y[rows]), 32)) for rows in torch.arange(192).chunk(3)]
    with pytest.raises(Exception, match="use LayerNorm or GroupNorm"):
        parley.run(clients, rounds=100, run="equal_steps: false aggregation { fed_avg {} }")
    parameters = parley.run(clients, rounds=100).parameters
    model.load_state_dict({name: torch.tensor(values) for name, values in parameters.items()})
    assert nn.functional.cross_entropy(model.eval()(x), y) < 0.05
