#!/usr/bin/python3
"""Personal layers, Ditto and optimizer state that clients keep across rounds.

usage: personal_test.py BIN_DIR
"""

import json
import os
import pathlib
import shutil
import sys
import unittest

import numpy as np

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TOP / "tests" / "support"))
from guards import GuardTest  # noqa: E402
from processes import rounds_of, throttled  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
HAS_RUNTIME = any(pathlib.Path(os.environ.get("PARLEY_ONNXRUNTIME", "/none")).glob("*.so*"))
CLIENTS = ["client-0001", "client-0002", "client-0003"]
DITTO = "personal { ditto { pull: 0.7 } }"
LAYERS = 'personal { tensors: "layer1.*" }'
KEPT = "adam_w {} keep_optimizer_state: true"

# Three clients with 20 rows each, whose labels follow different rules.
RNG = np.random.default_rng(5)
X = RNG.normal(size=(3, 20, 4))
Y = np.stack([np.argmax(X[k] @ RNG.normal(size=(4, 3)), axis=1) for k in range(3)])
START = np.hstack([RNG.normal(size=(3, 4)), RNG.normal(size=(3, 1))])  # Weights, then biases.
EXACT = """model { softmax {} } precision: FLOAT64 start { file: "start.npz" }
data { train { arrays { path: "rows.npz" } } partition { parts: %d consecutive {} } }
local { gd { steps: 3 } step_size { initial: 0.2 } %s } stop { rounds: 4 } %s"""
SKEWED = """model { mlp { hidden: 5 } } stop { rounds: 6 }
data { train { mixture { rows: 300 features: 4 classes: 4 } } held_out: 0.25
       partition { parts: 3 dirichlet { alpha: 0.2 min_rows: 30 } } }
local { sgd { batch_size: 8 steps: 4 } step_size { initial: 0.05 } %s } %s"""
OWN = """model { mlp { hidden: 5 } } data { prepare { auto {} } held_out: 0.25 }
local { sgd { batch_size: 8 steps: 4 } step_size { initial: 0.05 } %s } %s"""


def gradient(w, x, y):
    """Of the mean cross-entropy of a softmax model."""
    x = np.hstack([x, np.ones((len(x), 1))])
    p = np.exp(x @ w.T)
    p /= p.sum(axis=1, keepdims=True)
    return (p - np.eye(3)[y]).T @ x / len(x)


class AdamW:
    """As the documentation of torch.optim.AdamW states it."""

    def __init__(self):
        self.t = self.m = self.v = 0

    def step(self, w, g):
        self.t += 1
        self.m = 0.9 * self.m + 0.1 * g
        self.v = 0.999 * self.v + 0.001 * g * g
        mean, square = self.m / (1 - 0.9 ** self.t), self.v / (1 - 0.999 ** self.t)
        return w * (1 - 0.2 * 0.05) - 0.2 * mean / (np.sqrt(square) + 1e-8)


class Momentum:
    def __init__(self, momentum=0.8):
        self.momentum, self.velocity = momentum, 0

    def step(self, w, g):
        self.velocity = self.momentum * self.velocity + g
        return w - 0.2 * self.velocity


def train(w, k, optimizer=None, pull=lambda _: 0):
    optimizer = optimizer or Momentum(0)
    for _ in range(3):
        w = optimizer.step(w, gradient(w, X[k], Y[k]) + pull(w))
    return w


class PersonalTest(GuardTest):
    bin = BIN

    def setUp(self):
        super().setUp()
        np.savez(self.cwd / "rows.npz", x=X.reshape(60, 4), y=Y.reshape(60))
        np.savez(self.cwd / "start.npz", weight=START[:, :4], bias=START[:, 4])

    def train(self, text, folder, command="simulate"):
        """Returns the rounds' reports."""
        self.write("run.textproto", text)
        self.check_call(f"parley {command} run.textproto --dir {folder}")
        return rounds_of(self.cwd / folder)

    def notes_and_tensors(self, path):
        data = (self.cwd / path).read_bytes()
        size = int.from_bytes(data[:8], "little")
        header = json.loads(data[8:8 + size])
        notes = header.pop("__metadata__", {})
        return notes, {name: np.frombuffer(data[8 + size:][slice(*entry["data_offsets"])],
                                           {"F32": "f4", "F64": "f8"}[entry["dtype"]])
                       .reshape(entry["shape"]) for name, entry in header.items()}

    def tensors(self, path):
        return self.notes_and_tensors(path)[1]

    def assert_model(self, path, expected):
        tensors = self.tensors(path)
        np.testing.assert_allclose(np.column_stack([tensors["weight"], tensors["bias"]]),
                                   expected, rtol=0, atol=1e-9)

    def assert_same_personal_models(self, one, other):
        for client in CLIENTS:
            np.testing.assert_equal(self.tensors(f"{one}/personal/{client}.safetensors"),
                                    self.tensors(f"{other}/personal/{client}.safetensors"))

    def assert_refused(self, line, text):
        done = self.call(line)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        self.assertIn(text, done.stdout)

    def test_personal_models_are_those_of_the_best_round(self):
        # With such large steps, the loss of the last round is not the lowest.
        jumpy = SKEWED.replace("0.05", "1") + " evaluation { every: 1 }"
        choice = 'checkpoints { best_by_metric { name: "loss" lower_is_better: true } }'
        for command, personal in (("run", LAYERS), ("simulate", DITTO)):
            self.train(jumpy % ("", f"{personal} {choice}"), command, command)
            notes, _ = self.notes_and_tensors(f"{command}/personal/{CLIENTS[0]}.safetensors")
            best = int(notes["parley_round"])
            self.assertLess(best, 6)
            self.train((jumpy % ("", personal)).replace("rounds: 6", f"rounds: {best}"),
                       f"{command}-short")
            self.assert_same_personal_models(command, f"{command}-short")
            self.assertEqual(list((self.cwd / command).glob("personal/*.best")), [])

    def test_ditto_follows_the_paper(self):
        for name, local, make in (("plain", "", lambda: None),
                                  ("kept", f"{KEPT} weight_decay: 0.05", AdamW)):
            self.train(EXACT % (3, local, DITTO), name)
            shared, own = START, [START] * 3
            optimizers = [(make(), make()) for _ in range(3)]
            for _ in range(4):
                own = [train(own[k], k, optimizers[k][0], lambda v: 0.7 * (v - shared))
                       for k in range(3)]
                shared = np.mean([train(shared, k, optimizers[k][1]) for k in range(3)], axis=0)
            self.assert_model(f"{name}/model.safetensors", shared)
            for client, expected in zip(CLIENTS, own):
                self.assert_model(f"{name}/personal/{client}.safetensors", expected)

    def test_ditto_leaves_the_shared_model_unchanged(self):
        margins = """model { logistic { bias: false } } precision: FLOAT64 stop { rounds: 3 }
            data { train { mixture { rows: 12 features: 60 classes: 2 } } partition { parts: 3 } }
            local { gd { steps: 9 } step_size { initial: 0.1 } } """
        for number, text in enumerate((SKEWED % ("", ""), margins,
                                       SKEWED % ("proximal: 0.1", "cohort { max: 2 }"))):
            plain, ditto = self.train(text, f"a{number}"), self.train(text + DITTO, f"b{number}")
            self.assertEqual([r["model_hash"] for r in plain], [r["model_hash"] for r in ditto])

    def test_personal_layers_follow_the_paper(self):
        self.train(EXACT % (3, "", 'personal { tensors: "bias" }'), "run")
        weights, own = START[:, :4], [START] * 3
        for _ in range(4):
            own = [train(np.hstack([weights, own[k][:, 4:]]), k) for k in range(3)]
            weights = np.mean([w[:, :4] for w in own], axis=0)
        shared = self.tensors("run/model.safetensors")
        self.assertEqual(list(shared), ["weight"])
        np.testing.assert_allclose(shared["weight"], weights, rtol=0, atol=1e-9)
        for client, expected in zip(CLIENTS, own):
            self.assert_model(f"run/personal/{client}.safetensors", expected)

    def test_a_kept_optimizer_equals_an_uninterrupted_one(self):
        for name, local, optimizer in (
                ("adam", f"{KEPT} weight_decay: 0.05", AdamW()),
                ("momentum", "momentum: 0.8 keep_optimizer_state: true", Momentum())):
            self.train(EXACT % (1, local, ""), name)
            w = START
            for _ in range(12):
                w = optimizer.step(w, gradient(w, X.reshape(60, 4), Y.reshape(60)))
            self.assert_model(f"{name}/model.safetensors", w)

    def test_personal_layers_start_from_the_initial_values(self):
        """With one client, it does not matter which layers are personal."""
        text = SKEWED.replace("parts: 3 dirichlet { alpha: 0.2 min_rows: 30 }", "parts: 1")
        self.train(text % ("", ""), "first")
        for number, start in enumerate(("", 'start { run: "first" }')):
            self.train(text % ("", start), f"whole{number}")
            self.train(text % ("", start + LAYERS), f"split{number}", "run")
            whole = self.tensors(f"whole{number}/model.safetensors")
            split = self.tensors(f"split{number}/personal/client-0001.safetensors")
            self.assertEqual(set(whole), set(split))
            for name in whole:
                np.testing.assert_allclose(split[name], whole[name], atol=1e-5)
        self.write("run.textproto", text % ("", 'start { run: "split0" }' + LAYERS))
        self.assertIn("personal layers start untrained",
                      self.call("parley simulate run.textproto").stdout)

    def test_processes_resumed_runs_and_replays_equal_the_simulator(self):
        for name, personal in (("ditto", DITTO), ("layers", LAYERS)):
            text = SKEWED % (KEPT, personal + "cohort { max: 2 } checkpoints { every: 3 }")
            simulated = self.train(text, f"{name}-sim")
            self.train(text.replace("rounds: 6", "rounds: 5"), name, "run")
            # The coordinator goes back by two rounds, as after a power failure.
            for file in ("checkpoint-00000005", "status.json"):
                (self.cwd / name / file).unlink()
            self.check_call(f"parley run --resume {name} --set stop.rounds=6")
            for key in ("model_hash", "held_out"):
                self.assertEqual([r[key] for r in rounds_of(self.cwd / name)],
                                 [r[key] for r in simulated])
            self.assert_same_personal_models(name, f"{name}-sim")
            self.assertIn("bit for bit", self.call(f"parley replay {name}").stdout)

    def test_ditto_reports_both_models(self):
        self.write("run.textproto", SKEWED % ("", DITTO.replace("0.7", "0.01")))
        for command in ("simulate", "run"):
            self.assertRegex(self.call(f"parley {command} run.textproto --dir {command}").stdout,
                             r"round 6/6  loss .* personal loss [\d.]+  accuracy [\d.]+ %")
        last = rounds_of(self.cwd / "run")[-1]
        self.assertLess(last["held_out"]["personal_loss"], last["held_out"]["loss"])
        for key in ("personal_loss", "personal_accuracy"):
            self.assertAlmostEqual(last["held_out"][key], np.average(
                [one[key] for one in last["evaluations"]],
                weights=[one["examples"] for one in last["evaluations"]]))
        secure = self.train(self.read("run.textproto") + "privacy { secure_sum {} }", "secure")[-1]
        self.assertEqual(secure["evaluations"], [])
        self.assertAlmostEqual(secure["held_out"]["personal_loss"],
                               last["held_out"]["personal_loss"], places=4)

    def test_other_settings_work(self):
        for number, more in enumerate((
                "aggregation { fed_buff { size: 2 } }", "privacy { secure_sum {} }",
                "wire { compress { ratio: 2 } }", "wire { overlap: true }",
                "aggregation { median {} }", "aggregation { q_fed_avg {} }")):
            for name, personal in (("ditto", DITTO), ("layers", LAYERS)):
                with self.subTest(more=more, personal=name):
                    rounds = self.train(SKEWED % (KEPT, more + personal), f"{name}{number}")
                    key = "personal_loss" if name == "ditto" else "loss"
                    self.assertLess(rounds[-1]["held_out"][key], rounds[0]["held_out"][key])
                    self.check_call(f"parley replay {name}{number}")

    def test_with_client_level_privacy_nothing_personal_is_reported(self):
        text = SKEWED.replace("held_out: 0.25", "")
        for name, personal in (("ditto", DITTO), ("layers", LAYERS)):
            self.train(text % ("", personal + "privacy { dp { epsilon: 8 unit: CLIENT } }"), name)
            self.assertNotIn("personal", self.read(f"{name}/metrics.jsonl"))
            self.assertIn("dp_epsilon", self.notes_and_tensors(f"{name}/model.safetensors")[0])
            notes, tensors = self.notes_and_tensors(f"{name}/personal/client-0001.safetensors")
            self.assertNotIn("dp_epsilon", notes)
            self.assertEqual(len(tensors), 4)

    def test_refusals(self):
        custom = '--set model={custom{name:"a"spec{tensors{name:"w"}}}}'
        for local, personal, sets, message in (
                ("", "personal {}", "", "must have ditto, tensors or batch_norm"),
                ("", LAYERS, "--set personal.ditto={}", "a whole one"),
                ("", DITTO, "--set personal.ditto.pull=100", "must be < 40"),
                ("", 'personal { tensors: "head" }', "", "none of the model's tensors: layer0."),
                ("", 'personal { tensors: "*" }', "", "no tensor for the clients to share"),
                ("", "personal { batch_norm: true }", "", "requires model.exported"),
                ("", LAYERS, "--set evaluation.test_set=true", "no whole model"),
                ("", LAYERS, custom, "model.custom.merge"),
                ("", DITTO, custom, "task.state"),
                ("", DITTO, "--set aggregation.scaffold={}", "discard their personal models"),
                ("", DITTO, "--set privacy.dp.epsilon=3", "never trains without noise"),
                ("", LAYERS, "--set privacy.dp.epsilon=3", "never trains without noise"),
                ("", DITTO, "--set privacy.dp={epsilon:3,unit:CLIENT}", "drown its evaluation"),
                ("", DITTO, "--set gossip={}", "cannot be combined with gossip"),
                ("keep_optimizer_state: true", "", "", "requires local.momentum or local.adam_w"),
                (KEPT, "", "--set privacy.dp.epsilon=3", "repeating a round")):
            with self.subTest(message):
                self.write("run.textproto", SKEWED % (local, personal))
                self.assert_refused(f"parley explain run.textproto {sets}", message)

    def client(self, address, site, flags=""):
        return self.start(f"{site}.log", f"parley-client --server {address} --name {site} "
                                         f"--data csv:{site}.csv,target=outcome {flags}")

    def write_sites(self):
        """The same ages are ill at one site and well at the other."""
        ages = np.random.default_rng(1).uniform(20, 80, 80)
        for site, outcomes in (("a", ["ill", "well"]), ("b", ["well", "ill"])):
            self.write(f"{site}.csv", "age,outcome\n" + "".join(
                f"{age},{outcomes[int(age > 50)]}\n" for age in ages))

    def test_sites_predict_with_their_personal_models(self):
        self.write_sites()
        for name, personal in (("ditto", "personal { ditto {} }"),
                               ("layers", LAYERS + 'start { run: "ditto" }')):
            self.write("run.textproto",
                       OWN % (KEPT, personal + "cohort { min: 2 } stop { rounds: 15 }"))
            server, address = self.serve(
                f"--run-file run.textproto --dir {name} --listen 127.0.0.1:0")
            clients = [self.client(address, "a", f"--save-model {name}.safetensors"),
                       self.client(address, "b", f"--state {name}-b")]
            self.assertEqual([process.wait(100) for process in (server, *clients)], [0, 0, 0])
            self.assertIn("starts anew if the client is restarted", self.read("a.log"))
            (saved,) = self.cwd.glob(f"{name}-b/personal-b-*.safetensors")
            for site, model in (("a", f"{name}.safetensors"), ("b", saved)):
                lines = self.call(f"parley predict {model} {site}.csv").stdout.splitlines()[1:]
                right = [line.split(",")[1] == line.split(",")[2] for line in lines]
                self.assertEqual(len(right), 80)
                self.assertGreater(np.mean(right), 0.85)
                self.check_call(f"parley evaluate {model} {site}.csv --target outcome")
        self.check_call("parley predict ditto a.csv")
        for source in ("layers", "layers/model.safetensors", "layers --best"):
            self.assert_refused(f"parley predict {source} a.csv", "only the shared tensors")

    def test_a_site_that_missed_the_end_gets_its_model_of_the_best_round(self):
        self.write_sites()
        server, address = self.serve("--queue --dir runs --listen 127.0.0.1:0")
        self.client(address, "a")
        for name, personal in (("ditto", DITTO), ("layers", LAYERS)):
            # No round after the third improves the model.
            text = OWN.replace("0.05", "0.05 step_decay { at_rounds: 3 factor: 1e-30 }")
            self.write(f"{name}.textproto", text % ("", personal + """
                cohort { min: 2 min_to_continue: 1 } stop { rounds: 200 }
                checkpoints { best_by: LOSS }"""))
            site = self.client(address, "b", f"--state {name}")
            folder = self.cwd / f"runs/{name}-1"
            with throttled([server]):
                self.check_call(f"parley submit {name}.textproto {address}")
                self.wait_until(lambda: len(rounds_of(folder)) > 6)
                self.kill(site)
            self.wait_until((folder / "status.json").exists)
            best = self.notes_and_tensors(folder / "best.safetensors")[0]["parley_round"]
            (model,) = self.cwd.glob(f"{name}/personal-*.safetensors")
            self.assertNotEqual(self.notes_and_tensors(model)[0]["parley_round"], best)
            # The kill may come while the site saves its model.
            self.write(f"{model}.part", "half a model")
            site = self.client(address, "b", f"--state {name}")
            self.wait_until(lambda: "saved the results" in self.read("b.log"))
            self.assertEqual(self.notes_and_tensors(model)[0]["parley_round"], best)
            self.assertEqual(list(self.cwd.glob(f"{name}/personal-*")), [model])
            self.kill(site)

    def test_a_site_counts_the_steps_of_both_models(self):
        self.write_sites()
        self.write("a.site", "max_local_steps: 7")
        self.write("run.textproto", OWN % ("", DITTO + "cohort { min: 1 } stop { rounds: 1 }"))
        _, address = self.serve("--run-file run.textproto --dir run --listen 127.0.0.1:0")
        self.assertNotEqual(self.client(address, "a", "--site-file a.site").wait(100), 0)
        self.assertIn("a round takes 8 local steps", self.read("a.log"))

    def test_the_best_round_may_be_that_of_the_personal_models(self):
        text = SKEWED.replace("initial: 0.05", "initial: 1").replace("rounds: 6", "rounds: 20")
        rounds = self.train(text % ("", DITTO + """checkpoints {
            best_by_metric { name: "personal_loss" lower_is_better: true } }"""), "run")
        best = min(rounds, key=lambda one: one["held_out"]["personal_loss"])
        notes, _ = self.notes_and_tensors("run/best.safetensors")
        self.assertEqual(int(notes["parley_round"]), best["round"])

    def test_a_restarted_client_continues_only_with_its_state(self):
        self.write_sites()
        self.write("run.textproto", OWN % (
            KEPT, LAYERS + "cohort { min: 2 too_few: WAIT } stop { rounds: 100000 }"))
        _, address = self.serve("--run-file run.textproto --dir run --listen 127.0.0.1:0")
        for _ in range(2):
            before = len(rounds_of(self.cwd / "run"))
            clients = [self.client(address, "a"), self.client(address, "b", "--state kept")]
            self.wait_until(lambda: len(rounds_of(self.cwd / "run")) > before + 4)
            for client in clients:
                self.kill(client)
        self.assertIn("will be lost when it exits", self.read("a.log"))
        self.assertIn("state 'personal' of round", self.read("a.log"))
        self.assertNotIn("lost", self.read("b.log"))
        self.assertLessEqual(len(list(self.cwd.glob("kept/state-*/personal-*"))), 4)
        self.assertNotEqual(self.client(address, "a", "--evaluate-only").wait(100), 0)
        self.assertIn("never trains", self.read("a.log"))

    @unittest.skipUnless(HAS_RUNTIME, "there is no ONNX Runtime in PARLEY_ONNXRUNTIME")
    def test_an_exported_model_keeps_its_batch_normalization(self):
        shutil.copy(TOP / "tests/exported/picture.onnx", self.cwd)
        rng = np.random.default_rng(3)
        y = rng.integers(0, 3, 120)
        x = rng.normal(size=(120, 1, 8, 8)) * np.repeat([1, 1, 5], 40).reshape(-1, 1, 1, 1)
        x[np.arange(120), 0, 2 * y, :] += 3
        np.savez(self.cwd / "rows.npz", x=x.astype("f4"), y=y)
        text = """model { exported { path: "picture.onnx" } } stop { rounds: 3 }
            data { train { arrays { path: "rows.npz" } } partition { parts: 3 consecutive {} }
                   held_out: 0.2 }
            local { sgd { batch_size: 8 } step_size { initial: 0.05 } } """
        for command in ("run", "simulate"):
            self.train(text + "personal { batch_norm: true }", command, command)
        self.assert_same_personal_models("run", "simulate")
        self.train(text + "personal { batch_norm: true } aggregation { fed_buff { size: 2 } }",
                   "buffered")
        self.assertIn("only the shared tensors", self.call("parley model export run a.npz").stdout)
        shared = self.tensors("run/model.safetensors")
        self.assertEqual(sorted(shared), ["0.bias", "0.weight", "5.bias", "5.weight"])
        first, _, loud = (self.tensors(f"run/personal/{name}.safetensors") for name in CLIENTS)
        np.testing.assert_equal({name: loud[name] for name in shared}, shared)
        self.assertTrue(np.all(loud["1.running_var"] > 2 * first["1.running_var"]))

        # Running statistics that are shared still bypass the server optimizer.
        text = text.replace("rounds: 3", "rounds: 1")
        self.train(text + DITTO, "plain")
        self.train(text + 'personal { tensors: "0.*" } aggregation { adam {} }', "adam")
        np.testing.assert_equal(self.tensors("adam/model.safetensors")["1.running_var"],
                                self.tensors("plain/model.safetensors")["1.running_var"])

        (self.cwd / "picture.onnx").unlink()
        (self.cwd / "run/personal").rename(self.cwd / "moved")
        self.check_call("parley evaluate moved/client-0001.safetensors arrays:rows.npz")
        self.check_call("parley model export moved/client-0001.safetensors own.onnx")
        self.assert_refused("parley model export run shared.onnx", "only the shared tensors")


if __name__ == "__main__":
    unittest.main()
