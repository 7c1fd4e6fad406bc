"""parley.torch.client reports what its loss gives on all rows at once."""

import dataclasses

import pytest

import parley
from tasks import call, task_of

torch = pytest.importorskip("torch", reason="PyTorch is not installed")
nn, functional, data = torch.nn, torch.nn.functional, torch.utils.data

torch.manual_seed(0)
SCORES = torch.randn(10, 4, 4)  # either of the last two axes could be that of the classes
LABELS = torch.randint(4, (10, 4))
PADDED = LABELS.masked_fill(torch.arange(40).reshape(10, 4) % 7 > 3, -100)
PADDED[3:6] = -100  # a whole batch


class Unchanged(nn.Linear):
    def forward(self, x):
        return x + 0 * self.bias


def client_of(loss, x, y):
    loader = data.DataLoader(data.TensorDataset(x, y), 3)
    return parley.torch.client(Unchanged(1, 1), loss, loader, test=loader)


def share_right(guesses, labels, ignored=-100):
    pairs = [(a, b) for a, b in zip(guesses.flatten(), labels.flatten()) if b != ignored]
    return sum(bool(a == b) for a, b in pairs) / len(pairs)


def next_token(scores, tokens):
    return functional.cross_entropy(scores[:, :-1].flatten(0, 1), tokens[:, 1:].flatten())


def masked(scores, labels):
    return (functional.cross_entropy(scores, labels, reduction="none") * (labels > 0)).mean()


def penalized(scores, labels):
    loss = functional.cross_entropy(scores, labels)
    loss += scores.square().mean()
    return loss


@pytest.mark.parametrize("loss, y, accuracy", [
    (nn.CrossEntropyLoss(), PADDED, share_right(SCORES.argmax(1), PADDED)),
    (nn.NLLLoss(ignore_index=0), LABELS, share_right(SCORES.argmax(1), LABELS, 0)),
    (nn.CrossEntropyLoss(torch.tensor([1., 9, 2, 5]), label_smoothing=0.1), PADDED,
     share_right(SCORES.argmax(1), PADDED)),
    (next_token, PADDED, share_right(SCORES[:, :-1].argmax(2), PADDED[:, 1:])),
    (nn.CrossEntropyLoss(), SCORES.flip(0).softmax(1), None),
    (lambda x, y: functional.mse_loss(x[:, 0], y.float()), LABELS, None),
    (lambda x, y: functional.l1_loss(x[:, 0][y >= 0], y[y >= 0].float()), PADDED, None),
    (masked, LABELS, None),
    (penalized, LABELS, None),
])
def test_loss_and_accuracy(loss, y, accuracy):
    client = client_of(loss, SCORES, y)
    expected = {"loss": pytest.approx(loss(SCORES, y).item(), rel=1e-5)}
    assert call(client, "train").metrics == expected
    if accuracy is not None:
        expected["accuracy"] = accuracy
    metrics = call(client, "evaluate").metrics
    assert {name: metrics[name] for name in metrics.keys() & {"loss", "accuracy"}} == expected


def test_a_sum_is_reported_as_the_mean_of_the_targets_that_count():
    evaluation = call(client_of(nn.CrossEntropyLoss(reduction="sum"), SCORES, PADDED), "evaluate")
    assert evaluation.examples == (PADDED >= 0).sum()
    assert evaluation.metrics["loss"] == pytest.approx(
        functional.cross_entropy(SCORES, PADDED).item(), rel=1e-5)


def test_a_goal_that_the_loss_has_no_measure_for_is_refused():
    with pytest.raises(ValueError, match="stop.accuracy needs accuracy"):
        call(client_of(masked, SCORES, LABELS), "evaluate",
             "evaluation { held_out: true } stop { accuracy: 0.9 }")


ROW_SCORES, ROW_LABELS = SCORES.reshape(40, 4), LABELS.flatten()


def measures_of(loss, columns=(ROW_SCORES, ROW_LABELS), model=None):
    """Returns the accuracy and the rows of predictions. Either may be None."""
    loader = data.DataLoader(data.TensorDataset(*columns), 8)
    client = parley.torch.client(model or Unchanged(1, 1), loss, loader, test=loader)
    rows = []
    task = dataclasses.replace(task_of(), _predict=rows.append)
    metrics = client._bench.evaluate(client.parameters, task).metrics
    assert "loss" in metrics
    return metrics.get("accuracy"), rows[0] if rows else None


def with_margin(scores, labels):
    return 30 * (scores - 0.5 * functional.one_hot(labels, 4))


def margin_in_place(scores, labels):
    scores[:].scatter_add_(1, labels[:, None], torch.full((len(labels), 1), -0.5))
    return functional.cross_entropy(scores, labels)


def focal(scores, labels):
    logs = scores.log_softmax(1)
    return functional.nll_loss((1 - logs.exp()) ** 2 * logs, labels)


def hardest(scores, labels):
    rows = functional.cross_entropy(scores, labels, reduction="none").topk(2).indices
    return functional.cross_entropy(scores[rows], labels[rows])


@pytest.mark.parametrize("loss", [
    lambda x, y: functional.cross_entropy(with_margin(x, y), y), margin_in_place, focal, hardest,
    lambda x, y: functional.cross_entropy(x.masked_fill(torch.arange(4) > 2, -1e9), y),
    lambda x, y: functional.cross_entropy(x, x.argmax(1)),
    lambda x, y: functional.mse_loss(x[:, 0] * (y > 0), y.float()),
    lambda x, y: functional.mse_loss(x[:, 0], torch.where(y > 0, y, x[:, 0])),
    lambda x, y: functional.mse_loss(x[:, 0].sigmoid().log(), (y + 1).log()),
    lambda x, y: functional.binary_cross_entropy_with_logits(x[:, 0], (y > 1).float(),
                                                             (y > 0).float())])
def test_a_loss_of_other_numbers_than_the_output_has_no_measures(loss):
    assert measures_of(loss) == (None, None)


@pytest.mark.parametrize("loss, first", [
    (lambda x, y: functional.nll_loss(functional.log_softmax(x, 1), y), 0),
    (lambda x, y: functional.nll_loss(x.softmax(1).log(), y.long()), 0),
    (lambda x, y: functional.cross_entropy(x.t().contiguous().t().double(), y + 0), 0),
    (lambda x, y: functional.cross_entropy(x[y > 0], y[y > 0]), 1)])
def test_the_output_may_be_rearranged_normalized_or_cut_to_some_rows(loss, first):
    accuracy, rows = measures_of(loss)
    scores, labels = ROW_SCORES[ROW_LABELS >= first], ROW_LABELS[ROW_LABELS >= first]
    assert accuracy == share_right(scores.argmax(1), labels)
    assert rows[:, :4] == pytest.approx(scores.softmax(1).numpy(), abs=1e-6)


class GivenLabels(nn.Linear):
    def __init__(self, uses_them, returns):
        super().__init__(4, 4)
        nn.init.eye_(self.weight)
        nn.init.zeros_(self.bias)
        self.uses_them, self.returns = uses_them, returns

    def forward(self, x, labels):
        scores = super().forward(x)
        if self.uses_them:
            scores = with_margin(scores, labels)
        loss = functional.cross_entropy(scores, labels)
        return {"loss": loss, "scores": scores, "both": (loss, scores)}[self.returns]


@pytest.mark.parametrize("returns", ["loss", "both"])
def test_a_model_with_its_own_loss_has_measures_unless_its_scores_use_the_labels(returns):
    assert measures_of(None, model=GivenLabels(True, returns)) == (None, None)
    accuracy, rows = measures_of(None, model=GivenLabels(False, returns))
    assert accuracy == share_right(ROW_SCORES.argmax(1), ROW_LABELS) and len(rows) == 40


def test_a_model_that_gets_the_labels_as_an_input_has_no_measures():
    model, loss = GivenLabels(True, "scores"), nn.CrossEntropyLoss()
    assert measures_of(loss, (ROW_SCORES, ROW_LABELS, ROW_LABELS), model) == (None, None)
    others = torch.cat([ROW_LABELS[:8], ROW_LABELS[8:].flip(0)])  # equal in one batch
    assert measures_of(loss, (ROW_SCORES, others, ROW_LABELS), model)[0] is not None


def test_a_compiled_model_is_measured_too():
    model = torch.compile(GivenLabels(False, "scores"), backend="eager")
    zeros = torch.zeros_like(ROW_LABELS)
    accuracy, _ = measures_of(nn.CrossEntropyLoss(), (ROW_SCORES, zeros, ROW_LABELS), model)
    assert accuracy == share_right(ROW_SCORES.argmax(1), ROW_LABELS)
    assert measures_of(None, model=torch.compile(GivenLabels(True, "both"), backend="eager")) == (
        None, None)
