"""parley.torch.client takes batches and outputs in the forms that training code has."""

import collections
import logging
import types

import numpy as np
import pytest

import parley
from tasks import call

torch = pytest.importorskip("torch", reason="PyTorch is not installed")
nn, functional, data = torch.nn, torch.nn.functional, torch.utils.data

torch.manual_seed(0)
A, B, Y = torch.randn(10, 3), torch.randn(10, 3), torch.randint(2, (10,))
X, NOTES = A * B, [f"row {i}" for i in range(10)]
CE = nn.CrossEntropyLoss()
SGD = "local { sgd { batch_size: 4 epochs: 1 } step_size { initial: 0.5 } }"
GD = "local { gd { steps: 2 } step_size { initial: 0.5 } }"
Pair = collections.namedtuple("Pair", "inputs targets")


def net(forward):
    """Returns a linear model with this forward method, which gets the layer as `f`."""
    torch.manual_seed(1)
    model = nn.Sequential(nn.Linear(3, 2))
    model.forward = types.MethodType(forward, model[0])
    return model


def client_of(forward, loss, batch_of, stream=False):
    """`batch_of` makes a batch from a slice of the rows."""
    loader = data.DataLoader(range(10), 4,
                             collate_fn=lambda rows: batch_of(slice(rows[0], rows[-1] + 1)))
    loader = list(loader) if stream else loader
    return parley.torch.client(net(forward), loss, loader, test=loader)


def hugging(f, input_ids=None, attention_mask=None, labels=None, **others):
    logits = f(input_ids if attention_mask is None else input_ids * attention_mask)
    return types.SimpleNamespace(logits=logits, loss=None if labels is None else CE(logits, labels))


FORMS = {
    "dict inputs": (lambda f, a, b=None: f(a * b), CE, lambda r: ({"b": B[r], "a": A[r]}, Y[r])),
    "a dict as one input": (lambda f, inputs: f(inputs["a"] * inputs["b"]), CE,
                            lambda r: (collections.UserDict(a=A[r], b=B[r]), Y[r])),
    "nested inputs": (lambda f, a, more: f(a * more[0]["b"]), CE,
                      lambda r: Pair([A[r], [{"b": B[r]}]], Y[r])),
    "a list as one input": (lambda f, both: f(both[0] * both[1]), CE,
                            lambda r: ([A[r], B[r]], Y[r])),
    "two inputs": (lambda f, a, b=None: f(a * b), functional.cross_entropy,
                   lambda r: (A[r], B[r], Y[r])),
    "two targets": (lambda f, x, mask=None: f(x), lambda out, notes, y: CE(out, y),
                    lambda r: (X[r], NOTES[r], Y[r])),
    "further entries": (lambda f, x: f(x), lambda out, y, *_: CE(out, y),
                        lambda r: (X[r], Y[r], NOTES[r], None)),
    "dict targets": (lambda f, x: f(x), lambda out, y: CE(out, y["class"]),
                     lambda r: (X[r], {"kind": "test", "class": Y[r]})),
    "one dict": (lambda f, a, b: f(a * b), CE,
                 lambda r: {"note": NOTES[r], "a": A[r], "b": B[r], "label": Y[r]}),
    "image and label": (lambda f, x: {"out": f(x)}, CE,
                        lambda r: {"image": X[r], "label": Y[r], "path": NOTES[r]}),
    "the whole batch": (lambda f, batch: f(batch["x"]), lambda out, batch: CE(out, batch["z"]),
                        lambda r: {"x": X[r], "z": Y[r]}),
    "logits": (hugging, CE, lambda r: {"input_ids": A[r], "attention_mask": B[r], "labels": Y[r]}),
    "a function gets the output": (hugging, lambda out, y: CE(out.logits, y),
                                   lambda r: (X[r], Y[r])),
    "a function picks the loss": (hugging, lambda out, y: out.loss,
                                  lambda r: ({"input_ids": X[r], "labels": Y[r]}, Y[r])),
    "own loss": (hugging, None, lambda r: collections.UserDict(
        input_ids=A[r], attention_mask=B[r], labels=Y[r], text=NOTES[r])),
    "own loss of a pair": (hugging, None, lambda r: (X[r], Y[r])),
    "own loss of a triple": (hugging, None, lambda r: (A[r], B[r], Y[r])),
    "own loss of dict inputs": (hugging, None, lambda r: ({"input_ids": X[r]}, Y[r])),
    "own loss in a dict": (lambda f, x, t: {"loss": CE(f(x), t), "x": x}, None,
                           lambda r: (X[r], Y[r])),
    "own loss in a tuple": (lambda f, x, targets=None: (f(x), CE(f(x), targets)), None,
                            lambda r: (X[r], Y[r])),
    "own loss alone": (lambda f, batch: CE(f(batch["x"]), batch["y"]), None,
                       lambda r: [{"x": X[r], "y": Y[r]}]),
}


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("text, stream", [(SGD, False), (GD, False), ("", True)])
def test_every_form_trains_and_measures_as_a_pair_does(form, text, stream):
    plain = client_of(lambda f, x: f(x), CE, lambda r: (X[r], Y[r]))
    client = client_of(*FORMS[form], stream)
    update, expected = call(client, "train", text), call(plain, "train", text)
    assert (update.examples, update.metrics) == (10, pytest.approx(expected.metrics))
    np.testing.assert_allclose(update.parameters["0.weight"], expected.parameters["0.weight"])
    evaluation, expected = call(client, "evaluate"), call(plain, "evaluate")
    assert "accuracy" in expected.metrics
    assert (evaluation.examples, evaluation.metrics) == (10, pytest.approx(expected.metrics))


def test_a_detector_gets_lists_and_its_losses_are_added():
    def detector(f, images, targets=None):
        scores, labels = f(torch.stack(images)), torch.stack([one["class"] for one in targets])
        return {"loss_class": CE(scores, labels), "loss_box": 1 + 0 * scores.sum()}

    client = client_of(detector, None, lambda r: (list(X[r]), [{"class": y} for y in Y[r]]))
    evaluation = call(client, "evaluate")
    loss = CE(net(lambda f, x: f(x))(X), Y).item() + 1
    assert (evaluation.examples, evaluation.metrics) == (10, {"loss": pytest.approx(loss)})


def test_a_list_of_rows_stays_one_input_in_a_short_last_batch():
    client = client_of(lambda f, rows, mask=None: f(torch.stack(rows)), CE,
                       lambda r: (list(X[r]), Y[r]))
    assert call(client, "train").local_steps == 3


def test_a_batch_without_targets_is_its_own_target():
    client = client_of(lambda f, x: 0 * f(x)[:, :1] + 2 * x, nn.MSELoss(), lambda r: [X[r]])
    assert call(client, "evaluate").metrics == {"loss": pytest.approx(X.square().mean().item())}


def test_entries_that_the_model_does_not_take_are_named_once(caplog):
    with caplog.at_level(logging.WARNING, "parley"):
        call(client_of(*FORMS["one dict"]), "train")
    assert caplog.text.count("['note']") == 1


@pytest.mark.parametrize("forward, loss, batch_of, why", [
    (lambda f, x: f(x), CE, lambda r: (X[r], Y[r], NOTES[r]), "3 entries"),
    (lambda f, x: f(x), CE, lambda r: {"x": X[r], "class": Y[r]}, "'class'.*labels"),
    (lambda f, a, b: f(a), CE, lambda r: ({"a": A[r], "c": B[r]}, Y[r]), r"requires \['a', 'b'\]"),
    (lambda f, x: (f(x), x), CE, lambda r: (X[r], Y[r]), "returns a tuple"),
    (hugging, None, lambda r: {"input_ids": X[r], "label": Y[r]}, 'no loss.*"labels"'),
    (lambda f, x: f(x), None, lambda r: (X[r], Y[r]), "argument loss"),
    (lambda f, x: f(x), nn.CrossEntropyLoss(reduction="none"), lambda r: (X[r], Y[r]),
     r"shape \[4\]")])
def test_what_does_not_fit_is_explained(forward, loss, batch_of, why):
    with pytest.raises(ValueError, match=why):
        call(client_of(forward, loss, batch_of), "train")


def test_batches_of_different_widths_cannot_be_joined():
    client = client_of(hugging, None, lambda r: {"input_ids": X[r], "labels": Y[r],
                                                 "padded": torch.zeros(len(X[r]), r.stop)})
    with pytest.raises(ValueError, match="local.gd"):
        call(client, "train", GD)


def test_the_loader_is_required():
    with pytest.raises(TypeError, match="loader=loader"):
        parley.torch.client(net(hugging), data.DataLoader(X))


def test_the_model_and_the_loss_move_to_the_device_for_the_first_task():
    model, loss, moves = nn.Linear(3, 2), nn.CrossEntropyLoss(), []
    model.to = loss.to = moves.append
    client = parley.torch.client(model, loss, [(X, Y)], device="cpu")
    assert moves == []
    call(client, "train")
    assert moves == [torch.device("cpu")] * 2


def test_a_nested_batch_moves_to_the_models_device():
    batch = Pair(collections.UserDict(a=[A], note="n"), Y)
    moved = parley.torch.to(nn.Linear(1, 1, device="meta"), batch)
    assert moved.inputs["a"][0].is_meta and moved.targets.is_meta and moved.inputs["note"] == "n"
    assert batch.inputs["a"][0] is A
