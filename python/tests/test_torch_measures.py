"""parley.torch.client reports what its loss gives on all rows at once."""

import pytest

import parley
from tasks import call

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
    assert call(client, "evaluate").metrics == expected


def test_a_sum_is_reported_as_the_mean_of_the_targets_that_count():
    evaluation = call(client_of(nn.CrossEntropyLoss(reduction="sum"), SCORES, PADDED), "evaluate")
    assert evaluation.examples == (PADDED >= 0).sum()
    assert evaluation.metrics["loss"] == pytest.approx(
        functional.cross_entropy(SCORES, PADDED).item(), rel=1e-5)


def test_a_goal_that_the_loss_has_no_measure_for_is_refused():
    with pytest.raises(ValueError, match="stop.accuracy needs accuracy"):
        call(client_of(masked, SCORES, LABELS), "evaluate",
             "evaluation { held_out: true } stop { accuracy: 0.9 }")
