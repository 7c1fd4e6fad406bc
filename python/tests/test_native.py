"""What Python clients gain from running behind parley-client."""

import os
import pathlib
import signal
import socket
import subprocess
import sys
import threading

import numpy as np
import parley
import pytest
from conftest import BIN, wait_until
from test_client import CUSTOM, NEVER_LOST, make_data, probe
from tasks import moved

ALONE = ["--set", "cohort.min=1"]
PARTS = [make_data(seed, 30) for seed in range(4)]
PARTS = [(x * (1 + i / 4), t + i) for i, (x, t) in enumerate(PARTS)]


@pytest.fixture(autouse=True)
def in_tmp_path(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def gradient(w, part):
    x, t = PARTS[part]
    return x.T @ (x @ w - t) / len(t)


def step(parameters, task):
    parameters["w"] -= 0.05 * gradient(parameters["w"], task.part)
    return parley.Update(parameters, examples=30)


def serving(**arguments):
    """Starts parley.serve on a thread. Returns its address, and a function that waits for it."""
    addresses, runs = [], []
    thread = threading.Thread(daemon=True, target=lambda: runs.append(parley.serve(
        listen="127.0.0.1:0", on_listening=addresses.append, **arguments)))
    thread.start()
    wait_until(lambda: addresses or not thread.is_alive(), "the coordinator")
    return addresses[0], lambda: (thread.join(90), runs[0])[1]


def test_a_kit_names_the_client_and_a_site_file_limits_runs(tmp_path):
    def certs(*words):
        subprocess.run([f"{BIN}/parley", "certs", *words], check=True, capture_output=True)

    certs("init")
    certs("add", "localhost", "--role", "coordinator")
    certs("add", "north")
    address, ended = serving(start={"w": np.zeros(7)}, clients=1, rounds=2, tls=parley.Tls(
        "certs/ca.pem", "certs/localhost.pem", "certs/localhost.key"))
    certs("kit", "north", "--address", f"localhost:{address.split(':')[1]}")
    (tmp_path / "site.textproto").write_text("max_parameters: 6")
    with pytest.raises(parley.Refused, match="7 parameters.*max_parameters"):
        parley.Client(step).run(kit="certs/north.kit", site=tmp_path / "site.textproto")
    with pytest.raises(ValueError, match="none.kit"):
        parley.Client(step).run(kit="none.kit")
    certs("request", "south")
    certs("sign", "south.csr", "--address", f"localhost:{address.split(':')[1]}")
    os.rename("certs/south.kit", "south.kit")
    with pytest.raises(parley.Refused, match="max_parameters"):
        parley.Client(step).run(kit="south.kit", site=tmp_path / "site.textproto")
    for kit in ("certs/north.kit", "south.kit"):  # The second has its key beside it.
        with parley.connect(kit=kit) as coordinator:
            assert coordinator.status().rounds == 2
            with pytest.raises(RuntimeError, match="no queue"):
                coordinator.remove(coordinator.status().run)
    with pytest.raises(ValueError, match="site.textproto"):
        parley.connect(kit=tmp_path / "site.textproto")
    parley.Client(step).run(kit="certs/north.kit")
    assert [r["counted"] for r in ended().metrics] == [["north"]] * 2


def test_a_function_is_called_only_after_approval(tmp_path, clients):
    def approve(*words):
        return subprocess.run([f"{BIN}/parley", "approve", "--dir", "state", *words],
                              stdin=subprocess.DEVNULL, capture_output=True, text=True).stdout

    def train(parameters, task):
        rounds.append(task.round)
        return parley.Update(moved(parameters), examples=1)

    rounds = []
    (tmp_path / "site").write_text("approval {}")
    address, ended = serving(start={"w": np.zeros(7)}, clients=1, rounds=2)
    clients.start(parley.Client(train, name="north"), address, site="site", state="state",
                  native=True)
    wait_until(lambda: "pending" in approve(), "the request")
    assert rounds == []
    assert "7 parameters" in approve(approve().split()[-1], "--yes")
    assert clients.join() == {"north": None}
    assert rounds == [1, 2] and len(ended().metrics) == 2


COUNTS = """
import os, sys, parley

def train(parameters, task):
    parameters["mine"] += 1
    task.state["rounds"] = task.state.get("rounds", []) + [task.round]
    if task.round == 3 and sys.argv[2] == "dies":
        if os.fork() == 0:  # as a DataLoader's worker, which outlives its parent
            sys.stdin.read()
        os._exit(9)
    parameters["w"] += parameters["mine"][0] * len(task.state["rounds"])
    print(task.client, parameters["mine"][0], task.state["rounds"], flush=True)
    return parley.Update(parameters, 1)

start = {"w": [[0] * 3] * 2, "mine": [10, 20], "seen": 0}
parley.Client(train, parameters=start).run(sys.argv[1], state="state")
"""


def test_state_survives_a_killed_script(serve, tmp_path):
    server = serve(CUSTOM, *ALONE, *NEVER_LOST)
    words = [sys.executable, "-c", COUNTS, server.address]
    with subprocess.Popen([*words, "dies"], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          text=True) as first:
        name = first.stdout.readline().split()[0]
        assert first.wait() == 9
        wait_until(lambda: "script that started this program has ended"
                   in (tmp_path / "run.log").read_text(), "the client to leave")
    assert subprocess.check_output([*words, "lives"], text=True) == f"{name} 13.0 [1, 2, 3]\n"
    assert server.wait() == 0
    assert (parley.load_run(server.folder).parameters["w"] == 11 + 12 * 2 + 13 * 3).all()


def test_the_script_learns_that_the_program_died(serve):
    server = serve(CUSTOM, *ALONE)

    def train(parameters, task):
        client._session._bridge.process.send_signal(signal.SIGKILL)
        wait_until(lambda: task.cancelled, "the cancellation")
        return parley.Update(parameters, 1)

    client = parley.Client(train)
    with pytest.raises(RuntimeError, match="parley-client was killed by SIGKILL"):
        client.run(server.address)


@pytest.mark.parametrize("in_place", [True, False])
def test_a_function_may_keep_its_arrays(in_place):
    trained, evaluated = [], []

    def train(parameters, task):
        trained.append(parameters["w"][5:])
        if not in_place:
            return parley.Update({"w": parameters["w"] + 1}, 1)
        parameters["w"] += 1
        return parley.Update(parameters, 1)

    def evaluate(parameters, task):
        evaluated.append(parameters)
        parameters["w"][0] = -1
        return parley.Evaluation(1, {"loss": 1})

    descriptors = len(os.listdir("/proc/self/fd"))
    run = parley.run(train, evaluate, start={"w": np.zeros(5000, "f4")}, clients=1, rounds=6,
                     simulate=True)
    assert (run.parameters["w"] == 6).all()
    assert [set(w) for w in trained] == [{i + in_place} for i in range(6)]
    assert [set(p["w"]) for p in evaluated] == [{-1, i + 1} for i in range(6)]
    assert len(os.listdir("/proc/self/fd")) <= descriptors


def test_a_forked_process_has_its_own_arrays():
    def train(parameters, task):
        parameters["w"] += 1
        changed, tell = os.pipe()
        if (child := os.fork()) == 0:
            os.read(changed, 1)
            parameters["w"][0] += 100
            os._exit(int(parameters["w"][-1]))
        parameters["w"] += 1
        os.write(tell, b"!")
        assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 2 * task.round - 1
        return parley.Update(parameters, 1)

    run = parley.run(train, start={"w": np.zeros(5000)}, clients=1, rounds=3)
    assert (run.parameters["w"] == 6).all()


def test_swapped_and_transposed_views_are_results_like_any_other():
    def train(parameters, task):
        a, b, m = parameters.values()
        return parley.Update({"a": b, "b": a, "m": m.T}, 1)

    start = {"a": np.zeros(2), "b": np.ones(2), "m": np.arange(4.0).reshape(2, 2)}
    got = parley.run(train, start=start, clients=1, rounds=1, simulate=True).parameters
    assert (got["a"] == 1).all() and (got["b"] == 0).all() and (got["m"] == start["m"].T).all()


def test_both_clients_give_the_same_bits(clients):
    models = []
    for native in (True, False):
        address, ended = serving(start={"w": np.zeros(7, "f4")}, clients=2, rounds=5)
        for i in range(2):
            clients.start(parley.Client(step, name=f"p{i}", part=(i, 2)), address, native=native)
        models.append(ended().parameters["w"].tobytes())
        assert clients.join() == {"p0": None, "p1": None}
    assert models[0] == models[1]


def ring_average(start, rounds):
    """Training and then mixing on a ring of four with Metropolis weights, computed directly."""
    mix = sum(np.roll(np.eye(4), shift, 0) for shift in (-1, 0, 1)) / 3
    w = np.tile(start, (4, 1))
    for _ in range(rounds):
        w = mix @ (w - 0.05 * np.array([gradient(w[i], i) for i in range(4)]))
    return w.mean(0)


@pytest.mark.parametrize("simulate", [False, True])
def test_gossip_on_this_machine(simulate):
    def evaluate(parameters, task):
        return parley.Evaluation(30, {"loss": abs(gradient(parameters["w"], task.part)).sum()})

    start = np.linspace(-1, 1, 7)
    run = parley.run(step, evaluate, start={"w": start}, rounds=8, gossip="ring", simulate=simulate)
    np.testing.assert_allclose(run.parameters["w"], ring_average(start, 8), rtol=1e-12)
    assert run.state is parley.RunState.FINISHED and run.loss is not None


def test_remote_peers_get_the_start_from_the_coordinator(clients, tmp_path):
    start = np.linspace(-1, 1, 7)
    address, ended = serving(start={"w": start}, clients=4, rounds=8, gossip="ring", folder="run")
    (tmp_path / "run/start.npz").unlink()  # No peer could read it on another machine.
    (tmp_path / "data").mkdir()
    with pytest.raises(parley.Refused, match="gossip"):
        parley.Client(step).run(address, native=False)
    for i in range(4):
        clients.start(parley.Client(step, name=f"p{i}", part=(i, 4)), address,
                      save_model=f"{i}.safetensors", flags=["--data-root", "data"])
    assert ended().state is parley.RunState.FINISHED and set(clients.join().values()) == {None}
    for i in range(4):
        np.testing.assert_allclose(parley.load_parameters(f"{i}.safetensors")["w"],
                                   ring_average(start, 8), rtol=1e-12)


def test_gossip_without_a_coordinator(clients, tmp_path):
    np.savez("start.npz", w=np.ones(7))
    (tmp_path / "ring.textproto").write_text("""
        model { custom { name: "ours" } } start { file: "start.npz" }
        data { partition { parts: 4 } } gossip { topology { ring {} } } stop { rounds: 3 }""")
    (tmp_path / "peers.textproto").write_text("".join(
        f'peers {{ name: "p{i}" address: "unix:{tmp_path}/{i}" }}' for i in range(4)))
    for i in range(4):
        clients.start(parley.Client(step, name=f"p{i}", part=(i, 4)), flags=[
            "--gossip", "ring.textproto", "--peers-file", "peers.textproto", "--dir", f"peer-{i}"])
    assert set(clients.join().values()) == {None}
    np.testing.assert_allclose(parley.load_run("peer-0").parameters["w"],
                               ring_average(np.ones(7), 3), rtol=1e-12)


def test_gossip_that_would_corrupt_running_statistics_is_refused():
    with pytest.raises(ValueError, match="running statistics, such as bn.running_var"):
        parley.run(step, start={"w": np.zeros(7), "bn.running_var": np.ones(1)}, rounds=1,
                   run="gossip { d_sgd { momentum: 0.9 } }")


def test_a_failing_peer_raises_its_exception():
    def train(parameters, task):
        if (task.round, task.part) == (2, 1):
            raise KeyError("mine")
        return step(parameters, task)

    with pytest.raises(KeyError, match="mine"):
        parley.run(train, start={"w": np.zeros(7)}, rounds=1000, gossip="ring")


def test_an_exception_at_the_very_end_is_not_lost():
    def evaluate(parameters, task):
        raise KeyError("mine")

    arguments = dict(start={"w": np.zeros(7)}, clients=2, rounds=1, gossip="ring")
    for i in range(5):
        with pytest.raises(KeyError, match="mine"):
            parley.run(step, evaluate, **arguments, folder=f"run-{i}")


def test_scaffold_reaches_the_pooled_solution():
    def train(parameters, task):
        for _ in range(10):
            parameters["w"] -= 0.02 * (gradient(parameters["w"], task.part) + task.correction["w"])
        return parley.Update(parameters, 30, local_steps=10, step_size=0.02)

    scaffold = {"start": {"w": np.zeros(7)}, "rounds": 110, "run": "aggregation { scaffold {} }"}
    run = parley.run(parley.Client(train, features=["aggregation.scaffold"]), **scaffold)
    x, t = (np.concatenate(column) for column in zip(*PARTS))
    np.testing.assert_allclose(run.parameters["w"], np.linalg.lstsq(x, t, rcond=None)[0], atol=1e-8)
    with pytest.raises(parley.Refused, match="aggregation.scaffold"):
        parley.run(step, **scaffold)
    with pytest.raises(ValueError, match="must apply task.correction"):
        parley.run(parley.Client(step, features=["aggregation.scaffold"]), **scaffold)


def test_overlap_trains_each_round_once_from_half_of_the_last_update():
    def train(parameters, task):
        task.state["calls"] = task.state.get("calls", 0) + 1
        parameters["w"][:] = task.state["calls"]
        return parley.Update(parameters, 1)

    run = parley.run(train, start={"w": np.zeros(1)}, clients=2, rounds=4,
                     run="wire { overlap: true }")
    model = start = 0.0
    for trained in (1, 2, 3, 4):
        model, start = model + trained - start, model + (trained - start) / 2
    assert run.parameters["w"] == [model]


def test_the_pure_client_refuses_what_needs_more(serve, monkeypatch, tmp_path):
    server = serve(CUSTOM + "aggregation { scaffold {} }", *ALONE)
    with pytest.raises(parley.Refused, match="aggregation.scaffold.*parley-client"):
        parley.Client(step, features=["aggregation.scaffold"]).run(server.address, native=False)
    with pytest.raises(ValueError, match="state requires the native client"):
        parley.Client(step).run(server.address, state="state", native=False)
    monkeypatch.setenv("PARLEY_BIN", str(tmp_path))
    with pytest.raises(FileNotFoundError, match="site requires the native client.*Linux"):
        parley.Client(step).run(server.address, site="site.textproto")
    older = pathlib.Path(tmp_path, "parley-client")
    older.write_text("#!/bin/sh\necho parley-client 0.2.0\n")
    older.chmod(0o755)
    with pytest.raises(RuntimeError, match="needs the programs of Parley .*0.2.0"):
        probe("p1").run(server.address)


def test_a_local_run_resumes_with_its_clients_state():
    def train(parameters, task):
        if task.round == 4 and breaks:
            raise OSError("the power failed")
        task.state["calls"] = task.state.get("calls", 0) + 1
        parameters["w"] += task.state["calls"]
        return parley.Update(parameters, 1)

    arguments = {"start": {"w": np.zeros(1)}, "clients": 2, "rounds": 6, "folder": "mine"}
    breaks = True
    with pytest.raises(OSError, match="power"):
        parley.run(train, **arguments)
    breaks = False
    with pytest.raises(FileExistsError, match="resume=True"):
        parley.run(train, **arguments)
    run = parley.run(train, **arguments, resume=True)
    assert run.rounds == 6 and run.parameters["w"] == 1 + 2 + 3 + 4 + 5 + 6
    assert parley.run(train, **arguments, resume=True).parameters == run.parameters


@pytest.mark.parametrize("scheme", ["dns:///", "dns:", "ipv4:"])
def test_unusual_addresses_and_environments(serve, monkeypatch, scheme):
    server = serve(CUSTOM, *ALONE)
    monkeypatch.setenv("LD_PRELOAD", "/no/such/library.so")  # The loader warns.
    parley._programs._check_version.cache_clear()
    probe("p1").run(scheme + server.address, insecure=True, native=True)
    assert server.wait() == 0


def test_a_default_socket_timeout_does_not_end_the_client():
    socket.setdefaulttimeout(0.001)
    try:
        assert parley.run(step, start={"w": np.zeros(7)}, clients=1, rounds=2).rounds == 2
    finally:
        socket.setdefaulttimeout(None)


def test_simulated_clients_are_not_checked_while_another_trains():
    checks, overlaps, second, trained = [], [], threading.Event(), threading.Event()

    def check(config):
        checks.append(config)
        if len(checks) == 1:
            second.wait(1)
        elif not trained.is_set():
            second.set()
            overlaps.append(trained.wait(1))

    def train(parameters, task):
        trained.set()
        return parley.Update(moved(parameters), examples=1)

    clients = [parley.Client(train, check=check) for _ in range(2)]
    parley.run(clients, start={"w": np.zeros(1)}, rounds=1, simulate=True)
    assert len(checks) == 2 and not any(overlaps)


def test_a_joined_site_reads_its_revocations(tmp_path):
    class Stops(parley.Client):
        def _native_session(self, words, retries):
            raise LookupError(*words)

    (tmp_path / "member.crl").touch()
    with pytest.raises(LookupError, match="--tls-crl=.*member.crl"):
        Stops(lambda parameters, task: None).run(kit=tmp_path / "member.kit", native=True)
