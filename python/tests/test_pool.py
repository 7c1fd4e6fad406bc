"""parley.run() gives the result of separate client processes, whatever its number of workers."""

import os
import pathlib
import threading

import numpy as np
import pytest

import parley
from parley import _pool

START = {"w": np.zeros(3)}
X = np.random.default_rng(1).normal(size=(60, 3))


@pytest.fixture(autouse=True)
def in_a_new_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def use_cores(monkeypatch, cores):
    monkeypatch.setattr(_pool, "_CPU_QUOTA", pathlib.Path("cpu.max"))
    monkeypatch.setattr(os, "sched_getaffinity", lambda pid: range(cores))


def train_with_momentum(parameters, task):
    x = X[task.part::task.parts]
    noise = np.random.default_rng(task.seed).normal(size=3)
    gradient = x.T @ (x @ parameters["w"] - x[:, 0]) / len(x) + noise
    task.state["velocity"] = 0.5 * task.state.get("velocity", 0) + gradient
    return parley.Update({"w": parameters["w"] - 0.1 * task.state["velocity"]}, len(x))


@pytest.mark.parametrize("settings", ["cohort { min: 5 max: 3 }", "gossip {}",
                                      "cohort { min: 5 } privacy { secure_sum {} }"])
def test_the_number_of_workers_does_not_matter(monkeypatch, settings):
    def train(cores, **options):
        use_cores(monkeypatch, cores)
        return parley.run(train_with_momentum, start=START, clients=5, rounds=6, run=settings,
                          **options).parameters["w"]

    expected = train(1, simulate=True)
    for cores in (1, 2, 5):
        np.testing.assert_array_equal(train(cores), expected)


def test_it_equals_separate_client_processes():
    settings = {"start": START, "rounds": 6, "run": "cohort { min: 5 max: 3 }"}
    expected = parley.run(train_with_momentum, clients=5, **settings)
    threads = []

    def start_clients(address):
        for part in range(5):
            client = parley.Client(train_with_momentum, name=f"client-{part + 1}", part=(part, 5))
            threads.append(threading.Thread(target=client.run, args=(address,), daemon=True))
            threads[-1].start()

    served = parley.serve(clients=5, listen="127.0.0.1:0", on_listening=start_clients, **settings)
    for thread in threads:
        thread.join()
    np.testing.assert_array_equal(served.parameters["w"], expected.parameters["w"])


def test_more_clients_than_may_wait_to_register_share_the_workers(monkeypatch, tmp_path):
    def train(parameters, task):
        (tmp_path / f"process-{os.getpid()}").touch()
        return parley.Update({"w": parameters["w"] + task.part}, 1)

    use_cores(monkeypatch, 2)
    run = parley.run(train, start=START, clients=1201, rounds=1)
    np.testing.assert_allclose(run.parameters["w"], 600)
    assert len(list(tmp_path.glob("process-*"))) == 2


@pytest.mark.parametrize("quota, workers", [("150000", 2), ("900000", 4), ("max", 4)])
def test_a_containers_cpu_quota_limits_the_workers(monkeypatch, tmp_path, quota, workers):
    def train(parameters, task):
        (tmp_path / f"process-{os.getpid()}").touch()
        return parley.Update({"w": parameters["w"] + task.part}, 1)

    use_cores(monkeypatch, 4)
    (tmp_path / "cpu.max").write_text(f"{quota} 100000\n")
    parley.run(train, start=START, clients=8, rounds=1)
    assert len(list(tmp_path.glob("process-*"))) == workers


def test_each_function_of_a_list_keeps_its_own_memory(monkeypatch):
    def counting():
        calls = []

        def train(parameters, task):
            calls.append(task.round)
            missed = task.round - len(calls)
            return parley.Update({"w": parameters["w"] + task.seed}, 1, {"missed": missed})
        return train

    use_cores(monkeypatch, 2)
    run = parley.run([counting() for _ in range(5)], start=START, rounds=8)
    assert [row["metrics.missed"] for row in run.metrics] == [0] * 8


def test_workers_share_no_file_position(monkeypatch, tmp_path):
    def train(parameters, task):
        read = os.read(file.fileno(), 1)[0]  # Each worker continues where its parent was.
        return parley.Update({"w": np.full(3, float(read))}, 1 + task.part)

    use_cores(monkeypatch, 2)
    (tmp_path / "records").write_bytes(bytes(range(10)))
    with open(tmp_path / "records", "rb", buffering=0) as file:
        file.seek(7)
        assert parley.run(train, start=START, clients=2, rounds=1).parameters["w"][0] == 7
        assert file.tell() == 7


def test_a_worker_that_dies_ends_the_run(monkeypatch):
    use_cores(monkeypatch, 2)
    with pytest.raises(RuntimeError, match="a worker exited with code 3"):
        parley.run(lambda parameters, task: os._exit(3), start=START, clients=4, rounds=2)


def test_each_client_has_its_own_retries():
    failed = set()

    def train(parameters, task):
        if task.client not in failed:
            failed.add(task.client)
            raise OSError("once")
        return parley.Update({"w": parameters["w"] + task.part}, 1)

    run = parley.run(train, start=START, clients=3, rounds=1, retries=1, simulate=True)
    assert run.parameters["w"][0] == 1


def test_only_a_trial_round_may_leave_the_model_unchanged():
    def echo(**report):
        return lambda parameters, task: parley.Update(parameters, examples=1, **report)

    assert parley.run(echo(), start=START, clients=1, rounds=1).rounds == 1
    for train, rounds in ((echo(), 2), (echo(local_steps=3), 1), (echo(metrics={"loss": 1}), 1)):
        with pytest.raises(RuntimeError, match="has not changed the model"):
            parley.run(train, start=START, clients=1, rounds=rounds)
