"""Strategies with a secure sum, compared with Flower alone. The sums here have no masks and no
processes; test_flower_apps.py has both."""

import copy
import ctypes
import io
import json
import mmap
import os
import pathlib
import pickle
import queue
import random
import re
import threading
import time
from concurrent import futures

import numpy as np
import pytest

os.environ.update(FLWR_TELEMETRY_ENABLED="0")
# Flower comes from PyPI together with PyTorch, and the build finds such tests by this reason.
pytest.importorskip("flwr", reason="PyTorch is not installed")

from flwr import common, server  # noqa: E402
from flwr.app import (Array, ArrayRecord, ConfigRecord, Context, Error, Message,  # noqa: E402
                      MetricRecord, RecordDict)
from flwr.client import ClientApp, NumPyClient  # noqa: E402
from flwr.clientapp.mod import adaptiveclipping_mod  # noqa: E402
from flwr.server import strategy as older  # noqa: E402
from flwr.server.workflow import DefaultWorkflow  # noqa: E402
from flwr.serverapp import strategy as stock  # noqa: E402

from flower_reference import Polled  # noqa: E402
from parley._flower import digits, internals  # noqa: E402
from parley._flower.grid import ParleyGrid  # noqa: E402
from parley._flower.held_reply import HeldReply, identify  # noqa: E402
from parley._flower.host import UsageError  # noqa: E402
from parley._flower.isolation import isolated  # noqa: E402
from parley._flower.outline import Outline, Question, Weighting, layout_of  # noqa: E402
from parley._flower.secure_grid import SecureGrid  # noqa: E402

NODES = range(2, 8)


@pytest.fixture(autouse=True)
def in_a_new_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    internals.set_sender(1, 1)
    monkeypatch.setattr("parley._flower.rehearsal._LATER_SECONDS", 60)
    random.seed(0)  # Flower shuffles the nodes.


class Direct(Polled):
    """A Grid with nothing of Parley."""

    def __init__(self, client):
        self.client, self.run = client, internals.Run.create_empty(1)

    def get_node_ids(self):
        return list(NODES)

    def send_and_receive(self, messages, timeout=None):
        return [self.client(copy.deepcopy(message)) for message in messages]


class Sites(ParleyGrid):
    """Takes the place of the coordinator and the sites."""

    def get_node_ids(self):
        return list(NODES)

    def push_messages(self, messages):
        self.sent += len(messages)
        for message in map(copy.deepcopy, messages):
            self._progress.add_message(message)
            self.held[message.metadata.dst_node_id] = HeldReply(identify(message), message,
                                                                self.client(message))
        return [message.metadata.dst_node_id for message in messages]

    def pull_messages(self, nodes):
        for node in nodes:
            self._progress.add_reply(self.held[node].public)
        return [copy.deepcopy(self.held[node].public) for node in nodes]

    def send_and_receive(self, messages, timeout=None):
        return self.pull_messages(self.push_messages(messages))

    def secure_sum(self, nodes, question, scalars, elements, timeout):
        assert len(nodes) >= 3
        self.sums.append(nodes)
        terms = np.array([np.frombuffer(self.held[node].term(question, self.weights[node]))[1:]
                          for node in nodes])
        assert terms.shape[1] == scalars + elements and np.isfinite(terms).all()
        vectors = terms[:, scalars:]  # They are rounded as in common/privacy/FORMAT.md.
        unit = 2 ** (np.ceil(np.log2(np.abs(vectors).max(initial=1e-200))) + 4 + 3 - 63)
        vectors[:] = np.rint(vectors / unit) * unit
        return list(nodes), terms.sum(0), unit


class Summing(SecureGrid, Sites):
    def __init__(self, client, vouched=False):
        super().__init__(internals.Run.create_empty(1), len(NODES), client, vouched)
        self.client, self.held, self.sums = client, {}, []
        self.weights = {node: {} for node in NODES}

    def play(self, app):
        with self.watching():
            return app(self)


def trained(array, node):
    return (0.9 * array + np.random.default_rng(node).normal(size=array.shape)).astype(array.dtype)


def client(keys=lambda node: "wb", fails=(), **extra):
    def reply(message):
        node = message.metadata.dst_node_id
        if node in fails:
            return Message(Error(7, "the row of Ann"), reply_to=message)
        arrays = message.content["arrays"]
        content = {"metrics": MetricRecord({"num-examples": node ** 2, "loss": 1 / node,
                                            "hits": node, "by-class": [node / 3, 0.5]}),
                   **{name: ConfigRecord(make(node)) for name, make in extra.items()}}
        if message.metadata.message_type == "train":
            content["arrays"] = ArrayRecord({key: Array(trained(arrays[key].numpy(), node))
                                             for key in keys(node)})
        return Message(RecordDict(content), reply_to=message)
    return reply


def starting(make, rounds=3):
    def app(grid):
        start = ArrayRecord({"w": Array(np.ones((4, 50), np.float32)), "b": Array(np.zeros(3))})
        result = make().start(grid, start, rounds)
        return ({key: array.numpy() for key, array in result.arrays.items()},
                [dict(one) for one in (*result.train_metrics_clientapp.values(),
                                       *result.evaluate_metrics_clientapp.values())])
    return app


def older_client(flag=lambda node: False):
    class Site(NumPyClient):
        def __init__(self, node):
            self.node = node

        def get_parameters(self, config):
            return [np.ones(5, np.float32), np.array(0)]

        def fit(self, parameters, config):
            return ([trained(parameters[0], self.node), parameters[1] + self.node], self.node ** 2,
                    {"hits": self.node, "name": f"site {self.node}", "late": flag(self.node)})

        def evaluate(self, parameters, config):
            return float(parameters[0][0]) * self.node, self.node, {"accuracy": 1 / self.node}

    app = ClientApp(lambda context: Site(context.node_id).to_client())
    return lambda message: app(message,
                               Context(1, message.metadata.dst_node_id, {}, RecordDict(), {}))


def serving(make):
    def app(grid):
        own = server.Server(client_manager=server.SimpleClientManager(), strategy=make())
        history = server.compat.start_grid(grid=grid, server=own, config=server.ServerConfig(3))
        return (dict(enumerate(common.parameters_to_ndarrays(own.parameters))),
                [dict(one) for one in (history.losses_distributed,
                                       *history.metrics_distributed.values(),
                                       *history.metrics_distributed_fit.values())])
    return app


def workflow(grid):
    context = server.LegacyContext(Context(1, 1, {}, RecordDict(), {}), server.ServerConfig(2),
                                   older.FedAvg(inplace=False))
    DefaultWorkflow()(grid, context)
    arrays = context.state["parameters"].values()
    return ({i: common.bytes_to_ndarray(array.data) for i, array in enumerate(arrays)},
            [dict(context.history.losses_distributed)])


def by_layer(combine):
    """Returns a strategy that combines each array over the nodes that have returned it."""
    class ByLayer(stock.FedAvg):
        def configure_train(self, server_round, arrays, config, grid):
            self.arrays, config["time"] = dict(arrays), time.time()
            return super().configure_train(server_round, arrays, config, grid)

        def aggregate_train(self, number, replies):
            for key in self.arrays:
                have = [one.content for one in replies if key in one.content["arrays"]]
                if have:
                    self.arrays[key] = Array(combine(
                        np.array([one["arrays"][key].numpy() for one in have]),
                        np.array([one["metrics"]["num-examples"] for one in have]), number))
            return ArrayRecord(self.arrays), None
    return ByLayer


def mean(arrays, weights, _):
    return np.average(arrays, 0, weights)


class DropsLate(older.FedAvg):
    def aggregate_fit(self, number, results, failures):
        print([result.metrics["name"] for _, result in results])
        return super().aggregate_fit(
            number, [one for one in results if not one[1].metrics["late"]], failures)


def totals(records, _):
    return MetricRecord({"hits": sum(one["metrics"]["hits"] for one in records),
                         "loss": np.average([one["metrics"]["loss"] for one in records], 0,
                                            [one["metrics"]["num-examples"] for one in records])})


def accuracy(results):
    return {"accuracy": sum(n * one["accuracy"] for n, one in results) / sum(n for n, _ in results)}


def initial():
    return common.ndarrays_to_parameters([np.ones(5, np.float32), np.array(0)])


def counts(node):
    return {"tp": 10 * node, "fp": node % 3, "fn": 9 - node, "clipped": int(node > 4),
            "percent": 50 + node}


def from_counts(records, key):
    tp, fp, fn = (sum(one["about"][name] for one in records) for name in ("tp", "fp", "fn"))
    return MetricRecord({"f1": 2 * tp / (2 * tp + fp + fn),
                         "clipped": sum(bool(one["about"]["clipped"]) for one in records),
                         "percent": np.average([one["about"]["percent"] for one in records], 0,
                                               [one["metrics"][key] for one in records])})


class Threaded(stock.FedAvg):
    """Waits for threads that it has started before the first round."""

    def __init__(self):
        super().__init__()
        self.events, self.pool = queue.Queue(1), futures.ThreadPoolExecutor(1)
        self.pool.submit(int).result()

    def aggregate_train(self, server_round, replies):
        return self.pool.submit(super().aggregate_train, server_round, replies).result()

    def start(self, *values):
        def consume():
            while self.events.get():
                self.events.task_done()

        threading.Thread(target=consume, daemon=True).start()
        return super().start(*values)

    def aggregate_evaluate(self, server_round, replies):
        for event in "abc":
            self.events.put(event)
        self.events.join()
        return super().aggregate_evaluate(server_round, replies)


def stops_early(grid):
    class Stops(stock.FedAvg):
        def aggregate_train(self, server_round, replies):
            arrays, metrics = super().aggregate_train(server_round, replies)
            if metrics["loss"] < 0.1 * server_round:
                raise StopIteration({"w": arrays["w"].numpy()}, [{"round": server_round}])
            return arrays, metrics

    with pytest.raises(StopIteration) as stop:
        starting(Stops)(grid)
    return stop.value.args


ALIKE = {
    "F1 and flags": (client(about=counts),
                     starting(lambda: stock.FedAvg(evaluate_metrics_aggr_fn=from_counts), 1)),
    "threads": (client(), starting(Threaded, 1)),
    "an exception that stops": (client(), stops_early),
    "a rule after the last round": (client(), starting(lambda: ActsLate(), 2)),
    "FedAdam": (client(), starting(stock.FedAdam)),
    "FedAvgM": (client(), starting(lambda: stock.FedAvgM(server_momentum=0.5))),
    "a list with NaN": (client(about=lambda node: {"by-class": [np.nan if node == 3 else 1.0]}),
                        starting(stock.FedAvg)),
    "a failing node": (client(fails=[3]), starting(stock.FedAvg)),
    "some layers": (client(lambda node: "b"), starting(by_layer(mean))),
    "other layers at half": (client(lambda node: "wb"[node % 2:]), starting(by_layer(mean))),
    "an unweighted mean": (client(), starting(by_layer(lambda arrays, *_: arrays.mean(0)))),
    "totals of metrics": (client(), starting(lambda: stock.FedAvg(train_metrics_aggr_fn=totals))),
    "server_fn": (older_client(), serving(lambda: older.FedAvg(
        evaluate_metrics_aggregation_fn=accuracy,
        fit_metrics_aggregation_fn=lambda all_: {"hits": sum(one["hits"] for _, one in all_)}))),
    "older FedYogi": (older_client(), serving(lambda: older.FedYogi(initial_parameters=initial()))),
    "equal flags": (older_client(), serving(DropsLate)),
    "workflow": (older_client(), workflow)}


@pytest.mark.parametrize("case", ALIKE)
def test_the_result_is_flowers(case, monkeypatch):
    if case == "F1 and flags":  # In this order, made-up weights are most easily mistaken for none.
        monkeypatch.setattr(random, "sample", lambda *_: [7, 6, 4, 3, 2, 5])
    reply, app = ALIKE[case]
    grid = Summing(reply)
    (ours, our_metrics), (theirs, their_metrics) = grid.play(app), app(Direct(reply))
    assert grid.sums and list(ours) == list(theirs)
    keeps_single_values = case == "a rule after the last round"
    assert any("other numbers" in warning for warning in grid.warnings) == keeps_single_values
    for key, array in theirs.items():
        np.testing.assert_allclose(ours[key], array, atol=1e-5)
    assert our_metrics == [{name: pytest.approx(value, abs=1e-5) for name, value in one.items()}
                           for one in their_metrics]


class Remembers(stock.FedAvg):
    """Its next step size depends on the worst node."""

    worst = 1.0

    def configure_train(self, server_round, arrays, config, grid):
        config["lr"] = 1 / self.worst
        return super().configure_train(server_round, arrays, config, grid)

    def aggregate_evaluate(self, server_round, replies):
        self.worst = max(one.content["metrics"]["loss"] for one in replies)


class Personal(stock.FedAvg):
    def configure_train(self, server_round, arrays, config, grid):
        return [Message(RecordDict({"arrays": arrays, "config": ConfigRecord({"lr": node})}), node,
                        "train") for node in grid.get_node_ids()]


class DropsGuests(stock.FedAvg):
    def aggregate_train(self, server_round, replies):
        return super().aggregate_train(server_round, [
            one for one in replies if one.content["about"]["role"] != "guest"])


def keeping(keeps):
    class Keeps(stock.FedAvg):
        def aggregate_train(self, server_round, replies):
            return super().aggregate_train(
                server_round, [one for one in replies if keeps(one.content["about"])])
    return starting(Keeps)


class EvaluatesOwnModels(stock.FedAvg):
    def aggregate_train(self, server_round, replies):
        self.own = {one.metadata.src_node_id: one.content["arrays"] for one in replies}
        return super().aggregate_train(server_round, replies)

    def configure_evaluate(self, server_round, arrays, config, grid):
        return [Message(RecordDict({"arrays": own}), node, "evaluate")
                for node, own in self.own.items()]


def worst(records, key):
    return MetricRecord({"worst": max(one["metrics"]["loss"] for one in records)})


def recall(records, key):
    return MetricRecord({"recall": sum(one["about"].get("recall", 0) for one in records)})


class ActsLate(Remembers):
    def configure_train(self, server_round, arrays, config, grid):
        strategy = Remembers if server_round > 5 else stock.FedAvg
        return strategy.configure_train(self, server_round, arrays, config, grid)


class Strikes(stock.FedAvg):
    """Ignores a node once it has had the highest loss five times."""

    worst = ()

    def aggregate_train(self, server_round, replies):
        worst = max(replies, key=lambda one: one.content["metrics"]["loss"])
        self.worst += (worst.metadata.src_node_id,)
        return super().aggregate_train(server_round, [
            one for one in replies if self.worst.count(one.metadata.src_node_id) < 5])


class HasBudget(stock.FedAvg):
    def aggregate_train(self, server_round, replies):
        if any(one.content["about"]["epsilon"] > 3 for one in replies):
            self.fraction_train = 0.0
        return super().aggregate_train(server_round, replies)


class HighestLoss(stock.FedAvg):
    def __init__(self):
        super().__init__(fraction_evaluate=0)
        self.losses = {}

    def configure_train(self, server_round, arrays, config, grid):
        chosen = sorted(grid.get_node_ids(), key=lambda node: -self.losses.get(node, np.inf))[:3]
        return [Message(RecordDict({"arrays": arrays}), node, "train") for node in chosen]

    def aggregate_train(self, server_round, replies):
        self.losses |= {one.metadata.src_node_id: one.content["about"]["loss"] for one in replies}
        return super().aggregate_train(server_round, replies)


def filters_outside(grid):
    strategy = stock.FedAvg()
    replies = grid.send_and_receive(strategy.configure_train(
        1, ArrayRecord({key: Array(np.ones(1)) for key in "wb"}), ConfigRecord(), grid))
    try:
        replies = [one for one in replies if one.content["metrics"]["loss"] < 0.4]
    except Exception:
        pass
    strategy.aggregate_train(1, replies)


def writes_directly(arrays, weights, _):
    io.FileIO("model", "w").close()
    return mean(arrays, weights, _)


def clipped(arrays, weights, _):
    return mean(arrays.clip(-50, 50), weights, _)


SINGLE = "its model depends on single replies"
# Each has the reason, and the numbers of messages and of sums before the refusal.
REFUSED = {
    "median": (client(), starting(stock.FedMedian), SINGLE, 0, 0),
    "Krum": (client(), starting(stock.Krum), SINGLE, 0, 0),
    "older Krum": (older_client(), serving(older.Krum), SINGLE, 0, 0),
    "clipping in a wrapper": (client(), starting(
        lambda: stock.DifferentialPrivacyServerSideFixedClipping(stock.FedAvg(), 0.1, 1, 6)),
        SINGLE, 0, 0),
    "a high threshold": (client(), starting(by_layer(clipped)), SINGLE, 0, 0),
    "a later median": (client(), starting(by_layer(
        lambda a, w, number: mean(a, w, 0) if number < 3 else np.median(a, 0))),
        "in later rounds", 6, 1),
    "a small node's budget": (client(about=lambda node: {"epsilon": 4.0 if node == 2 else 0.2}),
                              starting(HasBudget), "their epsilon", 6, 1),
    "a late memory": (client(), starting(ActsLate, 6), "in later rounds", 12, 2),
    "five strikes": (client(), starting(Strikes, 8), "in later rounds", 6, 1),
    "the highest losses": (client(about=lambda node: {"loss": 20.0 + node % 3}),
                           starting(HighestLoss), "next messages depend on single .*loss", 3, 1),
    "a filter of NaN": (client(about=lambda node: {"loss": np.nan if node == 3 else 1.0}),
                        keeping(lambda about: np.isfinite(about["loss"])), "not finite", 6, 1),
    "a mean without zeros": (client(), starting(by_layer(
        lambda a, *_: a.sum(0) / (a != 0).sum(0))), SINGLE, 6, 1),
    "a rare metric": (client(about=lambda node: {"recall": 0.5} if node == 4 else {}),
                      starting(lambda: stock.FedAvg(train_metrics_aggr_fn=recall)),
                      "only some nodes report", 6, 0),
    "a maximum": (client(), starting(lambda: stock.FedAvg(evaluate_metrics_aggr_fn=worst)),
                  "metric worst", 12, 1),
    "a file that the check would overwrite": (
        client(), starting(by_layer(writes_directly)), "must not call open", 0, 0),
    "a memory": (client(), starting(Remembers), "next messages depend", 12, 1),
    "a config for each": (client(), starting(Personal), "to only 1 of the nodes", 0, 0),
    "two nodes": (client(), starting(lambda: stock.FedAvg(0.1)), "to only 2 of the nodes", 0, 0),
    "a rare layer": (client(lambda node: "wb"[node > 2:]), starting(by_layer(mean)),
                     "fewer than 3 nodes return", 6, 0),
    "a text": (client(about=lambda node: {"role": "guest"}), starting(DropsGuests), "<role>", 6, 0),
    "JSON in a text": (client(about=lambda node: {"all": "1"}),
                       keeping(lambda about: json.loads(about["all"])), "values of all", 6, 1),
    "a text as a key": (client(about=lambda node: {"role": "guest"}),
                        keeping(lambda about: about["role"] not in {"guest"}), "<role>", 6, 0),
    "an integer flag": (client(about=lambda node: {"skip": int(node == 3)}),
                        keeping(lambda about: not about["skip"]), "their skip", 6, 1),
    "a rare entry": (client(about=lambda node: {"late": 1.0} if node == 3 else {}),
                     keeping(lambda about: not about.get("late")), SINGLE, 6, 0),
    "personal evaluation": (client(), starting(EvaluatesOwnModels), "next messages depend", 0, 0),
    "unequal flags": (older_client(lambda node: node == 3), serving(DropsLate), "late", 6, 1),
    "a filter outside": (client(), filters_outside, "outside .*test_flower_sum.py:", 6, 0),
    "a query": (client(), lambda grid: grid.send_and_receive([Message(RecordDict(), 2, "query")]),
                "a query message", 0, 0)}


@pytest.mark.parametrize("case", REFUSED)
def test_an_app_that_needs_single_replies_is_refused(case):
    reply, app, reason, messages, sums = REFUSED[case]
    grid = Summing(reply)
    with pytest.raises(UsageError, match=reason):
        grid.play(app)
    assert (grid.sent, len(grid.sums)) == (messages, sums)


def test_adaptive_clipping_finds_flowers_norm():
    def reply(message):
        context = Context(1, message.metadata.dst_node_id, {}, RecordDict(), {})
        return adaptiveclipping_mod(message, context, lambda message, _: client()(message))

    def app(grid):
        strategy = stock.DifferentialPrivacyClientSideAdaptiveClipping(
            stock.FedAvg(fraction_evaluate=0), 0, len(NODES), 14, clipped_count_stddev=0)
        return starting(lambda: strategy, 2)(grid)[0]["b"], strategy.clipping_norm

    grid = Summing(reply)
    assert np.append(*grid.play(app)) == pytest.approx(np.append(*app(Direct(reply))))
    assert "totals of norm_bit, so" in grid.warnings[0]


def returning(arrays):
    """Returns the means of arrays(node) as a strategy gets them, and the run's warnings."""
    class Keeps(stock.FedAvg):
        def aggregate_train(self, server_round, replies):
            self.got = replies[0].content["arrays"]
            return super().aggregate_train(server_round, replies)

    def reply(message):
        node = message.metadata.dst_node_id
        return Message(RecordDict({"arrays": ArrayRecord(arrays(node)),
                                   "m": MetricRecord({"num-examples": node})}), reply_to=message)

    grid, strategy = Summing(reply), Keeps(fraction_evaluate=0)
    grid.play(lambda grid: strategy.start(grid, ArrayRecord([np.zeros(1)]), 1))
    return strategy.got.to_numpy_ndarrays(), grid.warnings


def test_no_array_is_lost_to_the_scale_of_another():
    masks = [np.array([0, 0.25, -1e9, np.finfo(np.float32).min, -np.inf, np.inf], np.float32),
             np.array([np.finfo(np.float64).max, 0]), np.array([-np.inf, 1], np.float16)]
    (small, large, *got), warnings = returning(lambda node: [
        np.full(3, 1e-6 * node), np.array([1e12 * node + 1, -0.5]), *masks])
    assert small == pytest.approx([1e-6 * np.average(NODES, 0, NODES)] * 3, rel=1e-9)
    assert large == pytest.approx([1e12 * np.average(NODES, 0, NODES) + 1, -0.5], rel=1e-14)
    assert all(map(np.array_equal, got, masks)) and not any("lost" in one for one in warnings)


def test_digits_give_back_any_number():
    numbers = np.frombuffer(np.random.default_rng(1).bytes(80_000))
    places = digits.places_of(numbers)
    parts = list(digits.parts_of(numbers, places))
    assert np.abs(parts).max() <= 4096
    np.testing.assert_array_equal(digits.combine(parts, places, 1), numbers)


def test_lost_precision_is_a_warning_or_an_error():
    _, warnings = returning(lambda node: [np.ones(2), np.zeros(2), np.full(2, 1e-25)])
    assert len(warnings) == 1 and "lost digits of arrays[2]" in warnings[0]
    got, warnings = returning(lambda node: [np.ones(2), np.full(2, -1e9)])
    assert got[0] == pytest.approx([1, 1]) and not warnings
    with pytest.raises(UsageError, match="lost digits"):  # Its digits would show that node's value.
        returning(lambda node: [np.ones(2), np.full(2, 1e30 if node == 3 else 1)])
    got, warnings = returning(lambda node: [np.array([-np.inf, 3]), np.array([1.6e7]),
                                            np.array([-np.inf, 1e-14])])
    assert got[0][1] == pytest.approx(3) and "lost digits of arrays[2]" in warnings[0]


def test_a_node_that_has_diverged_is_left_out():
    got, warnings = returning(lambda node: [np.full(2, np.inf if node == 3 else 1.0)])
    assert got[0] == pytest.approx([1, 1]) and "arrays[0] is infinite" in warnings[0]
    got, warnings = returning(lambda node: [np.array([-np.inf, np.inf if node == 3 else 0.5])])
    assert got[0] == pytest.approx([-np.inf, 0.5]) and "of most nodes" in " ".join(warnings)


def test_a_check_without_time_for_all_rounds_says_so(monkeypatch):
    monkeypatch.setattr("parley._flower.rehearsal._LATER_SECONDS", 0)
    grid = Summing(client())
    grid.play(starting(by_layer(mean)))
    assert "only 1 of 2 later rounds" in " ".join(grid.warnings)


def test_the_result_says_if_it_has_no_room_for_a_warning(capsys):
    grid = Summing(client())
    for number in range(40):
        grid.warn(f"This is number {number}.")
    assert "only in the log" in " ".join(grid.warnings) and "39" in capsys.readouterr().err


def test_warnings_say_what_has_left_the_sites():
    grid = Summing(client(about=lambda node: {
        "auc": np.nan if node == 3 else 0.7, json.dumps({"age": 61.37 + node}): 0,
        **({"recall_rare": 1.0} if node == 4 else {})}))
    grid.play(starting(stock.FedAvg, 1))
    assert not any(".37" in held.public.content["outline"]["json"] for held in grid.held.values())
    said = " ".join(grid.warnings)
    assert "metric auc is NaN" in said and "in the clear, such as recall_rare" in said
    assert "sent neither" in said


def test_what_a_strategy_saves_is_right_or_has_a_warning():
    class Saves(stock.FedAvg):
        def aggregate_evaluate(self, server_round, replies):
            rows = [one.content["metrics"] for one in replies]
            self.plain_loss, self.time = np.mean([row["loss"] for row in rows]), time.time()
            pathlib.Path("total").write_text(str(sum(row["hits"] for row in rows)))
            print(max(row["by-class"][0] for row in rows), file=worst, flush=True)
            least = min(row["by-class"][0] for row in rows)
            np.savez("least", least)
            pathlib.Path("least.pkl").write_bytes(pickle.dumps({"least": least}))
            return super().aggregate_evaluate(server_round, [
                one for one in replies if one.content["metrics"]["loss"] >= 0])

    grid = Summing(client())
    with open("worst", "w") as worst:
        grid.play(starting(Saves, 1))
    assert pathlib.Path("total").read_text() == str(sum(NODES))
    said = " ".join(grid.warnings)
    assert re.findall("into (.*?),", said) == [
        "the file least.npz", "the file least.pkl", "the file worst", "the variable plain_loss"]
    assert re.search("metric [a-z-]+, metric .* if a node reports -1", said)


def test_an_exception_that_only_an_outlier_causes_has_a_warning():
    def within_budget(about):
        if about["epsilon"] > 3:
            raise OverflowError
        return True

    grid = Summing(client(about=lambda node: {"epsilon": 4.0 if node == 2 else 0.2}))
    grid.play(keeping(within_budget))
    assert "raises OverflowError if a node reports far more" in " ".join(grid.warnings)


def test_the_user_can_vouch_only_for_what_the_check_cannot_decide(monkeypatch):
    def waits(arrays, weights, _):
        if os.getpid() != real:
            threading.Event().wait()
        return mean(arrays, weights, _)

    real = os.getpid()
    monkeypatch.setattr("parley._flower.isolation._IDLE_SECONDS", 0.5)
    with pytest.raises(UsageError, match="cannot check .* a thread.*mean-is-enough"):
        Summing(client()).play(starting(by_layer(waits), 1))
    monkeypatch.setattr("parley._flower.isolation._IDLE_SECONDS", 60)
    reply = client(about=lambda node: {"epochs": 5})
    app = keeping(lambda about: about["epochs"] == 5)
    with pytest.raises(UsageError, match="cannot check .* each node's epochs"):
        Summing(reply).play(app)
    grid = Summing(reply, vouched=True)
    assert grid.play(app)[0]["b"] == pytest.approx(app(Direct(reply))[0]["b"])
    assert "runs unchecked" in grid.warnings[0]
    with pytest.raises(UsageError, match=SINGLE):
        Summing(reply, vouched=True).play(starting(stock.FedMedian))


def test_a_run_without_a_trained_round_fails():
    def one_fails(message):
        if message.metadata.dst_node_id == 3:
            return Message(Error(7), reply_to=message)
        return older_client()(message)

    class Forgets(stock.FedAvg):
        def aggregate_train(self, server_round, replies):
            return None, None

    for reply, app in [
            (client(), starting(Forgets, 2)),
            (client(fails=NODES), starting(stock.FedAvg, 2)), (client(), starting(stock.FedAvg, 0)),
            (one_fails, serving(lambda: older.FedAvg(accept_failures=False,
                                                     initial_parameters=initial())))]:
        with pytest.raises(RuntimeError, match="has not been trained"):
            Summing(reply).play(app)


def test_a_strategy_may_exit_in_its_first_aggregation():
    class Exits(older.FedAvg):
        def aggregate_fit(self, *values):
            raise SystemExit

    grid = Summing(older_client())
    grid.play(serving(Exits))
    assert "The strategy has returned no model." in grid.warnings


def test_native_code_in_a_copy_writes_no_file_if_the_kernel_can_prevent_it():
    libc = ctypes.CDLL(None)
    isolated(lambda: libc.creat(b"model", 0o600))
    assert os.path.exists("model") == (libc.syscall(444, 0, 0, 1) < 0)  # Landlock's version


def test_the_check_of_a_strategy_leaves_no_trace(capfd):
    class Saves(stock.FedAvg):
        calls = 0

        def aggregate_train(self, number, replies):
            result = super().aggregate_train(number, replies)
            self.calls += 1
            mapped[0] += 1
            folder = pathlib.Path(f"round-{number}").absolute()
            folder.mkdir()
            np.savez(folder / "new", *result[0].to_numpy_ndarrays())
            assert os.listdir(folder) == ["new.npz"] and os.path.getsize(folder / "new.npz")
            (folder / "new.npz").rename(folder / "model.npz")
            print(self.calls, file=log, flush=True)
            with open("calls", "a") as calls:
                print(self.calls, file=calls)
            print("saved")
            return result

    mapped = mmap.mmap(-1, 1)
    with open("log", "w") as log:
        Summing(client()).play(starting(Saves))
    assert mapped[0] == 3
    assert sorted(os.listdir()) == ["calls", "log", "round-1", "round-2", "round-3"]
    assert pathlib.Path("calls").read_text() == pathlib.Path("log").read_text() == "1\n2\n3\n"
    assert capfd.readouterr().out == "saved\n" * 3


def test_a_strategy_is_checked_while_another_thread_updates_the_nodes():
    class Busy(Summing):
        def get_node_ids(self):
            if threading.current_thread().name == "updater":
                entered.set()
                done.wait()
            return list(NODES)

    class Waits(older.FedAvg):
        def configure_fit(self, server_round, parameters, client_manager):
            instructions = super().configure_fit(server_round, parameters, client_manager)
            if not entered.is_set():
                threading.Thread(target=client_manager.all, name="updater", daemon=True).start()
                entered.wait()
            return instructions

    entered, done, grid = threading.Event(), threading.Event(), Busy(older_client())
    os.register_at_fork(after_in_parent=done.set)
    grid.play(serving(lambda: Waits(fraction_evaluate=0, initial_parameters=initial())))
    assert len(grid.sums) == 3


def test_too_few_replies_are_failures_and_too_few_evaluators_get_company(capsys):
    grid = Summing(client(fails=NODES[2:]))
    with pytest.raises(RuntimeError, match="has not been trained"):
        grid.play(starting(stock.FedAvg))
    assert not grid.sums
    assert "fewer than 3 nodes have replied" in capsys.readouterr().err
    grid = Summing(older_client())
    grid.play(serving(lambda: older.FedAvg(fraction_evaluate=0.1)))
    assert list(map(len, grid.sums)) == [6, 3] * 3


def test_the_check_does_not_wait_for_a_lost_node(monkeypatch):
    class Loses(Summing):
        def get_node_ids(self):
            return list(NODES)[bool(self.sent):]

    monkeypatch.setattr("parley._flower.isolation._SECONDS", 30)
    grid = Loses(client(fails=NODES[:1]))
    grid.play(lambda grid: stock.FedAvg(min_available_nodes=len(NODES), fraction_evaluate=0).start(
        grid, ArrayRecord({key: Array(np.ones(2)) for key in "wb"}), 1))
    assert list(map(len, grid.sums)) == [5]


def test_no_sum_binds_a_model_that_the_strategy_keeps_after_a_failure():
    def reply(message):
        if message.metadata.dst_node_id == 3 and message.metadata.group_id == "1":
            return Message(Error(7), reply_to=message)
        return older_client()(message)

    grid = Summing(reply)
    grid.play(serving(lambda: older.FedAvg(accept_failures=False, fraction_evaluate=0)))
    assert list(map(len, grid.sums)) == [6, 6]


def test_a_site_sends_no_value_in_the_clear_and_answers_only_one_kind_of_question():
    def hold(reply, lr=0.1):
        message = Message(RecordDict({"arrays": ArrayRecord({"w": Array(np.ones(2))}),
                                      "config": ConfigRecord({"lr": lr})}), 5, "train")
        return HeldReply(identify(message), message, reply(message))

    def ask(held, weights, about=None, number=1, places=None, **weighting):
        outline = Outline.from_content((about or held).public.content)
        weighting = Weighting(**{"by": "metrics[num-examples]", **weighting})
        return held.term(Question(outline.model, outline.message, layout_of(outline.fields), [],
                                  number, weighting, places or {}).encode(), weights)

    assert "Ann" not in hold(client(fails=[5])).public.error.reason
    reply = client(lambda node: "w", about=lambda node: {"name": "Ann", "rows": b"Ann" * node})
    held, weights = hold(reply), {}
    assert json.loads(held.public.content["outline"]["json"])[2] == [
        ["metrics", "metrics", "num-examples", "int64", []],
        ["metrics", "metrics", "loss", "float64", []], ["metrics", "metrics", "hits", "int64", []],
        ["metrics", "metrics", "by-class", "float64", [2]], ["about", "config", "name", "str", []],
        ["about", "config", "rows", "bytes", []], ["arrays", "arrays", "w", "float64", [2]]]
    assert ask(held, weights) == ask(held, weights)
    for reason, question in [
            ("latest reply", lambda: ask(held, {}, number=2)),
            ("latest reply", lambda: ask(hold(reply, lr=0), {}, about=held)),
            ("does not need", lambda: ask(hold(reply), {}, places={"arrays[w]": [0]})),
            ("number of examples", lambda: ask(hold(reply), {}, by="metrics[hits]")),
            ("other weights", lambda: ask(hold(reply), weights, plain_arrays=True))]:
        with pytest.raises(ValueError, match=reason):
            question()
    with pytest.raises(ValueError, match="invalid"):
        Outline.from_content(RecordDict({"outline": ConfigRecord({"json": '["", "", [[1]]]'})}))


@pytest.mark.parametrize("is_median", [False, True])
def test_a_saved_model_has_a_warning_unless_it_is_the_mean(is_median):
    import torch  # This test is the last, because PyTorch makes every fork slow.

    def saves(arrays, weights, _):
        saved = np.median(arrays, 0) if is_median else mean(arrays, weights, _)
        torch.save({"w": torch.tensor(np.resize(saved, 5000))}, "model.pt")
        return mean(arrays, weights, _)

    grid = Summing(client())
    grid.play(starting(by_layer(saves), 1))
    assert any("torch.save" in warning for warning in grid.warnings) == is_median
