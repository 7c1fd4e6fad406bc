"""An exported model trains as the user's own code does, or is refused."""

import copy
import itertools
import logging
import random
import types

import numpy as np
import parley  # before onnxruntime, whose telemetry it turns off
import pytest

torch = pytest.importorskip("torch", reason="PyTorch is not installed")
onnx = pytest.importorskip("onnx", reason="onnx is not installed")
pytest.importorskip("onnxruntime", reason="onnxruntime is not installed")
pytest.importorskip("onnxscript", reason="onnxscript is not installed")

from torch import nn  # noqa: E402
from torch.nn import functional  # noqa: E402
from torch.nn.utils import parametrize, prune  # noqa: E402
from torch.utils.checkpoint import checkpoint  # noqa: E402

from parley._exporter._export_check import Session  # noqa: E402

pytestmark = pytest.mark.filterwarnings("ignore")
X, Y = torch.randn(12, 4, generator=torch.Generator().manual_seed(0)), torch.arange(12) % 3
entropy = functional.cross_entropy
STEPS = 0


class Net(nn.Module):
    """Two layers with `middle(self, h)` between them."""

    def __init__(self, middle=lambda self, h: h, **attributes):
        super().__init__()
        self.first, self.last, self.middle = nn.Linear(4, 4), nn.Linear(4, 3), middle
        for name, value in attributes.items():
            setattr(self, name, value)

    def forward(self, x):
        return self.last(self.middle(self, self.first(x)))


@pytest.fixture(autouse=True)
def seeded_in_a_new_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    torch.manual_seed(0)


def state_of(model):
    return {name: tensor.clone() for name, tensor in model.state_dict().items()}


def export(model, loss=entropy, x=X, y=Y):
    """Also asserts that the model is unchanged, whether or not the export succeeds."""
    def attributes():
        return [(name, id(value)) for m in model.modules() for name, value in vars(m).items()] + [
            p.requires_grad for p in model.parameters()]
    before, objects, draws = state_of(model), attributes(), random.getstate()
    try:
        parley.export_model(model, loss, (x[:4], y[:4]), "a.onnx")
    finally:
        assert attributes() == objects and random.getstate() == draws
        torch.testing.assert_close(state_of(model), before, rtol=0, atol=0)
        assert all(p.grad is None for p in model.parameters())


def assert_trains_alike(model, loss=entropy, x=X, y=Y, steps=8, rate=0.1):
    export(model, loss, x, y)
    session, ours = Session(onnx.load("a.onnx"), 0), state_of(model)
    ours = {k: ours[k] for k in (*dict(model.named_parameters()), *dict(model.named_buffers()))
            if k in ours and k not in {n for n, p in model.named_parameters()
                                       if not p.requires_grad}}
    optimizer = torch.optim.SGD(model.parameters(), rate)
    for _ in range(steps):
        for key, value in session.run({**ours, "x": x, "targets": y}).items():
            kind, _, name = key.partition(":")
            if name:
                ours[name] = value if kind == "new" else ours[name] - rate * value
        optimizer.zero_grad()
        loss(model(x), y).backward()
        optimizer.step()
    for name, value in ours.items():
        torch.testing.assert_close(value, model.state_dict()[name], rtol=1e-4, atol=1e-5)


def test_penalties_reach_the_parameters():
    model = Net()
    held, anchors = list(model.parameters()), state_of(model)

    def loss(output, y):  # The second is zero at the start, and the last is tiny.
        return (entropy(output, y) + 0.05 * sum(p.abs().sum() for p in model.parameters())
                + sum((p - anchors[name]).square().sum() for name, p in model.named_parameters())
                + 1e-3 * torch.cat([p.flatten() for p in held]).norm())
    assert_trains_alike(model, loss)


def test_a_loss_module_holds_the_model_and_reads_its_activations():
    class Loss(nn.Module):
        def __init__(self, model):
            super().__init__()
            self.model = model

        def forward(self, output, y):
            return (entropy(output, y) + self.model.activity + seen["last"].abs().mean()
                    + self.model.first.weight.square().sum())

    def middle(self, h):
        self.activity = h.square().mean()
        return h
    model, seen = Net(middle), {}
    model.last.register_forward_hook(lambda module, x, y: seen.update(last=y))
    model(X)  # It leaves tensors that cannot be copied.
    assert_trains_alike(model, Loss(model))


def test_a_copy_of_the_model_and_a_teacher_stay_fixed(caplog):
    model, tutor = Net(), nn.Linear(3, 3).eval()
    earlier = copy.deepcopy(model)
    assert_trains_alike(model, lambda output, y: entropy(tutor(output), y) + sum(
        (p - q).square().sum() for p, q in zip(model.parameters(), earlier.parameters())))
    assert "module tutor" in caplog.text and "module earlier" in caplog.text


def test_hooks_change_the_gradients():
    def middle(self, h):
        if not self.hooked:
            self.hooked = self.last.bias.register_hook(lambda g: 2 * g) is not None
        if h.requires_grad:
            h.register_hook(lambda g: 3 * g)
        return h

    def halve(parameter):
        parameter.grad.mul_(0.5)
    model, mask = Net(middle, hooked=False), (torch.arange(4) < 2).float()
    model.first.weight.register_hook(lambda g: g * mask)
    model.first.weight.register_hook(lambda g: g + 0.1 * model.first.weight)
    model.first.bias.register_hook(lambda g: g.clamp(-0.01, 0.01))
    model.last.weight.register_post_accumulate_grad_hook(halve)
    model.last.register_full_backward_hook(lambda module, to_x, to_y: (-to_x[0],))
    model.last.register_full_backward_pre_hook(lambda module, to_y: (2 * to_y[0],))
    assert_trains_alike(model)


class Reversed(torch.autograd.Function):
    @staticmethod
    def forward(ctx, x):
        return x.view_as(x)

    @staticmethod
    def backward(ctx, g):
        return -0.5 * g


class StraightThrough(torch.autograd.Function):
    @staticmethod
    def forward(ctx, x):
        ctx.save_for_backward(x)
        return x.sign()

    @staticmethod
    def backward(ctx, g):
        return g * (ctx.saved_tensors[0].abs() < 1)


def test_custom_gradients_and_checkpointing():
    assert_trains_alike(Net(lambda self, h: Reversed.apply(h) + checkpoint(
        lambda h: self.extra(h).tanh() @ StraightThrough.apply(self.extra.weight), h,
        use_reentrant=False), extra=nn.Linear(4, 4)))


def test_reparametrized_and_tied_weights():
    class Symmetric(nn.Module):
        def forward(self, w):
            return w + w.T
    layers = [nn.Linear(4, 4) for _ in range(7)]
    prune.l1_unstructured(layers[0], "weight", 0.5)
    nn.utils.weight_norm(layers[1])
    nn.utils.spectral_norm(layers[2])
    nn.utils.parametrizations.spectral_norm(layers[3])
    parametrize.register_parametrization(layers[4], "weight", Symmetric())
    layers[5].weight = layers[6].weight
    assert_trains_alike(Net(lambda self, h: self.layers(h), layers=nn.Sequential(*layers)))


def test_state_in_buffers_and_parameters_of_a_registered_loss():
    class Loss(nn.Module):
        def __init__(self):
            super().__init__()
            self.log_scale = nn.Parameter(torch.zeros(()))
            self.register_buffer("steps", torch.tensor(0))

        def forward(self, output, y):
            self.steps += 1
            weight = torch.where(self.steps > 5, 1, 0.1)
            return weight * entropy(output * self.log_scale.exp(), y)

    def middle(self, h):
        self.mean = 0.9 * self.mean + 0.1 * h.detach().mean(0)
        return h - self.mean
    model = Net(middle, loss=Loss())
    model.register_buffer("mean", torch.zeros(4))
    assert_trains_alike(model, model.loss)


def test_state_and_draws_without_effect_are_exported():
    def middle(self, h):
        self.calls += 1
        self.total = self.total + h.detach().mean()
        self.history.append(h.detach())
        if self.cache is None:
            self.cache = torch.arange(4.0)
        return h if random.random() < 0 or np.random.uniform(0, 1) < 0 else h + self.cache
    teacher = nn.Linear(3, 3)

    def loss(output, y):
        with torch.no_grad():
            soft = teacher(output).softmax(1)
        return entropy(output, y) + entropy(output, soft)
    model = Net(middle, calls=0, total=torch.zeros(()), history=[], cache=None)
    model.first.weight.register_hook(lambda g: model.history.append(float(g.norm())))
    export(model, loss)
    assert model.history == []
    assert_trains_alike(model, loss)


def test_a_layer_that_was_switched_off_stays_off(caplog):
    model = Net(lambda self, h: self.norm(h), norm=nn.Sequential(nn.BatchNorm1d(4), nn.Dropout()))
    model.norm[0].eval(), model.norm[1].eval()
    assert_trains_alike(model)
    model.zero_grad()
    model.norm.eval()  # As a pretrained part may be loaded.
    with caplog.at_level(logging.WARNING):
        export(model)
    assert "norm.0 is in evaluation mode" in caplog.text


@pytest.mark.parametrize("loss", [
    lambda z, y: functional.binary_cross_entropy(z.sigmoid(), y),
    lambda z, y: functional.binary_cross_entropy((z.tanh() + 1) / 2, y),
    lambda z, y: -(z.sigmoid().log() * y + (1 - z.sigmoid() + 1e-12).log() * (1 - y)).mean(),
    lambda z, y: -(torch.cat([z, 0 * z], 1).softmax(1)[:, :1].log() * y).mean(),
    lambda z, y: -((-(-functional.softplus(z)).expm1()).log() * y).mean(),
    lambda z, y: functional.mse_loss(z.relu().sqrt() + functional.hardsigmoid(z) ** 0.5, y),
    lambda z, y: (z.relu().square().sum(1, keepdim=True).sqrt() * y).mean(),
    lambda z, y: (z * y * z.detach().sigmoid().log()).mean(),
], ids=["sigmoid", "tanh", "log of sigmoid", "softmax", "expm1", "root of ReLU", "length",
        "detached weight"])
def test_values_beyond_the_example_batch(loss):
    model = nn.Linear(1, 1, bias=False)
    nn.init.ones_(model.weight)
    export(model, loss, torch.linspace(1, 2, 4).view(4, 1), torch.ones(4, 1))
    session = Session(onnx.load("a.onnx"), 0)
    for z, y in itertools.product([-40, -24, -18, -13, -8.6, -4, 4, 8.6, 13, 16.2, 24], [0, 1]):
        x, y = torch.full((2, 1), float(z)), torch.full((2, 1), float(y))
        error = loss(model(x), y)
        got = session.run({"weight": model.weight, "input": x, "targets": y})
        torch.testing.assert_close((got["loss"], got["gradient:weight"]), (
            error, *torch.autograd.grad(error, model.weight)), rtol=1e-4, atol=1e-5)


def counted(effect):
    def middle(self, h):
        self.steps += self.training
        return 2 * h if effect(self.steps) else h
    return Net(middle, steps=0)


def global_counter(self, h):
    global STEPS
    STEPS += 1
    return h * (STEPS < 500)


def in_a_namespace(self, h):
    self.options.heat *= 0.999999
    return h * self.options.heat


def plain_tensor(self, h):
    if self.training:
        self.mean = 0.9999 * self.mean + 0.0001 * h.detach().mean(0)
    return h if self.training else h - self.mean


def unsaved_buffer():
    model = Net(lambda self, h: h * (self.steps.add_(1) < 1000))
    model.register_buffer("steps", torch.tensor(0), persistent=False)
    return model


def growing_list(self, h):
    self.seen.append(None)
    return h * (len(self.seen) < 1000)


def rarely(draw):
    return Net(lambda self, h: 2 * h if self.training and draw() else h)


def clipped(self, h):
    self.last.weight.data.clamp_(-100, 100)
    return h


def max_norm(self, h):
    self.last.weight.data = self.last.weight.data * (100 / self.last.weight.norm()).clamp(max=1)
    return h


def moving_average(self, h):
    with torch.no_grad():
        self.teacher.lerp_(self.first.bias, 1e-3)
    return h


def shared_memory():
    model = Net(lambda self, h: h @ self.other, other=nn.Parameter(torch.zeros(4, 4)))
    model.other.data = model.first.weight.data.T
    return model


def first_batch(self, h):
    if not self.ready:
        self.ready = True
        self.mean.copy_(h.detach().mean(0))
    return h - self.mean


def initialized_by_data():
    model = Net(first_batch, ready=False)
    model.register_buffer("mean", torch.zeros(4))
    return model


def stepping_hook():
    model = Net()
    optimizer = torch.optim.SGD([model.last.bias], 0.1)
    model.last.bias.register_post_accumulate_grad_hook(lambda p: optimizer.step())
    return model


def branching_hook():
    model = Net()
    model.last.bias.register_hook(lambda g: g / 2 if g.norm() > 100 else g)
    return model


def late_hook():
    model = Net(lambda self, h: h + 0 * self.steps.add_(1))
    model.register_buffer("steps", torch.tensor(0))
    model.last.bias.register_hook(lambda g: 0 * g if model.steps > 100 else g)
    return model


class DoubledLstm(nn.LSTM):
    def forward(self, x):
        return 2 * super().forward(x.unsqueeze(0))[0][0]


def unfreezing(self, h):
    self.steps += 1
    self.late.requires_grad_(self.steps > 1000)
    return h + self.late


def scheduled(self, h):
    self.schedule.step()
    return h * (self.schedule.last_epoch < 1000)


REFUSED = {
    "unfreezing": (lambda: Net(unfreezing, steps=0, late=nn.Parameter(torch.zeros(4), False)),
                   "model.steps"),
    "library object": (lambda: Net(scheduled, schedule=torch.optim.lr_scheduler.StepLR(
        torch.optim.SGD([torch.zeros(1)]), 10)), "model.schedule.last_epoch"),
    "warm-up": (lambda: counted(lambda n: n > 5000), "model.steps"),
    "period": (lambda: counted(lambda n: n and n % 997 == 0), "model.steps"),
    "one step": (lambda: counted(lambda n: n == 4321), "model.steps"),
    "global": (lambda: Net(global_counter), "STEPS"),
    "decay": (lambda: Net(in_a_namespace, options=types.SimpleNamespace(heat=1.0)), "options.heat"),
    "count": (lambda: Net(lambda self, h: h * (next(self.n) < 999), n=itertools.count()),
              "model.n"),
    "list": (lambda: Net(growing_list, seen=[]), "model.seen"),
    "plain tensor": (lambda: Net(plain_tensor, mean=torch.zeros(4)), "model.mean"),
    "unsaved buffer": (unsaved_buffer, "model.steps"),
    "first batch": (initialized_by_data, "differs by"),
    "random": (lambda: rarely(lambda: random.random() < 1e-6), "from random"),
    "randint": (lambda: rarely(lambda: random.randint(0, 10 ** 6) == 37), "from random"),
    "numpy": (lambda: rarely(lambda: np.random.rand() > 1 - 1e-6), "from numpy.random"),
    "generator": (lambda rng=np.random.default_rng(0): rarely(lambda: rng.random() < 1e-6),
                  "from rng"),
    "new generator": (lambda: rarely(lambda: np.random.default_rng().random() < 1e-6), "system"),
    "clipping": (lambda: Net(clipped), "last.weight in place"),
    "max-norm": (lambda: Net(max_norm), "last.weight in place"),
    "embedding": (lambda: Net(lambda self, h: h + self.table(h.argmax(1)),
                              table=nn.Embedding(4, 4, max_norm=100)), "table"),
    "teacher": (lambda: Net(moving_average, teacher=nn.Parameter(torch.zeros(4), False)),
                "parameter teacher"),
    "shared memory": (shared_memory, "sharing their memory"),
    "optimizer in a hook": (stepping_hook, "last.bias"),
    "branch in a hook": (branching_hook, "gradient hook of last.bias"),
    "late hook": (late_hook, "gradient hook of last.bias"),
    "capped size": (lambda: Net(lambda self, h: h / min(8, h.shape[0])), "batch size"),
    "large batch": (lambda: Net(lambda self, h: 2 * h if h.shape[0] > 500 else h), "batch size"),
    "cumulative BatchNorm": (lambda: Net(lambda self, h: self.norm(h),
                                         norm=nn.BatchNorm1d(4, momentum=None)), "module norm"),
}


@pytest.mark.parametrize("name", REFUSED)
def test_a_model_that_would_train_differently_is_refused(name, tmp_path):
    make, why = REFUSED[name]
    with pytest.raises(RuntimeError, match=why):
        export(make())
    assert STEPS == 0 and not (tmp_path / "a.onnx").exists()


def test_a_recurrent_subclass_with_dropout_keeps_its_forward_method():
    model = Net(lambda self, h: self.lstm(h), lstm=DoubledLstm(4, 4, 2, dropout=0.5))
    export(model)
    got = Session(onnx.load("a.onnx"), 1).run({**model.state_dict(), "x": X, "targets": Y})
    torch.testing.assert_close(got["loss"], entropy(model.eval()(X), Y))


class Centres(nn.Module):
    def __init__(self, trained):
        super().__init__()
        if trained:
            self.centres = nn.Parameter(torch.zeros(3, 3))
        else:
            self.register_buffer("centres", torch.zeros(3, 3))

    def forward(self, output, y):
        if not self.centres.requires_grad:
            self.centres.lerp_(output.detach().mean(0), 1e-4)
        return entropy(output, y) + (output - self.centres[y]).square().mean()


def annealed(_):
    steps = 0

    def loss(output, y):
        nonlocal steps
        steps += 1
        return entropy(output, y) + (steps > 10 ** 5) * output.square().mean()
    return loss


def with_anchor(anchor):
    return lambda output, y: entropy(output, y) + 1e-6 * anchor.square().sum()


@pytest.mark.parametrize("make, why", [
    (lambda _: Centres(trained=True), "trainable tensor loss.centres"),
    (lambda _: with_anchor(torch.ones(1, requires_grad=True)), "trainable tensor anchor"),
    (lambda _: Centres(trained=False), "loss.centres|not a registered buffer"),
    (annealed, "depend on steps"),
    (lambda model: with_anchor(model.last.weight[:1]), "last.weight"),
    (lambda model: with_anchor(model.last.weight.detach()), "memory with last.weight"),
    (lambda model: with_anchor(model.last.weight.clone()), "reaches last.weight"),
])
def test_a_loss_that_would_train_differently_is_refused(make, why):
    model = Net()
    with pytest.raises((ValueError, NotImplementedError), match=why):
        export(model, make(model))


def test_the_python_client_trains_a_loss_only_as_a_part_of_the_model():
    model, loss = Net(), Centres(trained=True)
    options = {"clients": 1, "rounds": 1, "simulate": True}
    with pytest.raises(ValueError, match="trainable tensor loss.centres"):
        parley.run(parley.torch.client(model, loss, [(X, Y)]), **options)
    model.register_parameter("centres", loss.centres)
    assert parley.run(parley.torch.client(model, loss, [(X, Y)]),
                      **options).parameters["centres"].any()


def test_gradients_and_types_are_as_before_the_export():
    model = Net().bfloat16()
    gradient = model.last.bias.grad = torch.ones(3, dtype=torch.bfloat16)
    memory, draws = model.last.bias.data_ptr(), torch.get_rng_state()
    parley.export_model(model.eval(), entropy, (X, Y), "a.onnx")
    assert model.last.bias.grad is gradient and gradient.eq(1).all() and not model.training
    assert model.last.bias.data_ptr() == memory and torch.get_rng_state().equal(draws)
