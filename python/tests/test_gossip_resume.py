"""Gossip runs that are stopped, killed and resumed, and their best models."""

import logging
import os
import pathlib
import signal

import numpy as np
import parley
import pytest
from conftest import wait_until
from test_native import gradient, serving

RUN = dict(start={"w": np.zeros(7)}, clients=3, gossip="ring")


@pytest.fixture(autouse=True)
def in_tmp_path(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    # A shell's background jobs ignore the signal.
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield
    signal.signal(signal.SIGINT, before)


def train(parameters, task):
    """Depends on task.state and on the global random numbers."""
    noisy = gradient(parameters["w"], task.part) + np.random.normal(size=7)
    task.state["velocity"] = 0.9 * task.state.get("velocity", 0) + noisy
    parameters["w"] -= 0.01 * task.state["velocity"]
    return parley.Update(parameters, examples=30)


@pytest.mark.parametrize("simulate", [False, True])
def test_ctrl_c_leaves_the_average_and_a_run_that_resumes(simulate):
    script = os.getpid()

    def interrupting(parameters, task):
        update = train(parameters, task)
        if (task.round, task.part) == (3, 0):
            os.kill(script, signal.SIGINT)
        return update

    with pytest.raises(KeyboardInterrupt):
        parley.run(interrupting, **RUN, rounds=10 ** 6, folder="run", simulate=simulate)
    assert signal.getsignal(signal.SIGINT) is signal.default_int_handler
    stopped = parley.load_run("run")
    assert stopped.state is parley.RunState.STOPPED and stopped.parameters["w"].any()
    rounds = stopped.rounds + 3
    resumed = parley.run(train, **RUN, rounds=rounds, folder="run", resume=True)
    undisturbed = parley.run(train, **RUN, rounds=rounds)
    assert (resumed.parameters["w"] == undisturbed.parameters["w"]).all()


def test_a_second_ctrl_c_ends_the_run_at_once():
    def interrupting(parameters, task):
        for _ in range(2 * (task.round == 3)):
            signal.raise_signal(signal.SIGINT)
        return train(parameters, task)

    with pytest.raises(KeyboardInterrupt):
        parley.run(interrupting, **RUN, rounds=10 ** 6, folder="run", simulate=True)
    assert parley.load_run("run").state is parley.RunState.STOPPED


def test_task_state_goes_back_in_restarted_and_in_live_peers(clients, caplog):
    trained = []
    sets = {"checkpoints.every": 10, "cohort.min_to_continue": 3, "gossip.send_result": True}

    def counting(parameters, task):
        task.state["sum"] = task.state.get("sum", 0) + task.round
        parameters["w"] -= 1e-4 * task.state["sum"] * gradient(parameters["w"], task.part)
        return parley.Update(parameters, examples=30)

    def crashing(parameters, task):
        if task.round == 17:
            wait_until(lambda: len(list(pathlib.Path().glob("p?/gossip-*/checkpoint-0-10"))) == 3)
            victim._session._bridge.process.kill()
            wait_until(lambda: task.cancelled, "the end of the program")
        return counting(parameters, task)

    def recording(parameters, task):
        trained.append(task.round)
        return counting(parameters, task)

    address, ended = serving(**RUN, rounds=20, sets=sets, folder="run")
    for i in (0, 1):
        clients.start(parley.Client(counting if i else recording, name=f"p{i}", part=(i, 3)),
                      address, state=f"p{i}")
    victim = parley.Client(crashing, name="p2", part=(2, 3))
    with pytest.raises(RuntimeError, match="SIGKILL"):
        victim.run(address, state="p2")
    parley.Client(counting, name="p2", part=(2, 3)).run(address, state="p2")
    assert set(clients.join().values()) == {None}
    assert len(trained) > 21
    undisturbed = parley.run(counting, **RUN, rounds=20)
    assert (ended().parameters["w"] == undisturbed.parameters["w"]).all()
    assert not [record for record in caplog.records
                if record.levelno >= logging.WARNING and "task.state" in record.message]


def test_patience_and_the_best_model():
    def climb(parameters, task):
        return parley.Update({"w": parameters["w"] + 1}, examples=1)

    def evaluate(parameters, task):
        return parley.Evaluation(1, {"loss": 1, "score": -abs(parameters["w"][0] - 3)})

    run = parley.run(climb, evaluate, **RUN, rounds=100, patience=2, best_by="score",
                     sets={"evaluation.every": 1})
    assert run.rounds == 5
    np.testing.assert_allclose([run.parameters["w"][0], run.latest["w"][0]], [3, 5])
    assert "best round 3" in repr(run)


def test_a_remote_result_is_sent_unless_the_run_forbids_it(queue, clients):
    server = queue()
    np.savez("start.npz", w=np.zeros(7))
    peers = [parley.Client(train, name=f"p{i}", part=(i, 2)) for i in range(2)]
    for peer in peers:
        clients.start(peer, server.address)
    with parley.connect(server.address) as coordinator:
        def run(gossip):
            name = coordinator.submit(
                'model { custom { name: "ours" } } start { file: "start.npz" } '
                f"data {{ partition {{ parts: 2 }} }} stop {{ rounds: 2 }} gossip {{ {gossip} }}")
            wait_until(lambda: coordinator.run(name).state.over, "the run's end")
            return coordinator.run(name)

        assert run("").parameters["w"].any()
        kept = run("send_result: false")
        for one in (kept, parley.load_run(kept.folder)):
            with pytest.raises(FileNotFoundError, match="send_result"):
                one.parameters
            with pytest.raises(FileNotFoundError, match="patience"):
                one.best
    for peer in peers:
        peer.stop()
    clients.join()
