"""parley.torch.client with local.keep_optimizer_state, against a plain DiLoCo loop."""

import functools
import os
import signal
import threading

import pytest
from conftest import wait_until
from google.protobuf import text_format
from parley._job import Request
from parley._tensors import write_start
from parley._wire import Spec, Tensor
from parley._workers import Worker

import parley
from parley import _proto

torch = pytest.importorskip("torch", reason="PyTorch is not installed")

ROUNDS, SITES = 5, 3
OUTER = "aggregation { uniform {} momentum { step_size: 0.7 momentum: 0.9 nesterov: true } } "
KEEP = "local { sgd { batch_size: 4 } step_size { initial: 0.01 } keep_optimizer_state: true } "
ADAM_W = """local { sgd { batch_size: 4 } adam_w {} weight_decay: 0.01 keep_optimizer_state: true
                    step_size { initial: 0.01 warmup_rounds: 2 } } """
LOSS = torch.nn.functional.mse_loss
adam_w = functools.partial(torch.optim.AdamW, lr=0.01)


def network():
    torch.manual_seed(0)
    return torch.nn.Sequential(torch.nn.Linear(3, 5), torch.nn.Tanh(), torch.nn.Linear(5, 1))


def loader(site):
    x = torch.randn(12, 3, generator=torch.Generator().manual_seed(site))
    return torch.utils.data.DataLoader(torch.utils.data.TensorDataset(x, x[:, :1] ** 2 + site), 4)


def client(site, optimizer=lambda _: adam_w, loss=LOSS):
    model = network()
    return parley.torch.client(model, loss, loader(site), optimizer=optimizer(model.parameters()),
                               name=f"site-{site}")


def assert_diloco(run, sites=SITES, warmup=0):
    shared, models = network(), [network() for _ in range(sites)]
    outer = torch.optim.SGD(shared.parameters(), 0.7, momentum=0.9, nesterov=True)
    inner = [adam_w(model.parameters()) for model in models]
    for round_ in range(1, ROUNDS + 1):
        for site, (model, optimizer) in enumerate(zip(models, inner)):
            model.load_state_dict(shared.state_dict())
            optimizer.param_groups[0]["lr"] = 0.01 * min(1, round_ / (warmup + 1))
            for x, y in loader(site):
                optimizer.zero_grad()
                LOSS(model(x), y).backward()
                optimizer.step()
        for p, *trained in zip(shared.parameters(), *(model.parameters() for model in models)):
            p.grad = (p - torch.stack(trained).mean(0)).detach()
        outer.step()
    error = max(abs(run.parameters[name] - p.numpy()).max()
                for name, p in shared.state_dict().items())
    assert error < 1e-5


@pytest.mark.parametrize("text, optimizer, warmup", [
    (ADAM_W, lambda _: None, 2), (ADAM_W, adam_w, 2),
    (KEEP + "privacy { secure_sum {} }", lambda _: adam_w, 0)], ids=["file", "object", "secure"])
def test_a_resumed_run_equals_the_loop(tmp_path, text, optimizer, warmup):
    for rounds in (3, ROUNDS):
        run = parley.run([client(site, optimizer) for site in range(SITES)], run=OUTER + text,
                         rounds=rounds, folder=tmp_path, resume=True, progress=False)
    assert_diloco(run, warmup=warmup)


@pytest.fixture
def server(serve, tmp_path):
    write_start(tmp_path / "start.npz", client(0).parameters)
    return serve(f"""{OUTER} {KEEP} model {{ custom {{ name: "a" }} }} cohort {{ min: 1 }}
        start {{ file: "{tmp_path}/start.npz" }} stop {{ rounds: {ROUNDS} }}""")


def test_a_killed_client_continues_from_its_file(server, tmp_path):
    steps = iter(range(8))

    def dying(output, target):
        if next(steps, None) is None:
            os.kill(os.getpid(), signal.SIGKILL)
        return LOSS(output, target)

    first = client(0, loss=dying)
    worker = Worker("first", lambda: first.run(server.address, state=tmp_path / "s"), first.stop)
    with pytest.raises(RuntimeError, match="code -9"):
        wait_until(worker.poll, "the client to die")
    wait_until(lambda: "has ended" in (tmp_path / "run.log").read_text(), "its program to leave")
    client(0).run(server.address, state=tmp_path / "s")
    assert server.wait() == 0
    assert_diloco(parley.load_run(server.folder), sites=1)


def test_an_undisturbed_client_reads_no_file(server, both, monkeypatch):
    monkeypatch.delattr(torch, "load")
    client(0).run(server.address, native=both.native)
    assert server.wait() == 0
    assert_diloco(parley.load_run(server.folder), sites=1)


def trainer(folder, text=KEEP):
    """Returns a function that trains one round, and returns the model and state_lost."""
    one = client(0)
    spec = Spec("float32", tuple(Tensor(name, p.shape, "mean")
                                 for name, p in one.parameters.items()))
    bench = one._bench.adopt(spec, text_format.Parse(text, _proto.RunConfig()), str(folder))

    def train(round_, start, *keep):
        result, trained = bench.run_train(
            {name: p.copy() for name, p in one.parameters.items()},
            Request(round_, "a", {}, threading.Event(), print, start, keep))
        return trained["0.weight"].tolist(), result["state_lost"]
    return train


def test_a_round_that_did_not_count_leaves_no_trace(tmp_path):
    train = trainer(tmp_path)
    assert train(1, 0) != train(2, 1) == train(3, 1)
    train(4, 3, 1)
    assert sorted(os.listdir(tmp_path)) == [f"optimizer-{i}.pt" for i in (1, 3, 4)]


def test_training_ahead_keeps_the_state_of_the_last_counted_round():
    train = trainer("", KEEP + "wire { overlap: true }")
    _, second, _ = train(1, 0), train(2, 1), train(3, 2)
    assert train(3, 1) == second


def test_a_missing_or_damaged_state_is_reported_and_starts_anew(tmp_path, caplog):
    first, _ = trainer(tmp_path)(1, 0)
    path = tmp_path / "optimizer-1.pt"
    whole, moment = path.read_bytes(), torch.load(path)["state"][0]["exp_avg"].numpy().tobytes()
    for damaged in (whole[:100], whole.replace(moment, bytes(len(moment)))):
        path.write_bytes(damaged)
        assert trainer(tmp_path)(2, 1) == (first, True)
    assert trainer(tmp_path)(8, 7) == (first, True)
    assert "optimizer-1.pt" in caplog.text
