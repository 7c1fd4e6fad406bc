"""Each section of the run file, and each argument of parley.run, takes effect or is refused
by name, with each kind of Python client."""

import numpy as np
import pandas
import pytest

import parley
from parley import _proto
from tasks import moved

X = np.random.default_rng(0).normal(size=(30, 2)).astype("f4")
Y = (X[:, 0] > X[:, 1] / 2).astype(int)
STEPS = "sgd {} step_size { initial: 0.1 }"  # what parley.torch.client does by default


def function_client():
    """Its model depends on all that a function is given to train by."""
    def train(parameters, task):
        given = (str(task.config.local), str(task.config.data), task.values)
        parameters["w"] += len(repr(given)) + task.part ** 2 + np.random.rand(2)
        return parley.Update(parameters, 1 + task.part)

    def evaluate(parameters, task):
        return parley.Evaluation(1, {"loss": 1, "auc": 1})

    return parley.Client(train, evaluate, parameters={"w": np.ones(2, "f4")})


def torch_client():
    torch = pytest.importorskip("torch", reason="PyTorch is not installed")
    data = torch.utils.data
    torch.manual_seed(0)
    loader = data.DataLoader(data.TensorDataset(torch.tensor(X), torch.tensor(Y)), 4, shuffle=True)
    return parley.torch.client(torch.nn.Linear(2, 2), torch.nn.CrossEntropyLoss(), loader,
                               test=loader)


def sklearn_client():
    networks = pytest.importorskip("sklearn.neural_network", reason="scikit-learn is not installed")
    # With so many rows, each client holds some out.
    return parley.sklearn.client(networks.MLPClassifier(3, batch_size=4), np.tile(X, (5, 1)),
                                 np.tile(Y, 5))


KINDS = {"function": function_client, "torch": torch_client, "sklearn": sklearn_client}


def other_model(run, plain):
    return run.metrics[-1]["model_hash"] != plain.metrics[-1]["model_hash"]


def local(text, function=other_model, torch=other_model, sklearn="sets local,"):
    return f"local {{ {text} }}", function, torch, sklearn


def alike(text, outcome):
    return text, outcome, outcome, outcome


# By field: the run file, and the outcome for each of KINDS. An outcome is a test of the run
# against one without that text, or a part of the refusal.
TABLE = {
    "name": alike('name: "ours"', lambda run, _: run.name == "ours"),
    "tags": alike('tags: "ours"', lambda run, _: run.config.tags == ["ours"]),
    "model": alike('model { custom { name: "a" merge { tensors: "*" rule: COPY } } }', other_model),
    "data.held_out": ("data { held_out: 0.5 }", other_model, "data.held_out", other_model),
    "data.train": ("data { train { mixture { rows: 9 features: 2 } } partition { parts: 3 } }",
                   other_model, "data.train", "data.train"),
    "data.test": ("data { test { mixture { rows: 9 features: 2 } } }", other_model, "data.test",
                  "data.test"),
    "data.held_out_by_class": alike("data { held_out: 0.5 held_out_by_class: true }",
                                    "data.held_out_by_class"),
    "data.prepare": alike("data { prepare { auto {} } }", "data.prepare"),
    "correct_drift": alike("correct_drift: false", lambda run, _: not run.config.correct_drift),
    "equal_steps": alike("equal_steps: false", lambda run, _: not run.config.equal_steps),
    "aggregation": alike("aggregation { median {} }", other_model),
    "aggregation.scaffold": (f"aggregation {{ scaffold {{}} }} local {{ {STEPS} }}",
                             "aggregation.scaffold", other_model, "aggregation.scaffold"),
    "aggregation.fed_nova": ("aggregation { fed_nova {} }", "train must report local_steps",
                             lambda run, _: run.metrics[-1]["metrics.effective_steps"] >= 1,
                             "aggregation.fed_nova"),
    "aggregation.q_fed_avg": ("aggregation { q_fed_avg { lipschitz: 10 } }",
                              "aggregation.q_fed_avg", other_model, "aggregation.q_fed_avg"),
    "cohort": alike("cohort { max: 2 }", lambda run, _: len(run.metrics[-1]["counted"]) == 2),
    "evaluation": alike("evaluation { held_out: false }",
                        lambda run, plain: "held_out.loss" not in run.metrics[-1]
                        and "held_out.loss" in plain.metrics[-1]),
    "stop.loss": alike("stop { loss: 100 }", lambda run, _: run.rounds == 1),
    "stop.auc": ("stop { auc: 0.01 }", *[lambda run, _: run.rounds == 1] * 2, "stop.auc"),
    "checkpoints.best_by_metric": (
        'checkpoints { best_by_metric { name: "auc" } }', *[lambda run, _: "auc" in run.log] * 2,
        "best_by_metric"),
    "start": alike("start { zeros {} }", other_model),
    "seed": alike("seed: 2", other_model),
    "precision": alike("precision: FLOAT64", lambda run, plain: run.metrics[-1]["bytes_down"]
                       == 2 * plain.metrics[-1]["bytes_down"]),
    "wire": alike("wire { up: ENCODING_BFLOAT16 }", other_model),
    "wire.compress": alike("wire { compress {} }", lambda run, plain: run.metrics[-1]["bytes_down"]
                           != plain.metrics[-1]["bytes_down"]),
    "wire.overlap": (  # The function's update does not depend on where it starts.
        "wire { overlap: true }",
        lambda run, plain: np.allclose(run.parameters["w"], plain.parameters["w"]),
        other_model, other_model),
    "round_values.step_size": ('round_values { name: "step_size" initial: 0.1 factor: 0.5 }',
                               other_model, other_model, '"step_size"'),
    "round_values.other": ('round_values { name: "mu" }', other_model, '"mu"', '"mu"'),
    "checkpoints": alike("checkpoints { best: false }",
                         lambda run, plain: (plain.folder / "best.safetensors").exists()
                         and not (run.folder / "best.safetensors").exists()),
    "limits": alike("limits { clients: 2 }", "limits.clients"),
    "diagnostics": alike("diagnostics { direction_gap {} }", "diagnostics.direction_gap"),
    "describe": alike("describe {}", "describe"),
    "faults": alike("faults { clients: 1 flip_signs {} }", "faults"),
    "study": alike("study {}", "study"),
    "purpose": alike('purpose: "ours"', lambda run, _: run.config.purpose == "ours"),
    "no_secure_sum": alike('no_secure_sum: "a"', lambda run, _: run.config.no_secure_sum == "a"),
    "site_files": alike('site_files: "a"', lambda run, _: run.config.site_files == ["a"]),
    "choice": alike('choice { name: "a" }', lambda run, _: run.config.choice.name == "a"),
    "loop": alike("loop { steps: 2 }", "loop"),
    "messages": alike("messages {}", "messages"),
    "gossip": alike("gossip {}", lambda run, _: "metrics.consensus" in run.metrics[-1]),
    "privacy.secure_sum": alike("privacy { secure_sum {} }",
                                lambda run, _: run.config.privacy.HasField("secure_sum")
                                and "held_out.loss" in run.metrics[-1]),
    "privacy.dp": ("privacy { dp { epsilon: 3 } }", "privacy.dp.unit: CLIENT",
                   lambda run, _: 2.9 < run.metrics[-1]["epsilon"] <= 3, "privacy.dp.unit: CLIENT"),
    "privacy.dp.unit": alike("privacy { dp { epsilon: 3 unit: CLIENT } } "
                             "evaluation { held_out: false }",
                             lambda run, _: 2.9 < run.metrics[-1]["epsilon"] <= 3),
    "local.gd": local("gd {} step_size { initial: 0.1 }"),
    "local.sgd": local("sgd { epochs: 2 } step_size { initial: 0.1 }"),
    "local.sgd.batch_size": local("sgd { batch_size: 5 } step_size { initial: 0.1 }",
                                  torch="local.sgd.batch_size"),
    "local.step_size": local("sgd {} step_size { initial: 0.2 }"),
    "local.momentum": local(f"{STEPS} momentum: 0.5"),
    "local.weight_decay": local(f"{STEPS} weight_decay: 0.5"),
    "local.proximal": local(f"{STEPS} proximal: 0.5"),
    "local.clip_norm": local(f"{STEPS} clip_norm: 0.01", function="local.clip_norm",
                             sklearn="local.clip_norm"),
    "local.adam_w": local(f"{STEPS} adam_w {{}}", function="local.adam_w", sklearn="local.adam_w"),
    "local.keep_optimizer_state": local(
        f"{STEPS} momentum: 0.5 keep_optimizer_state: true",
        function="local.keep_optimizer_state", sklearn="local.keep_optimizer_state"),
    "personal.ditto": alike("personal { ditto {} }", "personal.ditto"),
    "personal.tensors": alike('personal { tensors: "*" }', "personal.tensors"),
    "local.newton": alike("local { newton {} }", "local.newton"),
    "local.exact_prox": alike("local { exact_prox {} }", "local.exact_prox"),
    "local.lbfgs": alike("local { lbfgs {} }", "local.lbfgs"),
    "local.class_weight": alike(f"local {{ {STEPS} class_weight: BALANCED }}",
                                "local.class_weight"),
    "local.pooled_classes": alike(f"local {{ {STEPS} pooled_classes: true }}",
                                  "local.pooled_classes"),
    "local.class_weights": alike(f"local {{ {STEPS} class_weights: [1, 2] }}",
                                 "local.class_weights"),
}


@pytest.fixture(autouse=True)
def in_a_new_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def run_with(kind, text, **options):
    return parley.run(KINDS[kind](), clients=3, rounds=2, run=f"{text}\n", simulate=True, **options)


@pytest.fixture(scope="module", params=KINDS)
def plain(request, tmp_path_factory):
    return request.param, run_with(request.param, "", folder=tmp_path_factory.mktemp("plain"))


def test_the_table_has_every_field():
    fields = [*_proto.RunConfig.DESCRIPTOR.fields_by_name,
              *(f"local.{name}" for name in _proto.LocalAlgorithm.DESCRIPTOR.fields_by_name)]
    assert [field for field in fields
            if not any(f"{row}.".startswith(f"{field}.") for row in TABLE)] == []


@pytest.mark.parametrize("field", TABLE)
def test_a_field_takes_effect_or_is_refused(plain, field):
    kind, without = plain
    text, *outcomes = TABLE[field]
    outcome = dict(zip(KINDS, outcomes))[kind]
    if isinstance(outcome, str):
        with pytest.raises(ValueError, match=outcome):
            run_with(kind, text)
    else:
        assert outcome(run_with(kind, text), without)


def test_a_field_that_changes_nothing_gives_the_same_model(plain):
    kind, without = plain
    text = f"local {{ {STEPS} }}" if kind == "torch" else "seed: 1"
    assert not other_model(run_with(kind, text), without)


def add_one(parameters, task):
    return parley.Update({name: x + 1 for name, x in parameters.items()}, 1)


def test_the_run_files_start_comes_before_the_clients_parameters():
    client = parley.Client(add_one, parameters={"w": np.float64(10)})
    np.savez("start.npz", w=np.float64(20))
    for start, end in (('file: "start.npz"', 21), ('run: "runs/run-1"', 22), ("zeros {}", 1)):
        run = parley.run(client, clients=1, rounds=1, run=f"start {{ {start} }}", simulate=True)
        assert run.parameters["w"] == end


def test_a_private_run_includes_the_epsilon_of_the_run_that_it_starts_from():
    client = parley.Client(add_one, parameters={"w": np.zeros(2, "f4"), "steps": np.int64(0)})
    private = "privacy { dp { epsilon: %d unit: CLIENT } }"
    parley.run(client, clients=1, rounds=1, run=private % 3, folder="first", simulate=True)
    second = parley.run(client, clients=1, rounds=1, run=private % 1 + 'start { run: "first" }',
                        simulate=True)
    assert second.metrics[-1]["epsilon"] == pytest.approx(4, abs=0.05)
    assert second.parameters["steps"].dtype == np.int64


def test_a_noised_result_is_shown_with_its_margin():
    run = parley.run(simulate=True, run="""model { softmax {} } stop { rounds: 1 }
        data { train { mixture { rows: 600 features: 2 } } partition { parts: 2 } held_out: 0.5 }
        local { gd {} step_size { initial: 1 } } privacy { dp { epsilon: 3 } }""")
    margin = 2 * run.metrics[-1]["held_out.accuracy_dp_noise"]
    assert repr(run).endswith(f"accuracy {run.accuracy:.1%} ± {margin:.1%}>")


@pytest.mark.parametrize("run", [{"cohort": {"clients": []}}, "cohort { clients: [ # all\n ] }"])
def test_an_empty_list_of_clients_is_refused(run):
    with pytest.raises(ValueError, match="is an empty list"):
        parley.run(add_one, start={"w": np.float64(0)}, clients=1, rounds=1, run=run)


def test_the_best_model_may_be_chosen_by_a_measure_other_than_loss_and_accuracy():
    run = parley.run(add_one, lambda _, task: parley.Evaluation(1, {"auc": 1 / task.round}),
                     start={"w": np.float64(0)}, clients=1, rounds=3, simulate=True,
                     run="checkpoints { best_by: AUC }")
    assert (run.best["w"], run.parameters["w"], run.latest["w"]) == (1, 1, 3)


@pytest.mark.parametrize("simulate", [False, True])
def test_a_client_keeps_its_settings(simulate):
    def train(parameters, task):
        return parley.Update(moved(parameters), 1,
                             {task.client: task.rows.x[task.part, 0] + task.parts})

    client = parley.Client(train, name="north", labels={"land": "no"}, part=(1, 2), target="y",
                           data=pandas.DataFrame({"x": [0.5, 1.125, 2.5, 3.125], "y": 1.5}),
                           features=["local.clip_norm"])
    run = parley.run(client, clients=2, rounds=1, start={"w": np.zeros(1)}, simulate=simulate,
                     run=f'cohort {{ label {{ key: "land" value: "no" }} }} '
                         f'local {{ {STEPS} clip_norm: 1 }}')
    assert (run.metrics[0]["metrics.north-1"], run.metrics[0]["metrics.north-2"]) == (5.125, 7.125)


@pytest.mark.parametrize("arguments, why", [
    ({"train": [add_one] * 2, "clients": 3}, "clients is 3, but train .* length 2"),
    ({"train": [add_one, parley.Client(add_one, name="client-1")]}, "the same name"),
    ({"clients": 0}, "clients is 0"),
    ({"run": "evaluation { held_out: true }"}, "no client can evaluate"),
    ({"start": {"n": np.int64(2 ** 24 + 1)}}, "16777217.*FLOAT64"),
    ({"start": {"n": np.int64(2 ** 24)}}, "16777217.*FLOAT64")])
def test_what_parley_run_cannot_do_is_refused(arguments, why):
    with pytest.raises(ValueError, match=why):
        parley.run(**{"train": add_one, "start": {"w": np.zeros(1)}, "rounds": 1, **arguments})
