#!/usr/bin/python3
"""Five hospitals train a classifier together, each on its own patients.

    hospitals.py            train on this machine, with one process per hospital
    hospitals.py chart.png  also save a chart of the metrics
"""
import csv
import pathlib
import sys

import numpy as np
import parley

DATA = pathlib.Path(__file__).parent.parent / "data" / "hospitals.csv"


def hospitals():
    """Yield each hospital's features, and labels that are true if the patient recovered."""
    with open(DATA) as file:
        rows = list(csv.DictReader(file))
    columns = [c for c in rows[0] if c not in ("hospital", "patient", "outcome")]
    for name in sorted({row["hospital"] for row in rows}):
        own = [row for row in rows if row["hospital"] == name]
        x = np.array([[float(row[c]) for c in columns] for row in own])
        yield x, np.array([row["outcome"] == "well" for row in own])


def client_of(x, well):
    """Return a client that fits logistic regression to one hospital by gradient descent."""
    def train(parameters, task):
        for _ in range(10):
            error = predict(parameters) - well
            parameters["w"] -= 0.5 * x.T @ error / len(x)
            parameters["b"] -= 0.5 * error.mean()
        return parley.Update(parameters, examples=len(x), metrics=judge(parameters))

    def evaluate(parameters, task):
        return parley.Evaluation(len(x), judge(parameters))

    def predict(parameters):
        return 1 / (1 + np.exp(-x @ parameters["w"] - parameters["b"]))

    def judge(parameters):
        p = predict(parameters)
        return {"loss": -np.log(np.where(well, p, 1 - p)).mean(),
                "accuracy": ((p > 0.5) == well).mean()}

    start = {"w": np.zeros(x.shape[1]), "b": np.zeros(())}
    return parley.Client(train, evaluate, parameters=start)


run = parley.run([client_of(x, well) for x, well in hospitals()], rounds=20)
print(run)
if len(sys.argv) > 1:
    run.metrics.plot().figure.savefig(sys.argv[1])
