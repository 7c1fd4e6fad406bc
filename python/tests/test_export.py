"""parley.export_model against PyTorch. Models combine many layers, since each export takes time."""

import io
import json
import pathlib
import runpy
import subprocess
import sys

import numpy as np
import parley  # before onnxruntime, whose telemetry it turns off
import pytest

torch = pytest.importorskip("torch", reason="PyTorch is not installed")
onnx = pytest.importorskip("onnx", reason="onnx is not installed")
onnxruntime = pytest.importorskip("onnxruntime", reason="onnxruntime is not installed")
pytest.importorskip("onnxscript", reason="onnxscript is not installed")

from torch import nn  # noqa: E402
from torch.nn import functional  # noqa: E402
from torch.utils.checkpoint import checkpoint  # noqa: E402

from conftest import BIN  # noqa: E402
from parley import export  # noqa: E402
from parley._exporter import _export_check, _training_step  # noqa: E402

ROWS = 6


class First(nn.Module):
    """A recurrent layer's output without its state."""

    def __init__(self, layer):
        super().__init__()
        self.layer = layer

    def forward(self, x):
        return self.layer(x)[0]


class Language(nn.Module):
    def __init__(self):
        super().__init__()
        self.embed = nn.Embedding(20, 16)
        self.block = nn.TransformerEncoderLayer(16, 2, 32, 0.1, batch_first=True)
        self.say = nn.Linear(16, 20)

    def forward(self, symbols):
        mask = nn.Transformer.generate_square_subsequent_mask(symbols.shape[1])
        return self.say(self.block(self.embed(symbols), src_mask=mask, is_causal=True))


class Branches(nn.Module):
    """Applies each layer or function to the same input, and classifies all their outputs."""

    def __init__(self, *layers, first=None):
        super().__init__()
        self.layers, self.first, self.last = layers, first or nn.Identity(), nn.LazyLinear(10)
        self.modules_ = nn.ModuleList(m for m in layers if isinstance(m, nn.Module))

    def forward(self, x):
        x = self.first(x)
        return self.last(torch.cat([layer(x).flatten(1) for layer in self.layers], 1))


def per_symbol(said, y):
    return functional.cross_entropy(said.flatten(0, 1), y.flatten())


def volume(layer):
    return nn.Sequential(nn.Unflatten(1, (2, 8)), layer)


def line(layer):
    return nn.Sequential(nn.Flatten(2), layer)


def in_place(x):
    y = torch.zeros(x.shape[0], 3, 16)
    view = y[:, 1]  # It must see the later changes.
    y[:, 1:] = x[:, :2]
    y[:, 0] += 2 * view
    y.transpose(1, 2).mul_(2)
    y[y < 0] = 0.5
    y[:, :, [0, 2]] = y[:, :, [1, 3]]
    return y + view.unsqueeze(1)


def attend(x):
    q = x.unflatten(2, (4, 4)).transpose(1, 2)
    hidden_rows = (torch.arange(x.shape[1]) > 0).unsqueeze(1).expand(-1, x.shape[1])
    return (functional.scaled_dot_product_attention(q, q, q)
            + functional.scaled_dot_product_attention(q, q, q, hidden_rows)
            + functional.scaled_dot_product_attention(q, q[:, :2], q[:, 2:], is_causal=True,
                                                      enable_gqa=True))


def many_losses(z, y):
    t = functional.one_hot(y, 10).float()
    return (functional.nll_loss(z.log_softmax(1), y) + functional.mse_loss(z, t)
            + functional.cross_entropy(z, y, torch.linspace(1, 2, 10), label_smoothing=0.1)
            + functional.l1_loss(z, t) + functional.huber_loss(z, t)
            + functional.smooth_l1_loss(z, t) + functional.binary_cross_entropy_with_logits(z, t)
            + functional.binary_cross_entropy(z.sigmoid(), t)
            + functional.kl_div(z.log_softmax(1), t.softmax(1), reduction="batchmean")
            + z[t > 0].square().mean() + z.sum() / z.shape[0] ** 0.5)


def cases():
    """The layers that modules/onnx/FORMAT.md lists: model, inputs, targets, loss."""
    torch.manual_seed(1)
    image, series = torch.randn(ROWS, 16, 10, 12), torch.randn(ROWS, 3, 16)
    label, entropy = torch.randint(0, 10, (ROWS,)), nn.CrossEntropyLoss()

    def of_image(*layers):  # The first layer makes the others' input gradients count.
        return Branches(*layers, first=nn.Conv2d(16, 16, 1)), image, label, entropy

    def of_series(*layers):
        return Branches(*layers, first=nn.Linear(16, 16)), series, label, entropy
    return {
        "convolutions": of_image(
            nn.Conv2d(16, 18, 3, padding=1), nn.Conv2d(16, 16, 3, padding=(0, 3)),
            nn.Conv2d(16, 4, 3, 1, 2, 2, 2), nn.Conv2d(16, 4, (3, 2), (2, 3), 1, groups=2),
            nn.Conv2d(16, 128, 3, 2), nn.Conv2d(16, 16, (5, 3), 2, (2, 1), groups=16),
            nn.Conv2d(16, 2, 3, padding="same", padding_mode="reflect"),
            nn.ConvTranspose2d(16, 4, 3, 2, 1, 1), nn.ConvTranspose2d(16, 16, 3),
            line(nn.Conv1d(16, 16, 5, groups=16)), line(nn.ConvTranspose1d(16, 2, 2, 2)),
            volume(nn.Conv3d(2, 2, 3)), volume(nn.ConvTranspose3d(2, 1, 2))),
        "pooling": of_image(
            nn.MaxPool2d(3, 2, 1), nn.MaxPool2d(3, 2, ceil_mode=True), line(nn.MaxPool1d(3)),
            nn.Sequential(nn.Hardtanh(), nn.Upsample(scale_factor=2), nn.MaxPool2d(2)),  # Ties.
            volume(nn.MaxPool3d(2)), nn.AvgPool2d(2), nn.AvgPool2d(3, 2, 1, True, False),
            line(nn.AvgPool1d(7)), volume(nn.AvgPool3d(2)), nn.AdaptiveAvgPool2d(1),
            nn.AdaptiveAvgPool2d((4, 5)), nn.AdaptiveMaxPool2d((4, 5)),
            line(nn.AdaptiveMaxPool1d(1)), volume(nn.AdaptiveAvgPool3d(3))),
        "resizing": of_image(
            nn.Upsample((7, 15), mode="bilinear"), nn.Upsample(scale_factor=1.5, mode="bicubic"),
            nn.PixelShuffle(2), nn.ZeroPad2d(1), nn.ReplicationPad2d((1, 2, 0, -1)),
            nn.CircularPad2d(1), nn.Unfold(2)),
        "normalization": of_image(
            nn.BatchNorm2d(16), line(nn.BatchNorm1d(16, affine=False)), nn.GroupNorm(2, 16),
            nn.Sequential(nn.Upsample(scale_factor=3), nn.BatchNorm2d(16)),
            nn.InstanceNorm2d(16, affine=True, track_running_stats=True), nn.LayerNorm((10, 12)),
            nn.RMSNorm(12), nn.Dropout(0.2), nn.Dropout2d(0.2),
            nn.utils.parametrizations.weight_norm(nn.Linear(12, 3)),
            nn.utils.parametrizations.spectral_norm(nn.Linear(12, 3))),
        "activations": of_series(
            nn.ReLU(), nn.ReLU6(), nn.LeakyReLU(), nn.PReLU(), nn.ELU(), nn.SELU(), nn.GELU(),
            nn.GELU("tanh"), nn.SiLU(), nn.Mish(), nn.Hardswish(), nn.Hardsigmoid(), nn.Sigmoid(),
            nn.Tanh(), nn.Softplus(), nn.GLU(), nn.Softmax(1), nn.LogSoftmax(2)),
        "tensor operations": of_series(
            in_place, attend, lambda x: x.flip(1).roll(2, -1)[:, ::2, -5:], lambda x: x.sort()[0],
            lambda x: x[torch.arange(x.shape[0]), x[:, :, 0].argmax(1)], lambda x: x.std(1),
            lambda x: x.max(2)[0], lambda x: x.cumsum(1).tril(), lambda x: x.diagonal(1, 1, 2),
            lambda x: torch.einsum("bij,bkj->bik", x, x), lambda x: functional.normalize(x),
            lambda x: x / x.detach().abs().max().item()),
        "an operator that PyTorch's exporter translates": of_series(
            lambda x: torch.atan2(x, x * x + 1)),
        "transformer": (Language(), torch.randint(0, 20, (ROWS, 9)),
                        torch.randint(0, 20, (ROWS, 9)), per_symbol),
        "recurrent": of_series(
            First(nn.LSTM(16, 4, num_layers=2, dropout=0.1, batch_first=True)),
            First(nn.GRU(16, 4, batch_first=True, bidirectional=True)),
            First(nn.RNN(16, 4, batch_first=True))),
        "losses": (nn.Linear(16, 10), series[:, 0], label, many_losses),
    }


def assert_trains_as_in_pytorch(folder, model, loss, example, rows):
    """Exports the model, and compares a step with another number of rows than was traced."""
    parley.export_model(model, loss, example, folder / "a.onnx")
    parts = _training_step.Parts.in_float32(model)
    want, got = _export_check.step_results(
        _export_check.Session(onnx.load(folder / "a.onnx"), 0), parts, loss,
        export._batch_of(model, example).resized(rows), parts.learned)
    assert list(want) == list(got)
    floor = 1e-5 * max(float(t.abs().max()) for k, t in want.items() if k.startswith("gradient:"))
    for name, tensor in want.items():
        assert (got[name] - tensor).abs().max() <= 1e-4 * tensor.abs().max() + floor, name
    # The programs allow every field and operator in the file.
    (folder / "run.textproto").write_text("""model { exported { path: "a.onnx" } }
        local { sgd {} step_size { initial: 0.1 } } cohort { min: 1 } stop { rounds: 1 }""")
    subprocess.run([f"{BIN}/parley", "explain", "run.textproto"], cwd=folder, check=True)


@pytest.mark.parametrize("name", list(cases()))
def test_gradients_are_pytorchs(name, tmp_path):
    model, x, y, loss = cases()[name]
    model(x)  # Gives the lazy layer its size.
    assert_trains_as_in_pytorch(tmp_path, model, loss, (x, y), rows=1)


@pytest.mark.parametrize("name", ["resnet18", "mobilenet_v3", "unet", "vit", "distilbert",
                                  "distilgpt2_lora", "smollm2_lora"])
def test_small_versions_of_real_models(name, tmp_path):
    for package in ("timm", "transformers", "peft"):
        pytest.importorskip(package, reason=f"{package} is not installed")
    models = runpy.run_path(pathlib.Path(__file__).parents[2] / "tests/bench/exported_models.py")
    torch.manual_seed(1)
    assert_trains_as_in_pytorch(tmp_path, *models[name](small=True), rows=3)


def test_frozen_bfloat16_weights_stay_small_and_the_model_unchanged(tmp_path):
    torch.manual_seed(0)
    model = nn.Sequential(nn.Linear(100, 500).requires_grad_(False), nn.Linear(500, 2)).bfloat16()
    x, y = torch.randn(8, 100), torch.randint(0, 2, (8,))
    found = evaluated(tmp_path, model, nn.CrossEntropyLoss(), x, y)
    assert (tmp_path / "net.onnx").stat().st_size < 3 * 100 * 500
    assert {p.dtype for p in model.parameters()} == {torch.bfloat16}
    # The run's one small step changes the loss by up to 3e-5.
    assert found["loss"] == pytest.approx(functional.cross_entropy(model.float()(x), y).item(),
                                          rel=1e-4)


class Odd(nn.Module):
    def __init__(self, function):
        super().__init__()
        self.function = function

    def forward(self, x):
        return self.function(x)


@pytest.mark.parametrize("function, why", [
    (lambda x: torch.linalg.eigvalsh(x.unsqueeze(-1) @ x.unsqueeze(-2)), "operator .*eigh"),
    (lambda x: x if x.sum() > 0 else -x, r"by the values of a tensor(?s:.*)x\.sum\(\) > 0"),
    (lambda x: x / len(x), "fixed batch size"),
    (lambda x: x if x.shape[0] < 16 else 2 * x, "branches on the batch size.* 16 rows"),
    (lambda x: x if x.shape[0] > 4 else 2 * x, "branches on the batch size.* 2 rows"),
    (lambda x: x + torch.from_numpy(x.detach().numpy()), "numpy"),
    (lambda x: x.bfloat16().float(), "computes in torch.bfloat16"),
    (lambda x: x + torch.randperm(3), "random operator aten.randperm"),
    (lambda x: x + torch.rand(3), r"random tensor of shape \[3\]"),
    (lambda x: x + torch.rand_like(x), "random numbers in evaluation mode"),
    (lambda x: checkpoint(functional.dropout, x, use_reentrant=False), "gradient checkpointing"),
])
def test_what_cannot_work_is_named_with_its_module(function, why, tmp_path):
    model = nn.Sequential(nn.Linear(4, 3), nn.Sequential(Odd(function)))
    with pytest.raises(NotImplementedError, match=rf"module 1\.0 \(Odd\) .*{why}"):
        parley.export_model(model, nn.CrossEntropyLoss(),
                            (torch.randn(5, 4), torch.tensor([0, 1, 2, 0, 1])), tmp_path / "a.onnx")
    assert not (tmp_path / "a.onnx").exists()


def test_a_loss_that_selects_rows_is_named(tmp_path):
    with pytest.raises(NotImplementedError, match="the loss selects rows"):
        parley.export_model(nn.Linear(8, 1), lambda z, y: functional.mse_loss(z[y > 0], y[y > 0]),
                            (torch.rand(4, 8), torch.rand(4, 1)), tmp_path / "a.onnx")


def test_a_model_that_changes_between_calls_fails_the_comparison(tmp_path):
    calls = iter(range(1, 100))
    model = nn.Sequential(nn.Linear(4, 3), Odd(lambda x: x * next(calls)))
    with pytest.raises(RuntimeError, match="differs by"):
        parley.export_model(model, nn.MSELoss(), (torch.randn(5, 4), torch.randn(5, 3)),
                            tmp_path / "a.onnx")
    assert not (tmp_path / "a.onnx").exists()


@pytest.mark.parametrize("is_terminal", [True, False])
def test_only_a_terminal_shows_progress(is_terminal, tmp_path, monkeypatch):
    stream = io.StringIO()
    stream.isatty = lambda: is_terminal
    monkeypatch.setattr(sys, "stderr", stream)
    parley.export_model(nn.Linear(4, 1), nn.MSELoss(), (torch.randn(2, 4), torch.randn(2, 1)),
                        tmp_path / "a.onnx")
    shown = stream.getvalue()
    assert ("tracing the training step" in shown and shown.endswith("\n")) if is_terminal \
        else not shown


@pytest.mark.skipif(torch.cuda.is_available(), reason="with a GPU, autograd always has threads")
def test_a_process_forked_after_an_export_computes_gradients(tmp_path):
    subprocess.run([sys.executable, "-c", """if True:
        import os, parley, torch
        model, x = torch.nn.Linear(2, 2), torch.randn(3, 2)
        parley.export_model(model, torch.nn.MSELoss(), (x, x), "a.onnx")
        if os.fork() == 0:
            model(x).sum().backward()
            os._exit(0)
        assert os.wait()[1] == 0"""], cwd=tmp_path, check=True)


@pytest.mark.parametrize("change, why", [
    ({"x": torch.randn(1, 4), "y": torch.tensor([1])}, "2 or more"),
    ({"x": torch.randn(5, 4).double()}, "must be float32, int64 or bool"),
    ({"model": nn.Linear(4, 2).double()}, "model.float()"),
    ({"model": nn.LazyLinear(2)}, "weight has no values yet"),
    ({"model": nn.Sequential(nn.Linear(3, 2))}, "module 0 (Linear) fails on the example batch"),
    ({"batch": ({"input": ["a", "b"]}, [0, 1])}, "input must be a tensor"),
    ({"model": nn.Linear(4, 2).requires_grad_(False)}, "nothing to train"),
    ({"batch": torch.randn(5, 4)}, "must be (inputs, targets)"),
])
def test_what_cannot_be_exported_is_refused(change, why, tmp_path):
    x, y = change.get("x", torch.randn(5, 4)), change.get("y", torch.tensor([0, 1, 1, 0, 1]))
    with pytest.raises(ValueError, match=why.replace("(", r"\(").replace(")", r"\)")):
        parley.export_model(change.get("model", nn.Linear(4, 2)), nn.CrossEntropyLoss(),
                            change.get("batch", (x, y)), tmp_path / "a.onnx")


def test_a_run_ends_with_what_pytorch_loads_and_onnx_predicts(tmp_path):
    from safetensors.torch import load_file
    torch.manual_seed(2)
    y = torch.randint(0, 3, (300,))
    x = torch.randn(300, 1, 8, 8) + 2 * functional.one_hot(y, 8).view(-1, 1, 8, 1)
    (tmp_path / "data").mkdir()
    np.save(tmp_path / "data/x.npy", x.numpy())
    np.save(tmp_path / "data/y.npy", y.numpy())
    model = nn.Sequential(nn.Conv2d(1, 4, 3), nn.BatchNorm2d(4), nn.ReLU(), nn.Flatten(),
                          nn.Linear(144, 3))
    parley.export_model(model, nn.CrossEntropyLoss(), (x[:8], y[:8]), tmp_path / "net.onnx")
    (tmp_path / "run.textproto").write_text("""
        model { exported { path: "net.onnx" } }
        data { train { arrays { path: "data" } } partition { parts: 3 } }
        local { sgd {} step_size { initial: 0.1 } } stop { rounds: 5 }""")
    for words in (["run", "run.textproto", "--dir", "run"],
                  ["model", "export", "run", "trained.onnx"]):
        subprocess.run([f"{BIN}/parley", *words], cwd=tmp_path, check=True)
    model.load_state_dict(load_file(tmp_path / "run/model.safetensors"))
    model.eval()
    said = model(x).detach()
    assert (said.argmax(1) == y).float().mean() > 0.95
    session = onnxruntime.InferenceSession(tmp_path / "trained.onnx",
                                           providers=["CPUExecutionProvider"])
    alone, = session.run(None, {session.get_inputs()[0].name: x.numpy()})
    np.testing.assert_allclose(alone, said, rtol=1e-4, atol=1e-4)


def evaluated(folder, model, loss, x, y):
    """Exports the model, and returns what a run that hardly moves it measures on the same rows."""
    parley.export_model(model, loss, (x[:4], y[:4]), folder / "net.onnx")
    np.savez(folder / "rows.npz", x=x.numpy(), y=y.numpy())
    (folder / "run.textproto").write_text("""
        model { exported { path: "net.onnx" } }
        data { train { arrays { path: "rows.npz" } } test { arrays { path: "rows.npz" } }
               partition { parts: 2 } }
        local { sgd { batch_size: 8 steps: 1 } step_size { initial: 2e-6 } } stop { rounds: 1 }""")
    subprocess.run([f"{BIN}/parley", "simulate", "run.textproto", "--dir", "run"], cwd=folder,
                   check=True)
    return json.loads((folder / "run/metrics.jsonl").read_text().splitlines()[-1])["test_set"]


def test_compressed_clients_take_the_start_from_the_exported_file(tmp_path):
    torch.manual_seed(0)
    model = nn.Sequential(nn.Linear(4, 64), nn.BatchNorm1d(64), nn.Linear(64, 3))
    batch = torch.randn(6, 4), torch.arange(6) % 3
    parley.export_model(model, nn.CrossEntropyLoss(), batch, tmp_path / "m.onnx")
    run = parley.run(folder=tmp_path / "run", run=f"""
        model {{ exported {{ path: "{tmp_path / 'm.onnx'}" }} }}
        data {{ train {{ mixture {{ rows: 60 features: 4 classes: 3 }} }}
                partition {{ parts: 2 }} }}
        local {{ gd {{}} step_size {{ initial: 0.1 }} }} stop {{ rounds: 2 }}
        wire {{ compress {{}} }}""")
    assert run.metrics[0]["bytes_down"] == 0 < run.metrics[1]["bytes_down"]


def test_void_pixels_count_as_in_pytorch(tmp_path):
    torch.manual_seed(3)
    model, x, y = nn.Conv2d(3, 4, 1), torch.randn(300, 3, 4, 4), torch.randint(0, 4, (300, 4, 4))
    y[torch.rand(y.shape) < 0.3], y[60:200] = 255, 255
    loss = nn.CrossEntropyLoss(torch.tensor([1.0, 5, 2, 0.3]), ignore_index=255,
                               label_smoothing=0.1)
    found = evaluated(tmp_path, model, loss, x, y)
    assert found["loss"] == pytest.approx(loss(model(x), y).item(), rel=1e-5)
    assert found["accuracy"] == pytest.approx((model(x).argmax(1) == y)[y != 255].float().mean())


def test_a_loss_that_is_not_understood_gets_no_measure(tmp_path):
    def loss(distances, y):
        return functional.cross_entropy(-distances, y)
    model, x, y = nn.Linear(3, 4), torch.randn(50, 3), torch.randint(0, 4, (50,))
    assert evaluated(tmp_path, model, loss, x, y) == {
        "loss": pytest.approx(loss(model(x), y).item(), rel=1e-5), "accuracy": None}


def test_a_buffer_that_float32_would_round_is_refused(tmp_path):
    model = nn.Linear(4, 2)
    model.register_buffer("hashes", torch.tensor([2 ** 24 + 1]))
    with pytest.raises(ValueError, match="hashes has integers above 16,777,216"):
        parley.export_model(model, nn.CrossEntropyLoss(),
                            (torch.randn(3, 4), torch.tensor([0, 1, 1])), tmp_path / "a.onnx")


class Cached(nn.Linear):
    """Caches a function of its parameters in evaluation mode, as LeViT's attention does."""

    def train(self, mode=True):
        self.cache = None if mode else self.__dict__.get("cache")
        return super().train(mode)

    def forward(self, x):
        if self.training:
            return super().forward(x) + self.bias.flip(0)
        if self.cache is None:
            self.cache = self.bias.flip(0)
        return super().forward(x) + self.cache


def test_an_evaluation_does_not_keep_cached_parameters(tmp_path):
    model, loss = Cached(4, 3), nn.CrossEntropyLoss()
    batch = torch.randn(4, 4), torch.arange(4) % 3
    parley.export_model(model, loss, batch, tmp_path / "a.onnx")
    facts = export._facts_of(model(batch[0]).detach(), loss, batch[1])
    model.bias.data = torch.tensor([3.0, 0, -3])
    parts = _training_step.Parts.in_float32(model.train())
    _export_check.check(onnx.load(tmp_path / "a.onnx"), parts, loss,
                        export._batch_of(model, batch), facts.predictions)


def test_what_the_example_batch_does_not_show(tmp_path):
    model = Branches(lambda x: x + 0.1 * torch.randn_like(x), lambda x: functional.dropout(x, 0.2),
                     lambda x: x * -(-x.shape[0] // 2), lambda x: functional.relu6(x).sqrt(),
                     lambda x: functional.softplus(x - 18).log(), first=nn.Linear(4, 4))
    x, y = torch.randn(ROWS, 4), torch.arange(ROWS)
    model(x)
    assert_trains_as_in_pytorch(tmp_path, model, nn.CrossEntropyLoss(), (x, y), rows=7)


def test_zero_biases_on_a_black_background_and_a_branch_on_one_row(tmp_path):
    model = Branches(lambda x: x - x.mean(0) if x.shape[0] > 1 else x, first=nn.Sequential(
        nn.Conv2d(1, 16, 3), nn.ReLU(), nn.Conv2d(16, 32, 3), nn.ReLU(), nn.MaxPool2d(2)))
    for layer in model.first[0], model.first[2]:
        nn.init.zeros_(layer.bias)
    x = functional.pad(torch.rand(ROWS, 1, 16, 4), (12, 12, 6, 6))
    model(x)
    parley.export_model(model, nn.CrossEntropyLoss(), (x, torch.arange(ROWS)), tmp_path / "a.onnx")
    notes = {note.key: note.value for note in onnx.load(tmp_path / "a.onnx").metadata_props}
    assert notes["parley.fewest_rows"] == "2"
