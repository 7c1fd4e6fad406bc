"""parley.torch.client does what the same code does in a plain PyTorch loop."""

from __future__ import annotations

import copy
import random
import subprocess
import sys
from typing import Any

import numpy as np
import pytest

import parley
from tasks import call, task_of

torch = pytest.importorskip("torch", reason="PyTorch is not installed")
nn, optim, data = torch.nn, torch.optim, torch.utils.data
schedulers = optim.lr_scheduler

ROUNDS = 3
CE = nn.CrossEntropyLoss()
OPTIMIZERS = {
    "default": None,
    "momentum": lambda p: optim.SGD(p, lr=0.05, momentum=0.9),
    "adam": lambda p: optim.AdamW(p, lr=0.01),
}
SCHEDULERS = {
    "warm-up": (lambda o, _: schedulers.LambdaLR(o, lambda step: min(1, step / 4)), "batch"),
    "one cycle": (lambda o, steps: schedulers.OneCycleLR(o, 0.1, total_steps=steps), "batch"),
    "decay": (lambda o, _: schedulers.StepLR(o, 1, 0.5), "epoch"),
    "two phases": (lambda o, steps: schedulers.SequentialLR(o, [
        schedulers.LinearLR(o, 0.1, total_iters=3), schedulers.CosineAnnealingLR(o, steps)], [3]),
        "batch"),
}


@pytest.fixture(autouse=True)
def in_a_new_folder(tmp_path: Any, monkeypatch: Any) -> None:
    monkeypatch.chdir(tmp_path)
    torch.manual_seed(0)


def table(rows: int) -> Any:
    x = torch.randn(rows, 4)
    return data.TensorDataset(x, (x[:, 0] > 0).long())


def normalized() -> Any:
    return nn.Sequential(nn.Linear(4, 6), nn.BatchNorm1d(6), nn.Tanh(), nn.Linear(6, 6),
                         nn.Tanh(), nn.Linear(6, 6), nn.BatchNorm1d(6), nn.Linear(6, 2))


class Experiment:
    """A model, its data and its training, which all follow from the seed."""

    def __init__(self, seed: int) -> None:
        choose = random.Random(seed)
        torch.manual_seed(seed)
        self.model = normalized()
        if choose.random() < 0.5:
            self.model[5].weight = self.model[3].weight
        if choose.random() < 0.5:
            self.model[:2].requires_grad_(False)
        if choose.random() < 0.5:
            self.model[1].eval()
        size = choose.choice([4, 8])
        rows = table(3 * size + choose.choice([0, 2, 3]))
        if choose.random() < 0.5:
            rows = data.Subset(rows, torch.randperm(len(rows)).tolist())
        if seed % 2:
            rows = [{"input": x, "label": y} for x, y in rows]
        self.loader = data.DataLoader(rows, size, drop_last=choose.random() < 0.3)
        self.epochs = choose.choice([1, 2])
        make = list(OPTIMIZERS.values())[seed % 3]
        self.optimizer = make and make(self.model.parameters())
        self.scheduler = self.interval = None
        if make and seed < 7:
            schedule, self.interval = list(SCHEDULERS.values())[seed * 2 // 3]
            self.scheduler = schedule(self.optimizer, ROUNDS * self.epochs * len(self.loader))

    def train_plainly(self) -> None:
        optimizer = self.optimizer or optim.SGD(self.model.parameters(), 0.05, 0.5, 0, 0.01)
        for epoch in range(ROUNDS * self.epochs):
            if self.optimizer is None and epoch % self.epochs == 0:
                optimizer.state.clear()
            for batch in self.loader:
                x, y = batch.values() if isinstance(batch, dict) else batch
                optimizer.zero_grad()
                CE(self.model(x), y).backward()
                optimizer.step()
                if self.interval == "batch":
                    self.scheduler.step()
            if self.interval == "epoch":
                self.scheduler.step()

    def train_in_a_run(self, simulate: bool) -> Any:
        rate = self.optimizer.defaults["lr"] if self.optimizer else 0.05
        if isinstance(self.scheduler, schedulers.OneCycleLR):
            rate = 0.1
        more = ("keep_optimizer_state: true" if self.optimizer
                else "momentum: 0.5 weight_decay: 0.01")
        client = parley.torch.client(self.model, CE, self.loader, epochs=self.epochs,
                                     optimizer=self.optimizer, scheduler=self.scheduler,
                                     scheduler_interval=self.interval)
        text = f"precision: FLOAT64 local {{ sgd {{}} step_size {{ initial: {rate} }} {more} }}"
        return parley.run(client, clients=1, rounds=ROUNDS, simulate=simulate, run=text).parameters


@pytest.mark.parametrize("seed", range(12))
def test_one_client_gives_the_result_of_a_plain_loop(seed: int) -> None:
    plain = Experiment(seed)
    plain.train_plainly()
    result = Experiment(seed).train_in_a_run(simulate=seed % 4 == 0)
    assert list(result) == list(plain.model.state_dict())
    for name, expected in plain.model.state_dict().items():
        np.testing.assert_allclose(result[name], expected, atol=1e-5, err_msg=name)


def rates_of(scheduler_of: Any, interval: str, text: str = "", **task: Any) -> list[float]:
    """Returns the step sizes of a round, with a loader of four batches."""
    model, rates = nn.Linear(4, 2), []
    optimizer = optim.SGD(model.parameters(), lr=1)
    scheduler = scheduler_of(optimizer)
    optimizer.register_step_pre_hook(lambda own, *_: rates.append(own.param_groups[0]["lr"]))
    call(parley.torch.client(model, CE, data.DataLoader(table(16), 4), scheduler=scheduler,
                             scheduler_interval=interval), "train", text, **task)
    assert scheduler.last_epoch == 0 and optimizer.param_groups[0]["lr"] == 0
    return rates


@pytest.mark.parametrize("interval, local, task, expected", [
    ("batch", "", {}, [8, 9, 10, 11]),
    ("batch", "", {"parts": 2}, [8, 10]),
    ("epoch", "", {"parts": 2}, [2, 2]),
    ("batch", "sgd { batch_size: 4 steps: 3 }", {}, [6, 7, 8]),
    ("epoch", "sgd { batch_size: 4 steps: 3 }", {}, [1, 1, 2]),
    ("batch", "sgd { batch_size: 4 epochs: 0.5 }", {"parts": 2}, [4]),
    ("epoch", "gd { steps: 2 }", {}, [4, 5])])
def test_the_round_gives_a_schedules_position(interval: str, local: str, task: dict[str, int],
                                              expected: list[int]) -> None:
    text = local and f"local {{ {local} step_size {{ initial: 1 }} }}"
    assert rates_of(lambda optimizer: schedulers.LambdaLR(optimizer, float), interval, text,
                    round=3, **task) == expected


def test_a_scheduler_that_cannot_be_followed_is_refused_by_name() -> None:
    model, loader = nn.Linear(4, 2), data.DataLoader(table(8), 4)
    optimizer = optim.SGD(model.parameters(), lr=1)
    earlier = parley.torch.client(model, CE, loader, optimizer=optimizer)
    plateau = schedulers.ReduceLROnPlateau(optimizer)
    decay = schedulers.StepLR(optimizer, 1)
    followed = {"scheduler": decay, "scheduler_interval": "epoch"}
    with pytest.raises(ValueError, match="StepLR.*argument scheduler"):
        call(earlier, "train")
    for options, text, why in [
            ({"optimizer": optimizer}, "", "StepLR.*argument scheduler"),
            ({"optimizer": lambda p: schedulers.StepLR(optim.SGD(p, 1), 1).optimizer}, "",
             "has a scheduler"),
            ({"scheduler": plateau}, "", "ReduceLROnPlateau"),
            ({"scheduler": decay}, "", "StepLR.*scheduler_interval"),
            ({**followed, "optimizer": optim.Adam}, "", "another optimizer"),
            (followed, "aggregation { scaffold {} }", "scaffold.*StepLR"),
            (followed, "privacy { dp {} }", "privacy.dp.*StepLR")]:
        with pytest.raises(ValueError, match=why):
            call(parley.torch.client(model, CE, loader, **options), "train", text)


def test_layers_in_evaluation_mode_stay_so_also_after_the_model_was_evaluated() -> None:
    model = normalized()
    model[1].eval()
    loader = data.DataLoader(table(16), 4)
    client = parley.torch.client(model, CE, loader, test=loader)
    for _ in range(2):
        modes = [layer.training for layer in model.modules()]
        result = parley.run(client, clients=2, rounds=2, simulate=True).parameters
        assert not result["1.running_mean"].any() and result["6.running_mean"].any()
        assert [layer.training for layer in model.modules()] == modes
        model.eval()


def test_a_model_that_was_loaded_in_evaluation_mode_trains() -> None:
    class Pretrained(nn.BatchNorm1d):
        from_pretrained = None

    for model in (nn.Sequential(nn.BatchNorm1d(4)).eval(), nn.Sequential(Pretrained(4).eval())):
        client = parley.torch.client(model, CE, data.DataLoader(table(8), 4))
        assert call(client, "train").parameters["0.running_mean"].any()


@pytest.mark.parametrize("simulate", [False, True])
def test_a_run_starts_from_the_present_weights_and_leaves_them(simulate: bool) -> None:
    model, rows = nn.Sequential(nn.Linear(4, 4).requires_grad_(False), nn.Linear(4, 2)), table(8)
    client = parley.torch.client(model, CE, data.DataLoader(rows, 8))
    for _ in range(2):
        for parameter in model.parameters():
            nn.init.normal_(parameter)
        before = copy.deepcopy(model)
        result = parley.run(client, clients=1, rounds=1, simulate=simulate).parameters
        assert all(map(torch.equal, model.parameters(), before.parameters()))
        CE(before(rows.tensors[0]), rows.tensors[1]).backward()
        expected = (before[1].weight - 0.1 * before[1].weight.grad).detach()
        np.testing.assert_allclose(result["1.weight"], expected, atol=1e-6)


def test_clients_that_are_smaller_than_a_batch_train() -> None:
    model = normalized()
    for rows in (1, 5):
        loader = data.DataLoader(table(rows), 8, drop_last=True)
        update = call(parley.torch.client(model, CE, loader), "train")
        assert (update.examples, update.local_steps) == (rows, 1)
    with pytest.raises(ValueError, match="no batch for the client client-7"):
        call(parley.torch.client(model, CE, loader), "train", part=7, parts=8)


class Graph:
    """Has what PyTorch Geometric's Data has."""

    def __init__(self, nodes: int, labelled: int) -> None:
        self.x, self.y = table(nodes).tensors
        self.edge_index = torch.zeros(2, 1).long()
        self.train_mask = torch.arange(nodes) < labelled

    def __len__(self) -> int:
        return 4  # the number of attributes


@pytest.mark.parametrize("loss", [
    lambda out, g: CE(out[g.train_mask], g.y[g.train_mask]),
    lambda out, g: CE(out, g.y.masked_fill(~g.train_mask, -100)) + out.square().mean(),
    lambda out, g: nn.functional.mse_loss(out[g.train_mask], g.x[g.train_mask, :2]),
    lambda out, g: out[g.train_mask].square().mean()])
@pytest.mark.parametrize("in_loader", [False, True])
def test_graphs_count_by_their_labelled_nodes(loss: Any, in_loader: bool) -> None:
    model = nn.Linear(4, 2)
    model.register_forward_pre_hook(lambda _, given: given[0].x)
    graphs = [Graph(50, 20), Graph(30, 7)]
    loader = data.DataLoader(graphs, collate_fn=lambda one: one[0]) if in_loader else graphs
    assert call(parley.torch.client(model, loss, loader, epochs=2), "train").examples == 27


def test_a_graph_of_tensors_counts_by_its_labelled_nodes() -> None:
    graph = Graph(50, 20)
    batches = [(graph.x, graph.y, graph.train_mask)]
    client = parley.torch.client(nn.Linear(4, 2), lambda out, y, mask: CE(out[mask], y[mask]),
                                 batches, test=batches)
    assert call(client, "train").examples == call(client, "evaluate").examples == 20


@pytest.mark.parametrize("options", [
    {}, {"shuffle": True, "drop_last": True}, {"sampler": [-1, 3, 3]},
    {"shuffle": True, "generator": torch.default_generator},
    {"sampler": data.SubsetRandomSampler(torch.arange(7))}])
def test_a_table_gives_the_loaders_batches_and_random_numbers(options: dict[str, Any]) -> None:
    loader = data.DataLoader(data.Subset(table(12), torch.arange(11, 0, -1)), 4, **options)
    found = []
    for batches in (loader, parley.torch.part_of(loader, task_of())):
        torch.manual_seed(0)
        found.append([[x.tolist(), y.tolist(), torch.rand(()).item()] for x, y in batches])
    assert found[0] == found[1]


def test_the_default_optimizer_needs_no_compiler() -> None:
    subprocess.run([sys.executable, "-c", """if True:
        import sys, parley, torch
        batches = [(torch.ones(2, 1), torch.ones(2, 1))]
        client = parley.torch.client(torch.nn.Linear(1, 1), torch.nn.MSELoss(), batches)
        parley.run(client, clients=1, rounds=1, simulate=True)
        assert "torch._dynamo" not in sys.modules"""], check=True)
