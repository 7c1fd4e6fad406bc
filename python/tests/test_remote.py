"""The files of a run whose folder is elsewhere."""

import subprocess
import sys
from concurrent import futures

import grpc
import numpy as np
import pytest

import parley
from conftest import wait_until
from names import RefusingProxy, environment
from parley import _proto as p
from test_client import CUSTOM, probe


def safetensors(value):
    header = b'{"w":{"dtype":"F32","shape":[2],"data_offsets":[0,8]}}'
    return len(header).to_bytes(8, "little") + header + np.full(2, value, "<f4").tobytes()


FILES = {
    p.RUN_FILE_CONFIG: b'name: "mine-1" stop { rounds: 9 } model { custom { params { '
                       b'key: "dtype.w" value: "int64" } } }',
    p.RUN_FILE_METRICS: b'{"round":1,"train_loss":3,"test_set":{"loss":2}}\n{"round":2,"tr',
    p.RUN_FILE_MODEL: safetensors(5),
    p.RUN_FILE_BEST_MODEL: safetensors(4),
    p.RUN_FILE_LOG: "it began · and went on".encode(),
}


@pytest.fixture
def coordinator():
    """One that knows the run mine-1, in pieces of 7 bytes, and one that is secret."""
    def read_file(request, context):
        if request.run == "secret":
            context.abort(grpc.StatusCode.PERMISSION_DENIED, "the role viewer may not read")
        data = FILES.get(request.file)
        if data is None:
            context.abort(grpc.StatusCode.NOT_FOUND, "run mine-1 has no report yet")
        for at in range(0, len(data), 7):
            yield p.FileBytes(data=data[at:at + 7])

    def get_status(request, context):
        return p.RunStatus(run=request.run or "mine-1", state=p.RUNNING, detail="as ever",
                           folder="/far/runs/mine-1")

    def handler(kind, function, request):
        return getattr(grpc, f"{kind}_rpc_method_handler")(
            function, request.FromString, lambda message: message.SerializeToString())

    server = grpc.server(futures.ThreadPoolExecutor(2))
    server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("parley.v1.Admin", {
        "Greet": handler("unary_unary", lambda *_: p.GreetReply(), p.GreetRequest),
        "GetStatus": handler("unary_unary", get_status, p.StatusRequest),
        "ReadFile": handler("unary_stream", read_file, p.ReadFileRequest)})])
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    with parley.connect(f"127.0.0.1:{port}") as connection:
        yield connection
    server.stop(None)


def test_a_remote_run_is_as_one_in_a_folder(coordinator):
    run = coordinator.run("mine-1")
    assert (run.name, run.state, run.reason) == ("mine-1", parley.RunState.RUNNING, "as ever")
    assert run.metrics == [{"round": 1, "train_loss": 3, "test_set.loss": 2}] and run.loss == 2
    assert run.parameters["w"].tolist() == [5, 5] and run.parameters["w"].dtype == np.int64
    assert run.best["w"].tolist() == [4, 4]
    assert run.log == "it began · and went on"
    with pytest.raises(FileNotFoundError, match="has no report yet"):
        run.report
    with pytest.raises(PermissionError, match="viewer may not read"):
        coordinator.run("secret")
    with pytest.raises(RuntimeError, match="0.6 or earlier"):
        coordinator.stop()


def test_a_run_at_the_real_coordinator(serve, clients):
    server = serve(CUSTOM, "--set", "cohort.min=1", "--set", "stop.rounds=1000000",
                   "--set", "checkpoints.every=1")
    client = probe("p1")
    clients.start(client, server.address)
    with parley.connect(server.address) as coordinator:
        wait_until(lambda: coordinator.status().round > 2, "the first rounds")
        try:
            run = coordinator.run()
            assert run.state is parley.RunState.RUNNING and run.rounds >= 1
            assert (run.parameters["w"] >= 1).all()
        finally:
            coordinator.stop()
            assert server.wait() == 3
            clients.join()


BEHIND_A_PROXY = """
import sys, parley
port = sys.argv[1]
print(parley.connect(f"robot-1.local:{port}", insecure=True).runs())
for ask in (lambda at: parley.connect(at, insecure=True).runs(),
            lambda at: parley.Client(print).run(at, insecure=True, max_offline=3)):
    try:
        ask(f"b.example:{port}")
    except parley.Unreachable as error:
        print(error)
"""


def test_names_and_proxies(queue, tmp_path):
    with RefusingProxy() as proxy:
        done = subprocess.run(
            [sys.executable, "-c", BEHIND_A_PROXY, queue().address.rpartition(":")[2]],
            capture_output=True, text=True, timeout=90,
            env=environment(tmp_path, "robot-1.local", "b.example", http_proxy=proxy.url))
    assert done.returncode == 0, done.stderr
    runs, *refused = done.stdout.splitlines()
    assert runs == "[]"
    assert len(refused) == 2
    for line in refused:
        assert "returned response code 403" in line and "proxy in http_proxy" in line
        assert "add b.example to no_proxy" in line
