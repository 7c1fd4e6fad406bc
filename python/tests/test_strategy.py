"""Aggregation and central evaluation in Python, patience, and the best model by a metric."""

import collections
import io
import json
import os
import pathlib
import re
import signal
import subprocess
import sys

import numpy as np
import pytest

import parley
from conftest import BIN, TOP, wait_until
from parley._coordinator_process import CoordinatorProcess
from parley._strategy_state import read_state, write_state

BUILT_IN = """model { softmax {} }
data { train { mixture { rows: 60 features: 4 separation: 1 } } partition { parts: 3 power_law {} }
       test { mixture { rows: 40 features: 4 separation: 1 } } }
local { gd { steps: 5 } step_size { initial: 0.5 } }
stop { rounds: 4 }
"""
SCORES = [0.1, 0.3, 0.2, 0.6, 0.5, 0.6, 0.4, 0.9, 0.9, 0.9]  # Round 4 is the best until round 8.


def train(parameters, task):
    random = np.random.default_rng(task.seed)
    return parley.Update({name: value + task.part + 1 if value.dtype.kind == "i"
                          else value + random.normal(size=value.shape)
                          for name, value in parameters.items()},
                         examples=task.part + 1, metrics={"part": task.part}, local_steps=7)


def mean(parameters, updates, round):
    weights = [update.examples for update in updates]
    return {name: np.average([update.parameters[name] for update in updates], 0, weights)
            for name in parameters}


def with_momentum(parameters, updates, round):
    velocity = round.state.setdefault("velocity", {"w": 0.0})
    round.state["calls"] = round.state.get("calls", 0) + 1
    noise = np.random.default_rng(round.seed).normal()
    velocity["w"] = velocity["w"] / 2 + mean(parameters, updates, round)["w"] - parameters["w"]
    return {"w": parameters["w"] + velocity["w"] + noise / round.state["calls"]}


def score(parameters, round):
    return {"score": SCORES[round.number - 1], "w": parameters["w"][0]}


def run(folder, learner=train, **arguments):
    return parley.run(learner, **{"start": {"w": np.zeros(3)}, "clients": 2, "rounds": 4,
                                  "simulate": True, "progress": False, "folder": folder,
                                  **arguments})


def resumable(folder, aggregate=with_momentum, evaluate_central=score, **arguments):
    return run(folder, aggregate=aggregate, evaluate_central=evaluate_central, rounds=10,
               patience=3, best_by="score", sets={"checkpoints.every": 2}, **arguments)


@pytest.fixture(scope="module")
def uninterrupted(tmp_path_factory):
    return resumable(tmp_path_factory.mktemp("whole"))


def assert_resumes(folder, uninterrupted):
    resumed = resumable(folder, resume=True)
    assert resumed.reason == uninterrupted.reason
    assert resumed.parameters["w"].tobytes() == uninterrupted.parameters["w"].tobytes()
    assert resumed.best["w"].tobytes() == uninterrupted.best["w"].tobytes()
    assert [row["test_set.score"] for row in resumed.metrics] == SCORES[:7]


def in_round(number, function, instead):
    """Returns a function that calls `instead` in that round, and `function` in the others."""
    return lambda *given: (instead if given[-1].number == number else function)(*given)


def program(name, *words):
    return subprocess.run([f"{BIN}/{name}", *map(str, words)], capture_output=True, text=True,
                          timeout=90)


@pytest.mark.parametrize("optimizer", ["plain {}", "adam { step_size: 0.1 }"])
def test_a_weighted_mean_matches_fed_avg_for_all_kinds_of_tensors(tmp_path, optimizer):
    start = {"w": np.ones((2, 1500), "f4"), "half": np.ones(2, "f2"), "steps": np.array(3),
             "bn.running_mean": np.zeros(2, "f4"), "own": np.zeros(2, "f4")}
    text = ('model { custom { name: "m" merge { tensors: "own" rule: LOCAL } } } '
            f"aggregation {{ {optimizer} }}")
    seen = {}

    def aggregate(parameters, updates, round):
        seen["aggregate"] = {name: value.dtype.name for name, value in parameters.items()}
        return mean(parameters, updates, round)

    def evaluate_central(parameters, round):
        seen["evaluate"] = {name: value.dtype.name for name, value in parameters.items()}
        return parley.Evaluation(1, {"loss": 1})

    expected = run(tmp_path / "built-in", start=start, run=text).parameters
    found = run(tmp_path / "python", start=start, run=text, aggregate=aggregate,
                evaluate_central=evaluate_central).parameters
    assert found.keys() == expected.keys() and found["steps"] == expected["steps"] > 3
    for name in expected:
        np.testing.assert_allclose(found[name], expected[name], rtol=0,
                                   atol=1e-2 if name == "half" else 1e-5)
    assert seen["aggregate"] == dict.fromkeys(["w", "half", "bn.running_mean"], "float32")
    assert seen["evaluate"] == {name: start[name].dtype.name for name in start if name != "own"}


def test_functions_get_the_trained_parameters_and_may_keep_them(tmp_path):
    trained, given, evaluated = {}, [], []

    def recording(parameters, task):
        trained[task.round, task.client] = update = train(parameters, task)
        return parley.Update({"w": update.parameters["w"].copy()}, update.examples,
                             update.metrics, update.local_steps)

    def aggregate(parameters, updates, round):
        given.append(updates)
        round.state["last"] = round.number
        return {"w": [round.number * 1e-30, 2, 3]}

    def evaluate_central(parameters, round):
        evaluated.append(parameters["w"])
        with pytest.raises(TypeError):
            round.state["last"] = 0
        return {"loss": 1 / round.state["last"]}

    result = run(tmp_path, recording, clients=3, rounds=9, aggregate=aggregate,
                 evaluate_central=evaluate_central, sets={"stop.loss": 0.4})
    assert "stop.loss" in result.reason
    assert [w[0] for w in evaluated] == [1e-30, 2e-30, 3 * 1e-30]  # Without any rounding.
    for number, updates in enumerate(given, 1):
        assert [(u.client, u.examples, u.metrics, u.local_steps) for u in updates] == [
            (f"client-{i + 1}", i + 1, {"part": i}, 7) for i in range(3)]
        for update in updates:
            np.testing.assert_allclose(update.parameters["w"],
                                       trained[number, update.client].parameters["w"])


def test_native_clients_and_what_has_no_functions(tmp_path):
    text = BUILT_IN + "wire { up: ENCODING_BFLOAT16 inline_bytes: 0 }"
    expected = parley.run(run=text, folder=tmp_path / "built-in", simulate=True).parameters
    found = parley.run(run=text, folder=tmp_path / "both", aggregate=mean).parameters
    np.testing.assert_allclose(found["weight"], expected["weight"], atol=1e-3)
    for words in (("parley", "replay", tmp_path / "both"),
                  ("parley", "simulate", tmp_path / "both/run.textproto", "--dir", tmp_path / "s"),
                  ("parley-server", "--resume", "--dir", tmp_path / "both")):
        done = program(*words)
        assert done.returncode != 0 and "Python function aggregate" in done.stderr
    # A replay evaluates nothing, so it needs no function.
    parley.run(run=text, folder=tmp_path / "evaluated", evaluate_central=lambda *_: {"x": 1})
    assert program("parley", "replay", tmp_path / "evaluated").returncode == 0


def test_a_queue_refuses_a_run_that_needs_a_function(queue):
    with parley.connect(queue().address) as coordinator:
        with pytest.raises(ValueError, match="Python function evaluate_central"):
            coordinator.submit(BUILT_IN + "evaluation { custom: true }")


def test_patience_and_the_best_model_by_a_metric(uninterrupted):
    assert len(uninterrupted.metrics) == 7
    assert re.search("stop.patience.*score.*round 4", uninterrupted.reason)
    assert uninterrupted.best["w"][0] == uninterrupted.metrics[5]["test_set.w"]  # A tie.
    assert "best model is from round 6 (score 0.6)" in uninterrupted.log
    assert "stop.patience was reached" in uninterrupted.report


def test_patience_by_a_metric_of_the_clients_without_a_best_model(tmp_path):
    def evaluate(parameters, task):
        return parley.Evaluation(1, {"wer": -SCORES[task.round - 1]})

    result = run(tmp_path, evaluate=evaluate, rounds=10, patience=2,
                 best_by=parley.config.BestByMetric(name="wer", lower_is_better=True),
                 sets={"checkpoints.best": False})
    assert len(result.metrics) == 6 and not (tmp_path / "best.safetensors").exists()


@pytest.mark.parametrize("more", ["", "aggregation { fed_buff { size: 2 } }",
                                  "aggregation { scaffold {} } evaluation { every: 2 }"])
def test_patience_in_the_simulator(tmp_path, more):
    result = parley.run(run=BUILT_IN + more, rounds=200, patience=3, simulate=True, folder=tmp_path)
    losses = [row["test_set.loss"] for row in result.metrics if "test_set.loss" in row]
    assert "stop.patience" in result.reason and np.argmin(losses) == len(losses) - 4


def test_gossip_refuses_the_functions(tmp_path):
    for given in ({"aggregate": mean}, {"evaluate_central": score}):
        with pytest.raises(ValueError, match="cannot be combined with gossip"):
            run(tmp_path / "run", gossip="ring", **given)


def test_a_metric_that_is_not_reported_fails_the_first_evaluation(tmp_path):
    with pytest.raises(RuntimeError, match='best_by_metric.*"scor".*score, w'):
        run(tmp_path, evaluate_central=score, best_by="scor")
    assert len(parley.load_run(tmp_path).metrics) == 1


@pytest.mark.parametrize("built_in", [False, True])
def test_a_failure_keeps_its_reason_if_the_clients_end_first(tmp_path, monkeypatch, built_in):
    step = CoordinatorProcess.step
    late = iter(range(20))  # steps for which the coordinator seems to outlive its run
    monkeypatch.setattr(CoordinatorProcess, "step",
                        lambda self: step(self) or next(late, None) is not None)
    wrong = {"evaluate_central": lambda *_: {"score": 1.0}, "best_by": "scor"}
    with pytest.raises(RuntimeError, match='best_by_metric.*"scor"'):
        if built_in:
            parley.run(run=TOP / "examples/mixture_quick.textproto", folder=tmp_path,
                       progress=False, **wrong)
        else:
            run(tmp_path, **wrong)


def spoil_state(parameters, updates, round):
    round.state["calls"] = {1, 2}
    return parameters


def interrupt(*_):
    raise KeyboardInterrupt


@pytest.mark.parametrize("wrong, error, text", [
    (lambda *_: 1 / 0, ZeroDivisionError, "division"),
    (lambda *_: None, TypeError, "NoneType"),
    (lambda *_: {"w": np.zeros(1)}, ValueError, r"w has shape \[1\]"),
    (lambda *_: {"w": np.full(3, np.nan)}, ValueError, "NaN.* in w"),
    (spoil_state, TypeError, r"\['calls'\] is of type set"),
    (interrupt, KeyboardInterrupt, None)])
def test_a_failed_aggregation_keeps_the_previous_model(tmp_path, uninterrupted, wrong, error, text):
    with pytest.raises(error, match=text):
        resumable(tmp_path, aggregate=in_round(6, with_momentum, wrong))
    ended = parley.load_run(tmp_path)
    assert ended.state.name == ("STOPPED" if wrong is interrupt else "FAILED")
    assert re.search(text or "Interrupt", ended.reason)
    assert ended.latest["w"][0] == uninterrupted.metrics[4]["test_set.w"]
    assert (tmp_path / "checkpoint-00000005").exists()
    assert_resumes(tmp_path, uninterrupted)


@pytest.mark.parametrize("wrong, error, text", [
    (lambda *_: 1 / 0, ZeroDivisionError, "division"),
    (lambda *_: (0.1, {}), TypeError, "tuple"),
    (lambda *_: {"score": np.nan}, RuntimeError, 'nan for the metric "score"'),
    (lambda *_: {}, RuntimeError, "0 metrics"),
    (interrupt, KeyboardInterrupt, None)])
def test_a_failed_evaluation_is_repeated(tmp_path, uninterrupted, wrong, error, text):
    with pytest.raises(error, match=text):
        resumable(tmp_path, evaluate_central=in_round(4, score, wrong))
    ended = parley.load_run(tmp_path)
    assert ended.state.name == ("STOPPED" if wrong is interrupt else "FAILED")
    assert re.search(text or "Interrupt", ended.reason)
    assert_resumes(tmp_path, uninterrupted)


def test_resuming_needs_the_same_functions(tmp_path):
    run(tmp_path, aggregate=mean, evaluate_central=score, rounds=1)
    with pytest.raises(ValueError, match="needs the argument aggregate"):
        run(tmp_path, run=tmp_path / "run.textproto", evaluate_central=score, resume=True)


def test_a_killed_coordinator_resumes(tmp_path, uninterrupted):
    def kill(parameters, updates, round):
        os.kill(int(re.search(r"\d+", (tmp_path / "lock").read_text())[0]), signal.SIGKILL)
        return parameters

    with pytest.raises(RuntimeError, match="SIGKILL"):
        resumable(tmp_path, aggregate=in_round(6, with_momentum, kill))
    assert_resumes(tmp_path, uninterrupted)


def test_a_killed_script_resumes(tmp_path, uninterrupted):
    script = ("import os, sys; from test_strategy import *; resumable(sys.argv[1], "
              "in_round(6, with_momentum, lambda *_: os.kill(os.getpid(), 9)))")
    done = subprocess.run([sys.executable, "-B", "-c", script, tmp_path], timeout=90,
                          cwd=pathlib.Path(__file__).parent)
    assert done.returncode == -signal.SIGKILL
    wait_until(lambda: not (tmp_path / "address").exists(), "the coordinator's end")
    status = json.loads((tmp_path / "status.json").read_text())
    assert (status["state"], status["round"]) == ("stopped", 5) and "script" in status["reason"]
    assert_resumes(tmp_path, uninterrupted)


def test_a_slow_function_blocks_neither_status_nor_registration(tmp_path, clients):
    address = []

    def join(at, name):
        address.append(at)
        clients.start(parley.Client(train, name=name), at, native=False)

    def aggregate(parameters, updates, round):
        join(address[0], "late")
        with parley.connect(address[0]) as coordinator:
            wait_until(lambda: "late joined" in (tmp_path / "log").read_text(), "a registration")
            wait_until(lambda: coordinator.status().phase == "aggregate", "the round's status")
        return updates[0].parameters

    result = parley.serve(start={"w": np.zeros(3)}, clients=1, rounds=1, listen="127.0.0.1:0",
                          flags=["--threads", "1"], folder=tmp_path, aggregate=aggregate,
                          on_listening=lambda at: join(at, "first"))
    assert result.parameters["w"].all()
    assert clients.join() == {"first": None, "late": None}


def test_state_is_restored_exactly():
    state = {"plain": [None, True, 2 ** 70, 0.1, float("inf"), "é\n"], 3: {("a", 1): ()},
             "scalar": np.float32(0.1), "zero-d": np.array(1), "empty": np.zeros((0, 2), bool),
             "strided": np.arange(6, dtype="f2").reshape(2, 3).T}
    file = io.BytesIO()
    write_state(file, state)
    restored = read_state(io.BytesIO(file.getvalue() + b"\0\0"))
    assert repr(restored) == repr(state) and type(restored["scalar"]) is np.float32
    for value in (np.array([None]), collections.defaultdict(list), object()):
        with pytest.raises(TypeError, match=r"round.state\['x'\]\[0\]"):
            write_state(io.BytesIO(), {"x": [value]})


def test_the_example_of_the_manual(tmp_path):
    page = (TOP / "docs" / "own-code.md").read_text()
    (code,) = re.findall(r"```python by=test_strategy.py\n(.*?)```", page, re.DOTALL)
    done = subprocess.run([sys.executable, "-B", "-c", code], cwd=tmp_path, capture_output=True,
                          text=True, timeout=90)
    assert "stop.patience was reached" in done.stdout, done.stderr


def test_an_interrupted_evaluation_repeats_only_what_clients_can_undo(tmp_path):
    def train(parameters, task):
        task.state["calls"] = task.state.get("calls", 0) + 1
        return parley.Update({"w": parameters["w"] + task.state["calls"]}, 1)

    def evaluate_central(parameters, round):
        if round.number == interrupted:
            raise KeyboardInterrupt
        return {"loss": 1}

    arguments = dict(start={"w": np.zeros(1)}, clients=1, rounds=8, folder=tmp_path,
                     evaluate_central=evaluate_central, resume=True)
    interrupted = 5
    with pytest.raises(KeyboardInterrupt):
        parley.run(train, **arguments)
    interrupted = None
    assert parley.run(train, **arguments).parameters["w"] == sum(range(1, 9))


def test_aggregate_does_not_silently_replace_a_strategy():
    with pytest.raises(ValueError, match="aggregation.median"):
        parley.run(print, start={"w": 0}, rounds=1, run="aggregation { median {} }",
                   aggregate=print)
