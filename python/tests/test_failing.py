"""Functions that raise, or give back what cannot be."""

import numpy as np
import parley
import pytest
from parley import _proto
from parley._dial import Dismissed
from parley._machine import Machine
from test_client import CUSTOM, NEVER_LOST, probe
from tasks import moved


@pytest.fixture
def clients(both):
    return both


@pytest.mark.parametrize("fail, reason", [
    (lambda p: 1 / 0, "ZeroDivisionError: division by zero"),
    (lambda p: parley.Update({**p, "w": p["w"][0]}, 1), "w has shape [3], expected [2, 3]"),
    (lambda p: parley.Update({"w": p["w"], "x": 1}, 1), "mine [2] is missing"),
    (lambda p: parley.Update({**p, "w": p["w"] + np.inf}, 1), "training diverged: w"),
    (lambda p: parley.Update(p, 0), "examples is 0"),
    (lambda p: parley.Update(p, 1, {"auc": [1]}), "the metric auc is [1], of type list"),
    (lambda p: parley.Update(p, 1, {1: 1}), "names must be strings"),
    (lambda p: p, "train must return a parley.Update, not dict"),
    (lambda p: parley.Update(p, 1e30), "weight"),  # refused by the coordinator
])
def test_a_function_that_fails_costs_the_task_and_says_why(serve, clients, fail, reason):
    server = serve(CUSTOM, "--set", "cohort.quorum=0.5", "--set", "stop.rounds=1")
    clients.start(probe("bad0", fail=fail), server.address, retries=99)
    clients.start(probe("good1"), server.address)
    assert server.wait() == 0
    assert clients.join() == {"bad0": None, "good1": None}
    (record,) = server.rounds()
    assert record["counted"] == ["good1"]
    (refused,) = record["refused"]
    assert refused["client"] == "bad0" and reason in refused["reason"]


def test_what_never_worked_is_raised_at_once(serve, clients, tmp_path):
    server = serve(CUSTOM, "--set", "cohort.min=1", *NEVER_LOST)

    def fail(parameters):
        return parameter  # noqa: F821

    clients.start(probe("p0", fail=fail), server.address)
    assert isinstance(clients.join()["p0"], NameError)
    # What has worked before costs the task, and is tried again.
    broken = []

    def train(parameters, task):
        if task.round == 2 and not broken:
            broken.append(task.round)
            raise OSError("the share is away for a moment")
        return parley.Update(moved(parameters), 1)

    clients.start(parley.Client(train, name="p1"), server.address)
    assert server.wait() == 0
    assert clients.join()["p1"] is None and broken == [2]
    # Quoted text may be a value of the site's data.
    log = (tmp_path / "run.log").read_text()
    assert "NameError: name" in log and ("'parameter'" in log) == (not clients.native)


def test_a_run_that_fails_by_a_function_ends_with_what_that_raises(serve):
    server = serve(CUSTOM, "--set", "cohort.min=1", "--set", "cohort.too_few=FAIL")

    def train(parameters, task):
        if task.round == 2:
            raise OSError("the share is gone for good")
        return parley.Update(parameters, 1)

    with pytest.raises(OSError, match="gone for good") as raised:
        parley.Client(train, name="p1").run(server.address)
    assert isinstance(raised.value.__cause__, parley.Refused)
    assert server.wait() == 1


def test_a_dismissal_is_told_apart_from_the_clients_own_refusal(serve, clients):
    server = serve(CUSTOM, "--set", "cohort.min=1", *NEVER_LOST)
    with parley.connect(server.address) as coordinator:
        clients.start(probe("p0"), server.address, max_model_bytes=1)
        assert type(clients.join()["p0"]) is parley.Refused
        clients.start(probe("p1", before=coordinator.stop), server.address)
        assert type(clients.join()["p1"]) is Dismissed


def test_the_pure_client_states_the_cause_of_a_divergence(serve, monkeypatch):
    causes = []
    send = Machine._send

    def note(self, **message):
        if "task_failed" in message:
            causes.append(message["task_failed"].cause)
        send(self, **message)

    monkeypatch.setattr(Machine, "_send", note)
    server = serve(CUSTOM, "--set", "cohort.min=1", *NEVER_LOST)
    client = probe("p0", fail=lambda p: parley.Update({**p, "w": p["w"] + np.inf}, 1))
    with pytest.raises(ValueError, match="diverged"):
        client.run(server.address, native=False)
    assert causes[0] == _proto.Cause(code="DIVERGED")
