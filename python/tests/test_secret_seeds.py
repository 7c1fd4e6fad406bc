"""A site's noise never follows from the run's seed."""

import random
import threading

import numpy as np
import pytest
from google.protobuf import text_format

import parley
from parley import _job, _proto, _seeds, _wire

pytestmark = pytest.mark.filterwarnings("ignore")
SECURE = "privacy { secure_sum {} }"


@pytest.fixture(autouse=True)
def in_a_new_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def torch():
    return pytest.importorskip("torch", reason="PyTorch is not installed")


def trained(client, text="", folder="", round=1, shift=0):
    """Returns the result of one task of a coordinator, for a client that has just started."""
    given = {name: x + shift for name, x in client.parameters.items()}
    spec = _wire.Spec("float32", tuple(_wire.Tensor(name, x.shape, "mean")
                                       for name, x in given.items()))
    bench = client._bench.adopt(spec, text_format.Parse(text, _proto.RunConfig()), folder)
    request = _job.Request(round, "north", {}, threading.Event(), lambda fraction: None)
    return b"".join(x.tobytes() for x in bench.run_train(given, request)[1].values())


def noise(parameters, task):
    return parley.Update({"w": np.random.default_rng(task.secret_seed).normal(size=4)}, 1)


def test_only_the_same_task_of_a_secure_sum_has_the_same_secret(tmp_path):
    client = parley.Client(noise, parameters={"w": np.zeros(4, "f")})
    first = trained(client, SECURE, "state")
    assert trained(client, SECURE + "stop { rounds: 9 }", "state") == first
    others = [trained(client, SECURE, "state", round=2), trained(client, SECURE, "state", shift=1),
              trained(client, SECURE + "local { momentum: 0.5 }", "state"),
              trained(client, SECURE, "other"), trained(client, SECURE),
              trained(client, "", "state"), trained(client, "", "state")]
    assert len({first, *others}) == 8
    assert (tmp_path / "state/secret").stat().st_mode & 0o077 == 0
    (tmp_path / "state/secret").write_bytes(b"")
    with pytest.raises(ValueError, match="secret is damaged"):
        trained(client, SECURE, "state")


def test_all_bits_of_a_secret_count(torch):
    own = torch.Generator()
    stream, draws = _seeds.stream_of(own), set()
    for seed in (1, 1 + 2 ** 32, 1 + 2 ** 200):
        stream.seed(_seeds.Secret(seed))
        draws.add(torch.rand(1, generator=own, dtype=torch.float64).item())
    assert len(draws) == 3


def noisy_client(torch, where, **options):
    """Every call returns an equal client, whose generators have equal seeds."""
    torch.manual_seed(0), np.random.seed(0), random.seed(0)
    model, own = torch.nn.Linear(4, 2), torch.Generator().manual_seed(0)
    rows = torch.utils.data.TensorDataset(torch.randn(32, 4), torch.arange(32) % 2)

    class Noisy(torch.optim.SGD):
        def step(self, closure=None):
            model.bias.grad += torch.randn(2, generator=self.generator)
            super().step()
    optimizer = (Noisy if where in ("optimizer", "generator") else torch.optim.SGD)(
        model.parameters(), 0.1)
    optimizer.generator = own if where == "generator" else None
    if where in ("numpy", "random"):
        model.bias.register_hook(lambda g: g + (np.random if where == "numpy" else random).random())
    loader = torch.utils.data.DataLoader(rows, 4, shuffle=where in ("batches", "part"))
    if where.startswith("opacus"):
        opacus = pytest.importorskip("opacus", reason="Opacus is not installed")
        model, optimizer, loader = opacus.PrivacyEngine().make_private(
            module=model, optimizer=optimizer, data_loader=loader, max_grad_norm=1,
            noise_multiplier=float(where == "opacus"), poisson_sampling=where != "opacus")
    return parley.torch.client(model, torch.nn.CrossEntropyLoss(), loader, optimizer=optimizer,
                               part=(0, 1 + (where == "part")), **options)


@pytest.mark.parametrize("where", ["optimizer", "generator", "numpy", "random", "batches", "part",
                                   "opacus", "opacus batches"])
def test_a_torch_client_draws_secretly_but_can_repeat_a_secure_sum(torch, where):
    def result(*args):
        client = noisy_client(torch, where)
        before = torch.get_rng_state(), random.getstate()
        model = trained(client, *args)
        assert torch.get_rng_state().equal(before[0]) and random.getstate() == before[1]
        return model
    assert result() != result()
    assert result(SECURE, "state") == result(SECURE, "state") != result(SECURE, "other")


def test_a_site_may_choose_the_runs_seed_unless_it_uses_opacus(torch):
    assert len({trained(noisy_client(torch, "batches", reproducible=True), f"seed: {seed}")
                for seed in (1, 1, 2)}) == 2
    with pytest.raises(ValueError, match="Opacus's noise"):
        noisy_client(torch, "opacus", reproducible=True)


@pytest.mark.parametrize("setting", ["gd", "proximal", "clip_norm"])
def test_settings_that_opacus_would_not_honour_are_refused(torch, setting):
    with pytest.raises(ValueError, match=f"local.{setting}.*Opacus"):
        trained(noisy_client(torch, "opacus"),
                f"local {{ {setting}: {'{}' if setting == 'gd' else 1} }}")


def made_private(torch):
    opacus = pytest.importorskip("opacus", reason="Opacus is not installed")
    model, rows = torch.nn.Linear(4, 2), [(torch.randn(4), i % 2) for i in range(32)]
    return opacus.PrivacyEngine().make_private(
        module=model, optimizer=torch.optim.SGD(model.parameters(), 0.1), max_grad_norm=1,
        data_loader=torch.utils.data.DataLoader(rows, 8), noise_multiplier=1,
        poisson_sampling=False)


def test_opacus_without_its_optimizer_is_refused(torch):
    model, optimizer, loader = made_private(torch)
    for plain in (None, optimizer.original_optimizer, torch.optim.Adam):
        with pytest.raises(ValueError, match="neither clips nor adds noise"):
            trained(parley.torch.client(model, torch.nn.CrossEntropyLoss(), loader,
                                        optimizer=plain))


def test_opacus_keeps_its_batches_after_an_unfinished_epoch(torch):
    model, optimizer, loader = made_private(torch)
    from opacus.utils.batch_memory_manager import wrap_data_loader
    loader, rows = wrap_data_loader(data_loader=loader, max_batch_size=4, optimizer=optimizer), [0]
    next(iter(loader))

    def loss(output, y):
        rows[-1] += len(y)
        return torch.nn.functional.cross_entropy(output, y)
    optimizer.attach_step_hook(lambda _: rows.append(0))
    trained(parley.torch.client(model, loss, loader, optimizer=optimizer))
    assert rows == [8, 8, 8, 8, 0]


def repeats(make, **options):
    models = [parley.run(make(), clients=2, rounds=1, simulate=True, **options).parameters
              for _ in range(2)]
    return all((models[0][name] == models[1][name]).all() for name in models[0])


def test_a_local_run_keeps_opacus_secret_unless_told_otherwise(torch):
    assert not repeats(lambda: noisy_client(torch, "opacus"))
    assert repeats(lambda: noisy_client(torch, "opacus"), reproducible=True)
    assert repeats(lambda: noisy_client(torch, "optimizer"))


def test_a_local_run_finds_opacus_in_a_function(torch):
    opacus = pytest.importorskip("opacus", reason="Opacus is not installed")

    def train(parameters, task):
        opacus.PrivacyEngine()
        return parley.Update({"w": torch.randn(4).numpy()}, 1)
    assert not repeats(lambda: train, start={"w": np.zeros(4)})


def test_a_local_run_finds_opacus_in_a_list(torch):
    sites = [made_private(torch) for _ in range(2)]

    def train(parameters, task):
        optimizer = sites[task.part][1]
        return parley.Update({"w": optimizer.noise_multiplier * torch.randn(4).numpy()}, 1)
    assert not repeats(lambda: train, start={"w": np.zeros(4)})


def test_a_local_gossip_run_can_be_secret():
    def train(parameters, task):
        return parley.Update({"w": np.random.randn(4)}, 1)
    assert not repeats(lambda: train, start={"w": np.zeros(4)}, gossip="complete",
                       reproducible=False)


def test_a_local_run_keeps_flowers_noise_secret(torch):
    flwr = pytest.importorskip("flwr", reason="Flower is not installed")
    from flwr.client.mod import LocalDpMod

    class Client(flwr.client.NumPyClient):
        def fit(self, parameters, config):
            return [parameters[0] + 1], 1, {}
    app = flwr.client.ClientApp(lambda context: Client().to_client(),
                                mods=[LocalDpMod(1, 1, 1, 1e-5)])
    assert parley.flower.client(app, parameters=[np.zeros(4)]).adds_noise
    assert not repeats(lambda: parley.flower.client(app, parameters=[np.zeros(4)]))


def test_only_scikit_learns_own_estimators_get_the_runs_seed():
    linear = pytest.importorskip("sklearn.linear_model", reason="scikit-learn is not installed")

    class Own(linear.SGDRegressor):
        pass
    x = np.random.default_rng(0).normal(size=(32, 3))
    for kind, results in ((linear.SGDRegressor, 1), (Own, 2)):
        assert len({trained(parley.sklearn.client(kind(), x, x[:, 0])) for _ in "ab"}) == results
