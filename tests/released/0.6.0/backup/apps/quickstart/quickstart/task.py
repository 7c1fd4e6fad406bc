"""The model, the data and the training loop. The model is the list [weight, bias]."""

import numpy as np
from flwr.common import NDArray, NDArrays

ROWS, FEATURES, CLASSES, BATCH_SIZE = 600, 8, 3, 20

Rows = tuple[NDArray, NDArray]


def initial_model() -> NDArrays:
    return [np.zeros((FEATURES, CLASSES), np.float32), np.zeros(CLASSES, np.float32)]


def load_data(partition_id: int, num_partitions: int) -> tuple[Rows, Rows]:
    """Returns one partition's training and test rows, from a mixture of Gaussians."""
    rng = np.random.default_rng(1)
    y = rng.integers(CLASSES, size=ROWS)
    x = rng.normal(size=(CLASSES, FEATURES))[y] + rng.normal(size=(ROWS, FEATURES))
    x, y = x[partition_id::num_partitions].astype(np.float32), y[partition_id::num_partitions]
    split = len(y) * 4 // 5
    return (x[:split], y[:split]), (x[split:], y[split:])


def probabilities(model: NDArrays, x: NDArray) -> NDArray:
    scores = x @ model[0] + model[1]
    exponentials = np.exp(scores - scores.max(axis=1, keepdims=True))
    return exponentials / exponentials.sum(axis=1, keepdims=True)


def train(model: NDArrays, rows: Rows, epochs: int, learning_rate: float) -> float:
    """Trains the model in place, and returns its loss on the training rows."""
    for _ in range(epochs):
        for begin in range(0, len(rows[1]), BATCH_SIZE):
            x, y = (values[begin:begin + BATCH_SIZE] for values in rows)
            error = probabilities(model, x)
            error[np.arange(len(y)), y] -= 1
            model[0] -= learning_rate * x.T @ error / len(y)
            model[1] -= learning_rate * error.mean(axis=0)
    return test(model, rows)[0]


def test(model: NDArrays, rows: Rows) -> tuple[float, float]:
    """Returns the loss and the accuracy."""
    x, y = rows
    predicted = probabilities(model, x)
    return (float(-np.log(predicted[np.arange(len(y)), y]).mean()),
            float((predicted.argmax(axis=1) == y).mean()))
