"""What a PyTorch client computes for privacy.dp, without the programs."""

import contextlib
import copy
import dataclasses
import logging
import math
import random

import numpy as np
import pytest

import parley
from parley._private import UnitTask
from tasks import task_of

torch = pytest.importorskip("torch", reason="PyTorch is not installed")
nn, data, optim = torch.nn, torch.utils.data, torch.optim
checkpoint = pytest.importorskip("torch.utils.checkpoint").checkpoint

torch.manual_seed(0)
X, Y = torch.randn(12, 6), torch.randint(3, (12,))
ROWS = data.TensorDataset(X, Y)
TOKENS = [torch.randint(1, 9, (3 + i % 3,)) for i in range(12)]
RUN = ("local { sgd { batch_size: 4 } step_size { initial: 0.1 } %s } "
       "privacy { dp { epsilon: 3 %s } } evaluation { held_out: true }")
PERSONS = RUN % ("", 'unit_column: "id"')
BATCH = [7, 0, 3, 11, 4, 5, 9]


def mlp(*middle):
    torch.manual_seed(0)
    return nn.Sequential(nn.Linear(6, 4), *middle, nn.Tanh(), nn.Linear(4, 3))


def client(model, rows=ROWS, loss=nn.CrossEntropyLoss(), collate=None, **options):
    if not isinstance(rows, data.DataLoader):
        rows = data.DataLoader(rows, 4, collate_fn=collate)
    return parley.torch.client(model, loss, rows, **options)


def ask(client, kind, run=RUN % ("", ""), part=0, parts=1, **fields):
    task = task_of(run, part=part, parts=parts)
    task = UnitTask(**vars(task), **fields)
    counts = client.private({}, task)
    if kind == "count_units":
        return counts
    trainable = client.private._trainable()
    given = {name: client.parameters[name] for name in trainable}
    return client.private(given, dataclasses.replace(task, kind=kind))


def clipped_sum(client, units=BATCH, clip_norm=0.9, **options):
    return ask(client, "sum_gradients", units=units, clip_norm=clip_norm, **options)


def by_backward(model, losses, clip_norm=0.9):
    """The reference: one backward pass for each unit, and PyTorch's own clipping."""
    trainable = {name: p for name, p in model.named_parameters() if p.requires_grad}
    sums = {name: torch.zeros_like(p) for name, p in trainable.items()}
    for loss in losses:
        model.zero_grad()
        loss.backward()
        nn.utils.clip_grad_norm_(trainable.values(), clip_norm)
        for name, p in trainable.items():
            sums[name] += 0 if p.grad is None else p.grad
    return sums


def of_rows(model, units, x=X):
    return by_backward(model, (nn.functional.cross_entropy(model(x[rows].view(-1, 6)),
                                                           Y[rows].view(-1)) for rows in units))


def assert_close(found, expected):
    assert sorted(found) == sorted(expected)
    for name, values in expected.items():
        np.testing.assert_allclose(found[name], values, rtol=2e-4, atol=2e-6, err_msg=name)


class Lambda(nn.Module):
    def __init__(self, function):
        super().__init__()
        self.function = function

    def forward(self, x):
        return self.function(x)


def test_the_sum_equals_that_of_opacus():
    opacus = pytest.importorskip("opacus", reason="PyTorch is not installed")
    torch.manual_seed(0)
    model = nn.Sequential(nn.Unflatten(1, (1, 2, 3)), nn.Conv2d(1, 4, 2), nn.GroupNorm(2, 4),
                          nn.Flatten(), nn.Linear(8, 3))
    theirs = opacus.GradSampleModule(copy.deepcopy(model))
    optimizer = opacus.optimizers.DPOptimizer(optim.SGD(theirs.parameters(), 0), noise_multiplier=0,
                                              max_grad_norm=3, expected_batch_size=1)
    nn.functional.cross_entropy(theirs(X[BATCH]), Y[BATCH]).backward()
    norms = torch.cat([g.flatten(1) for g in optimizer.grad_samples], 1).norm(dim=1)
    assert norms.min() < 3 < norms.max()
    optimizer.step()
    ours = client(model)
    assert_close(clipped_sum(ours, clip_norm=3),
                 {name: p.grad for name, p in theirs._module.named_parameters()})
    assert ours.private._vectorized


def test_a_model_that_vmap_cannot_run_gives_the_same_sum():
    model = mlp(Lambda(lambda x: x if x.sum() > 0 else -2 * x))
    ours = client(model)
    assert_close(clipped_sum(ours), of_rows(model, BATCH))
    assert not ours.private._vectorized


def test_an_empty_batch_gives_zeros():
    assert all(not values.any() for values in clipped_sum(client(mlp()), []).values())


def test_frozen_and_tied_parameters():
    model = mlp(nn.Linear(4, 4), nn.Tanh(), nn.Linear(4, 4))
    model[3].weight = model[1].weight
    model[0].requires_grad_(False)
    found = clipped_sum(client(model))
    assert sorted(found) == ["1.bias", "1.weight", "3.bias", "5.bias", "5.weight"]
    assert_close(found, of_rows(model, BATCH))


class Around(nn.Module):
    """A layer that `call` applies to the input."""

    def __init__(self, call):
        super().__init__()
        self.inner, self.call = nn.Linear(4, 4), call
        self.held = [self.inner.weight]

    def forward(self, x):
        return self.call(self, x)


def hooked(register):
    model = mlp(nn.Linear(4, 4))
    register(model[1])
    return model


def with_step_hook(parameters):
    optimizer = optim.SGD(parameters, 0.1)
    optimizer.register_step_pre_hook(lambda *_: None)
    return optimizer


def clamping(x):
    if x.requires_grad:
        x.register_hook(lambda gradient: gradient.clamp(-0.1, 0.1))
    return x


@pytest.mark.parametrize("model", [
    mlp(Around(lambda self, x: checkpoint(self.inner, x, use_reentrant=True))),
    mlp(Around(lambda self, x: checkpoint(self.inner, x, use_reentrant=False))),
    mlp(Around(lambda self, x: x @ self.held[0] + self.inner.bias)),
    mlp(Around(lambda self, x: self.inner(x) @ self.held[0])),
    mlp(Lambda(clamping)),
    hooked(lambda layer: layer.register_full_backward_hook(lambda _, given, __: (-given[0],))),
    hooked(lambda layer: layer.register_full_backward_pre_hook(lambda _, given: (3 * given[0],))),
], ids=["re-entrant", "checkpoint", "list", "list too", "activation hook", "hook", "pre-hook"])
def test_the_gradients_are_those_of_plain_training(model):
    expected = of_rows(model, BATCH)  # This leaves gradients in the model.
    assert_close(clipped_sum(client(model)), expected)


def test_a_checkpoint_right_before_the_last_layer():
    model = nn.Sequential(Lambda(lambda x: x[:, :4].clone().requires_grad_()),
                          Around(lambda self, x: checkpoint(self.inner, x, use_reentrant=True)),
                          nn.Linear(4, 3))
    assert_close(clipped_sum(client(model)), of_rows(model, BATCH))


def test_dropout_does_not_prevent_vectorizing():
    ours = client(mlp(nn.Dropout(0.5)))
    ask(ours, "count_units")
    assert ours.private._vectorized


def test_a_layer_that_only_the_last_rows_use_is_accepted():
    model = nn.Sequential(Around(lambda self, x: self.inner(x) if x[0, 0] else x), nn.Linear(4, 3))
    rows = data.TensorDataset((torch.arange(300) > 290)[:, None] * torch.ones(4), Y.repeat(25))
    assert clipped_sum(client(model, rows), [299])["0.inner.bias"].any()


@pytest.mark.parametrize("middle, warned", [(torch.round, True), (torch.tanh, False)])
def test_a_gradient_that_is_always_zero_is_named(middle, warned, caplog):
    model = mlp(Lambda(middle))
    nn.init.zeros_(model[-1].weight)  # This hides the other gradients only at first.
    ask(client(model), "count_units")
    assert ("0.bias, 0.weight" in caplog.text) == warned and not model[-1].weight.any()


def test_scalar_complex_and_sparse_gradients():
    class Odd(nn.Module):
        def __init__(self):
            super().__init__()
            self.table, self.scale = nn.Embedding(2, 3, sparse=True), nn.Parameter(torch.tensor(2.))
            self.turn = nn.Parameter(torch.randn(6, 3, dtype=torch.cfloat))

        def forward(self, x):
            return self.scale * (x.cfloat() @ self.turn).abs() + self.table((x[:, 0] > 0).long())

    model = Odd()
    found = clipped_sum(client(model))
    model.table.sparse = False
    expected = of_rows(model, BATCH)
    assert_close(found, {**expected, "turn": torch.view_as_real(expected["turn"])})


def test_units_that_disagree_on_a_branch_each_take_their_own():
    class Branches(nn.Embedding):
        def forward(self, ids):
            return super().forward(ids).mean(1) * (3 if ids[:, 0].eq(1).all() else -1)

    ids, model = torch.randint(1, 3, (12, 2), generator=torch.manual_seed(0)), Branches(3, 3)
    ours = client(model, data.TensorDataset(ids, Y))
    assert_close(clipped_sum(ours, range(12)), by_backward(
        model, (nn.functional.cross_entropy(model(ids[[i]]), Y[[i]]) for i in range(12))))
    assert ours.private._vectorized


def test_the_run_file_comes_before_the_clients_settings():
    ours = client(mlp(), epochs=2, optimizer=lambda p: optim.AdamW(p, 0.5, weight_decay=0))
    adam = {"local.adam_w.beta1": 0.9, "local.adam_w.beta2": 0.999, "local.adam_w.epsilon": 1e-8}
    assert ours.private.complete_run(task_of("").config, None)[0] == {
        **adam, "local.step_size.initial": 0.5, "local.sgd.batch_size": 4, "local.sgd.epochs": 2}
    run = task_of("local { gd {} adam_w {} step_size { initial: 1 } }").config
    assert ours.private.complete_run(run, None)[0] == adam


def share_of(units):
    """Returns the units that the second of two clients has, also without privacy.dp."""
    loader = data.DataLoader(range(len(units)), None)
    return [units[i] for i in parley.torch.part_of(loader, task_of(part=1, parts=2))]


def test_a_person_has_one_clipped_gradient_and_stays_at_one_client():
    model, ids = mlp(), list("abacbadeefgg")
    persons = [[0, 2, 5], [1, 4], [3], [6], [7, 8], [9], [10, 11]]
    ours = client(model, persons=ids)
    assert ask(ours, "count_units", PERSONS)["training_units"] == 7
    assert_close(clipped_sum(ours, [0, 1, 2, 4, 6], run=PERSONS),
                 of_rows(model, [[0, 2, 5], [1, 4], [3], [7, 8], [10, 11]]))
    assert ask(ours, "count_units", PERSONS, 1, 2)["training_units"] == 3
    assert_close(clipped_sum(ours, [0, 2], run=PERSONS, part=1, parts=2),
                 of_rows(model, share_of(persons)[::2]))


@pytest.mark.parametrize("peft", [False, True], ids=["whole", "lora"])
def test_a_language_model_with_a_padding_collator(peft):
    transformers = pytest.importorskip("transformers", reason="PyTorch is not installed")
    model = transformers.GPT2LMHeadModel(transformers.GPT2Config(
        vocab_size=9, n_layer=1, n_head=2, n_embd=8, n_positions=8, bos_token_id=0, eos_token_id=0,
        attn_pdrop=0, embd_pdrop=0, resid_pdrop=0))
    if peft:
        import peft
        model = peft.get_peft_model(model, peft.LoraConfig(
            task_type="CAUSAL_LM", fan_in_fan_out=True, init_lora_weights=False))

    def collate(rows):
        ids = nn.utils.rnn.pad_sequence(rows, batch_first=True)
        return transformers.BatchEncoding({"input_ids": ids, "attention_mask": (ids > 0).long(),
                                           "labels": ids.masked_fill(ids == 0, -100)})

    ours = client(model, TOKENS, None, collate)
    assert_close(clipped_sum(ours, clip_norm=0.01), by_backward(
        model, (model(TOKENS[i][None], labels=TOKENS[i][None]).loss for i in BATCH), 0.01))
    assert ours.private._vectorized


def test_a_row_that_fails_or_is_not_finite_adds_nothing(caplog):
    x = X.clone()
    x[3, 0], x[4, 1] = math.nan, math.inf

    class Rows(data.Dataset):
        def __len__(self):
            return 12

        def __getitem__(self, i):
            if i == 0:
                raise OSError("unreadable")
            return (x[i, :5] if i == 9 else x[i]), (torch.tensor(77) if i == 5 else Y[i])

    model = mlp()
    with caplog.at_level(logging.WARNING, "parley"):
        assert_close(clipped_sum(client(model, Rows())), of_rows(model, [7, 11]))
    assert len(caplog.records) == 1 and "unreadable" in caplog.text
    found = ask(client(model, test=data.DataLoader(Rows(), 4)), "evaluate_units", units=[0, 1, 5])
    loss = nn.functional.cross_entropy(model(X[1]), Y[1]).item()
    assert found == {"unit_losses": [math.inf, pytest.approx(loss), math.inf],
                     "unit_accuracies": [0, model(X[1]).argmax() == Y[1], 0]}


class Remembers(nn.Module):
    """Passes each row on to the next through a buffer that no check looks at."""

    def __init__(self):
        super().__init__()
        self.register_buffer("last", torch.zeros(4), persistent=False)

    def forward(self, x):
        out = x + self.last
        self.last.data.copy_(x.detach()[0])
        return out


def mixup(rows):
    x, y = data.default_collate(rows)
    return (x + x.flip(0)) / 2, y


@pytest.mark.parametrize("options", [
    {"model": mlp(Remembers())},
    {"model": mlp(), "collate": mixup},
    {"model": mlp(), "loss": lambda out, y: nn.functional.cross_entropy(out + out.mean(0), y)},
    {"model": mlp().bfloat16(), "rows": data.TensorDataset(X.bfloat16(), Y)},
], ids=["buffer", "collate", "loss", "bfloat16"])
def test_one_more_row_changes_the_sum_by_the_clipping_norm(options):
    ours = client(**options)
    without, more = (clipped_sum(ours, units, 0.01) for units in (BATCH, [2, *BATCH]))
    change = math.hypot(*(np.linalg.norm(more[name] - without[name]) for name in more))
    assert change == pytest.approx(0.01, rel=1e-2 if "rows" in options else 1e-5)


def test_a_long_gradient_is_not_measured_too_short():
    model = nn.Linear(3_000_000, 1, bias=False)
    ours = client(model, [(torch.full((3_000_000,), 0.1), 0)], lambda out, _: out.sum())
    assert np.linalg.norm(clipped_sum(ours, [0], 1)["weight"]) == pytest.approx(1, rel=1e-4)


@pytest.mark.parametrize("layer", [
    nn.Dropout(0.5), Lambda(lambda x: x * (random.random() < 0.5)),
    Lambda(lambda x: x if torch.rand(()) < 0.5 else 0 * x)], ids=["dropout", "python", "branch"])
def test_each_row_has_secret_random_numbers_of_its_own(layer):
    model = nn.Sequential(nn.Linear(1, 1, bias=False), layer)
    loader = data.DataLoader([(torch.ones(1), 0)] * 200, 200)
    ours = client(model, loader, lambda out, _: out.sum(), reproducible=True)
    kept = [clipped_sum(ours, range(200), 1)["0.weight"].item() for _ in range(6)]
    assert all(55 < one < 145 for one in kept) and len(set(kept)) > 1


@pytest.mark.parametrize("rows", [ROWS, list(ROWS)], ids=["table", "list"])
@pytest.mark.parametrize("model, sizes", [
    (mlp(Lambda(torch.sin)), [4, 4, 4]),
    (mlp(nn.Linear(4, 40_000), nn.Linear(40_000, 4)), [4, 4, 4]),
    (mlp(), [12])], ids=["unknown", "wide", "narrow"])
def test_only_a_narrow_perceptron_gets_more_rows_than_a_batch_of_the_loader(
        model, sizes, rows, monkeypatch):
    assert sum_and_groups(client(model, rows), monkeypatch, range(12))[1] == sizes


def sum_and_groups(ours, monkeypatch, units=BATCH, **options):
    """Also returns the sizes of the groups, which would reveal a fallback to single units."""
    from parley._torch_gradients import ClippedSum
    ask(ours, "count_units")
    add, sizes = ClippedSum.add, []
    monkeypatch.setattr(ClippedSum, "add", lambda self, gradients: sizes.append(len(gradients[0]))
                        or add(self, gradients))
    return clipped_sum(ours, units, **options), sizes


def of_each(model, loss, rows, units=BATCH, clip_norm=0.9):
    batches = (data.default_collate([rows[unit]]) for unit in units)
    return by_backward(model, (loss(model(x), y) for x, y in batches), clip_norm)


SOFT = X[:, :3].softmax(1)
cross_entropy = nn.functional.cross_entropy


@pytest.mark.parametrize("clip_norm", [0.05, 100])
@pytest.mark.parametrize("loss, targets", [
    (nn.CrossEntropyLoss(), SOFT), (nn.CrossEntropyLoss(ignore_index=1), Y),
    (nn.CrossEntropyLoss(SOFT[0], reduction="sum"), Y),
    (lambda out, y: cross_entropy(out, y, label_smoothing=0.2), Y),
    (nn.MSELoss(), SOFT), (nn.L1Loss(reduction="sum"), SOFT), (nn.BCELoss(), SOFT),
    (nn.BCEWithLogitsLoss(pos_weight=SOFT[0]), SOFT)])
def test_a_perceptron_takes_one_backward_pass(loss, targets, clip_norm, monkeypatch):
    torch.manual_seed(0)
    model = nn.Sequential(nn.Flatten(), mlp(
        nn.GELU(), nn.Linear(4, 5, bias=False), nn.LeakyReLU(0.3, inplace=True), nn.Linear(5, 4),
        nn.ELU(), nn.SiLU()), nn.Sigmoid())
    model[1][0].requires_grad_(False)
    model[1][4].weight.requires_grad_(False)
    rows = data.TensorDataset(X.view(12, 2, 3), targets)
    found, sizes = sum_and_groups(client(model, rows, loss), monkeypatch, clip_norm=clip_norm)
    assert_close(found, of_each(model, loss, rows, clip_norm=clip_norm))
    assert sizes == [len(BATCH)]


def mix(x):
    """Changes nothing for a single row, so no trial on one can notice it."""
    return (x + x.mean(0)) / 2


class MixingTanh(nn.Tanh):
    def forward(self, x):
        return mix(x).tanh()


@pytest.mark.parametrize("change", [
    lambda model: model.register_forward_pre_hook(lambda _, given: mix(given[0])),
    lambda model: model[0].register_forward_hook(lambda _, __, out: mix(out)),
    lambda model: nn.modules.module.register_module_forward_hook(lambda _, __, out: mix(out)),
    lambda model: setattr(model[1], "forward", mix),
    lambda model: setattr(model, "1", MixingTanh()),
], ids=["pre-hook", "hook", "global hook", "method", "subclass"])
def test_code_that_is_added_to_a_perceptron_sees_single_rows(change):
    model = mlp()
    ours = client(model)
    ask(ours, "count_units")
    with change(model) or contextlib.nullcontext():
        assert_close(clipped_sum(ours), of_rows(model, BATCH))


class ClampsGradient(torch.autograd.Function):
    generate_vmap_rule = True
    forward = staticmethod(lambda x: x)
    setup_context = staticmethod(lambda *_: None)
    backward = staticmethod(lambda _, gradient: gradient.clamp(-10, 10))


@pytest.mark.filterwarnings("ignore:Using a target size")
@pytest.mark.parametrize("loss, targets", [
    (lambda out, y: cross_entropy(mix(out), y), Y),
    (lambda out, y: cross_entropy(out, y.flip(0)), Y),
    (lambda out, y: cross_entropy(out, y).mul_(1.01), Y),
    (lambda out, y: cross_entropy(ClampsGradient.apply(out), y), Y),
    (lambda out, y: ClampsGradient.apply(cross_entropy(out, y)), Y),
    (nn.MSELoss(), X[:, 0])])  # Three such targets would broadcast over three rows of outputs.
def test_any_other_loss_sees_single_rows(loss, targets):
    model, rows = mlp(), data.TensorDataset(X, targets)
    ours = client(model, rows, loss)
    assert_close(clipped_sum(ours, [1, 2, 3]), of_each(model, loss, rows, [1, 2, 3]))
    assert not ours.private._by_layers


class Own(nn.Module):
    def __init__(self, between):
        super().__init__()
        self.first, self.last, self.between = nn.Linear(6, 4), nn.Linear(4, 3), between

    def forward(self, x):
        return self.last(self.between(self.first(x)))


@pytest.mark.parametrize("between", [
    torch.relu, nn.functional.tanh, lambda x: torch.flatten(x, start_dim=1),
    lambda x: nn.functional.leaky_relu(x.flatten(1), 0.3, True)])
def test_a_perceptron_may_be_a_class_of_its_own(between, monkeypatch):
    model = Own(between)
    found, sizes = sum_and_groups(client(model), monkeypatch, range(12))
    assert_close(found, of_each(model, cross_entropy, ROWS, range(12)))
    assert sizes == [12]


class PassesGradient(ClampsGradient):
    forward = staticmethod(lambda x: x.tanh())


def hides_its_error(x):
    try:
        return 2 * x
    except ValueError:
        return x


def in_half_precision(x):
    with torch.autocast("cpu"):
        return x.relu()


@pytest.mark.parametrize("between", [
    mix, ClampsGradient.apply, PassesGradient.apply, hides_its_error, in_half_precision,
    torch.flatten, lambda x: x + x.relu(), lambda x: (x.tanh(), x)[1],
    lambda x: x.relu() if len(x) else x])
def test_no_other_class_counts_as_a_perceptron(between):
    from parley._torch_layers import LayerGradients
    model = Own(between)
    with pytest.raises((ValueError, TypeError)):
        LayerGradients(model, cross_entropy, list(model.parameters()))


class Doubled(data.TensorDataset):
    def __getitem__(self, i):
        return 2 * X[i], Y[i]


@pytest.mark.parametrize("rows", [
    data.Subset(data.Subset(ROWS, torch.arange(12).flip(0)), [4, -1, 2, 7, 8, 5]), Doubled(X, Y)])
def test_the_rows_are_those_of_the_data_set(rows):
    model = mlp()
    assert_close(clipped_sum(client(model, rows), [2, 0], part=1, parts=2),
                 of_each(model, cross_entropy, rows, share_of(range(len(rows)))[2::-2]))


@pytest.mark.parametrize("bad", [3, 4, 12], ids=["not finite", "label", "index"])
@pytest.mark.parametrize("first", [nn.Identity(), Lambda(lambda x: x.mul_(2))])
def test_a_bad_row_of_a_table_does_not_affect_the_others(first, bad, caplog):
    x, y = X.clone(), Y.clone()
    x[3, 0], y[4] = math.nan, 77
    model = nn.Sequential(first, mlp())
    ours = client(model, data.Subset(data.TensorDataset(x, y), range(13)))
    assert_close(clipped_sum(ours, [bad, 1, 2]), of_each(model, cross_entropy, ROWS, [1, 2]))
    assert "skipping" in caplog.text


def test_a_perceptron_has_secret_dropout_for_each_row():
    model = nn.Sequential(nn.Dropout(0.5), nn.Linear(1, 1))
    rows = data.TensorDataset(torch.ones(200, 1), torch.full((200, 1), -9.))
    ours = client(model, rows, nn.L1Loss(), reproducible=True)
    kept = [clipped_sum(ours, range(200), 9)["1.weight"].item() / 2 for _ in range(6)]
    assert all(55 < one < 145 for one in kept) and len(set(kept)) > 1 and ours.private._by_layers


def test_an_accelerator_is_seeded_in_every_step(monkeypatch):
    ours, seeds = client(mlp()), []
    monkeypatch.setattr(torch.accelerator, "is_available", lambda: True)
    ask(ours, "count_units")
    monkeypatch.setattr(torch.cuda, "manual_seed_all", seeds.append)
    clipped_sum(ours)  # counts, and then takes a step
    assert len(set(seeds)) == 2


def test_a_sampler_selects_each_row_at_most_once():
    model = mlp()
    ours = client(model, data.DataLoader(ROWS, 8, sampler=[9, 2, 2, -3, 5], drop_last=True))
    assert ask(ours, "count_units") == {"training_units": 3, "held_out_units": 0}
    assert_close(clipped_sum(ours, [0, 1, 2]), of_rows(model, [2, 5, 9]))


def test_batch_norm_may_keep_its_statistics():
    class Frozen(nn.BatchNorm1d):
        def train(self, mode=True):
            return super().train(False)

    for model in (mlp(Frozen(4)), mlp(nn.BatchNorm1d(4).eval())):
        assert_close(clipped_sum(client(model)), of_rows(model.eval(), BATCH))


class Stream(data.IterableDataset):
    def __iter__(self):
        return iter(ROWS)


def contrastive(out, _):
    return nn.functional.cross_entropy(out @ out.T, torch.arange(len(out)))


def groups(parameters):
    first, *rest = parameters
    return optim.SGD([{"params": [first], "lr": 0.5}, {"params": rest}], lr=0.1)


@pytest.mark.parametrize("options, text", [
    ({"model": mlp(nn.BatchNorm1d(4))}, r"layer 1 \(BatchNorm1d\) mixes.*GroupNorm"),
    ({"model": mlp(nn.Sequential(Lambda(lambda x: x - x.mean(0) / 2)))}, r"1\.0 \(Lambda\) mixes"),
    ({"model": mlp(nn.Unflatten(1, (2, 2)), nn.InstanceNorm1d(2, track_running_stats=True),
                   nn.Flatten())}, r"layer 2 \(InstanceNorm1d\) updates its buffer"),
    ({"model": nn.Embedding(3, 2, max_norm=1)}, "remove max_norm"),
    ({"model": mlp(Lambda(torch.detach))}, "noise alone.*: 0.bias, 0.weight. Freeze"),
    ({"model": mlp(Around(lambda self, x: x))}, "noise alone.*: 1.inner.bias, 1.inner.weight"),
    ({"model": mlp(Around(lambda self, x: x + torch.no_grad()(self.inner)(x)))}, "noise alone"),
    ({"model": mlp(Around(lambda self, x: x + checkpoint(self.inner, x.detach(),
                                                         use_reentrant=True)))}, "noise alone"),
    ({"model": hooked(lambda layer: layer.bias.register_hook(torch.zeros_like))}, "hooks.*1.bias"),
    ({"model": hooked(lambda layer: layer.bias.register_post_accumulate_grad_hook(print))},
     "hooks.*1.bias"),
    ({"loss": contrastive}, "compares the rows"),
    ({"loss": nn.CrossEntropyLoss(torch.tensor([1., 2, 3]))}, 'reduction="sum"'),
    ({"rows": data.TensorDataset(X[:, :5], Y)}, "train on any of its first 12: RuntimeError"),
    ({"test": data.DataLoader(data.TensorDataset(X[:, :5], Y))}, "cannot evaluate any"),
    ({"rows": Stream()}, "IterableDataset"),
    ({"rows": data.DataLoader(ROWS, batch_sampler=[[0, 1]])}, "batch_sampler"),
    ({"rows": data.DataLoader(ROWS, sampler=data.WeightedRandomSampler([1] * 12, 12))},
     "WeightedRandomSampler"),
    ({"test": [(X, Y)]}, "test must be a plain DataLoader"),
    ({"persons": range(12)}, "set privacy.dp.unit_column"),
    ({"persons": range(11)}, "each of the 12 rows"),
    ({"persons": [1] * 11 + [math.nan]}, "missing"),
    ({"run": PERSONS}, "the argument persons"),
    ({"run": PERSONS, "persons": Y, "test": data.DataLoader(ROWS)}, "the argument test_persons"),
    ({"optimizer": optim.RMSprop}, "is RMSprop"),
    ({"optimizer": optim.AdamW}, "needs local.adam_w.beta1: 0.9"),
    ({"optimizer": lambda p: optim.Adam(p, 0.1, weight_decay=1)}, "or use AdamW"),
    ({"optimizer": lambda p: optim.SGD(p, 0.1, 0.9)}, "needs local.momentum: 0.9"),
    ({"optimizer": lambda p: optim.SGD(list(p)[1:], 0.1)}, "freeze"),
    ({"optimizer": groups}, "groups"),
    ({"optimizer": with_step_hook}, "step hooks"),
])
def test_refusals(options, text):
    options = {"model": mlp(), **options}
    run = options.pop("run", RUN % ("", ""))
    with pytest.raises(ValueError, match=text):
        ask(client(**options), "count_units", run)


def test_a_model_that_opacus_has_prepared_is_refused():
    opacus = pytest.importorskip("opacus", reason="PyTorch is not installed")
    with pytest.raises(ValueError, match="before Opacus"):
        ask(client(opacus.GradSampleModule(mlp())), "count_units")
