"""What the exporter establishes about a loss. These tests export nothing, so they are quick."""

import pytest

torch = pytest.importorskip("torch", reason="PyTorch is not installed")

from torch import nn  # noqa: E402
from torch.nn import functional as F  # noqa: E402

from parley._exporter._loss_facts import establish  # noqa: E402

ROWS = 5
WEIGHTS = torch.tensor([1.0, 2.0, 0.5, 8.0])


def facts_of(loss, output, targets):
    output = output.clone()
    return establish(lambda y: loss(output, y), output, targets)


def tokens(z, y, **options):
    return F.cross_entropy(z.flatten(0, 1), y.flatten(), **options)


def masked(z, y):
    counts = y != 9
    picked = z.log_softmax(-1).gather(-1, (y * counts).unsqueeze(-1)).squeeze(-1)
    return -(picked * counts).sum() / counts.sum()


def focal(z, y):
    entropy = F.cross_entropy(z, y, reduction="none")
    return ((1 - torch.exp(-entropy)) ** 2 * entropy).mean()


def per_row(z, y):
    each = F.cross_entropy(z.transpose(1, 2), y, reduction="none")
    return (each.sum(1) / (y != -100).sum(1).clamp(min=1)).mean()


# The loss, the shapes of a row's output and targets, and the facts. All sizes are equal, so that
# no shape tells the class axis.
CLASSES = {
    "plain": (nn.CrossEntropyLoss(), [4], [], dict(
        measures="all", ignored=[-100], mean_over_targets=True, class_weights=[])),
    "classes second": (nn.CrossEntropyLoss(), [4, 4], [4], dict(axis=1, measures="accuracy")),
    "classes last": (tokens, [4, 4], [4], dict(axis=2, skipped=0, measures="accuracy")),
    "time first": (lambda z, y: tokens(z.transpose(0, 1), y.t()), [4, 4], [4], dict(axis=2)),
    "pixels": (nn.CrossEntropyLoss(ignore_index=255), [4, 4, 4], [4, 4], dict(
        axis=1, ignored=[255], mean_over_targets=True)),
    "next token": (lambda z, y: tokens(z[:, :-1], y[:, 1:]), [4, 4], [4], dict(
        axis=2, skipped=1, ignored=[-100], mean_over_targets=True, measures="accuracy")),
    "next token, padded": (lambda z, y: tokens(z, F.pad(y, (0, 1), value=-100)[:, 1:]), [4, 4], [4],
                           dict(axis=2, skipped=1, ignored=[-100], mean_over_targets=True)),
    "padding is a class": (lambda z, y: tokens(z, y, ignore_index=0), [4, 4], [4], dict(
        ignored=[0], mean_over_targets=True, measures="accuracy")),
    "own mask": (masked, [4, 4], [4], dict(ignored=[9], mean_over_targets=True)),
    "weights": (nn.CrossEntropyLoss(WEIGHTS, label_smoothing=0.1), [4], [], dict(
        measures="all", mean_over_targets=True, class_weights=WEIGHTS.tolist())),
    "focal": (focal, [4], [], dict(measures="all", ignored=[-100], mean_over_targets=False)),
    "mean of rows' means": (per_row, [4, 4], [4], dict(ignored=[-100], mean_over_targets=False)),
    "column of targets": (lambda z, y: F.cross_entropy(z, y[:, 0]), [4], [1], dict(measures="all")),
    "margin": (nn.MultiMarginLoss(), [4], [], dict(measures="accuracy", ignored=[])),
    "temperature": (lambda z, y: F.cross_entropy(z / 0.1, y), [4], [], dict(measures="accuracy")),
    "distances": (lambda z, y: F.cross_entropy(-z, y), [4], [], dict(measures="none")),
    "two ahead": (lambda z, y: tokens(z[:, :-2], y[:, 2:]), [4, 4], [4], dict(
        measures="none", other_targets=[-100])),
    "last position": (lambda z, y: F.cross_entropy(z[:, -1], y[:, -1]), [4, 4], [4], dict(
        measures="none")),
    "transposed pixels": (lambda z, y: F.cross_entropy(z, y.transpose(1, 2)), [4, 4, 4], [4, 4],
                          dict(measures="none")),
    "from one": (lambda z, y: F.cross_entropy(z, y - 1), [4], [], dict(
        measures="none", first_class=1)),
    "counts": (lambda z, y: F.gaussian_nll_loss(z[:, 0], y.float(), z[:, 1].exp()), [2], [], dict(
        kind="reals", measures="none")),
}


@pytest.mark.parametrize("name", CLASSES)
def test_integer_targets(name):
    loss, output, targets, expected = CLASSES[name]
    facts = facts_of(loss, torch.randn(ROWS, *output), torch.randint(1, 4, (ROWS, *targets)))
    assert {key: getattr(facts, key) for key in expected} == expected


@pytest.mark.parametrize("loss, kind, measures", [
    (nn.MSELoss(), "reals", "all"),
    (nn.HuberLoss(), "reals", "all"),
    (lambda z, y: (z - y).abs().mean(), "reals", "all"),
    (nn.PoissonNLLLoss(), "reals", "none"),  # The output is a logarithm.
    (lambda z, y: F.mse_loss(z, y / 100), "reals", "none"),
    (lambda z, y: ((z - y) ** 2 * (y != -999)).mean(), "reals", "none"),
    (nn.SoftMarginLoss(), "reals", "none"),
    (nn.BCEWithLogitsLoss(pos_weight=torch.tensor([3.0])), "logit", "all"),
    (lambda z, y: F.binary_cross_entropy_with_logits(z[:, 0], y[:, 0]), "logit", "all"),
    (lambda z, y: F.binary_cross_entropy(z.sigmoid(), y), "logit", "all"),
    (lambda z, y: F.binary_cross_entropy(z, y), "probability", "all"),
    (lambda z, y: F.binary_cross_entropy_with_logits(z, 1 - y), "reals", "none"),
])
def test_one_output_for_each_target(loss, kind, measures):
    facts = facts_of(loss, torch.rand(ROWS, 1), torch.randint(0, 2, (ROWS, 1)).float())
    assert (facts.kind, facts.measures) == (kind, measures)


def test_soft_labels_have_no_measure():
    facts = facts_of(nn.CrossEntropyLoss(), torch.randn(ROWS, 4), torch.randn(ROWS, 4).softmax(1))
    assert (facts.kind, facts.measures) == ("reals", "none")


@pytest.mark.parametrize("normalize, loss", [
    (torch.softmax, lambda p, y: F.nll_loss(p.log(), y)), (torch.log_softmax, nn.NLLLoss())])
def test_a_normalized_output_keeps_its_probabilities(normalize, loss):
    z = torch.randn(ROWS, 4)
    facts = facts_of(loss, normalize(z, 1), torch.randint(0, 4, (ROWS,)))
    assert facts.measures == "all"
    torch.testing.assert_close(facts.predictions(normalize(z, 1))[:, 0], z.softmax(1))
