"""A ServerApp that plays the scenario of its run config, and asserts what it gets."""

import json
import os
import pathlib
import time
from concurrent import futures
from typing import Any

import numpy as np
from flwr.app import Array, ArrayRecord, ConfigRecord, Context, Message, MetricRecord, RecordDict
from flwr.common.constant import ErrorCode
from flwr.serverapp import Grid, ServerApp
from flwr.serverapp import strategy as stock

MESSAGE_UNAVAILABLE = 3  # Newer releases of Flower have no name for this code.

app = ServerApp()


class Custom(stock.FedAvg):
    pass


def bounded() -> Any:
    """Returns a stock strategy, one of whose methods is replaced."""
    def aggregate(number: int, replies: Any) -> Any:
        arrays, metrics = average(number, replies)
        arrays["w"] = Array(arrays["w"].numpy().clip(-0.3, 0.3))
        return arrays, metrics

    own = stock.FedAvg()
    average, own.aggregate_train = own.aggregate_train, aggregate
    return own


STRATEGIES = {"FedAvg": stock.FedAvg, "Custom": Custom, "bounded": bounded,
              "FedMedian": stock.FedMedian,
              "FedProx": lambda: stock.FedProx(proximal_mu=0.3),
              "FedAvgM": lambda: stock.FedAvgM(server_learning_rate=0.7, server_momentum=0.5),
              "FedTrimmedAvg": lambda: stock.FedTrimmedAvg(beta=0.3)}


@app.main()
def main(grid: Grid, context: Context) -> None:
    globals()[context.run_config["scenario"]](grid, context)


def strategy(grid: Grid, context: Context) -> None:
    def evaluate(number: int, arrays: ArrayRecord) -> MetricRecord:
        if pathlib.Path("fail").exists() and number == context.run_config["fail-in-round"]:
            raise OSError("the disk is gone")
        return MetricRecord({"size": float(np.abs(arrays["w"].numpy()).mean())})

    start = ArrayRecord({"w": Array(np.ones(2000, np.float32)), "count": Array(np.array(0))})
    result = STRATEGIES[context.run_config["strategy"]]().start(
        grid, start, context.run_config["rounds"], train_config=ConfigRecord({"lr": 0.1}),
        evaluate_fn=evaluate)
    metrics = {name: {number: dict(record) for number, record in value.items()}
               for name, value in vars(result).items() if name != "arrays"}
    pathlib.Path("result.json").write_text(json.dumps(
        {**metrics, "arrays": [[key, a.numpy().tolist()] for key, a in result.arrays.items()]}))


def query(node: int, action: str = "", ttl: Any = None, **records: Any) -> Message:
    return Message(RecordDict(records), node, f"query.{action}".rstrip("."), ttl=ttl)


def wait_for(node: int, file: str, ttl: Any = None) -> Message:
    return query(node, "wait", ttl, config=ConfigRecord({"for": file}))


def pull(grid: Grid, message_id: str) -> Message:
    while not (replies := list(grid.pull_messages([message_id]))):
        time.sleep(0.01)
    return replies[0]


def messages(grid: Grid, context: Context) -> None:
    nodes = first, second = list(grid.get_node_ids())
    assert grid.run.run_id == context.run_id and grid.run.fab_id == "tests/probe"

    # Messages of any size, with all kinds of record; several to one node arrive in order.
    large = np.arange(1_500_000, dtype=np.int32)
    config = ConfigRecord({"bytes": b"\0\xff", "text": "é", "list": [1, 2]})
    sent = [query(node, arrays=ArrayRecord([large[:size], np.array(np.nan)]), config=config)
            for size in (0, len(large), 3) for node in nodes]
    for i, (message, reply) in enumerate(zip(sent, grid.send_and_receive(sent), strict=True)):
        assert reply.metadata.reply_to_message_id == message.metadata.message_id
        assert reply.metadata.src_node_id == nodes[i % 2]
        assert all(reply.content[name] == record for name, record in message.content.items())
        assert dict(reply.content["seen"]) == {
            "node": nodes[i % 2], "calls": 1 + i // 2, "partition-id": i % 2, "num-partitions": 2,
            "site": "ab"[i % 2], **context.run_config}
    assert context.run_config["nested.value"] == 2.5

    # An exception fails only its message, and its changes to the state are discarded.
    crashed, refused, echo = grid.send_and_receive(
        [query(first, "crash"), query(first, "refuse"), query(first)])
    assert crashed.error.code == ErrorCode.CLIENT_APP_RAISED_EXCEPTION
    assert crashed.error.reason == "ValueError: no patient named '...'"
    assert (refused.error.code, refused.error.reason) == (42, "no")
    assert echo.content["seen"]["calls"] == 5

    # A busy node holds up no other, and its reply can be pulled after a timeout.
    slow, expiring = wait_for(first, "go"), query(first, ttl=0.05)
    assert not grid.send_and_receive([slow], timeout=0.05)
    assert grid.send_and_receive([expiring])[0].error.code == MESSAGE_UNAVAILABLE
    with futures.ThreadPoolExecutor() as pool:
        assert all(pool.map(lambda _: grid.send_and_receive([query(second)])[0].has_content(),
                            range(8)))
    pathlib.Path("go").touch()
    assert pull(grid, slow.metadata.message_id).has_content()
    assert pull(grid, slow.metadata.message_id).error.code == MESSAGE_UNAVAILABLE
    assert not grid.push_messages([query(12345)])


def decays(grid: Grid, context: Context) -> None:
    config = ConfigRecord({"lr": 0.1})
    stock.FedAvg().start(grid, ArrayRecord([np.ones(1)]), train_config=config,
                         evaluate_fn=lambda *_: config.update(lr=config["lr"] / 2))


def running_mean(grid: Grid, context: Context) -> None:
    STRATEGIES["FedAvgM"]().start(grid, ArrayRecord({"bn.running_mean": Array(np.ones(1))}))


def raises(grid: Grid, context: Context) -> None:
    raise KeyError("a site's value")


def hangs(grid: Grid, context: Context) -> None:
    grid.warn("This precedes every round.")
    with futures.ThreadPoolExecutor() as pool:
        pool.submit(grid.send_and_receive, [wait_for(grid.get_node_ids()[0], "never")]).result()


def sites(grid: Grid, context: Context) -> None:
    """North limits its replies, and the test stops south while it works."""
    north, south = grid.get_node_ids()
    large, small = grid.send_and_receive(
        [query(north, arrays=ArrayRecord([np.zeros(2000)])), query(north)])
    assert "max_update_bytes" in large.error.reason
    assert small.content["seen"]["path"] == "north.csv"
    # Its parley-client may report the first message's failure before it leaves.
    current, queued = grid.send_and_receive([wait_for(south, "never"), query(south)])
    assert "has ended" in current.error.reason
    assert queued.error.code == ErrorCode.NODE_UNAVAILABLE
    assert grid.get_node_ids() == [north]


def installed(grid: Grid, context: Context) -> None:
    """The one site limits its replies, and starts its ClientApp again after a crash."""
    (node,) = grid.get_node_ids()
    large, died, echo = grid.send_and_receive(
        [query(node, arrays=ArrayRecord([np.zeros(2000)])), query(node, "die"), query(node)])
    assert "max_update_bytes" in large.error.reason and "code 7" in died.error.reason
    assert echo.content["seen"]["calls"] == 1
    os.mkdir("logs")
    os.symlink("..", "link")
    pathlib.Path("empty").touch()
    pathlib.Path("logs", "é" * 100).write_text("x" * 700)


def untrained(grid: Grid, context: Context) -> None:
    (node,) = grid.get_node_ids()
    grid.send_and_receive([query(node), Message(RecordDict(), node, "train")])


def dies(grid: Grid, context: Context) -> None:
    os.kill(os.getpid(), 9)
