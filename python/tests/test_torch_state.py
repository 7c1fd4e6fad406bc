"""Which tensors of a PyTorch model travel, and how they return into the model."""

import copy
import logging
import re

import numpy as np
import pytest

import parley
from tasks import call

torch = pytest.importorskip("torch", reason="PyTorch is not installed")
nn, data = torch.nn, torch.utils.data

torch.manual_seed(0)
X = torch.randn(16, 4)
Y = (X[:, 0] > 0).long()


@pytest.fixture(autouse=True)
def in_a_new_folder(tmp_path, monkeypatch, caplog):
    monkeypatch.chdir(tmp_path)
    caplog.set_level(logging.WARNING, "parley")


def client_of(model, dtype=torch.float32, **options):
    loader = data.DataLoader(data.TensorDataset(X.to(dtype), Y), 4)
    return parley.torch.client(model, nn.CrossEntropyLoss(), loader, test=loader, **options)


def partly_frozen(seed=0):
    torch.manual_seed(seed)
    model = nn.Sequential(nn.Linear(4, 4), nn.Linear(4, 4, bias=False), nn.Linear(4, 4, bias=False),
                          nn.Linear(4, 2))
    model[0].requires_grad_(False)
    model[2].weight = model[1].weight
    return model


def load_strictly(model, parameters):
    model.load_state_dict({name: torch.as_tensor(x) if isinstance(x, np.ndarray) else x
                           for name, x in parameters.items()})


def run_file(names, fingerprint=None):
    tensors = " ".join(f'tensors {{ name: "{name}" }}' for name in names)
    params = "" if fingerprint is None else (
        f'params {{ key: "frozen_weights" value: "{fingerprint}" }}')
    return f"model {{ custom {{ spec {{ {tensors} }} {params} }} }}"


def test_only_trainable_tensors_travel_and_the_result_is_a_whole_state_dict():
    model = partly_frozen()
    client = client_of(model)
    assert list(client.parameters) == ["1.weight", "3.weight", "3.bias"]
    run = parley.run(client, clients=2, rounds=2)
    whole = parley.run(client, start=parley.torch.read(model), clients=2, rounds=2)
    assert (run.metrics[0]["bytes_up"], whole.metrics[0]["bytes_up"]) == (2 * 4 * 26, 2 * 4 * 62)
    assert list(run.parameters) == list(model.state_dict())
    for name, values in whole.parameters.items():
        np.testing.assert_array_equal(run.parameters[name], values)
    assert np.shares_memory(run.parameters["0.weight"], model[0].weight.numpy())
    load_strictly(model, run.parameters)

    fresh = partly_frozen()
    parley.torch.write(fresh, parley.load_run(run.folder).parameters)
    assert torch.equal(fresh(X), model(X)) and not torch.equal(fresh(X), partly_frozen()(X))


def test_sites_with_different_frozen_weights_are_refused_unless_these_travel():
    clients = [client_of(partly_frozen(seed)) for seed in (0, 1)]
    with pytest.raises(ValueError, match="frozen.weights"):
        parley.run(clients, start=clients[0].parameters, rounds=1, simulate=True)
    run = parley.run(clients, rounds=1, simulate=True)  # which sends the first client's
    np.testing.assert_array_equal(parley.load_run(run.folder).parameters["0.weight"],
                                  partly_frozen(0)[0].weight)
    start = parley.torch.read(partly_frozen(2))
    run = parley.run(clients, start=start, rounds=1, simulate=True)
    np.testing.assert_array_equal(run.parameters["0.weight"], start["0.weight"])


def test_a_run_without_a_fingerprint_gets_the_line_to_add(caplog):
    client = client_of(partly_frozen())
    call(client, "train", run_file(client.parameters))
    text = run_file(client.parameters, re.search(r'value: "(\w+)"', caplog.text)[1])
    caplog.clear()
    call(client, "train", text)
    assert caplog.text == ""
    # As in a queue: a run that sends all tensors replaces the frozen ones.
    call(client, "train", parameters=parley.torch.read(partly_frozen(1)))
    with pytest.raises(ValueError, match="frozen weights differ"):
        call(client, "train", text)


@pytest.mark.parametrize("change, why", [
    (lambda start: start.pop("3.bias"), "lacks.*3.bias"),
    (lambda start: start.update(other=np.zeros(1, "f4")), "lacks: other"),
    (lambda start: start.update({"3.bias": np.zeros(3, "f4")}), "3.bias")])
def test_a_run_of_another_model_is_refused(change, why):
    client = client_of(partly_frozen())
    start = dict(client.parameters)
    change(start)
    with pytest.raises(ValueError, match=why):
        parley.run(client, start=start, clients=1, rounds=1, simulate=True)


def test_unfrozen_layers_travel_from_the_next_run_on():
    model = partly_frozen()
    client = client_of(model)
    earlier = client.parameters
    model.requires_grad_(True)
    with pytest.raises(ValueError, match="0.bias, 0.weight"):
        call(client, "train", parameters=earlier)
    run = parley.run(client, clients=2, rounds=1)
    assert not np.array_equal(run.parameters["0.weight"], partly_frozen()[0].weight)


def test_a_frozen_parameter_that_training_changes_is_named(caplog):
    model = partly_frozen()
    model[0].register_forward_pre_hook(lambda layer, _: (layer.bias.data.mul_(0.9), None)[1])
    call(client_of(model), "train")
    assert "its own: 0.bias." in caplog.text


def test_write_accepts_missing_tensors_and_reports_mismatches(caplog):
    model = partly_frozen()
    run = parley.run(client_of(model), clients=1, rounds=1,
                     run='model { custom { name: "a" merge { tensors: "3.*" rule: LOCAL } } }')
    assert "3.weight" not in run.parameters
    parley.torch.write(model, run.parameters)
    assert "3.weight, 3.bias" in caplog.text
    np.testing.assert_array_equal(model[2].weight.detach(), run.parameters["1.weight"])
    for wrong, why in (({}, "no parameters"), ({"module.3.bias": np.zeros(2)}, "module.3.bias"),
                       ({"3.bias": np.zeros(1)}, "3.bias")):
        with pytest.raises(RuntimeError, match=why):
            parley.torch.write(model, wrong)


class Unusual(nn.Module):
    def __init__(self):
        super().__init__()
        self.layers = nn.ModuleDict({"größe 1": nn.Linear(4, 2)})
        self.phase = nn.Parameter(torch.ones(2, dtype=torch.complex64))
        self.nothing = nn.Parameter(torch.empty(0))
        self.note = {"version": 1}
        self.register_buffer("seen", torch.tensor(False))
        self.register_buffer("calls", torch.tensor(0, dtype=torch.int32))
        self.register_buffer("turn", torch.tensor([1j]))
        self.register_buffer("positions", torch.arange(3).expand(2, 3))
        self.register_buffer("cache", torch.zeros(3), persistent=False)
        self.register_buffer("absent", None)
        self.register_buffer("empty", torch.empty(0, 2))
        self.register_buffer("graph", torch.eye(4).to_sparse())
        self.register_buffer("mask", torch.tensor([0, -torch.inf]))
        self.register_buffer("lowest", torch.tensor([0, torch.finfo().min]))

    def get_extra_state(self):
        return self.note

    def set_extra_state(self, state):
        self.note = state

    def forward(self, x):
        if self.training:
            self.seen.fill_(True)
            self.calls, self.turn = self.calls + 1, self.turn * 1j
        return (self.layers["größe 1"]((self.graph @ x.T).T) * (self.phase * (1 + 1j))).real


@pytest.mark.parametrize("text", ["", "aggregation { scaffold {} }"])
def test_unusual_tensors(text, caplog):
    model = Unusual()
    client = client_of(model)
    assert set(client.parameters) == {"phase", "seen", "calls", "turn", *(
        f"layers.gr:C3:B6:C3:9Fe:201.{name}" for name in ("weight", "bias"))}
    run = parley.run(client, clients=2, rounds=3, run=text + "\n", simulate=True)
    assert run.metrics[-1]["train_loss"] < run.metrics[0]["train_loss"] and caplog.text == ""
    assert list(run.parameters) == list(model.state_dict())
    for load, parameters in ((parley.torch.write, run.parameters),
                             (parley.torch.write, parley.load_run(run.folder).parameters)):
        fresh = Unusual()
        load(fresh, parameters)
        assert (fresh.seen.item(), fresh.calls.item(), fresh.turn.item()) == (True, 6, -1j)
        assert fresh.phase.imag.abs().min() > 0 and fresh.mask[1] == -torch.inf
        assert fresh.note == {"version": 1} and fresh.graph.is_sparse
    assert set(model.state_dict()) - set(parley.torch.read(model)) == {"graph", "_extra_state"}


class Quantized(nn.Module):
    """Saves its scale as bitsandbytes does, under a key that it cannot load."""

    def __init__(self, scale):
        super().__init__()
        self.weight = nn.Parameter(torch.arange(16, dtype=torch.uint8).view(4, 4), False)
        self.scale = torch.tensor(scale)

    def _save_to_state_dict(self, state, prefix, keep_vars):
        super()._save_to_state_dict(state, prefix, keep_vars)
        state.update({prefix + "weight.absmax": self.scale, prefix + "weight.kind": "nf4"})

    def forward(self, x):
        return x @ (self.weight * self.scale)


class Unloadable(Quantized):
    """Cannot load its own state dict, like Linear8bitLt after its first call."""

    def _load_from_state_dict(self, *_):
        raise RuntimeError("not supported")


class Packed(nn.Module):
    """Keeps its weights in buffers, as GPTQ does."""

    def __init__(self, scale):
        super().__init__()
        self.register_buffer("qweight", torch.eye(4, dtype=torch.int32) * (1 << 28) + 1)
        self.register_buffer("scales", torch.tensor(scale))

    def forward(self, x):
        return x @ ((self.qweight >> 28) * self.scales)


@pytest.mark.parametrize("kind", [Quantized, Unloadable, Packed])
def test_a_quantized_layer_stays_and_must_be_equal_at_all_sites(kind, caplog):
    model, fresh, other = (nn.Sequential(kind(scale), nn.Linear(4, 2)) for scale in (.1, .1, .2))
    client = client_of(model)
    assert list(client.parameters) == ["1.weight", "1.bias"]
    run = parley.run(client, clients=1, rounds=1, simulate=True)
    parley.torch.write(fresh, run.parameters)
    assert torch.equal(fresh[1].bias, torch.tensor(run.parameters["1.bias"])) and caplog.text == ""
    with pytest.raises(ValueError, match="frozen weights differ"):
        call(client_of(other), "train",
             run_file(client.parameters, client.model_params["frozen_weights"]))
    if kind is not Packed:
        with pytest.raises(RuntimeError, match="0.weight.absmax differs"):
            parley.torch.write(other, run.parameters)


def test_an_extra_entry_of_a_trainable_layer_travels_if_it_can_be_loaded():
    class Noting(nn.Linear):
        mean = torch.zeros(1)

        def _save_to_state_dict(self, state, prefix, keep_vars):
            super()._save_to_state_dict(state, prefix, keep_vars)
            state.update(mean=self.mean, version=torch.ones(1))

        def _load_from_state_dict(self, state, *others):
            self.mean = state.pop("mean")
            super()._load_from_state_dict(state, *others)

    assert list(call(client_of(Noting(4, 2)), "train").parameters) == ["weight", "bias", "mean"]


def test_an_averaged_counter_is_rounded():
    model = nn.BatchNorm1d(1)
    parley.torch.write(model, {"num_batches_tracked": np.float32(4.9999)})
    assert model.num_batches_tracked == 5


@pytest.mark.parametrize("dtype, travels_as", [(torch.bfloat16, "f4"), (torch.float16, "f2")])
def test_a_model_of_16_bits_trains(dtype, travels_as):
    model = partly_frozen().to(dtype)
    run = parley.run(client_of(model, dtype), clients=2, rounds=4, simulate=True)
    assert run.metrics[-1]["held_out.loss"] < run.metrics[0]["held_out.loss"]
    assert {values.dtype for values in run.parameters.values()} == {np.dtype(travels_as)}
    load_strictly(model, run.parameters)
    assert model[3].weight.dtype == dtype


def test_rounding_to_bfloat16_is_not_sent_as_a_change():
    client = client_of(nn.Linear(4, 2).bfloat16(), torch.bfloat16,
                       optimizer=lambda parameters: torch.optim.SGD(parameters, lr=0))
    given = {name: values + np.float32(1e-4) for name, values in client.parameters.items()}
    update = call(client, "train", parameters=given)
    np.testing.assert_array_equal(update.parameters["weight"], given["weight"])


def test_modules_with_loading_hooks_keep_their_frozen_tensors():
    model = nn.Sequential(nn.utils.spectral_norm(nn.Linear(4, 4)), nn.BatchNorm1d(4))
    model.requires_grad_(False).append(nn.Linear(4, 2))
    before = copy.deepcopy(model.state_dict())
    update = call(client_of(model), "train")
    assert "0.weight_orig" not in update.parameters and "1.weight" not in update.parameters
    assert update.parameters["1.running_mean"].any()
    assert torch.equal(model[0].weight_orig, before["0.weight_orig"])


def test_a_model_may_override_state_dict():
    class Plain(nn.Linear):
        def state_dict(self):
            return super().state_dict()

    model = Plain(4, 2)
    model.bias.requires_grad_(False)
    assert list(call(client_of(model), "train").parameters) == ["weight"]


def sparse():
    return nn.ParameterDict({"w": nn.Parameter(torch.eye(2).to_sparse())})


@pytest.mark.parametrize("make, why", [
    (lambda: nn.LazyLinear(2), "weight has no values"), (sparse, "w is sparse"),
    (lambda: nn.Linear(4, 2).requires_grad_(False), "no trainable parameter"),
    (lambda: nn.ModuleDict({"a b": nn.Linear(1, 1), "a:20b": nn.Linear(1, 1)}), "rename")])
def test_a_model_that_cannot_take_part_is_refused(make, why):
    with pytest.raises(ValueError, match=why):
        client_of(make())


@pytest.mark.parametrize("file, spec", [
    ("m.pt", ""), ('"größe".pth', ""),
    ("m.bin", 'spec { tensors { name: "weight" shape: [2, 4] } '
              'tensors { name: "bias" shape: 2 } }')])
def test_the_line_in_the_refusal_converts_a_pytorch_start_file(file, spec, tmp_path):
    saved = nn.Linear(4, 2).bfloat16()
    torch.save(saved.state_dict(), file)
    client = parley.Client(lambda old, task: parley.Update({**old, "bias": old["bias"] + 1}, 1))

    def run(path):
        return parley.run(client, clients=1, rounds=1, simulate=True, run=(
            f"model {{ custom {{ name: 'a' {spec} }} }} start {{ file: '{path}' }}"))

    with pytest.raises(ValueError, match="is a PyTorch file") as refusal:
        run(file)
    exec(re.search(r"import numpy, torch;.*", str(refusal.value))[0], {})
    np.testing.assert_array_equal(run((tmp_path / file).with_suffix(".npz")).parameters["weight"],
                                  saved.weight.detach().float())


def test_a_checkpoint_with_the_ending_of_a_pytorch_file_is_still_a_start_file(tmp_path):
    def add_one(parameters, task):
        return parley.Update({"w": parameters["w"] + 1}, 1)

    first = parley.run(add_one, start={"w": np.zeros(1, "f4")}, clients=1, rounds=1, simulate=True)
    max(first.folder.glob("checkpoint-*")).rename(tmp_path / "m.bin")
    second = parley.run(add_one, clients=1, rounds=1, simulate=True, run=(
        'model { custom { name: "a" spec { tensors { name: "w" shape: 1 } } } } '
        'start { file: "m.bin" }'))
    assert second.parameters["w"] == 2
