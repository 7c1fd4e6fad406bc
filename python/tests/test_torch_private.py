"""Runs in which privacy.dp protects the rows of PyTorch clients, and their audit."""

import dataclasses
import json
import math
import os
import signal
import statistics
import subprocess
from functools import partial

import numpy as np
import pytest

import parley
from conftest import BIN, Server, wait_until

torch = pytest.importorskip("torch", reason="PyTorch is not installed")
nn, data = torch.nn, torch.utils.data

torch.manual_seed(0)
X = torch.randn(1800, 4)
Y = (X[:, 0] > X[:, 1]).long()
SITES = ("north", "south", "west")
RUN = """
model { custom { name: "small" spec {
  tensors { name: "weight" shape: [2, 4] } tensors { name: "bias" shape: 2 } } } }
local { sgd { batch_size: 50 steps: 1 } step_size { initial: 1 } }
"""
ALONE = RUN + "cohort { min: 1 } stop { rounds: 4 } privacy { dp { epsilon: 3 %s } }"


@pytest.fixture(autouse=True)
def in_a_new_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def client(model=None, loss=nn.CrossEntropyLoss(), x=X, y=Y, **options):
    return parley.torch.client(nn.Linear(4, 2) if model is None else model, loss,
                               data.DataLoader(data.TensorDataset(x, y), 50), **options)


def run_of(client, text, clients=1, rounds=1, **options):
    return parley.run(client, clients=clients, rounds=rounds, run=text, simulate=True, **options)


def command(*words):
    return subprocess.run([f"{BIN}/parley", *words], check=True, capture_output=True,
                          text=True).stdout


def before_each_sum(client, action):
    work = client._bench.private

    def private(parameters, task):
        if task.kind == "sum_gradients":
            action(task)
        return work(parameters, task)

    client._bench = dataclasses.replace(client._bench, private=private)
    return client


class Scaled(nn.Linear):
    def __init__(self):
        super().__init__(4, 2)
        self.register_buffer("scale", torch.tensor(2.0))
        self.register_buffer("version", torch.tensor(7))

    def forward(self, x):
        return super().forward(self.scale * x)


def test_one_line_trains_privately_and_sends_nothing_else():
    model = Scaled()
    ours = client(model, test=data.DataLoader(data.TensorDataset(X, Y), 50))
    run = parley.run(ours, clients=3, rounds=4, run="privacy { dp { epsilon: 3 } }")
    assert [tensor.name for tensor in run.config.model.custom.spec.tensors] == ["weight", "bias"]
    assert (run.parameters["scale"], run.parameters["version"]) == (2, 7)
    assert 400 < run.config.privacy.dp.rows < 800
    parley.torch.write(model, run.parameters)
    accuracy, last = (model(X).argmax(1) == Y).double().mean().item(), run.metrics[-1]
    assert accuracy > 0.85 and 2.9 < last["epsilon"] <= 3
    assert run.accuracy == pytest.approx(accuracy, abs=6 * last["held_out.accuracy_dp_noise"])
    assert all(row.get("train_loss") is None for row in run.metrics)


def test_a_regression_of_persons_with_a_secure_sum_reports_no_accuracy():
    loader, ids = data.DataLoader(data.TensorDataset(X, 3 + X[:, :1] * 0), 50), np.arange(1800) // 3
    model = nn.Linear(4, 1)
    nn.init.zeros_(model.weight), nn.init.zeros_(model.bias)
    ours = parley.torch.client(model, nn.MSELoss(), loader, test=loader, persons=ids,
                               test_persons=ids)
    run = run_of(ours, "privacy { secure_sum {} dp { epsilon: 1000 max_loss: 20 } }", 3,
                 sets={"local.sgd.steps": 1, "local.step_size.initial": 1e-6})
    assert run.config.privacy.dp.unit_column == "person"
    assert run.config.privacy.dp.rows == pytest.approx(200, abs=2)
    assert run.loss == pytest.approx(9, abs=0.2) and run.accuracy is None


@pytest.mark.parametrize("make", [partial(torch.optim.SGD, lr=0.3, momentum=0.5, weight_decay=0.1),
                                  partial(torch.optim.Adam, lr=0.1, betas=(0.5, 0.9), eps=0.1)])
def test_parley_client_takes_the_steps_of_the_users_optimizer(make):
    model = nn.Linear(4, 2).double()
    ours = client(model, x=X[:200].double(), y=Y[:200], optimizer=make)
    run = run_of(ours, "local { gd { steps: 3 } } "
                       "privacy { dp { epsilon: 1000 clip_norm: 0.5 rows: 200 } }")
    parley.torch.write(model, ours.parameters)
    optimizer = make(model.parameters())
    for _ in range(3):
        total = [0, 0]
        for x, y in zip(X[:200].double(), Y):
            optimizer.zero_grad()
            nn.functional.cross_entropy(model(x), y).backward()
            nn.utils.clip_grad_norm_(model.parameters(), 0.99 * 0.5)
            total = [one + p.grad / 200 for one, p in zip(total, model.parameters())]
        model.weight.grad, model.bias.grad = total
        optimizer.step()
    for name, values in parley.torch.read(model).items():
        np.testing.assert_allclose(run.parameters[name], values, atol=1e-3)


def linear_in(x):
    """Returns a client whose gradients are the rows of x, and whose weights start at 0."""
    model = nn.Linear(x.shape[1], 1, bias=False)
    nn.init.zeros_(model.weight)
    return client(model, lambda out, _: out.sum(), x, torch.zeros(len(x)))


def gaussian_epsilon(mu, delta=1e-5):
    """Dong, Roth and Su 2022, corollary 2.13, solved by bisection."""
    low, high, cdf = 0, 100, statistics.NormalDist().cdf
    while high - low > 1e-4:
        epsilon = (low + high) / 2
        above = cdf(mu / 2 - epsilon / mu) - math.exp(epsilon) * cdf(-mu / 2 - epsilon / mu) > delta
        low, high = (epsilon, high) if above else (low, epsilon)
    return low


@pytest.mark.parametrize("shared, clips", [(False, True), (True, True), (False, False)])
def test_the_canary_audit(shared, clips, monkeypatch, record_property):
    """As tests/unit/dp_client/audit_test.cc, but from the rows to the coordinator's model."""
    canaries, dimensions = 900, 9000
    directions = nn.functional.normalize(torch.randn(canaries, dimensions))
    if not clips:
        original = parley._torch_private.ClippedSum
        monkeypatch.setattr(parley._torch_private, "ClippedSum", lambda p, c: original(p, 9 * c))
    text = "local { gd {} } privacy { %s dp { epsilon: 3 rows: 300 } }" % ("secure_sum {}" * shared)
    run = run_of(linear_in(4 * directions), text, clients=3 if shared else 1, rounds=2)
    received = -torch.tensor(run.parameters["weight"][0])
    # The second is the deviation of the score of a random direction that took no part.
    mu = ((directions @ received).mean() / received.square().mean().sqrt()).item()
    error = 5 / math.sqrt(canaries)
    record_property("epsilon", gaussian_epsilon(mu))
    assert (gaussian_epsilon(mu - error) < 3) == clips
    # Shared noise has a reserve for one site that reveals its share.
    assert gaussian_epsilon((mu + error) * math.sqrt(1.5 if shared else 1)) > 2.8


def test_batches_are_poisson_samples_that_the_seed_does_not_decide():
    text = "local { sgd { batch_size: 100 steps: 1 } step_size { initial: 100 } } " \
           "privacy { dp { epsilon: 1000 rows: 400 } }"
    runs = [run_of(linear_in(-torch.eye(400)), text, reproducible=True) for _ in range(2)]
    drawn = [run.parameters["weight"][0] > 0.5 for run in runs]
    assert all(55 < one.sum() < 145 for one in drawn) and (drawn[0] & drawn[1]).sum() < 55


def test_a_site_approves_records_and_charges_a_run(queue, clients, tmp_path):
    server, north = queue(), client()
    (tmp_path / "site.textproto").write_text("max_epsilon: 4 approval {}")
    clients.start(north, server.address, site="site.textproto", state="state")

    def submit(name, text):
        (tmp_path / "asked.textproto").write_text(f"{RUN} stop {{ rounds: 3 }} {text}")
        command("submit", "asked.textproto", "--name", name, server.address)

    approve = partial(command, "approve", "--dir", "state", "--site-file", "site.textproto")
    submit("refused", "cohort { min: 1 } data { held_out: 0.2 } privacy { dp { epsilon: 3 } }")
    wait_until(lambda: "pending" in approve(), "a request that the client cannot serve")
    approve(approve().split()[-1], "--yes")
    wait_until(lambda: "only in its own log" in (tmp_path / "queue.log").read_text(), "its refusal")
    command("stop", server.address, "--run", "refused-1")

    submit("first", "cohort { min: 1 } privacy { dp { epsilon: 3 } }")
    wait_until(lambda: "pending" in approve(), "the request")
    shown = " ".join(approve(approve().split()[-1], "--yes").split())
    assert "A noisy number of rows" in shown and "rests on each site's own Python code" in shown
    assert "column" not in shown and "Evaluation" not in shown and "Metrics" not in shown
    wait_until(lambda: (tmp_path / "runs/first-1/model.safetensors").exists(), "the first run")
    assert "ε = 3" in command("record", "--dir", "state", "--csv")
    assert "first" in command("privacy", "ledger", "--site-file", "site.textproto")

    submit("second", "cohort { min: 1 } privacy { dp { epsilon: 3 rows: 1800 } }")
    wait_until(lambda: "pending" in approve(), "the second request")
    approve(approve().split()[-1], "--yes")
    wait_until(lambda: "max_epsilon" in (tmp_path / "queue.log").read_text(), "the refusal")
    north.stop()
    assert list(clients.join().values()) == [None]


def test_a_resumed_run_charges_the_repeated_round(serve, clients):
    server, rounds = serve(ALONE % ""), []

    def crash_in_round_2(task):
        rounds.append(task.round)
        if rounds == [1, 2]:
            os.kill(server.process.pid, signal.SIGKILL)

    clients.start(before_each_sum(client(), crash_in_round_2), server.address, state="state")
    server.wait()
    with Server(BIN, "run.textproto", "run", "--resume", listen=server.address) as resumed:
        assert resumed.wait() == 0 and list(clients.join().values()) == [None]
    assert rounds[:2] == [1, 2] and len(rounds) in (4, 5)  # The first answer may not be complete.
    assert 2.9 < resumed.rounds()[-1]["epsilon"] <= 3


def test_a_secure_sum_goes_on_without_a_lost_client(serve, clients):
    server = serve(RUN + "cohort { min: 4 min_to_continue: 3 quorum: 0.75 } stop { rounds: 4 } "
                         "privacy { secure_sum {} dp { epsilon: 3 rows: 1800 } }")
    east = client(name="east")
    for one in (before_each_sum(east, lambda task: task.round == 2 and east.stop()),
                *(client(name=name) for name in SITES)):
        clients.start(one, server.address)
    assert server.wait() == 0 and set(clients.join().values()) == {None}
    assert len(server.rounds()) >= 3 and server.rounds()[-1]["epsilon"] <= 3


def secret_failure(*_):
    raise RuntimeError("the patient Meier")


@pytest.mark.parametrize("make, dp", [
    (lambda: client(loss=secret_failure), ""),
    (lambda: client(loss=secret_failure), "rows: 9"),
    (lambda: before_each_sum(client(), secret_failure), "rows: 9"),
    (lambda: parley.Client(secret_failure), "unit: CLIENT")])
def test_the_text_of_an_error_stays_at_the_site(make, dp, serve, tmp_path):
    server = serve(ALONE % dp)
    with pytest.raises((parley.Refused, RuntimeError), match="Meier"):
        make().run(server.address)
    wait_until(lambda: "only in its own log" in (tmp_path / "run.log").read_text(), "the departure")
    assert not any(b"Meier" in path.read_bytes() for path in tmp_path.rglob("*") if path.is_file())


@pytest.mark.parametrize("rows", ["", "rows: 9"], ids=["survey", "declared"])
def test_clients_that_cannot_protect_rows_are_refused(rows, serve):
    server = serve(ALONE % rows)
    for features in ([], ["privacy.dp.rows"]):
        with pytest.raises(parley.Refused, match="parley.torch.client.*unit: CLIENT"):
            parley.Client(secret_failure, features=features).run(server.address)
    with pytest.raises(parley.Refused, match="native=False"):
        client().run(server.address, native=False)


@pytest.mark.parametrize("model, text, options, error", [
    (nn.Sequential(nn.Linear(4, 2), nn.BatchNorm1d(2)), "", {}, r"layer 1 \(BatchNorm1d\)"),
    (None, "", {"evaluate": secret_failure}, "without an evaluate function"),
    (None, 'model { custom { name: "a" merge { tensors: "bias" rule: LOCAL } } }', {}, "LOCAL"),
    (Scaled(), "start { zeros {} }", {}, "the run also has scale, version")])
def test_refused_runs(model, text, options, error):
    with pytest.raises(ValueError, match=error):
        run_of(client(model), text + " privacy { dp { epsilon: 3 } }", 3, **options)


def test_peers_gossip_privately():
    model = nn.Linear(4, 2)
    run = run_of(client(model), "privacy { dp { epsilon: 3 } }", 3, rounds=8, gossip="ring")
    lines = [json.loads(line) for line in (run.folder / "metrics.jsonl").read_text().splitlines()]
    assert 2.9 < lines[-1]["epsilon"] <= 3
    assert not any(line["train_loss"] for line in lines)
    parley.torch.write(model, run.parameters)
    assert (model(X).argmax(1) == Y).double().mean() > 0.9


def test_a_pytorch_site_can_train_a_built_in_model():
    model = nn.Linear(4, 2)
    run = run_of(client(model), "model { softmax { } features: 4 classes: 2 } "
                                "privacy { dp { epsilon: 3 } }", rounds=8)
    parley.torch.write(model, run.parameters)
    assert (model(X).argmax(1) == Y).double().mean() > 0.95
