"""Prints what scikit-learn makes of the rows of measures_test.cc, as its tables have it."""

import numpy as np
from sklearn import calibration, metrics


def binary() -> tuple[np.ndarray, np.ndarray]:
    """Probabilities of the second class, and classes."""
    i = np.arange(500)
    probability = (i * 7919 + 13) % 1021 / 1024
    return probability, (probability * 1024 + i * i % 701 > 800).astype(int)


def several() -> tuple[np.ndarray, np.ndarray]:
    """Probabilities of four classes, and classes."""
    i, c = np.arange(300)[:, None], np.arange(4)[None, :]
    weight = 1 + (i * (37 * c + 11) + 101 * c) % 97
    weight[i[:, 0], i[:, 0] * i[:, 0] % 13 % 4] += 60
    probability = weight / weight.sum(axis=1)[:, None]
    return probability, i[:, 0] * i[:, 0] % 13 % 4


def real() -> tuple[np.ndarray, np.ndarray]:
    """Predictions and targets, whose mean is far above their spread."""
    i = np.arange(400)
    target = 1e6 + i * 7919 % 1021 / 8
    return target + (i * i % 131 - 60) / 16, target


def calibration_error(probability: np.ndarray, actual: np.ndarray) -> float:
    """Guo et al. 2017, equation 3, in 15 bins."""
    confidence, right = probability.max(axis=1), probability.argmax(axis=1) == actual
    error = 0.0
    for m in range(15):
        among = (confidence > m / 15) & (confidence <= (m + 1) / 15)
        if among.any():
            error += among.mean() * abs(right[among].mean() - confidence[among].mean())
    return error


def positive_class_error(probability: np.ndarray, actual: np.ndarray) -> float:
    """The distances of the calibration curve from the diagonal, weighted by rows."""
    observed, predicted = calibration.calibration_curve(actual, probability, n_bins=15)
    rows = np.histogram(probability, 15, (0, 1))[0]
    return float(np.average(abs(observed - predicted), weights=rows[rows > 0]))


def of_classes(probability: np.ndarray, actual: np.ndarray) -> dict[str, float]:
    two = probability.shape[1] == 2
    predicted, score = probability.argmax(axis=1), probability[:, 1] if two else probability
    one_hot = np.eye(probability.shape[1])[actual]
    return {
        "accuracy": metrics.accuracy_score(actual, predicted),
        "balanced_accuracy": metrics.balanced_accuracy_score(actual, predicted),
        "f1": metrics.f1_score(actual, predicted, average="binary" if two else "macro"),
        "auc": metrics.roc_auc_score(actual, score, multi_class="ovr"),
        "average_precision": metrics.average_precision_score(actual if two else one_hot, score),
        "ece": calibration_error(probability, actual),
        "brier": metrics.brier_score_loss(actual, score) if two
        else ((probability - one_hot) ** 2).sum(axis=1).mean(),
    }


def show(name: str, numbers: dict[str, float]) -> None:
    print(name)
    for measure, value in numbers.items():
        print(f'{{"{measure}", {value:.15g}}},')


if __name__ == "__main__":
    p, t = binary()
    show("binary", of_classes(np.stack([1 - p, p], axis=1), t)
         | {"calibration_error": positive_class_error(p, t)})
    print(metrics.confusion_matrix(t, p > 0.5).tolist())
    p, t = several()
    show("several", of_classes(p, t))
    print(metrics.confusion_matrix(t, p.argmax(axis=1)).tolist())
    p, t = real()
    show("real", {"rmse": metrics.mean_squared_error(t, p, squared=False),
                  "mae": metrics.mean_absolute_error(t, p), "r2": metrics.r2_score(t, p)})
