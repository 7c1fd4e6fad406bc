"""A ClientApp whose queries show what a node receives."""

import os
import pathlib
import time
from typing import Any

import numpy as np
from flwr.app import (Array, ArrayRecord, ConfigRecord, Context, Error, Message, MetricRecord,
                      RecordDict)
from flwr.clientapp import ClientApp


def count(message: Message, context: Context, call_next: Any) -> Message:
    if (context.node_config.get("partition-id") == context.run_config["failing-node"]
            and message.metadata.message_type == "train"
            and message.content["config"]["server-round"] == 1):
        raise MemoryError("the batch is too large")
    calls = context.state.setdefault("calls", ConfigRecord({"count": 0}))
    calls["count"] += 1
    return call_next(message, context)


app = ClientApp(mods=[count])


@app.query()
def echo(message: Message, context: Context) -> Message:
    seen = ConfigRecord({"node": context.node_id, "calls": context.state["calls"]["count"],
                         **context.node_config, **context.run_config})
    return Message(RecordDict({**message.content, "seen": seen}), reply_to=message)


@app.query("wait")
def wait(message: Message, context: Context) -> Message:
    pathlib.Path("waiting").touch()
    while not pathlib.Path(message.content["config"]["for"]).exists():
        time.sleep(0.01)
    return Message(RecordDict(), reply_to=message)


@app.query("crash")
def crash(message: Message, context: Context) -> Message:
    raise ValueError("no patient named 'Secret'")


@app.query("die")
def die(message: Message, context: Context) -> Message:
    os._exit(7)


@app.query("refuse")
def refuse(message: Message, context: Context) -> Message:
    return Message(Error(42, "no"), reply_to=message)


@app.train()
def train(message: Message, context: Context) -> Message:
    """Node 0 has no examples, and arrays that would spoil the mean."""
    part, config = context.node_config["partition-id"], message.content["config"]
    rng = np.random.default_rng([part, config["server-round"]])
    arrays = {key: array.numpy() for key, array in message.content["arrays"].items()}
    step = config["lr"] * context.state["calls"]["count"] + config.get("proximal-mu", 0)
    arrays["w"] = (0.5 * arrays["w"] + step * rng.normal(size=2000) + 9 * (part == 0))
    arrays["w"] = arrays["w"].astype(np.float32)
    arrays["count"] = np.asarray(arrays["count"] + part)
    return Message(RecordDict({
        "arrays": ArrayRecord({key: Array(values) for key, values in arrays.items()}),
        "metrics": MetricRecord({"num-examples": 10 * part, "train_loss": 1.0 + part})}),
        reply_to=message)


@app.evaluate()
def evaluate(message: Message, context: Context) -> Message:
    part = context.node_config["partition-id"]
    metrics = MetricRecord({"num-examples": 1 + part, "eval_acc": 0.1 * part, "loss": 2.0,
                            "val_loss": 3.0 + part, "recall": [0.5, 0.2 * part]})
    return Message(RecordDict({"metrics": metrics}), reply_to=message)
