"""parley.connect() and parley.fit() follow a coordinator through a restart or a takeover."""

import logging
import subprocess
from concurrent import futures

import pytest
from conftest import BIN, Server, wait_until
from ports import reserve_port
from test_client import CUSTOM

import parley
from parley import _connection

TLS = ("--tls-ca=certs/ca.pem", "--tls-cert=certs/localhost.pem", "--tls-key=certs/localhost.key")


@pytest.fixture
def ports(tmp_path, monkeypatch):
    """Returns the two ports in certs/ann.kit."""
    monkeypatch.chdir(tmp_path)
    first, second = reserve_port(), reserve_port()
    for words in ("init", "add localhost --role coordinator", "add ann --role researcher",
                  f"kit ann --address localhost:{first} --address localhost:{second}"):
        subprocess.run([f"{BIN}/parley", "certs", *words.split()], check=True, capture_output=True)
    return first, second


def test_every_call_follows_a_takeover(ports, caplog):
    calls = (lambda: coordinator.submit(CUSTOM, name="a"), lambda: coordinator.status("a-1"),
             lambda: coordinator.runs(), lambda: coordinator.run("a-1"),
             lambda: next(coordinator.watch("a-1")), lambda: coordinator.submit(CUSTOM, name="b"),
             lambda: coordinator.stop("b-1"), lambda: coordinator.remove("b-1"))
    with futures.ThreadPoolExecutor() as pool, parley.connect(kit="certs/ann.kit") as coordinator:
        early = pool.submit(coordinator.runs)
        wait_until(lambda: "standby" in caplog.text or early.done())
        for i, call in enumerate(calls):
            with Server(BIN, None, "runs", *TLS, listen=f"127.0.0.1:{ports[i % 2]}") as server:
                assert early.result(120) == []
                call()
                server.process.terminate()
                server.wait()


def test_a_watch_moves_to_the_next_address_of_the_kit(ports, monkeypatch):
    monkeypatch.setattr(_connection, "TAKEOVER_PATIENCE", 0)
    first, second = ports
    with parley.connect(kit="certs/ann.kit") as coordinator:
        with Server(BIN, None, "runs", *TLS, listen=f"127.0.0.1:{second}"):
            run = coordinator.submit(CUSTOM)
            statuses = coordinator.watch()
            assert next(statuses).run == run
        with Server(BIN, None, "runs", *TLS, listen=f"127.0.0.1:{first}"):
            with parley.connect(kit="certs/ann.kit") as other:
                other.stop(run, "enough")
            *_, last = statuses
            assert (last.run, last.state, last.detail) == (run, parley.RunState.STOPPED, "enough")
        with pytest.raises(parley.Unreachable):
            coordinator.status()
        with pytest.raises(parley.Unreachable, match=f"{second}.*{first}"):
            coordinator.status()


def test_a_watch_gives_up_on_an_absent_coordinator(tmp_path, monkeypatch):
    monkeypatch.setattr(_connection, "PATIENCE", 0.1)
    with Server(BIN, None, tmp_path, listen=f"127.0.0.1:{reserve_port()}") as server:
        coordinator = parley.connect(server.address)
        statuses = coordinator.watch(coordinator.submit(CUSTOM))
        next(statuses)
    with coordinator, pytest.raises(parley.Unreachable, match="did not return"):
        list(statuses)


def test_a_fit_survives_a_restart_and_logs_its_events(tmp_path, native, caplog):
    caplog.set_level(logging.INFO, "parley")
    rows = tmp_path / "rows.csv"
    rows.write_text("x,y\n" + "".join(f"{i},{2 * i + (-1) ** i}\n" for i in range(100)))
    address = f"127.0.0.1:{reserve_port()}"
    with futures.ThreadPoolExecutor() as pool:
        with Server(BIN, None, tmp_path / "runs", listen=address):
            fit = pool.submit(parley.fit, "y ~ x", address, clients=1)
            wait_until(lambda: "submitted run fit-1" in caplog.messages)
        wait_until(lambda: "disconnected: " in caplog.text)
        with Server(BIN, None, tmp_path / "runs", listen=address):
            native(address, "north", f"--data=csv:{rows}")
            assert fit.result(120).coefficients["x"] == pytest.approx(2, abs=0.01)
