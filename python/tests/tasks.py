"""Calls a client's functions without a coordinator."""

import threading

import numpy as np
from google.protobuf import text_format

import parley
from parley import _proto


def task_of(text="", round=1, part=0, parts=1, values=None):
    """`text` is a run file, whose defaults are not filled in."""
    config = text_format.Parse(text, _proto.RunConfig())
    return parley.Task(round, f"client-{part}", values or {}, config, threading.Event(),
                       lambda fraction: None, part, parts)


def call(client, function, text="", parameters=None, **task):
    task = task_of(text, **task)
    client._bench.check(task.config)
    given = client.parameters if parameters is None else parameters
    return getattr(client._bench, function)({name: x.copy() for name, x in given.items()}, task)


def moved(parameters):
    """Other parameters, for a client that only has to change the model."""
    return {name: values + 1 for name, values in parameters.items()}


def sites_with_a_rare_class():
    """Returns x and y of three sites. Only the last and smallest has class 2, and no other."""
    random = np.random.default_rng(0)
    labels = [random.integers(2, size=600), random.integers(2, size=300), np.full(100, 2)]
    return [(2 + 4 * np.eye(3)[y] + random.normal(size=(len(y), 3)), y) for y in labels]
