"""Calls a client's functions without a coordinator."""

import threading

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
