#!/usr/bin/python3
"""Combines features at random in tiny runs, and checks what holds for every accepted run file.

usage: combinations_test.py BIN_DIR [FIRST_SEED LAST_SEED]

For each seed, the run must learn or warn, and each feature must change the model or be named in
a warning. The simulator, processes, a resumed run and a replay must agree bit for bit, even if
a process is killed. A failure prints the seed and the run's settings.
"""

from __future__ import annotations

import contextlib
import dataclasses
import json
import math
import pathlib
import random
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from folders import TestFolder  # noqa: E402
from processes import Server, rounds_of  # noqa: E402
from waiting import wait_until  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
SEEDS = range(int(sys.argv.pop(1)), int(sys.argv.pop(1)) + 1) if sys.argv[1:] else range(10, 15)
ROUNDS, CLIENTS = 24, 7
COLUMNS = [f"x{i:02}" for i in range(16)]
PATIENCE = 300  # seconds

# Each model has the column that it predicts.
MODELS = {
    "logistic {}": "two",
    "softmax {}": "three",
    "mlp { hidden: 24 }": "three",
    "cnn { conv { channels: 6 padding: 1 pool: 1 } channels: 1 height: 4 width: 4 } classes: 3":
        "three",
    "linear_regression {}": "real",
    "mlp { hidden: 24 loss: SQUARED activation: TANH }": "real",
    "poisson {}": "count",
    "trees { depth: 2 bins: 8 }": "three",
    "trees { depth: 2 bins: 8 loss: SQUARED }": "real",
}


@dataclasses.dataclass(frozen=True)
class Feature:
    """`sets` has values for --set, separated by semicolons. TARGET is the model's column."""

    sets: str
    changes_model: bool | None = True  # None if that depends on the other features or the data.
    repeatable: bool = True  # False if the result depends on timing or on secret noise.


def each(pattern: str, *values: str, **traits: bool | None) -> list[Feature]:
    """Returns a feature for each value, which takes the place of the pattern's question mark."""
    return [Feature(pattern.replace("?", value), **traits) for value in values]


# A run has at most one feature of each group. They are applied in this order.
GROUPS = {
    "steps": each("local.?", "gd={steps: 4}", "sgd={batch_size: 64 steps: 1}")
    + each("local={newton {?}}", "", "robust: true term_tests: true", "by_site: true"),
    "optimizer": each("local.momentum=0.5?", "", ";local.keep_optimizer_state=true")
    + each("local.adam_w={};local.step_size.initial=0.01?", "", ";local.keep_optimizer_state=true"),
    "proximal": [Feature("local.proximal=0.1")],
    "decay": [Feature("local.weight_decay=0.01")],
    "clip": [Feature("local.clip_norm=0.2", changes_model=None)],
    "classes": [Feature("local.class_weight=BALANCED")],
    "schedule": each("local.step_size.?", "step_decay={at_rounds: [2, 17] factor: 0.5}",
                     "over_rounds={scale: 20}")
    + [Feature('round_values=[{name: "step_size" initial: 0.08 factor: 0.97}]')],
    "strategy": each("aggregation.?", "median={}", "scaffold={}", "fed_nova={}", "q_fed_avg={}",
                     "geometric_median={}", "trimmed_mean={trim: 0.3}", "krum={faulty: 1 keep: 2}",
                     "bulyan={faulty: 1}")
    + [Feature("aggregation.uniform={}", changes_model=None)]
    + [Feature("aggregation.fed_buff={size: 3}", repeatable=False)],
    "server": each("aggregation.?", "plain={step_size: 0.5}", "momentum={momentum: 0.5}",
                   "momentum={momentum: 0.5 nesterov: true}", "anchored={}")
    + each("aggregation.?={step_size: 0.05}", "adam", "yogi", "adagrad"),
    "server schedule": [Feature("aggregation.schedule={warmup_rounds: 2 over_rounds {scale: 20}}")],
    "norm": [Feature("aggregation.max_update_norm=0.1", changes_model=None)],
    "gossip": each("gossip.?={}", "d_sgd", "exact_average", "push_sum")
    + each("gossip.?;gossip.topology.ring={}", "gradient_tracking={}", "d2={}", "clipped_gossip={}",
           "choco={top {share: 0.5} consensus_step: 0.5}", "choco={compress {ratio: 8}}")
    + [Feature("gossip.decent_lam={momentum: 0.5};gossip.topology.base={}")]
    + each("gossip.outer={step_size: 0.7 momentum: 0.5};gossip.?={}", "exact_average",
           "topology.random_matching")
    + [Feature("gossip.ad_psgd={};gossip.topology.ring={}", repeatable=False)],
    "compression": each("wire.compress={ratio: 8 direction: ?}", "BOTH", "UP", "DOWN"),
    "encoding": each("wire.?=ENCODING_BFLOAT16", "up", "down"),
    "overlap": [Feature("wire.overlap=true")],
    "transfers": each("wire.inline_bytes=0?", "", ";limits={staging_bytes: 0 transfers: 1}",
                      changes_model=False),
    "secure sum": [Feature("privacy.secure_sum={}", changes_model=None)],
    "noise": each("privacy.dp=?", "{epsilon: 20}", "{epsilon: 900 unit: CLIENT clip_norm: 0.3}",
                  repeatable=False),
    "personal": [Feature('personal.tensors=["*bias"]')]
    + [Feature("personal.ditto={}", changes_model=False)],
    "cohort": each("cohort.?", "fraction=0.7", "max=5")
    + [Feature("cohort.deadline_seconds=600;cohort.quorum=0.8", changes_model=False)]
    + [Feature("cohort.fraction=0.7;cohort.over_selection=0.2", repeatable=False)],
    "fleet": each("cohort.check_in_seconds=1?", "", ";cohort.max=4", changes_model=None,
                  repeatable=False),
    "minimum": [Feature("cohort.min=5", changes_model=False)],
    "held out": each("data.held_out=0.2?", "", ";data.held_out_by_class=true"),
    "preparation": [Feature("data.prepare.auto={}")],
    "formula": each('data.columns=[];data.formula="TARGET ~ ?"', "x00 * x01 + x02 + I(x03 > 0)",
                    "ns(x00, df = 2) + x01 + cut(x02, c(-Inf, 0, Inf))"),
    "filter": [Feature('data.where="x15 > -1"')],
    "data set": [Feature('data.dataset="table"')],  # It needs the sites' own data.
    "precision": [Feature("precision=FLOAT64", changes_model=None)],  # A fit has it anyway.
    "end": each("?", "stop.patience=3", "evaluation.every=5", changes_model=None),
    "faults": each("faults={clients: 1 ? {}}", "flip_signs", "flip_labels", changes_model=None),
}
# Few of the other features allow these, so some runs begin with one of them.
LEADING_GROUPS = ("gossip", "gossip", "secure sum", "noise", "compression", "strategy", "steps",
                  "formula", "fleet")


def write_tables(folder: pathlib.Path) -> None:
    draw = random.Random(0)
    weights = [[draw.gauss(0, 0.5) for _ in COLUMNS] for _ in range(3)]

    def row() -> str:
        x = [round(draw.gauss(0, 1), 3) for _ in COLUMNS]
        z = [sum(a * b for a, b in zip(x, w)) + draw.gauss(0, 0.4) for w in weights]
        return ",".join(map(str, [*x, int(z[0] > 0.3), z.index(max(z)), round(z[0] / 2, 3),
                                  int(math.exp(z[0] / 3) + draw.random())])) + "\n"

    sites = {f"site{i}": 200 - 15 * i for i in range(CLIENTS)}
    for name, rows in {"train": 1400, "test": 300, **sites}.items():
        (folder / f"{name}.csv").write_text(",".join(COLUMNS) + ",two,three,real,count\n"
                                            + "".join(row() for _ in range(rows)))


def flags_of(features: dict[str, Feature]) -> list[str]:
    return [word for group in GROUPS if group in features
            for setting in features[group].sets.split(";") for word in ("--set", setting)]


def result_of(folder: pathlib.Path) -> tuple[int, str]:
    last = rounds_of(folder)[-1]
    return last["round"], last["model_hash"]


class Combination(unittest.TestCase):
    """The run of one seed."""

    def __init__(self, seed: int, tables: pathlib.Path) -> None:
        super().__init__()
        self.seed, self.tables, self.draw = seed, tables, random.Random(seed)
        self.model = self.draw.choice(list(MODELS))
        self.grows_trees = self.model.startswith("trees")
        self.own_data = self.draw.random() < 0.2
        self.features: dict[str, Feature] = {}

    def __str__(self) -> str:
        return (f"seed {self.seed}: {self.model}{', on own data' * self.own_data}: "
                + "; ".join(flags_of(self.features)[1::2]))

    def has(self, *words: str) -> bool:
        return any(word in feature.sets for word in words for feature in self.features.values())

    def source(self, name: str) -> str:
        return f'csv {{ path: "{self.tables}/{name}.csv" target: "{MODELS[self.model]}" }}'

    def setUp(self) -> None:
        self.folder = pathlib.Path(self.enterContext(TestFolder()))
        partitions = "" if self.own_data else (
            f"train {{ {self.source('train')} }} "
            f"partition {{ parts: {CLIENTS} power_law {{ exponent: 0.5 }} }}")
        (self.folder / "run.textproto").write_text(f"""
            model {{ {self.model} }}
            data {{ {partitions} test {{ {self.source("test")} }} columns: {json.dumps(COLUMNS)} }}
            {"" if self.grows_trees else "local { sgd {} step_size { initial: 0.05 } }"}
            {f"cohort {{ min: {CLIENTS} }}" if self.own_data else ""}
            stop {{ rounds: {ROUNDS} }}""")
        others = [group for group in GROUPS if group not in ("gossip", "data set")]
        for group in dict.fromkeys([*["data set"] * (self.own_data and self.draw.random() < 0.5),
                                    self.draw.choice(LEADING_GROUPS),
                                    *self.draw.sample(others, self.draw.randint(4, 12))]):
            feature = self.draw.choice(GROUPS[group])
            sets = feature.sets.replace("TARGET", MODELS[self.model])
            if group == "gossip" and self.own_data:
                sets += f";data.partition.parts={CLIENTS}"
            more = {**self.features, group: dataclasses.replace(feature, sets=sets)}
            if self.parley("explain", "run.textproto", *flags_of(more), may_refuse=True):
                self.features = more
        # Simulated devices keep no state, so the simulator refuses their personal models.
        self.simulated = not (self.own_data or {"fleet", "personal"} <= self.features.keys())
        if not self.simulated:
            self.features.pop("faults", None)
        self.repeatable = all(feature.repeatable for feature in self.features.values())

    def parley(self, *words: str, may_refuse: bool = False) -> str | None:
        """Returns all that the command prints, or None if it refuses the run file."""
        done = subprocess.run([BIN / "parley", *words], cwd=self.folder, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, timeout=PATIENCE, check=False)
        if may_refuse and done.returncode == 2:
            return None
        self.assertEqual(done.returncode, 0, f"parley {' '.join(words)}\n{done.stdout[-2000:]}")
        return done.stdout

    def runTest(self) -> None:
        if not self.simulated:
            self.check_quality("base", self.serve("base", victims=[]))
        else:
            said = self.parley("simulate", "run.textproto", "--dir", "base", "--threads", "1",
                               *flags_of(self.features))
            self.check_quality("base", said)
            if not self.has("privacy.dp"):
                self.check_each_feature(said)
        if self.has("faults"):  # Only simulated clients play them.
            return self.check_replay("base")
        if not self.own_data:
            self.check_processes()
        self.check_kill()

    def check_quality(self, run: str, said: str) -> None:
        last = rounds_of(self.folder / run)[-1]
        score = last.get("test_set") or last.get("held_out") or last.get("peers") or {}
        if score.get("accuracy") is not None:
            skill = score["accuracy"] - 1 / (2 if MODELS[self.model] == "two" else 3)
        else:
            skill = score.get("r2") or 0
        if skill < -0.1:
            self.assertRegex(said, "worse than|no better|diverg", f"its skill is {skill}")
        if skill > 0.3 and not self.has("faults"):
            self.assertNotIn("diverg", said)

    def check_each_feature(self, said: str) -> None:
        for group, feature in self.features.items():
            if group == "preparation" and (self.grows_trees or self.has("formula")):
                continue  # These have it by default.
            if feature.changes_model is None or not (feature.changes_model or self.repeatable):
                continue
            others = {key: value for key, value in self.features.items() if key != group}
            if not self.parley("simulate", "run.textproto", "--dir", f"without {group}",
                               "--threads", "2", *flags_of(others), may_refuse=True):
                continue
            same = result_of(self.folder / f"without {group}") == result_of(self.folder / "base")
            if not feature.changes_model:
                self.assertTrue(same, f"{feature.sets} changes the model")
            elif same:
                section = feature.sets.partition("=")[0]
                self.assertRegex(said, rf"{section}.* (has no effect|equals)|schedule of local")

    def check_same_result(self, run: str) -> None:
        if self.repeatable:
            self.assertEqual(result_of(self.folder / run), result_of(self.folder / "base"), run)

    def check_replay(self, run: str) -> None:
        hides_lost_state = all(map(self.has, ("check_in", "keep_optimizer_state", "secure_sum")))
        if not (self.own_data or hides_lost_state or self.has("gossip", "privacy.dp")):
            self.parley("replay", run)

    def check_processes(self) -> None:
        """Half of the runs that allow it end early, and are then continued."""
        pauses = self.draw.random() < 0.5 and not self.has(
            "gossip", "privacy.dp", "newton", "patience", "evaluation.every")
        room = ["--set", f"model.trees.max_rounds={ROUNDS}"] * self.grows_trees
        self.parley("run", "run.textproto", "--dir", "run", *flags_of(self.features),
                    *["--set", "stop.rounds=7", *room] * pauses)
        if pauses:
            self.parley("run", "--resume", "run", "--set", f"stop.rounds={ROUNDS}")
        self.check_same_result("run")
        self.check_replay("run")

    def check_kill(self) -> None:
        choices = [["server"], [1]] + [["server", *range(CLIENTS)]] * (not self.has("gossip"))
        victims = self.draw.choice(choices)
        self.check_quality("killed", self.serve("killed", victims))
        # These runs may continue without a client while it restarts.
        if victims != [1] or not self.has("gossip", "secure_sum", "cohort.min", "quorum"):
            self.check_same_result("killed")
        self.check_replay("killed")

    def serve(self, run: str, victims: list[str | int]) -> str:
        """Runs to the end, killing and restarting the victims on the way. Returns the log."""
        folder, log = self.folder / run, self.folder / f"{run}.log"
        address = f"unix:{self.folder}/{run}.socket"
        everybody = ["--set", f"cohort.expected={CLIENTS}"] * (
            self.has("cohort.min") and not self.has("gossip", "check_in"))
        processes = {}

        def start(who: str | int) -> None:
            if who == "server":
                processes[who] = stack.enter_context(Server(
                    BIN, self.folder / "run.textproto", folder, "--resume", "--log", log,
                    *flags_of(self.features), *everybody, listen=address))
                return
            data = (f"csv:{self.tables}/site{who}.csv,target={MODELS[self.model]}"
                    if self.own_data else f"part:{who}")
            source = ["--data", data]
            if self.has("data.dataset"):
                source = ["--site-file", f"{run}-{who}.site"]
                (self.folder / source[1]).write_text(f'dataset {{ name: "table" data: "{data}" }}')
            processes[who] = subprocess.Popen(
                [BIN / "parley-client", "--server", address, "--name", f"client-{who + 1:04}",
                 *source, "--state", f"{run}-{who}", "--log", f"{run}-{who}.log"],
                cwd=self.folder)
            stack.callback(processes[who].wait)
            stack.callback(processes[who].kill)

        def runs_until(rounds: float) -> bool:
            status = folder / "status.json"
            wait_until(lambda: status.exists() or len(rounds_of(folder)) >= rounds,
                       f"{rounds} rounds, with the victims {victims}", seconds=PATIENCE,
                       logs=self.folder)
            return not status.exists()

        with contextlib.ExitStack() as stack:
            for who in ("server", *range(CLIENTS)):
                start(who)
            if runs_until(self.draw.randint(1, 2 if self.has("newton") else 14)):
                for who in victims:
                    if who == "server":
                        processes[who].__exit__()
                    else:
                        processes[who].kill()
                        processes[who].wait()
                for who in victims:
                    start(who)
            runs_until(math.inf)
            processes["server"].wait()  # It logs its warnings after it has written the status.
        status = json.loads((folder / "status.json").read_text())
        self.assertEqual(status["state"], "finished", f"{victims}: {status}")
        return log.read_text()


def main() -> int:
    with TestFolder() as tables:
        write_tables(pathlib.Path(tables))
        suite = unittest.TestSuite(Combination(seed, pathlib.Path(tables)) for seed in SEEDS)
        return int(not unittest.TextTestRunner().run(suite).wasSuccessful())


if __name__ == "__main__":
    sys.exit(main())
