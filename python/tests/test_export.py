"""parley.export_model against PyTorch, layer by layer.

    python3 python/tests/test_export.py    # with parley-fl[export]: the table of docs/pytorch.md

Beyond that it takes minutes, so ./check, which has no PyTorch, passes it over.
"""

import json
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

from conftest import BIN  # noqa: E402
from parley import _onnx_file, _training_step, export  # noqa: E402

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


def ending(*layers):
    return nn.Sequential(*layers, nn.Flatten(), nn.LazyLinear(10))


def per_symbol(said, y):
    return functional.cross_entropy(said.flatten(0, 1), y.flatten())


def cases():
    """By what the table says of them: model, inputs, targets, loss."""
    torch.manual_seed(1)
    image, series = torch.randn(ROWS, 8, 10, 10), torch.randn(ROWS, 9, 16)
    row, label = torch.randn(ROWS, 16), torch.randint(0, 10, (ROWS,))
    symbols = torch.randint(0, 20, (ROWS, 9))
    entropy = nn.CrossEntropyLoss()
    one = nn.Linear(16, 1)
    return {
        "Conv2d: strides, groups, depthwise, dilation": (ending(
            nn.Conv2d(8, 8, 3, 2, 1, groups=8), nn.SiLU(), nn.Conv2d(8, 16, 3, 1, 2, 2, 2),
            nn.ELU(), nn.Conv2d(16, 4, 1)), image, label, entropy),
        "Conv1d, Conv3d, ConvTranspose2d": (ending(
            nn.ConvTranspose2d(8, 4, 2, 2), nn.Unflatten(1, (1, 4)), nn.Conv3d(1, 2, 3),
            nn.Flatten(2), nn.Conv1d(2, 2, 5)), image, label, entropy),
        "Max pools, average pools, Upsample": (ending(
            nn.MaxPool2d(3, 2, 1), nn.Upsample(scale_factor=2), nn.MaxPool2d(2), nn.AvgPool2d(2),
            nn.AdaptiveAvgPool2d(1)), image, label, entropy),
        "BatchNorm, GroupNorm, InstanceNorm": (ending(
            nn.Conv2d(8, 8, 3), nn.BatchNorm2d(8), nn.GroupNorm(2, 8), nn.InstanceNorm2d(8)),
            image, label, entropy),
        "LayerNorm, RMSNorm, Dropout": (nn.Sequential(
            nn.LayerNorm(16), nn.Linear(16, 16), nn.RMSNorm(16), nn.Dropout(0.2),
            nn.Linear(16, 10)), row, label, entropy),
        "GELU, LeakyReLU, PReLU, ReLU6, Hardswish, Mish, Softplus, Tanh": (nn.Sequential(
            nn.Linear(16, 16), nn.GELU(), nn.LeakyReLU(), nn.PReLU(), nn.ReLU6(), nn.Hardswish(),
            nn.Mish(), nn.Softplus(), nn.Tanh(), nn.Linear(16, 10)), row, label, entropy),
        "Embedding, attention, TransformerEncoderLayer": (
            Language(), symbols, torch.randint(0, 20, (ROWS, 9)), per_symbol),
        "LSTM of two layers with dropout": (ending(
            First(nn.LSTM(16, 8, num_layers=2, dropout=0.1, batch_first=True))), series, label,
            entropy),
        "GRU, RNN": (ending(First(nn.GRU(16, 8, batch_first=True)),
                            First(nn.RNN(8, 8, batch_first=True))), series, label, entropy),
        "CrossEntropyLoss with weights and smoothing": (
            nn.Linear(16, 10), row, label,
            nn.CrossEntropyLoss(weight=torch.rand(10) + 0.5, label_smoothing=0.1)),
        "CrossEntropyLoss of each pixel": (
            nn.Conv2d(8, 5, 3, padding=1), image, torch.randint(0, 5, (ROWS, 10, 10)), entropy),
        "NLLLoss": (nn.Sequential(nn.Linear(16, 10), nn.LogSoftmax(1)), row, label, nn.NLLLoss()),
        "MSELoss": (one, row, torch.randn(ROWS, 1), nn.MSELoss()),
        "L1Loss": (one, row, torch.randn(ROWS, 1), nn.L1Loss()),
        "HuberLoss": (one, row, torch.randn(ROWS, 1), nn.HuberLoss()),
        "BCEWithLogitsLoss": (one, row, torch.randint(0, 2, (ROWS, 1)).float(),
                              nn.BCEWithLogitsLoss()),
    }


def difference(path, model, x, y, loss):
    """The largest, over loss, gradients and buffers, relative to the largest of each."""
    exported = onnx.load(path)
    options = onnxruntime.SessionOptions()
    options.log_severity_level = 3
    session = onnxruntime.InferenceSession(_onnx_file.runnable(exported, 0).SerializeToString(),
                                           options, providers=["CPUExecutionProvider"])
    model.train()
    parts, batch = _training_step.Parts.of(model), export._batch_of(model, (x, y))
    draws = export._draws_of(parts, loss, batch)
    args = dict(zip([*parts.names(), *batch.inputs, "targets", *draws],
                    [*parts.tensors(), *batch.tensors(), *draws.values()]))
    wanted = {value.name for value in session.get_inputs()}
    got = session.run(None, {k: v.numpy() for k, v in args.items() if k in wanted})
    want = export.in_pytorch(parts, loss, batch, draws)
    return max(float(np.abs(a - b.numpy()).max() / max(1e-3, np.abs(b.numpy()).max()))
               for a, b in zip(got, want))


@pytest.mark.parametrize("name", list(cases()))
def test_gradients_are_pytorchs(name, tmp_path):
    model, x, y, loss = cases()[name]
    model(x)  # gives lazy layers their size
    parley.export_model(model, loss, (x, y), tmp_path / "a.onnx")
    # Other batches may have other numbers of rows.
    assert difference(tmp_path / "a.onnx", model, x[:4], y[:4], loss) < 1e-4
    # The programs allow every field and operator in the file.
    (tmp_path / "run.textproto").write_text("""model { exported { path: "a.onnx" } }
        local { sgd {} step_size { initial: 0.1 } } cohort { min: 1 } stop { rounds: 1 }""")
    subprocess.run([f"{BIN}/parley", "explain", "run.textproto"], cwd=tmp_path, check=True)


def test_what_has_no_gradient_is_named_with_its_module(tmp_path):
    class Odd(nn.Module):
        def forward(self, x):
            return torch.linalg.eigvalsh(x.unsqueeze(-1) @ x.unsqueeze(-2))
    model = nn.Sequential(nn.Linear(4, 3), nn.Sequential(Odd()))
    with pytest.raises(NotImplementedError, match=r"eigh.*1\.0 \(Odd\)"):
        parley.export_model(model, nn.CrossEntropyLoss(),
                            (torch.randn(5, 4), torch.tensor([0, 1, 2, 0, 1])), tmp_path / "a.onnx")
    assert not (tmp_path / "a.onnx").exists()


@pytest.mark.parametrize("change, why", [
    ({"x": torch.randn(1, 4), "y": torch.tensor([1])}, "2 or more"),
    ({"x": torch.randn(5, 4).double()}, "must be float32, int64 or bool"),
    ({"model": nn.Linear(4, 2).half()}, "model.float()"),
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
        local { sgd { batch_size: 2 } step_size { initial: 1e-12 } } stop { rounds: 1 }""")
    subprocess.run([f"{BIN}/parley", "simulate", "run.textproto", "--dir", "run"], cwd=folder,
                   check=True)
    return json.loads((folder / "run/metrics.jsonl").read_text().splitlines()[-1])["test_set"]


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


def table():
    """What docs/pytorch.md says of the layers."""
    import tempfile
    print("| layers and losses | differ from PyTorch's gradients by |\n|---|---|")
    for name, (model, x, y, loss) in cases().items():
        with tempfile.NamedTemporaryFile(suffix=".onnx") as file:
            model(x)
            parley.export_model(model, loss, (x, y), file.name)
            apart = difference(file.name, model, x, y, loss)
            print(f"| {name} | {apart:.0e} |", flush=True)


if __name__ == "__main__":
    sys.exit(table())
