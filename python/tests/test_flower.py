"""parley.flower.client with the real Flower package, and the code of docs/flower.md."""

import os
import re
import subprocess
import sys
import types

import numpy as np
import pytest

import parley
from conftest import BIN, TOP

os.environ["FLWR_TELEMETRY_ENABLED"] = "0"
# Flower comes from PyPI together with PyTorch, and the build finds such tests by this reason.
flwr = pytest.importorskip("flwr", reason="PyTorch is not installed")

from flwr import common  # noqa: E402
from flwr.app import (Array, ArrayRecord, ConfigRecord, Context, Error, Message,  # noqa: E402
                      MetricRecord, RecordDict)
from flwr.client import Client, ClientApp, NumPyClient  # noqa: E402
from flwr.client.mod import secaggplus_mod  # noqa: E402
from flwr.clientapp.mod import fixedclipping_mod  # noqa: E402
from flwr.server import strategy as strategies  # noqa: E402
from flwr.supercore import telemetry  # noqa: E402
from flwr.supercore.task_identity import TaskIdentity  # noqa: E402

from flower_reference import Polled  # noqa: E402

EXAMPLE = TOP / "examples" / "python" / "flower_app"
PAGE = (TOP / "docs" / "flower.md").read_text()
ONE_MACHINE, OLD_LINE, NEW_LINE, APP_LINE = re.findall(
    r"```python by=test_flower.py\n(.*?)```", PAGE, re.S)
RUN_FILE = re.search(r"# flower.textproto\n(.*?)```", PAGE, re.S)[1]
START = [np.zeros(2, np.float32)]


@pytest.fixture(autouse=True)
def in_a_new_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", list(sys.path))
    (tmp_path / "examples").symlink_to(TOP / "examples")
    yield
    assert telemetry.state["source"] is None  # any event sets it, even one that is not sent


def run_here(client, **options):
    return parley.run(client, **{"clients": 1, "rounds": 1, "simulate": True, **options})


def custom(**params):
    return {"model": {"custom": {"name": "m", "params": params}}}


def assert_close(ours, flowers):
    assert len(ours) == len(flowers)
    for one, other in zip(ours, flowers):
        np.testing.assert_allclose(one, other, rtol=1e-5, atol=1e-6)


class Grid(Polled):
    """Delivers the messages of Flower's strategies to a ClientApp in this process."""

    def __init__(self, app, nodes, run_config):
        TaskIdentity.run_id = TaskIdentity.node_id = TaskIdentity.task_id = 1
        self._app = app
        self._contexts = [Context(1, i, {"partition-id": i, "num-partitions": nodes}, RecordDict(),
                                  run_config) for i in range(nodes)]

    def get_node_ids(self):
        return range(len(self._contexts))

    def send_and_receive(self, messages, timeout):
        return [self._app(one, self._contexts[one.metadata.dst_node_id]) for one in messages]


@pytest.fixture(autouse=True)
def outside_a_flower_process(monkeypatch):
    for name in ("_run_id", "_node_id", "_task_id"):
        monkeypatch.setattr(TaskIdentity, name, None)


def example_by_flower(nodes):
    """Returns the final model of the example's own ServerApp."""
    sys.path.insert(0, str(EXAMPLE))
    from quickstart import client_app, server_app
    run_config = {"num-server-rounds": 5, "local-epochs": 2, "learning-rate": 0.1}
    server_app.app(Grid(client_app.app, nodes, run_config),
                   Context(1, 1, {}, RecordDict(), run_config))
    with np.load("final_model.npz") as saved:
        return list(saved.values())


class Drifting(NumPyClient):
    """Has twelve arrays of one shape, so that only their order tells them apart."""

    def __init__(self, number):
        self.number = number

    def get_parameters(self, config):
        return [np.full(3, i, np.float32) for i in range(12)]

    def fit(self, parameters, config):
        trained = [values / (i + 2) + np.sin(self.number * (i + 1) + config["server_round"])
                   for i, values in enumerate(parameters)]
        return trained, 10 + 7 * self.number, {"number": self.number}

    def evaluate(self, parameters, config):
        return float(parameters[11][0] + self.number), 5 - self.number, {"accuracy": 0.5}


def drifting(context):
    return Drifting(context.node_config["partition-id"]).to_client()


def drift_by_flower(strategy_class, clients, **options):
    """Returns the model after three rounds of one of Flower's strategies."""
    model = common.ndarrays_to_parameters(Drifting(0).get_parameters({}))
    strategy = strategy_class(initial_parameters=model, **options)
    for round_ in (1, 2, 3):
        instructions = common.FitIns(model, {"server_round": round_})
        results = [(None, Drifting(i).to_client().fit(instructions)) for i in range(clients)]
        model, _ = strategy.aggregate_fit(round_, results, [])
    return common.parameters_to_ndarrays(model)


class Recording(NumPyClient):
    """Adds 1 to its first array. It has neither get_parameters nor evaluate."""

    def __init__(self, metrics=None):
        self.calls, self._metrics = [], metrics or {}

    def fit(self, parameters, config):
        self.calls.append((parameters, dict(config)))
        first, *rest = parameters
        return [np.asarray(first + first.dtype.type(1)), *rest], 1, self._metrics


def message_app(train, mods=None):
    """Returns an app whose reply has the records that train(message, context) returns."""
    app = ClientApp(mods=mods)
    app.train()(lambda message, context: Message(RecordDict(train(message, context)),
                                                 reply_to=message))
    return app


def echo(message, context=None):
    return {"arrays": message.content["arrays"], "metrics": MetricRecord({"num-examples": 1})}


def test_a_shared_client_object_is_refused_before_any_worker_starts(monkeypatch):
    monkeypatch.setattr(os, "fork", lambda: pytest.fail("a worker was forked"))
    shared = Drifting(0)
    with pytest.raises(ValueError, match="cannot share one Flower client object"):
        parley.run([parley.flower.client(shared) for _ in range(2)], rounds=1)


@pytest.mark.parametrize("form", ["NumPyClient", "Client", "client_fn", "ClientApp"])
def test_each_form_of_client_gives_the_model_of_flowers_fedavg(form):
    wrap = parley.flower.client
    client = {"NumPyClient": lambda: [wrap(Drifting(i)) for i in range(3)],
              "Client": lambda: [wrap(Drifting(i).to_client()) for i in range(3)],
              "client_fn": lambda: wrap(drifting),
              "ClientApp": lambda: wrap(ClientApp(drifting))}[form]()
    run = parley.run(client, clients=3, rounds=3, simulate=form.endswith("Client"))
    expected = drift_by_flower(strategies.FedAvg, 3)
    assert_close(parley.flower.to_list(run.parameters), expected)
    assert run.metrics[-1]["metrics.number"] == pytest.approx((17 + 2 * 24) / 51)
    assert run.loss == pytest.approx(expected[11][0] + (4 + 2 * 3) / 12, rel=1e-5)
    assert run.accuracy == 0.5


@pytest.mark.parametrize("name, options", [
    ("FedAvgM", {"server_momentum": 0.9}), ("FedMedian", {}), ("FedTrimmedAvg", {"beta": 0.2})])
def test_the_manuals_strategies_match_flowers(name, options):
    table = (TOP / "python" / "FLOWER.md").read_text().partition("### Run files for")[2]
    setting = re.search(rf"^\| `{name}` \| `(.*?)`", table, re.M)[1]
    run = run_here(parley.flower.client(drifting), clients=6, rounds=3, run=setting)
    assert_close(parley.flower.to_list(run.parameters),
                 drift_by_flower(getattr(strategies, name), 6, **options))


@pytest.mark.parametrize("given", [False, True])
def test_a_list_keeps_its_order_whatever_the_order_of_the_start_file(given):
    arrays = Drifting(0).get_parameters({})
    flower = Recording()
    run_here(parley.flower.client(flower, parameters=arrays if given else None),
             start=dict(sorted((f"arr_{i}", values) for i, values in enumerate(arrays))))
    assert_close(flower.calls[0][0], arrays)


def test_named_tensors_follow_the_clients_order_or_the_start_files():
    model = {"z": np.ones(2), "a": np.zeros(2)}
    flower = Recording()
    run_here(parley.flower.client(flower), start=model)
    run_here(parley.flower.client(flower, parameters=model), start=dict(sorted(model.items())))
    for received, _ in flower.calls:
        assert_close(received, list(model.values()))
    from safetensors.numpy import save_file
    save_file(model, "start.safetensors")
    with pytest.raises(ValueError, match="order.*npz"):
        run_here(parley.flower.client(flower), run='start { file: "start.safetensors" }')


@pytest.mark.parametrize("settings", [None, "precision: FLOAT64\n"])
def test_arrays_keep_their_types_and_shapes(settings):
    arrays = [np.array(1.5, np.float32), np.array(7), np.ones((2, 1), np.float16),
              np.array([True, False]), np.arange(3, dtype=np.uint8), np.array([0.1])]
    flower = Recording()
    run_here(parley.flower.client(flower, parameters=arrays), rounds=2, run=settings)
    arrays[0] += 1
    for received, sent in zip(flower.calls[1][0], arrays):
        assert (received.dtype, received.shape) == (sent.dtype, sent.shape)
        assert np.array_equal(received, sent)


def test_the_config_keeps_its_types():
    flower = Recording()
    client = parley.flower.client(flower, parameters=[np.array([1])], config=lambda round_: {
        "double": 2 * round_, "id": "x", "decay": 0.5, "local-epochs": 1, "kept": b"k"})
    run_here(client, rounds=2, run={
        **custom(id="007", decay="1", size="32", fast="true", rate="1e-3", method="adam",
                 layers="[4, 2]" * 2),
        "round_values": [{"name": "local_epochs", "initial": 2, "factor": 2},
                         {"name": "lr", "initial": 1, "factor": 0.5}]})
    assert flower.calls[0][1]["lr"] == 1 and isinstance(flower.calls[0][1]["lr"], float)
    assert repr(sorted(flower.calls[1][1].items())) == repr(sorted({
        "server_round": 2, "double": 4, "id": "007", "decay": 1.0, "local-epochs": 4, "kept": b"k",
        "size": 32, "fast": True, "rate": 0.001, "method": "adam", "layers": "[4, 2][4, 2]",
        "lr": 0.5}.items()))
    with pytest.raises(ValueError, match=r'params\["local-epochs"\] is 1.5.*int'):
        run_here(client, run=custom(**{"local-epochs": "1.5"}))


def test_metrics_that_are_not_numbers_are_dropped_with_one_warning(caplog):
    flower = Recording({"host": "a", "converged": True, "train_loss": 0.25})
    run = run_here(parley.flower.client(flower, parameters=START), rounds=3)
    assert caplog.text.count("metric host") == 1
    last = run.metrics[-1]
    assert (last["metrics.converged"], last["metrics.train_loss"], run.loss) == (1, 0.25, 0.25)
    assert not run.config.evaluation.held_out


def test_an_accuracy_in_percent_is_recorded_as_a_fraction(caplog):
    class InPercent(Recording):
        def evaluate(self, parameters, config):
            return 1.0, 1, {"accuracy": (85.0, 0.5, 300)[config["server_round"] - 1]}

    client = parley.flower.client(InPercent(), parameters=START)
    run = run_here(client, rounds=2)
    assert [record["held_out.accuracy"] for record in run.metrics] == [0.85, 0.005]
    assert caplog.text.count("percentages") == 1
    with pytest.raises(ValueError, match="accuracy is 300"):
        run_here(client, rounds=3)


def test_a_client_fn_without_get_parameters_or_evaluate(caplog):
    client = parley.flower.client(lambda context: Recording().to_client())
    with pytest.raises(TypeError, match="start is missing"):
        run_here(client)
    run = run_here(client, start={"0": START[0]}, rounds=2)
    assert run.rounds == 2 and run.loss is None
    assert caplog.text.count("does not implement evaluate") == 1


def test_asking_for_the_initial_model_leaves_no_trace_in_the_clients():
    partitions = {}  # as Flower's templates cache their divided data set

    def client_fn(context):
        return Drifting(partitions.setdefault("count", context.node_config["num-partitions"])
                        ).to_client()

    assert run_here(parley.flower.client(client_fn), clients=2).metrics[0]["metrics.number"] == 2


def test_clients_cannot_share_an_object():
    flower = Drifting(0)
    with pytest.raises(ValueError, match="cannot share"):
        parley.run(parley.flower.client(flower), clients=2, rounds=1)
    with pytest.raises(ValueError, match="cannot share"):
        run_here([parley.flower.client(flower), parley.flower.client(flower)], clients=2)
    assert run_here(parley.flower.client(flower, name="later")).rounds == 1


def counting_app():
    """Returns an app that counts its training calls in context.state."""
    def train(message, context):
        record = context.state.setdefault("calls", ConfigRecord({"count": 0}))
        record["count"] += 1
        context.state["last"] = message.content["arrays"]
        moved = {name: Array(array.numpy() + 1)
                 for name, array in message.content["arrays"].items()}
        return {"arrays": ArrayRecord(moved),
                "metrics": MetricRecord({"num-examples": 1, **record})}

    return message_app(train)


@pytest.mark.parametrize("simulate", [False, True])
def test_each_client_has_its_own_state_in_each_run(simulate):
    client = parley.flower.client(counting_app(), parameters=START)
    for _ in range(2):
        run = run_here(client, clients=2, rounds=3, simulate=simulate)
        assert [record["metrics.count"] for record in run.metrics] == [1, 2, 3]


def test_the_state_survives_a_restart(serve):
    def stop_in_round_3(round_):
        if round_ == 3:
            first.stop()
        return {}

    np.savez("start.npz", *START)
    server = serve('model { custom { name: "m" } } start { file: "start.npz" } '
                   "cohort { min: 1 } stop { rounds: 5 }")
    first = parley.flower.client(counting_app(), config=stop_in_round_3, name="site")
    first.run(server.address, state="state")
    parley.flower.client(counting_app(), name="site").run(server.address, state="state")
    assert server.wait() == 0
    assert [record["metrics"]["count"] for record in server.rounds()] == [1, 2, 3, 4, 5]


def test_the_pure_python_client_serves_a_queue_with_new_state_for_each_run(queue, clients):
    np.savez("start.npz", *START)
    server, client = queue(), parley.flower.client(counting_app())
    clients.start(client, server.address, native=False)
    with parley.connect(server.address) as coordinator:
        for name in ("a", "b"):
            coordinator.submit({**custom(), "name": name, "start": {"file": "start.npz"},
                                "cohort": {"min": 1}, "stop": {"rounds": 2}})
            list(coordinator.watch(f"{name}-1"))
            assert [r["metrics.count"] for r in coordinator.run(f"{name}-1").metrics] == [1, 2]
    client.stop()
    assert clients.join() == {client.name: None}


def test_a_failure_to_provide_the_initial_model_is_explained(caplog):
    with pytest.raises(KeyError, match="absent"):
        run_here(parley.flower.client(lambda context: context.run_config["absent"]))
    assert "parameters=..." in caplog.text


def test_the_message_api_with_mods_a_lifespan_and_other_keys():
    events = []

    def mod(message, context, call_next):
        events.append("mod")
        return call_next(message, context)

    def train(message, context):
        events.append((list(message.content["model"]), dict(message.content["settings"]),
                       context.node_config, context.run_config))
        moved = {key: Array(array.numpy() + 3) for key, array in message.content["model"].items()}
        return {"trained": ArrayRecord(moved), "m": MetricRecord({"rows": 2, "per-class": [1, 2]})}

    def clip(message, context, call_next):  # The app's own mod promises no noise.
        return fixedclipping_mod(message, context, call_next)

    app = message_app(train, [mod, clip])

    @app.lifespan()
    def lifespan(context):
        events.append("enter")
        yield
        events.append("exit")

    model = ArrayRecord({"z.weight": Array(np.zeros(3)), "a/bias:0": Array(np.zeros(1))})
    run = run_here(parley.flower.client(
        app, parameters=model, config={"clipping_norm": 2.0}, node_config={"path": "a.csv"},
        run_config=EXAMPLE / "pyproject.toml", arrayrecord_key="model",
        configrecord_key="settings", weighted_by_key="rows"), run=custom(local_epochs="7"))
    assert events == ["enter", "mod", (
        ["z.weight", "a/bias:0"], {"server-round": 1, "clipping_norm": 2.0, "local-epochs": 7},
        {"partition-id": 0, "num-partitions": 1, "path": "a.csv"},
        {"num-server-rounds": 5, "local-epochs": 7, "learning-rate": 0.1}), "exit"]
    assert run.parameters["z.weight"] == pytest.approx([1, 1, 1])  # clipped from 6 to 2
    assert run.metrics[0]["metrics.per-class.1"] == 2


def test_a_clipping_mod_is_refused_in_a_run_without_noise():
    client = parley.flower.client(ClientApp(drifting, [fixedclipping_mod]),
                                  parameters=[np.zeros(3)], config={"clipping_norm": 2.0})
    with pytest.raises(Exception, match="fixedclipping_mod.*privacy.dp"):
        run_here(client)


def failing_app():
    app = ClientApp()
    app.train()(lambda message, context: Message(Error(7, "no data"), reply_to=message))
    return app


class Raw(Client):
    def __init__(self, code, tensors):
        self._result = common.FitRes(common.Status(code, "disk full"),
                                     common.Parameters(tensors, "trees"), 1, {})

    def fit(self, ins):
        return self._result


@pytest.mark.parametrize("app, said", [
    (failing_app(), "error 7: no data"),
    (message_app(lambda m, c: {"arrays": m.content["arrays"]}), "exactly one MetricRecord"),
    (message_app(lambda m, c: {**echo(m), "more": ArrayRecord()}), "exactly one ArrayRecord"),
    (message_app(lambda m, c: {**echo(m), "metrics": MetricRecord({"n": 1})}), "weighted_by_key"),
    (lambda context: NumPyClient().to_client(), "does not implement fit"),
    (Raw(common.Code.OK, [b"{}"]), "'trees'"),
    (Raw(common.Code.OK, []), "received 1 arrays, but returned 0"),
    (Raw(common.Code.EVALUATE_NOT_IMPLEMENTED, []), "disk full")])
def test_a_wrong_reply_is_explained(app, said):
    with pytest.raises((ValueError, RuntimeError), match=said):
        run_here(parley.flower.client(app, parameters=START))


def test_a_missing_config_entry_is_explained(caplog):
    with pytest.raises(KeyError, match="lr"):
        run_here(parley.flower.client(EXAMPLE, parameters=START))
    assert "config=..." in caplog.text


@pytest.mark.parametrize("settings, said", [
    ("local { sgd {} step_size { initial: 0.1 } }", "local"),
    ("data { held_out: 0.2 }", "data.held_out"),
    ("aggregation { scaffold {} }", "scaffold"),
    ("stop { f1: 0.9 }", "stop.f1"),
    ('model { custom { name: "m" merge { tensors: "1" rule: LOCAL } } }', "LOCAL.*parameters")])
def test_settings_that_the_client_would_ignore_are_refused(settings, said):
    with pytest.raises(ValueError, match=said):
        run_here(parley.flower.client(drifting), run=settings)


def test_local_tensors_start_from_the_clients_parameters():
    flower = Recording()
    run_here(parley.flower.client(flower, parameters=[np.ones(2), np.full(2, 5.0)]),
             run='model { custom { name: "m" merge { tensors: "arr_1" rule: LOCAL } } }',
             start={"arr_0": np.zeros(2), "arr_1": np.zeros(2)})
    assert_close(flower.calls[0][0], [[0, 0], [5, 5]])


@pytest.mark.parametrize("app, options, said", [
    (Recording, {}, "the class Recording"),
    (flwr.server.ServerApp(), {}, "ServerApp"),
    (ClientApp(), {}, "neither train nor evaluate"),
    (ClientApp(drifting, [secaggplus_mod]), {}, "secaggplus_mod"),
    ("nowhere", {}, "pyproject.toml"),
    (EXAMPLE, {"run_config": {"epochs": 1}}, "'epochs'.*local-epochs"),
    (Recording(), {"run_config": {"a": 1}}, "no Context"),
    (drifting, {"weighted_by_key": "n"}, "weighted_by_key"),
    (drifting, {"config": 0.1}, "config must be"),
    (drifting, {"parameters": "start.npz"}, "parameters must be")])
def test_wrong_arguments_are_refused(app, options, said):
    with pytest.raises((TypeError, ValueError, FileNotFoundError), match=said):
        parley.flower.client(app, **options)


def test_a_fixed_partition_is_refused_among_several():
    with pytest.raises(ValueError, match="node_config"):
        run_here(parley.flower.client(drifting, node_config={"partition-id": 1}), clients=2)


def test_the_example_on_one_machine_federated_and_by_gossip():
    names = {}
    exec(ONE_MACHINE, names)
    assert_close([names["weight"], names["bias"]], example_by_flower(3))
    run, peers = names["run"], names["peers"]
    assert run.accuracy == run.metrics[-1]["held_out.eval_acc"] > 0.8
    assert peers.config.HasField("gossip") and peers.accuracy > 0.8


def test_gossip_among_all_peers_gives_the_model_of_flowers_fedavg():
    client = parley.flower.client(EXAMPLE, parameters=[np.zeros((8, 3)), np.zeros(3)],
                                  run_config={"local-epochs": 2})
    run = parley.run(client, clients=3, rounds=5, gossip="complete", run=custom(lr="0.1"),
                     sets={"gossip.d_sgd.order": "ADAPT_THEN_COMBINE"})
    assert_close(parley.flower.to_list(run.parameters), example_by_flower(3))


def test_the_example_over_tls_with_kits_after_changing_one_line(serve, tmp_path):
    def certs(*words):
        subprocess.run([f"{BIN}/parley", "certs", *words], check=True, capture_output=True)

    certs("init")
    certs("add", "localhost", "--role", "coordinator")
    certs("add", "north", "south")
    np.savez("start.npz", np.zeros((8, 3), np.float32), np.zeros(3, np.float32))
    server = serve(RUN_FILE, "--tls-ca", "certs/ca.pem", "--tls-cert", "certs/localhost.pem",
                   "--tls-key", "certs/localhost.key")
    certs("kit", "north", "south", "--address", server.address.replace("127.0.0.1", "localhost"))
    script = (EXAMPLE / "client.py").read_text()
    assert script.count(OLD_LINE) == 1
    (tmp_path / "north.py").write_text(script.replace(OLD_LINE, NEW_LINE))
    for name in ("north", "south"):
        os.renames(f"certs/{name}.kit", f"{name}/member.kit")
    path = os.pathsep.join([str(EXAMPLE), *sys.path])
    north = subprocess.Popen([sys.executable, "north.py", "0", "2"],
                             env={**os.environ, "PYTHONPATH": path})
    try:
        exec(APP_LINE, {})
        assert north.wait(90) == 0 and server.wait() == 0
    finally:
        north.kill()
    run = parley.load_run(server.folder)
    assert sorted(run.metrics[-1]["counted"]) == ["north", "south"] and run.accuracy > 0.8
    assert_close(parley.flower.to_list(run.parameters), example_by_flower(2))


def test_a_pytorch_app_gives_the_model_of_flowers_fedavg():
    torch = pytest.importorskip("torch", reason="PyTorch is not installed")
    from flwr.serverapp.strategy import FedAvg
    nn = torch.nn

    def net():
        return nn.Sequential(nn.Linear(4, 6), nn.BatchNorm1d(6), nn.Tanh(), nn.Linear(6, 6),
                             nn.Tanh(), nn.Linear(6, 2))

    def train(message, context):
        model = net()
        model.load_state_dict(message.content["arrays"].to_torch_state_dict())
        part = context.node_config["partition-id"]
        x = torch.randn(10 + 20 * part, 4, generator=torch.Generator().manual_seed(part))
        nn.functional.cross_entropy(model(x), (x[:, 0] > 0).long()).backward()
        for tensor in model.parameters():
            tensor.data -= message.content["config"]["lr"] * tensor.grad
        return {"arrays": ArrayRecord(model.state_dict()),
                "metrics": MetricRecord({"num-examples": len(x)})}

    app, start = message_app(train), net().state_dict()
    run = parley.run(parley.flower.client(app, parameters=start, config={"lr": 0.5}), clients=2,
                     rounds=3)
    expected = FedAvg(fraction_evaluate=0).start(
        Grid(app, 2, {}), ArrayRecord(start), 3, train_config=ConfigRecord({"lr": 0.5})).arrays
    assert_close([run.parameters[key] for key in expected], expected.to_numpy_ndarrays())
    assert run.parameters["1.num_batches_tracked"].dtype == np.int64


class Shifts(NumPyClient):
    """Client 0 has no examples."""

    def __init__(self, part):
        self.part = part

    def fit(self, parameters, config):
        return [parameters[0] + (self.part or 1000)], self.part, {"pid": os.getpid()}


def shifting_client(start):
    return parley.flower.client(
        lambda context: Shifts(context.node_config["partition-id"]).to_client(), parameters=start)


def test_a_client_without_examples_has_no_weight():
    run = run_here(shifting_client([np.zeros(2)]), clients=3)
    assert run.parameters["0"] == pytest.approx([5 / 3] * 2, abs=1e-15)


def test_integer_arrays_are_reported_once(caplog):
    run_here(shifting_client([np.array([0, 0])]), clients=2)
    assert caplog.text.count("the arrays 0 are taken from the first client") == 1


@pytest.mark.parametrize("backends", [{}, {"cpu": None}], ids=["imported", "used"])
def test_clients_are_not_forked_once_jax_has_been_used(monkeypatch, caplog, backends):
    monkeypatch.setitem(sys.modules, "jax._src.xla_bridge",
                        types.SimpleNamespace(_backends=backends))
    run = parley.run(shifting_client(START), clients=2, rounds=1)
    assert (run.metrics[0]["metrics.pid"] == os.getpid()) == bool(backends)
    assert ("JAX has been used" in caplog.text) == bool(backends)
