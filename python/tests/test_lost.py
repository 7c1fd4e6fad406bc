"""Clients that the coordinator does not hear for longer than their lease, or that
do not hear the coordinator: what they have done counts all the same."""

import subprocess
import sys
import threading

import parley
import pytest
from conftest import wait_until, write_libsvm
from test_client import CUSTOM, LINEAR, Flaky, make_data, probe

HOLDS_THE_LOCK = """
import ctypes, sys, parley, parley._session

if "released" in sys.argv:  # as clients of 0.1
    parley._session.FEATURES = ()

def train(parameters, task):
    with open(sys.argv[2], "a") as log:
        print(task.round, file=log)
    if task.round == 2:
        ctypes.PyDLL(None).sleep(4)  # and no other thread of Python runs
    return parley.Update(parameters, examples=1)

parley.Client(train, name="held").run(sys.argv[1], native="native" in sys.argv)
"""


@pytest.mark.parametrize("release", ["released", "pure", "native"])
def test_work_that_holds_the_interpreters_lock_counts(serve, clients, tmp_path, release):
    server = serve(CUSTOM, "--set", "limits.lease_seconds=1")
    held = subprocess.Popen([sys.executable, "-c", HOLDS_THE_LOCK, server.address,
                             str(tmp_path / "trained"), release])
    clients.start(probe("p1"), server.address)
    assert server.wait() == 0 and held.wait() == 0
    assert clients.join() == {"p1": None}
    lost = "held is lost: no heartbeat for 1s" in (tmp_path / "run.log").read_text()
    assert lost == (release == "released")
    assert (tmp_path / "trained").read_text().split() == ["1", "2", "3"]
    assert [sorted(r["counted"]) for r in server.rounds()] == [["held", "p1"]] * 3


def test_a_coordinator_that_is_back_takes_what_was_done_without_it(serve, native, both, tmp_path):
    clients = both
    write_libsvm(tmp_path / "data.svm", *make_data(1, 60))
    begun, may_end, trained = threading.Event(), threading.Event(), []

    def train(parameters, task):
        trained.append(task.round)
        begun.set()
        assert may_end.wait(90)
        return parley.Update(parameters, examples=1)

    server = serve(LINEAR, "--set", "stop.rounds=2")
    door = Flaky(server.address)
    process = native(door.address, "native", "--data", f"libsvm:{tmp_path}/data.svm")
    clients.start(parley.Client(train, name="python"), door.address)
    log, done = tmp_path / "native.log", "done: training of round 1,"
    # One has its answer ready, the other one is at work.
    wait_until(lambda: begun.is_set() and done in log.read_text(), "the first round")
    server.process.kill()
    server.wait()
    again = serve(LINEAR, "--set", "stop.rounds=2", "--resume")
    door.to = again.address
    wait_until(lambda: "term 2" in log.read_text(), "the native client to come back")
    may_end.set()
    assert again.wait() == 0 and process.wait() == 0
    assert clients.join() == {"python": None}
    door.close()
    assert trained == [1, 2]
    assert log.read_text().count(done) == 1


def test_a_client_without_rows_is_left_out_of_evaluations(serve, both):
    clients = both
    asked = []

    def evaluate(parameters, task):
        asked.append(task.round)
        return parley.Evaluation(examples=0, metrics={})

    server = serve(CUSTOM + "evaluation { held_out: true }")
    clients.start(parley.Client(lambda parameters, task: parley.Update(parameters, 1), evaluate,
                                name="none"), server.address)
    clients.start(probe("p1"), server.address)
    assert server.wait() == 0
    assert clients.join() == {"none": None, "p1": None}
    assert asked == [1]
    assert all(r["held_out.accuracy"] == 0.5 for r in parley.load_run(server.folder).metrics)
