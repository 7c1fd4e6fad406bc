"""parley.run(): coordinator and clients on this machine, from a script, a function,
a thread; and that nothing is left of it."""

import os
import pathlib
import signal
import subprocess
import sys
import threading

import numpy as np
import pytest

import parley
from conftest import TOP, wait_until

START = {"w": np.zeros(3), "half": np.ones(2, "f2"), "seen": np.int64(7)}


@pytest.fixture(autouse=True)
def in_a_new_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("simulate", [False, True])
def test_it_trains_and_gives_back_the_types_that_came_in(simulate):
    here, kinds = os.getpid(), {name: np.asarray(x).dtype for name, x in START.items()}

    def train(parameters, task):
        assert {name: x.dtype for name, x in parameters.items()} == kinds
        assert all(isinstance(x, np.ndarray) for x in parameters.values())  # "seen" too
        assert (os.getpid() == here) == simulate
        parameters["w"] += task.part
        parameters["half"] += 1
        parameters["seen"] += 1
        return parley.Update(parameters, examples=1, metrics={
            "loss": np.float32(1 / task.round), "parts": task.parts, "auc": float("nan")})

    run = parley.run(train, lambda p, task: parley.Evaluation(1, {"loss": 9 - task.round}),
                     start=START, clients=3, rounds=2, simulate=simulate)
    assert (run.state, run.rounds) == (parley.RunState.FINISHED, 2)
    assert "all rounds are done" in run.reason
    assert run.parameters["w"].tolist() == [2, 2, 2]  # the mean of 0, 1 and 2, twice
    assert run.parameters["half"].tolist() == [3, 3] and run.parameters["seen"] == 9
    assert {name: x.dtype for name, x in run.parameters.items()} == kinds
    last = run.metrics[-1]
    assert (last["train_loss"], last["metrics.parts"]) == (0.5, 3) and "metrics.auc" not in last
    assert run.loss == last["held_out.loss"] == 7
    assert run.folder == pathlib.Path("runs/run-1").absolute() and "client-2 joined" in run.log
    assert repr(run) == "<parley.Run run: finished after 2 of 2 rounds, loss 7>"
    assert "<svg" in run._repr_html_()


@pytest.mark.parametrize("simulate", [False, True])
def test_what_a_function_raises_is_raised_at_once(simulate):
    class Mine(Exception):
        pass

    def train(parameters, task):
        if task.part == 1:
            raise Mine("of my own")  # which the other process cannot pickle
        return parley.Update(parameters, 1)

    with pytest.raises(Mine if simulate else RuntimeError, match="of my own") as raised:
        parley.run(train, start=START, clients=2, rounds=1000, simulate=simulate)
    assert simulate or "in train" in str(raised.value.__cause__)

    def typo(parameters, task):
        return parameter  # noqa: F821

    with pytest.raises(NameError, match="parameter"):
        parley.run(typo, start=START, clients=2, rounds=1000, simulate=simulate)


SCRIPT = """
import signal
import numpy as np
import parley

signal.signal(signal.SIGINT, signal.default_int_handler)  # A shell's background jobs ignore it.

def train(parameters, task):
    if task.part == 0 and task.round == 3:
        print("third", flush=True)
    return parley.Update(parameters, 1)

parley.run(train, start={"w": np.zeros(1)}, clients=2, rounds=10 ** 6)
"""


def children_of(pid):
    """Of a process and their own, by number."""
    below = []
    for child in pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
        below += [int(child), *children_of(child)]
    return below


@pytest.mark.parametrize("how", [signal.SIGINT, signal.SIGKILL])
def test_nothing_is_left_of_a_script_that_is_interrupted(tmp_path, how):
    (tmp_path / "script.py").write_text(SCRIPT)  # without a guard around what it does
    script = subprocess.Popen([sys.executable, "script.py"], stdout=subprocess.PIPE,
                              stderr=subprocess.PIPE, text=True, start_new_session=True)
    assert script.stdout.readline() == "third\n"
    processes = children_of(script.pid)
    assert len(processes) >= 2  # the coordinator with its clients, and at least one worker
    os.killpg(script.pid, how)  # as a terminal and a notebook do it
    said = script.communicate(timeout=90)[1]
    wait_until(lambda: not any(pathlib.Path(f"/proc/{p}").exists() for p in processes),
               "all processes to end")
    run = parley.load_run("runs/run-1")
    assert run.state is parley.RunState.STOPPED and run.rounds >= 2
    assert run.parameters["w"] == 0
    assert how == signal.SIGKILL or said.endswith("KeyboardInterrupt\n")


def test_clients_with_data_of_their_own_in_a_thread_and_a_run_file(tmp_path):
    done = []

    def client(number):
        return parley.Client(lambda parameters, task: parley.Update(
            {"w": parameters["w"] + number}, examples=number), parameters={"w": np.float32(0)})

    def work():
        done.append(parley.run([client(1), client(3)], rounds=4, folder="mine", run={
            "name": "mine", "stop": {"rounds": 9}, "aggregation": parley.config.Uniform()},
            sets={"aggregation.plain.step_size": np.float32(0.5), "tags": ["a", "b"]}))

    thread = threading.Thread(target=work)
    thread.start()
    thread.join(90)
    (run,) = done
    assert (run.name, run.folder) == ("mine", tmp_path / "mine")
    assert run.parameters["w"] == 4 and run.parameters["w"].dtype == np.float32
    assert run.loss is None  # nobody has evaluated, nor said a loss
    with pytest.raises(FileNotFoundError, match="no best model"):
        run.best
    assert list(run.config.tags) == ["a", "b"]


def test_the_best_model_is_only_one_that_a_measure_chose():
    def best_by(measure):
        return parley.run(lambda p, task: parley.Update({"w": p["w"] + 1}, 1),
                          lambda p, task: parley.Evaluation(1, {measure: task.round % 3 / 2}),
                          start={"w": np.zeros(1)}, clients=1, rounds=3).best

    assert best_by("auc")["w"] == 2
    with pytest.raises(FileNotFoundError, match="no best model.*best_by"):
        best_by("dice")


def test_the_scores_of_a_run_are_those_of_its_best_round():
    def climb(parameters, task):
        return parley.Update({"w": parameters["w"] + 1}, examples=1)

    def score(parameters, task):
        distance = abs(parameters["w"][0] - 3)
        return parley.Evaluation(1, {"loss": 1 + distance, "accuracy": 0.9 - distance / 10})

    run = parley.run(climb, score, start={"w": np.zeros(1)}, clients=2, rounds=9, patience=2)
    assert (run.rounds, run.loss, run.accuracy, run.metrics.loss) == (5, 1, pytest.approx(0.9), 3)
    assert "best round 3, loss 1," in repr(run)


@pytest.mark.parametrize("simulate", [False, True])
def test_runs_of_built_in_models_need_no_function(simulate):
    (pathlib.Path("ours.textproto")).write_text("""
        model { softmax {} } data { train { mixture { rows: 60 features: 4 } } }
        local { sgd {} step_size { initial: 0.1 } } stop { rounds: 9 }""")
    run = parley.run(run="ours.textproto", clients=2, rounds=2, simulate=simulate)
    assert run.rounds == 2 and run.parameters["weight"].shape == (2, 4)
    assert run.loss == run.metrics[-1]["metrics.final_loss"] > 0


def test_a_warning_reaches_the_caller_and_the_models_file():
    def same_at_every_site(parameters, task):
        return parley.Update({"w": parameters["w"] + 1}, 10, {"loss": 1 / task.round})

    with pytest.warns(parley.RunWarning) as issued:
        run = parley.run([same_at_every_site] * 2, start={"w": np.zeros(3)}, rounds=2)
    assert {one.message.code for one in issued} == {"identical_updates"}
    assert [str(one.message) for one in issued] == [str(one) for one in run.warnings]
    with pytest.warns(parley.RunWarning, match="identical"):
        parley.load_parameters(run.folder / "model.safetensors")


def test_wrong_use_is_told_at_once_and_leaves_nothing():
    def train(parameters, task):
        return parley.Update(parameters, 1)

    for wrong, error, why in [
            ({"rounds": 3}, TypeError, "start is missing"),
            ({"start": START}, TypeError, "rounds is missing"),
            ({"start": [np.zeros(3)], "rounds": 3}, TypeError, "dict of arrays by name"),
            ({"start": {"w": "x"}, "rounds": 3}, TypeError, "start: w is of type <U1"),
            ({"start": START, "rounds": 0}, ValueError, "stop.rounds is 0"),
            ({"start": START, "rounds": 1, "run": "model { hidden: 1 }"}, ValueError,
             "Model has no field hidden"),
            ({"start": START, "rounds": 1, "clients": 2, "run": {"cohort": {"min": 3}}},
             ValueError, "cohort.min is 3, but there are 2 clients")]:
        with pytest.raises(error, match=why):
            parley.run(train, **wrong)
    with pytest.raises(TypeError, match="train is missing"):
        parley.run(start=START)
    with pytest.raises(ValueError, match="no data.train"):
        parley.run(run="model { softmax {} features: 2 classes: 2 } cohort { min: 1 } "
                       "local { gd {} step_size { initial: 1 } } stop { rounds: 1 }")
    assert not list(pathlib.Path().glob("runs/*"))


def test_missing_programs_are_told_with_how_to_get_them(monkeypatch, tmp_path):
    monkeypatch.setenv("PARLEY_BIN", str(tmp_path))
    with pytest.raises(FileNotFoundError, match="parley in PARLEY_BIN.*quickstart"):
        parley.run(lambda p, t: None, start=START, rounds=1)


def test_the_example_of_hospitals():
    done = subprocess.run([sys.executable, TOP / "examples" / "python" / "hospitals.py"],
                          capture_output=True, text=True, timeout=90)
    assert done.returncode == 0, done.stderr
    assert done.stdout.startswith("<parley.Run run: finished after 20 of 20 rounds")


def test_a_loaded_runs_paths_start_at_its_folder(tmp_path):
    folder = tmp_path / "runs/second"
    folder.mkdir(parents=True)
    (folder / "run.textproto").write_text('name: "second" start { run: "../first" }')
    assert parley.load_run(folder).config.start.run == str(tmp_path.resolve() / "runs/first")


def test_a_run_does_not_claim_to_correct_the_drift_of_functions():
    def train(parameters, task):
        return parley.Update({"w": parameters["w"] + 1}, 1, local_steps=1)

    clients = [parley.Client(train, parameters={"w": np.zeros(1)}) for _ in range(2)]
    assert not parley.run(clients, rounds=2).config.correct_drift
    with pytest.raises(ValueError, match="only those for PyTorch and scikit-learn apply"):
        parley.run(clients, rounds=2, run="correct_drift: true\n")
