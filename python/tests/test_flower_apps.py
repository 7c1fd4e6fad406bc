"""`parley run APP` with the real Flower package, and the commands of docs/flower.md."""

import contextlib
import json
import os
import pathlib
import random
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tarfile
import tempfile

import numpy as np
import pytest

import parley
from conftest import BIN, TOP, wait_until
from flower_reference import Polled
from ports import reserve_port

os.environ.update(FLWR_TELEMETRY_ENABLED="0", PARLEY_APP_PYTHON=sys.executable)
# Flower comes from PyPI together with PyTorch, and the build finds such tests by this reason.
pytest.importorskip("flwr", reason="PyTorch is not installed")

from flwr.app import ArrayRecord, ConfigRecord, Context, Error, Message, RecordDict  # noqa: E402

from parley._flower import codec, internals  # noqa: E402

PROBE = pathlib.Path(__file__).parent / "flower_probe"
PARLEY = f"{BIN}/parley"
ONE_MACHINE, SECURE_SUM, REAL_SITES = re.findall(
    r"```sh by=test_flower_apps.py\n(.*?)```", (TOP / "docs" / "flower.md").read_text(), re.S)


@pytest.fixture(autouse=True)
def in_a_new_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(PROBE)
    (tmp_path / "examples").symlink_to(TOP / "examples")
    internals.set_sender(1, 1)
    monkeypatch.setenv("FLWR_HOME", str(tmp_path))


@pytest.fixture
def start():
    """start(log, *words) starts `parley`, which is killed at the test's end."""
    with contextlib.ExitStack() as stack:
        def start(log, *words):
            with open(log, "w") as out:
                process = subprocess.Popen([PARLEY, *map(str, words)], stdout=out, stderr=out)
            stack.enter_context(process)
            stack.callback(process.kill)
            return process
        yield start


def command(*words, code=0):
    done = subprocess.run([PARLEY, *map(str, words)], stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, timeout=300)
    assert done.returncode == code, done.stdout
    return done.stdout


def run(*flags, app=PROBE, code=0):
    return command("run", app, "--workers=1", *flags, code=code)


def lines(block):
    return [shlex.split(line, comments=True)[1:] for line in block.replace("\\\n", "").splitlines()]


def text(path):
    return pathlib.Path(path).read_text()


def variant(name, *changes):
    """Returns a copy of the app with (old, new) changes to its pyproject.toml."""
    toml = pathlib.Path(shutil.copytree(PROBE, name), "pyproject.toml")
    for old, new in changes:
        toml.write_text(text(toml).replace(old, new))
    return toml.parent


def flowers_result(strategy, nodes=4, failing=-1):
    """Runs the app with nothing of Parley between its ServerApp and its ClientApp."""
    import probe_client
    import probe_server
    config = {"strategy": strategy, "rounds": 3, "failing-node": failing}
    contexts = {i: Context(1, i, {"partition-id": i}, RecordDict(), config) for i in range(nodes)}

    def reply(message):
        try:
            return probe_client.app(message, contexts[message.metadata.dst_node_id])
        except MemoryError:
            return Message(Error(2), reply_to=message)

    class Direct(Polled):
        def get_node_ids(self):
            return list(contexts)

        def send_and_receive(self, messages, timeout):
            return list(map(reply, messages))

    probe_server.strategy(Direct(), Context(1, 1, {}, RecordDict(), config))
    return take_result()


def take_result():
    result = json.loads(text("result.json"))
    os.remove("result.json")
    return result


def assert_close(ours, theirs, tolerance=1e-5):
    for (key, values), (their_key, their_values) in zip(ours.pop("arrays"), theirs.pop("arrays"),
                                                        strict=True):
        assert key == their_key
        np.testing.assert_allclose(values, their_values, atol=tolerance)
    assert ours == {name: {number: {key: pytest.approx(value, abs=tolerance)
                                    for key, value in metrics.items()}
                           for number, metrics in rounds.items()}
                    for name, rounds in theirs.items()}


def test_the_grid_behaves_as_flowers():
    said = command("run", PROBE, "--workers=2", "-c", 'scenario="messages" nested.value=2.5',
                   "--node-config", 'site="a"', "--node-config", 'site="b"')
    assert "3 of 19 messages got an error" in said and "there is no node 12345" in said


def test_a_strategy_over_messages_gives_flowers_result_and_a_report():
    pathlib.Path("config.toml").write_text(
        '[superlink]\ndefault = "here"\nhere.options.num-supernodes = 4')
    said = run()
    assert "opaque" in said and "config.toml; --clients" in said
    assert_close(take_result(), flowers_result("FedAvg"))
    ended = parley.load_run("runs/probe-1")
    assert ended.rounds == 3 and ended.accuracy == pytest.approx(0.2)
    assert ended.metrics[0]["train_loss"] == pytest.approx(20 / 6)
    assert len(ended.metrics[0]["counted"]) == 4 and ended.metrics[0]["bytes_up"] > 4 * 8000
    assert not list(ended.folder.glob("*.safetensors")) and "<html" in ended.report
    assert "did not use Parley's own round" in run("--clients=4", "--resume", code=2)


@pytest.mark.parametrize("release", ["newest", "oldest"])
def test_a_secure_sum_keeps_the_apps_strategy_and_survives_a_failure(release, monkeypatch):
    expected = flowers_result("bounded", nodes=5, failing=2)
    if release == "oldest":  # install_pypi.sh puts it there.
        folder = pathlib.Path(sys.prefix, "oldest-flower")
        assert list(folder.glob(f"flwr-{internals.OLDEST}.*"))
        monkeypatch.setenv("PYTHONPATH", str(folder), prepend=os.pathsep)
    said = run("--clients=5", "--secure-sum", "-c", 'strategy="bounded" failing-node=2')
    assert "1 of 30 messages got an error" in said
    assert_close(take_result(), expected)
    ended = parley.load_run("runs/probe-1")
    assert ended.config.privacy.HasField("secure_sum") and ended.rounds == 3
    assert [row["train_loss"] for row in ended.metrics] == pytest.approx([34 / 8, 4, 4])


@pytest.mark.parametrize("version, reason", [("1.8.0", "1.8.0 is too old"),
                                             ("9.0.0", "9.0.0 has changed a part")])
def test_a_flower_that_cannot_work_is_refused(version, reason, monkeypatch):
    pathlib.Path("flwr.py").write_text(f"__version__ = {version!r}")
    monkeypatch.setenv("PYTHONPATH", os.getcwd(), prepend=os.pathsep)
    assert reason in run(code=2)


def test_a_package_that_is_older_than_the_programs_says_so(monkeypatch):
    os.mkdir("parley_fl-0.4.0.dist-info")
    pathlib.Path("parley_fl-0.4.0.dist-info/METADATA").write_text("Name: parley-fl\nVersion: 0.4.0")
    monkeypatch.setenv("PYTHONPATH", os.getcwd(), prepend=os.pathsep)
    assert "has version 0.4.0, but Parley's programs" in run(code=1)


@pytest.mark.parametrize("call", ["simulation.start_simulation", "server.start_server"])
def test_a_script_is_told_what_to_do(call):
    os.makedirs("old/package")
    pathlib.Path("old/package/main.py").write_text(f"import flwr\nflwr.{call}()")
    for path in ("old/package/main.py", "old"):
        said = command("run", path, "--secure-sum", code=1)
        assert call.partition(".")[2] in said and "ServerApp(server_fn" in said
        pathlib.Path("old/pyproject.toml").write_text("[tool.poetry]")


@pytest.mark.parametrize("strategy, flags", [
    ("FedProx", ["--own-round", "--secure-sum"]), ("FedAvgM", ["--own-round"]),
    ("FedMedian", ["--own-round"]), ("FedTrimmedAvg", ["--own-round"])])
def test_parleys_own_round_gives_flowers_result(strategy, flags):
    said = run("--clients=4", *flags, "-c", f'strategy="{strategy}"')
    assert f"Parley's own round replaces {strategy}" in said
    assert_close(take_result(), flowers_result(strategy))
    config = parley.load_run("runs/probe-1").config
    assert config.privacy.HasField("secure_sum") == ("--secure-sum" in flags)


def test_compression_shortens_updates_and_stays_near_flowers_result():
    run("--clients=4", "--compress", "--set", "wire.compress.ratio=4")
    assert_close(take_result(), flowers_result("FedAvg"), tolerance=0.05)
    assert parley.load_run("runs/probe-1").metrics[-1]["bytes_up"] < 4 * 8000 / 3


def test_a_node_stays_in_parleys_own_round_after_its_first_call_has_failed():
    run("--clients=4", "--own-round", "-c", "failing-node=2")
    assert [len(row["counted"]) for row in parley.load_run("runs/probe-1").metrics] == [3, 4, 4]


def test_a_failed_run_resumes_with_the_nodes_state():
    flags = ["--clients=4", "--resume", "-c", "fail-in-round=3"]
    pathlib.Path("fail").touch()
    assert "the disk is gone" in run(*flags, code=1)
    os.remove("fail")
    run(*flags)
    resumed, expected = take_result(), flowers_result("FedAvg")
    del expected["evaluate_metrics_serverapp"]["0"]
    assert_close(resumed, expected)


@pytest.mark.parametrize("flags, reason", [
    (["--compress", "-c", 'strategy="Custom"'], "the app's strategy is Custom"),
    (["--compress", "-c", 'strategy="bounded"'], "replaced its strategy's aggregate_train"),
    (["--compress", "-c", 'scenario="messages"'], "uses grid.get_node_ids itself"),
    (["--compress", "-c", 'scenario="decays"'], "evaluate_fn changes"),
    (["--compress", "-c", 'scenario="running_mean"'], "running means"),
    (["--secure-sum"], "at least 3 nodes"),
    (["--set", "privacy.dp.epsilon=1", "--set", "privacy.dp.unit=CLIENT"], "opaque"),
    (["-c", "epochs=3"], "sets epochs")])
def test_what_a_path_cannot_give_is_refused(flags, reason):
    assert reason in run(*flags, code=2)
    assert not list(pathlib.Path().glob("runs/*"))


@pytest.mark.parametrize("prefix, flags", [("", []), ("", ["--secure-sum"]), ("masking_", [])],
                         ids=["server_fn", "secure sum", "SecAgg+"])
def test_flowers_older_interface(prefix, flags):
    app = variant("legacy", ("probe_server:app", f"probe_legacy:{prefix}server"),
                  ("probe_client:app", f"probe_legacy:{prefix}client"))
    run("--clients=3", *flags, app=app)
    metrics = parley.load_run("runs/probe-1").metrics
    assert [row["held_out.loss"] for row in metrics] == pytest.approx([4 / 3, 8 / 3], abs=1e-3)
    assert metrics.accuracy == 0.5


def test_an_exception_of_the_serverapp_fails_the_run_without_its_text():
    assert "KeyError: \"a site's value\"" in run("-c", 'scenario="raises"', code=1)
    ended = parley.load_run("runs/probe-1")
    assert (ended.state, ended.reason) == (parley.RunState.FAILED, "the ServerApp raised KeyError")


@pytest.mark.parametrize("how", ["Ctrl-C", "parley stop"])
def test_a_run_can_be_stopped_while_threads_wait_for_a_node(start, how):
    process = start("log", "run", PROBE, "--workers=1", "-c", 'scenario="hangs"')
    wait_until(pathlib.Path("waiting").exists)
    process.send_signal(signal.SIGINT) if how == "Ctrl-C" else command("stop", "runs/probe-1")
    assert process.wait(120) == 3, text("log")
    assert parley.load_run("runs/probe-1").state is parley.RunState.STOPPED
    assert "precedes every round" in text("runs/probe-1/status.json")


def test_a_background_job_ends_on_sigterm(start):
    before = signal.signal(signal.SIGINT, signal.SIG_IGN)  # as after `&` in a script
    process = start("log", "run", PROBE, "--own-round", "--listen=127.0.0.1:0", "--clients=2")
    signal.signal(signal.SIGINT, before)
    wait_until(lambda: "the run's files" in text("log"), logs=pathlib.Path())
    process.terminate()
    assert process.wait(120) == 3


def test_sites_apply_their_rules(start):
    address = f"127.0.0.1:{reserve_port()}"
    coordinator = start("log", "run", PROBE, "--listen", address, "--clients=2", "-c",
                        'scenario="sites"')

    def site(name, limits="", app=PROBE):
        pathlib.Path(f"{name}.site").write_text(limits)
        return start(f"{name}.log", "run", app, "--server", address, "--name", name, "--state",
                     name, "--site-file", f"{name}.site", "--node-config", f'path="{name}.csv"')

    for name, process, reason in [
            ("strict", site("strict", "secure_sum {}"), "opaque"),
            ("other", site("other", app=variant("v2", ('"1.0"', '"2.0"'))), "probe 2.0, but")]:
        assert process.wait(120) == 1 and reason in text(f"{name}.log")
    with pytest.raises(parley.Refused, match="the run uses messages"):  # as any older client is
        parley.Client(lambda *_: None).run(address, native=False)

    north = site("north", "approval {} disclosure {} max_update_bytes: 1000")
    south = site("south")
    wait_until(lambda: "parley approve" in text("north.log"), logs=pathlib.Path())
    shown = command("approve", "--dir=north", "probe", "--yes")
    assert "OPAQUE" in shown and '"scenario": "sites"' in " ".join(shown.split())
    wait_until(pathlib.Path("waiting").exists, logs=pathlib.Path())
    south.kill()
    assert (coordinator.wait(120), north.wait(120)) == (0, 0), text("log")
    record = command("record", "--dir=north", "probe")
    assert "OPAQUE" in record and "max_update_bytes" in record


def test_sites_can_require_a_secure_sum(start):
    address = f"127.0.0.1:{reserve_port()}"
    coordinator = start("log", "run", PROBE, "--listen", address, "--clients=4", "--secure-sum")
    wait_until(lambda: "the run's files" in text("log"), logs=pathlib.Path())

    class Older(parley.Client):  # It would send its replies in the clear.
        def _all_features(self):
            return ["messages"]

    with pytest.raises(parley.Refused, match="messages.secure_sum"):
        Older(lambda *_: None).run(address, native=True)

    sites = []
    for i, limits in enumerate(["max_parameters: 1250", "approval {}", "", ""]):
        pathlib.Path(f"{i}.site").write_text(f"secure_sum {{}} {limits}")
        sites.append(start(f"{i}.log", "run", PROBE, "--server", address, "--name", f"site-{i}",
                           "--state", f"state-{i}", "--site-file", f"{i}.site", "--node-config",
                           f"partition-id={i}"))
    wait_until(lambda: "parley approve" in text("1.log"), logs=pathlib.Path())
    shown = " ".join(command("approve", "--dir=state-1", "probe", "--yes").split())
    assert "IN THE CLEAR: the names, shapes and types" in shown and "OPAQUE" not in shown
    assert [program.wait(120) for program in (coordinator, *sites)] == [0] * 5, text("log")
    # Site 0 drops out in the middle of each sum of arrays, in which it has no weight.
    assert "max_parameters" in text("0.log") and "lost during the secure sum" in text("log")
    assert_close(take_result(), flowers_result("FedAvg"))


def test_one_coordinator_serves_fits_and_the_manuals_app(start, monkeypatch):
    def model(file="final_model.npz"):
        return np.concatenate([array.ravel() for array in np.load(file).values()])

    def enrol(name, *flags):
        line = re.search(r"parley://\S+", command("invite", name, "--dir", "hub", *flags))[0]
        command("join", line, "--no-start")

    def await_sites():
        wait_until(lambda: command("sites").count("idle") == 4, logs=pathlib.Path())

    def fit():
        await_sites()
        return re.search(r"(?m)^age .*", command("fit", "died ~ age", "--dataset=cohort"))[0]

    def probe(scenario, *flags, code=0):
        return command("submit", "@tests/probe", "--run-config", f'scenario="{scenario}"', *flags,
                       code=code)

    command(*lines(ONE_MACHINE)[0])
    expected = model()
    command(*lines(SECURE_SUM)[0])
    assert model() == pytest.approx(expected, abs=1e-5)

    monkeypatch.setenv("PARLEY_HOME", os.path.abspath("alice"))
    programs = [start("hub.log", "serve", "hub", "--address", f"localhost:{reserve_port()}",
                      "--http", f"127.0.0.1:{reserve_port()}")]
    wait_until(lambda: "live at" in text("hub.log"), "the coordinator")
    enrol("alice", "--role=analyst")
    install, join, submit, logs, export = lines(REAL_SITES)
    offer = re.search(r"```textproto\n(# site.*?)```", text(TOP / "docs/flower.md"), re.S)[1]
    for i, name in enumerate(["north", "south", "west", "east"]):
        enrol(name)
        pathlib.Path(name, "rows.csv").write_text("id,age,died\n" + "".join(
            f"{row},{30 + row + i},{row % 3 // 2}\n" for row in range(60)))
        with open(f"{name}/site.textproto", "a") as file:
            file.write('unit_column: "id" dataset { name: "cohort" data: "csv:rows.csv" }\n')
            if i < 3:
                file.write(offer.replace("partition-id=0", f"partition-id={i}"))
            if i == 1:
                file.write(f'app {{ folder: "{PROBE}" limits {{ approval {{}} }} }}')
            if i == 2:
                file.write(f"""app {{ folder: "../{variant('v2', ('1.0', '2.0'))}" }}""")
            if i == 0:
                file.write(f'app {{ folder: "{PROBE}" limits {{ max_update_bytes: 1000 }} }}')
        programs.append(start(f"{name}.log", join[0], name))
    await_sites()
    assert re.search("@example/quickstart==1.0.0 +north, south, west", command("sites"))
    first = fit()

    assert "has no app @example/quickstart" in command(*submit, code=2)
    subprocess.run(["cp", *install], check=True)
    assert "sets epochs" in command(*submit, "--run-config=epochs=1", code=2)
    await_sites()
    command(*submit)
    assert "app: INFO :      [ROUND 10/10]" in command(*logs)
    assert "quickstart" not in text("east.log")
    command(*export)
    with tarfile.open(export[2]) as archive:
        assert model(archive.extractfile("final_model.npz")) == pytest.approx(expected, abs=1e-5)

    os.symlink(PROBE, "hub/apps/probe")
    await_sites()
    probe("installed")
    wait_until(lambda: "to start without these" in command("ls", "--json"), logs=pathlib.Path())
    command("approve", "--dir=south", "probe-1", "--reject")
    said = command("watch", "--run=probe-1")
    assert all(part in said for part in ("south: absent", "west: left out", "2 at north")), said
    command("model", "export", "files.tar", "--run=probe-1")
    with tarfile.open("files.tar") as archive:
        assert {one.name: one.linkname or archive.extractfile(one).read() for one in archive} == {
            "empty": b"", "link": "..", "logs/" + "é" * 100: b"x" * 700}
    alone = "--set=cohort.expected=1"
    assert "has not been trained" in probe("untrained", alone, "--watch", code=1)
    assert "ended by signal 9" in probe("dies", alone, "--watch", code=1)
    probe("hangs", alone)
    wait_until(pathlib.Path("north/waiting").exists, logs=pathlib.Path())
    command("stop", "--run=probe-4")
    assert fit() == first and all(program.poll() is None for program in programs)

    pathlib.Path("hub/runs/probe-1/app/lock").write_text("the app's own")
    assert "not included: apps/probe" in command("backup", "hub", "copy")
    assert text("copy/runs/probe-1/app/lock") == "the app's own"
    assert list(pathlib.Path("copy/apps").glob("*/pyproject.toml"))


def test_damaged_bodies_raise_value_errors_only():
    content = RecordDict({"a": ArrayRecord([np.arange(3)]), "c": ConfigRecord({"x": [1.5]})})
    body, rng = b"".join(codec.encode_body(Message(content, 1, "query"))), random.Random(1)

    def decode(data):
        with tempfile.TemporaryFile(buffering=0) as file:
            file.write(data + b"beyond the body")
            return codec.decode_body(file.fileno(), len(data))[0]

    assert decode(body) == {"content": content}
    for size in range(len(body)):
        with pytest.raises(ValueError):
            decode(body[:size])
    for _ in range(1000):
        damaged = bytearray(body)
        damaged[rng.randrange(100)] = rng.randrange(256)
        with contextlib.suppress(ValueError):
            assert len(decode(bytes(damaged))) == 1
