#!/usr/bin/python3
"""Boosted trees with the other features. xgboost_test.py checks their numbers.

usage: trees_test.py BIN_DIR
"""

from __future__ import annotations

import csv
import json
import math
import pathlib
import re
import signal
import statistics
import struct
import subprocess
import sys
import unittest
from typing import Any

from tree_rows import COLUMNS, SITES, patients, write

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from processes import Server, rounds_of  # noqa: E402
from site_case import SiteCase  # noqa: E402
from waiting import wait_until  # noqa: E402

ROWS = patients()
NUMBERS = ["age", COLUMNS[1], "visits"]
TRAIN = ('train { csv { path: "rows.csv" target: "%s" } } '
         'partition { by_column { column: "site" } }')
TEST = 'test { csv { path: "new.csv" target: "ill" } }'
DECLARED = ('prepare { column { name: "age" number { low: 20 high: 90 } } '
            f'column {{ name: "{COLUMNS[1]}" number {{ low: 0 high: 40 }} }} '
            'column { name: "ward" text { categories: ["A", "B"] } } }')
SECURE = "privacy { secure_sum {} }"


def run_file(rest: str = "", data: str = "", trees: str = "depth: 3", rounds: int = 6,
             columns: list[str] = COLUMNS, model: str = "") -> str:
    return (f"model {{ trees {{ {trees} }} {model} }} stop {{ rounds: {rounds} }} "
            f"data {{ columns: {json.dumps(columns)} {data} }} {rest}")


def private_run(privacy: str, data: str = "", rest: str = "", trees: str = "",
                rounds: int = 6) -> str:
    return run_file(f"privacy {{ {privacy} }} {rest}", f"{data} {DECLARED}", trees, rounds,
                    COLUMNS[:3], 'class_names: ["no", "yes"]')


class TreesTest(SiteCase):
    bin = pathlib.Path(sys.argv.pop(1)).resolve()

    def setUp(self) -> None:
        super().setUp()
        self.runs = 0
        write(self.folder / "rows.csv", ROWS)
        write(self.folder / "new.csv", patients(400, seed=2))
        for site in SITES:
            write(self.folder / f"{site}.csv", (row for row in ROWS if row["site"] == site))

    def simulate(self, text: str, *flags: str) -> pathlib.Path:
        self.runs += 1
        self.write("x.textproto", text)
        self.parley("simulate", "x.textproto", "--dir", f"run-{self.runs}", *flags)
        return self.folder / f"run-{self.runs}"

    def site(self, name: str, *flags: str) -> subprocess.Popen[bytes]:
        return self.client(name, "--data", f"csv:{name}.csv,target=ill", *flags, own_data=False)

    def coordinator(self, text: str, *flags: str) -> Server:
        server = Server(self.bin, self.write("x.textproto", text), self.folder / "run", "--log",
                        self.folder / "server.log", *flags, listen=self.address)
        self.addCleanup(server.__exit__)
        self.address = server.address
        return server

    def hash_of(self, run: pathlib.Path) -> str:
        return str(json.loads(self.parley("model", "show", str(run), "--json"))["hash"])

    def summary(self, run: pathlib.Path) -> Any:
        return json.loads((run / "trees.json").read_text())

    def test_every_way_to_run_gives_the_same_bits(self) -> None:
        pooled = self.simulate(run_file(data=TRAIN.split(" partition")[0] % "ill" +
                                        "partition { parts: 1 }", columns=NUMBERS))
        for rest, threads in (("", "1"), (SECURE, "2")):
            run = self.simulate(run_file(rest, TRAIN % "ill", columns=NUMBERS),
                                "--threads", threads)
            self.assertEqual(self.hash_of(run), self.hash_of(pooled))
            self.assertIn("bit for bit", self.parley("replay", str(run)))
        server = self.coordinator(run_file(SECURE + "cohort { min: 4 }", columns=NUMBERS))
        sites = [self.site(name) for name in SITES]
        self.assertEqual([server.wait()] + [site.wait() for site in sites], [0] * 5)
        self.assertEqual(self.hash_of(server.folder), self.hash_of(pooled))
        summary = self.summary(server.folder)
        self.assertEqual((summary["rows"], summary["sites"]),
                         (600, [{"site": name, "rounds": 6} for name in SITES]))
        self.assertEqual((self.folder / "east.log").read_text().count("training of round 2"), 1)
        final = next((self.folder / "east").rglob("*.safetensors"))
        self.assertEqual(self.hash_of(final), self.hash_of(pooled))
        self.assertEqual(len(self.parley("predict", str(final), "new.csv").splitlines()), 401)

    def test_histograms_travel_packed(self) -> None:
        def uploaded(rest: str, depth: int) -> int:
            run = self.simulate(run_file(rest, TRAIN % "ill", f"depth: {depth} min_rows: 1",
                                         rounds=2, columns=NUMBERS))
            return int(rounds_of(run)[-1]["bytes_up"])

        whole = uploaded(SECURE, 1)  # A masked root has eight bytes for each number.
        self.assertLess(uploaded(SECURE, 2) - whole, 0.85 * whole)
        self.assertLess(uploaded("", 2) - uploaded("", 1), 0.25 * whole)

    def test_held_out_rows_stop_early_and_save_round_trips(self) -> None:
        data = TRAIN % "ill" + "held_out: 0.3"
        text = run_file(data=data, trees="learning_rate: 0.8", rounds=100)
        run = self.simulate(text, "--set", "stop.patience=3", "--set", "checkpoints.best_by=LOSS")
        losses = [line["held_out"]["loss"] for line in rounds_of(run)]
        self.assertEqual(losses.index(min(losses)) + 1 + 3, len(losses))
        self.assertEqual(self.summary(run)["rounds"], len(losses))
        # An evaluation carries the next tree's first histograms, which changes no bit.
        hashes = {self.hash_of(self.simulate(run_file(rest, data))) for rest in (
            "", "evaluation { every: 0 }", SECURE)}
        self.assertEqual(len(hashes), 1)

    def test_everybody_gets_the_best_round(self) -> None:
        text = run_file("cohort { min: 1 }", "held_out: 0.3", "learning_rate: 0.8", rounds=100)
        (self.folder / "root").mkdir()  # The report reads the best model from outside it.
        server = self.coordinator(text, "--set", "stop.patience=3",
                                  "--data-root", str(self.folder / "root"))
        site = self.client("all", "--data", "csv:rows.csv,target=ill", own_data=False)
        self.assertEqual([server.wait(), site.wait()], [0, 0])
        run, lines = server.folder, rounds_of(server.folder)
        started = re.findall(r"training of round 1\b", (self.folder / "all.log").read_text())
        self.assertEqual(len(started), 1)
        best = min(lines, key=lambda line: line["held_out"]["loss"])
        self.assertEqual(best["round"] + 3, len(lines))
        copy = next((self.folder / "all").rglob("*.safetensors"))
        self.parley("model", "export", str(run), "chosen.safetensors")
        self.parley("model", "export", str(run), "last.safetensors", "--latest")
        for source in (copy, self.folder / "chosen.safetensors"):
            shown = json.loads(self.parley("model", "show", str(source), "--best", "--json"))
            self.assertEqual((shown["hash"], shown["round"]), (best["model_hash"], best["round"]))
            refusal = self.parley("model", "show", str(source), "--latest", code=1)
            self.assertIn("omit --latest", refusal)
        self.assertEqual(self.hash_of(run), best["model_hash"])
        for source in (run / "model.safetensors", self.folder / "last.safetensors"):
            self.assertEqual(self.hash_of(source), lines[-1]["model_hash"])
        self.assertIn("not marked", self.parley("model", "show", "last.safetensors", "--best",
                                                code=1))
        page = (run / "report.html").read_text().split('id="data">')[1].split("</script>")[0]
        report = json.loads(page)["runs"][0]
        self.assertEqual(report["chosen"]["numbers"]["loss"], best["held_out"]["loss"])
        self.assertEqual(report["chosen"]["confusion"]["held_out"],
                         {"round": best["round"], "counts": best["held_out"]["confusion"]})
        # The survey has left out the same number of rows as the trainer.
        self.assertEqual(report["provenance"]["flow"]["held_out"],
                         best["evaluations"][0]["examples"])
        self.parley("model", "export", str(run), "model.json")
        trees = json.loads((self.folder / "model.json").read_text())[
            "learner"]["gradient_booster"]["model"]["trees"]
        self.assertEqual([len(trees), report["trees"]["rounds"]], [best["round"]] * 2)
        self.assertAlmostEqual(sum(column["gain"] for column in report["trees"]["importance"]),
                               sum(sum(tree["loss_changes"]) for tree in trees), places=2)

    def test_predictions_evaluations_and_the_report(self) -> None:
        run = self.simulate(run_file(data=TRAIN % "ill" + TEST, rounds=15))
        tested = rounds_of(run)[-1]["test_set"]
        self.assertGreater(tested["auc"], 0.9)
        evaluated = json.loads(self.parley("evaluate", str(run), "new.csv", "--json"))
        self.assertAlmostEqual(evaluated["loss"], tested["loss"], places=9)
        predicted = list(csv.reader(self.parley("predict", str(run), "new.csv").splitlines()))[1:]
        self.assertAlmostEqual(tested["loss"], statistics.mean(
            -math.log(float(line[-1 if row["ill"] == "yes" else -2]))
            for line, row in zip(predicted, patients(400, seed=2), strict=True)), places=4)
        only = self.simulate(
            f'model {{ trees {{}} }} evaluation {{ only: true }} start {{ run: "{run}" }} '
            'data { train { csv { path: "new.csv" target: "ill" } } partition { parts: 2 } }')
        self.assertAlmostEqual(rounds_of(only)[0]["held_out"]["loss"], tested["loss"], places=5)
        columns = [column["column"] for column in self.summary(run)["importance"]]
        self.assertEqual((sorted(columns), columns[-1]), (sorted(COLUMNS), "visits"))
        self.assertIn('"importance"', (run / "report.html").read_text())
        self.assertIn("cannot be averaged", self.parley(
            "model", "average", str(run), str(run), "--out", "mean.npz", code=1))
        saved = (run / "model.safetensors").read_bytes()
        first = 8 + struct.unpack("<Q", saved[:8])[0]
        (self.folder / "later.safetensors").write_bytes(
            saved[:first] + struct.pack("<f", 2) + saved[first + 4:])
        self.assertIn("format 2", self.parley("predict", "later.safetensors", "new.csv", code=1))

    def test_what_does_not_apply_is_refused(self) -> None:
        for rest, words in (
                ("gossip { topology { ring {} } }", "must sum the histograms"),
                ("wire { compress { ratio: 10 } }", "sums of integers"),
                ("aggregation { median {} }", "sums of integers"),
                ("aggregation { adam {} }", "model.trees.learning_rate"),
                ("local { sgd {} }", "the coordinator grows the trees"),
                ("local { momentum: 0.9 }", "without gradient steps"),
                ("personal { ditto { pull: 1 } }", "without gradient steps"),
                ("precision: FLOAT64", "FLOAT32"),
                ("start { random {} }", "begins without trees"),
                (SECURE + "cohort { quorum: 0.8 }", "every site in every round"),
                ("privacy { dp { epsilon: 1 unit: CLIENT } }", "not whole clients")):
            self.write("x.textproto", run_file(rest, TRAIN % "ill"))
            self.assertIn(words, self.parley("explain", "x.textproto", code=2), rest)

    def test_weights_at_sites_and_without_them_later(self) -> None:
        trees = 'depth: 3 weights: "w" increasing: "age"'
        data = 'derive { name: "w" expression: "(visits > 0) * cost^3" } '
        write(self.folder / "new.csv", ({key: row[key] for key in [*COLUMNS, "ill"]}
                                        for row in patients(400, seed=2)))
        pooled = self.simulate(run_file("", data + TRAIN % "ill" + TEST, trees, columns=NUMBERS))
        write(self.folder / "east.csv", ROWS[:70])
        write(self.folder / "north.csv", ROWS[70:200])
        write(self.folder / "south.csv", ROWS[200:])
        server = self.coordinator(
            run_file(SECURE + "cohort { min: 3 }", data, trees, columns=NUMBERS))
        sites = [self.site(name) for name in SITES[:3]]
        self.assertEqual([server.wait()] + [site.wait() for site in sites], [0] * 4)
        self.assertEqual(self.hash_of(server.folder), self.hash_of(pooled))
        summary = self.summary(server.folder)
        self.assertEqual((summary["weights"], summary["rows"]),
                         ("w", sum(row["visits"] != 0 for row in ROWS)))
        loss = rounds_of(pooled)[-1]["test_set"]["loss"]
        self.assertAlmostEqual(
            json.loads(self.parley("evaluate", str(pooled), "new.csv", "--json"))["loss"], loss)
        only = self.simulate(
            f'model {{ trees {{}} }} evaluation {{ only: true }} start {{ run: "{pooled}" }} '
            'data { train { csv { path: "new.csv" target: "ill" } } partition { parts: 2 } }')
        self.assertAlmostEqual(rounds_of(only)[0]["held_out"]["loss"], loss, places=5)
        for rest in ("", SECURE):
            run = self.simulate(run_file(rest, data + TRAIN % "ill" + "held_out: 0.3", trees, 100),
                                "--set", "stop.patience=2", "--set", "checkpoints.best_by=LOSS")
            losses = [line["held_out"]["loss"] for line in rounds_of(run)]
            self.assertEqual(losses.index(min(losses)) + 1 + 2, len(losses))

    def test_bad_weights_and_constraints_are_refused(self) -> None:
        private = "privacy { dp { epsilon: 1 } }"
        for trees, weight, rest, words in (
                ('weights: "w"', "age - 50", "", "negative weight"),
                ('weights: "w"', "age * 0", "", "weight is 0 in all"),
                ('weights: "w"', "age * 1e9", "", "must add up to"),
                ('weights: "age"', "age", "", "not a feature"),
                ('weights: "w"', "age", private, "privacy.dp"),
                ('increasing: "age"', "age", private, "privacy.dp"),
                ('increasing: "agee"', "age", "", "agee, which is not a feature"),
                ('decreasing: "ward"', "age", "", "text column"),
                ('increasing: "age" decreasing: "age"', "age", "", "also in"),
                ('increasing: "age"', "age", "", "has 4 classes")):
            data = f'derive {{ name: "w" expression: "{weight}" }} ' + TRAIN % "stage"
            ended = subprocess.run(
                [self.bin / "parley", "simulate", self.write("x.textproto",
                                                             run_file(rest, data, trees))],
                cwd=self.folder, capture_output=True, text=True, timeout=60)
            self.assertNotEqual(ended.returncode, 0, words)
            self.assertIn(words, ended.stdout + ended.stderr)

    def test_a_secure_sum_keeps_categories_that_are_common_overall(self) -> None:
        counts = {"spread": (4, 3, 2, 1), "hidden": (1, 2, 3, 3), "even": (4, 4, 4, 4)}
        for i, name in enumerate(SITES):
            wards = [ward for ward, rows in counts.items() for _ in range(rows[i])] + ["A"] * 150
            write(self.folder / f"{name}.csv",
                  ({**row, "ward": ward + "-ward"} for row, ward in zip(ROWS[i::4], wards)))
        self.serve()
        self.write("east.site", "approval {}")
        self.site("east", "--site-file", "east.site")
        for name in SITES[1:]:
            self.site(name)
        run = self.submit("a.textproto", run_file(SECURE + "cohort { min: 4 }", rounds=1))
        self.await_request("east", run)
        shown = " ".join(self.parley("approve", "--dir", "east", run).split())
        self.assertIn("categories with at least 3 rows here", shown)
        self.parley("approve", "--dir", "east", self.objects("approve", "east")[0]["id"],
                    "--yes")
        self.finish(run)
        # The coordinator removes this file after it has reported the end.
        wait_until(lambda: not (self.folder / "runs" / run / "address").exists())
        files = [file for file in (self.folder / "runs" / run).rglob("*") if file.is_file()]
        written = b"".join(file.read_bytes() for file in files)
        self.assertEqual([ward for ward in sorted(["A", *counts])
                          if f"{ward}-ward".encode() in written], ["A", "even", "spread"])

    def test_a_round_starts_again_without_a_lost_site(self) -> None:
        server = self.coordinator(run_file(
            "cohort { min: 4 min_to_continue: 3 } limits { lease_seconds: 2 }", rounds=1000))
        sites = {name: self.site(name) for name in SITES}
        wait_until(server.rounds)
        sites["west"].kill()
        wait_until(lambda: len(server.rounds()[-1]["counted"]) == 3, logs=self.folder)
        self.site("west")  # It rebuilds its margins from the trees.
        wait_until(lambda: len(server.rounds()[-1]["counted"]) == 4, logs=self.folder)
        self.parley("stop", self.address)
        server.wait()
        summary = self.summary(server.folder)
        self.assertEqual([site["rounds"] < summary["rounds"] for site in summary["sites"]],
                         [name == "west" for name in SITES])

    def test_a_secure_run_resumes_with_its_own_sites_only(self) -> None:
        text = run_file(SECURE + "cohort { min: 4 }", trees="depth: 3 max_rounds: 6", rounds=2,
                        columns=NUMBERS)
        server = self.coordinator(text)
        sites = [self.site(name) for name in SITES]
        self.assertEqual([server.wait()] + [site.wait() for site in sites], [0] * 5)
        server = self.coordinator(text.replace("rounds: 2", "rounds: 6"), "--resume")
        write(self.folder / "other.csv", ROWS)
        north, *_ = [self.site(name) for name in ("north", "south", "west", "other")]
        wait_until(lambda: all(words in self.parley("ls", self.address, "--json") for words in (
            '"clients":4', "waiting for east, because")), logs=self.folder)
        north.send_signal(signal.SIGSTOP)
        self.site("east")
        wait_until(lambda: '"clients":5' in self.parley("ls", self.address, "--json"))
        north.kill()
        north.wait()
        self.site("north")
        self.assertEqual(server.wait(), 0)
        self.assertIn("does not use other", (self.folder / "server.log").read_text())
        self.assertEqual(self.hash_of(server.folder),
                         self.hash_of(self.simulate(run_file(data=TRAIN % "ill", columns=NUMBERS))))

    def test_a_queue_with_approval_a_data_set_and_a_filter(self) -> None:
        self.serve()
        for name in SITES:
            self.write(f"{name}.site", f'dataset {{ name: "ward" data: "csv:{name}.csv,target=ill" '
                       f'columns: {json.dumps([*NUMBERS, "ill"])} }} ' +
                       "approval {}" * (name == "east"))
            self.client(name, "--site-file", f"{name}.site", own_data=False)
        self.write("picky.site", 'models: "mlp" dataset { name: "ward" data: "csv:east.csv" }')
        self.client("picky", "--site-file", "picky.site", own_data=False)
        wait_until(lambda: "picky" in self.parley("sites", self.address), logs=self.folder)
        data = 'dataset: "ward" outcome: "ill" where: "visits > 1"'
        run = self.submit("a.textproto", run_file("cohort { min: 4 }", data, "min_rows: 12",
                                                  columns=NUMBERS))
        self.await_request("east", run)
        shown = self.parley("approve", "--dir", "east", run)
        self.assertIn("all sites together have at least 12 rows", " ".join(shown.split()))
        self.parley("approve", "--dir", "east", self.objects("approve", "east")[0]["id"], "--yes")
        self.finish(run)
        self.assertEqual(self.summary(self.folder / "runs" / run)["rows"],
                         sum(row["visits"] not in (0, 1) for row in ROWS))
        status = (self.folder / "runs" / run / "status.json").read_text()
        self.assertIn("leaves out picky", status)
        self.assertTrue(self.entries("east", run))

    def test_private_trees_learn_and_are_charged(self) -> None:
        run = self.simulate(private_run("secure_sum {} dp { epsilon: 8 }", TRAIN % "ill" + TEST,
                                        rounds=40))
        self.assertGreater(rounds_of(run)[-1]["test_set"]["auc"], 0.75)
        self.write("east.site", "max_epsilon: 4")
        server = self.coordinator(private_run("dp { epsilon: 3 }", "held_out: 0.3",
                                              "cohort { min: 2 }"))
        self.site("east", "--site-file", "east.site")
        self.site("west")
        self.assertEqual(server.wait(), 0)
        self.assertAlmostEqual(server.rounds()[-1]["epsilon"], 3, delta=0.01)
        self.assertNotIn("rows", self.summary(server.folder))
        self.assertIsNone(server.rounds()[-1]["train_loss"])
        receipt = json.loads(self.parley("privacy", "ledger", "--site-file", "east.site", "--json"))
        self.assertAlmostEqual(receipt["used_epsilon"], 3, delta=0.4)
        charged, = receipt["runs"]
        self.assertEqual((charged["updates"], charged["evaluations"]), (6, 1))

    def test_the_leaves_have_the_planned_noise(self) -> None:
        # With this lambda, a leaf's value is -G / lambda, and G is nearly only noise.
        for privacy, shares in (("", 4), ("secure_sum {}", 4 / 2)):
            text = private_run(privacy + " dp { epsilon: 0.05 }", TRAIN % "ill", rounds=1,
                               trees="depth: 10 lambda: 1e9 learning_rate: 1")
            self.parley("model", "export", str(self.simulate(text)), "m.json")
            tree = json.loads((self.folder / "m.json").read_text())[
                "learner"]["gradient_booster"]["model"]["trees"][0]
            values = [value * 1e9 for value, child in
                      zip(tree["split_conditions"], tree["left_children"]) if child < 0]
            plan = json.loads(self.parley("explain", "x.textproto", "--json"))["privacy"]["dp"]
            self.assertAlmostEqual(
                statistics.stdev(values) / plan["noise_multiplier"] / math.sqrt(shares), 1,
                delta=0.15)

    def test_studies_and_the_suggestion(self) -> None:
        self.write("x.textproto", run_file(data="held_out: 0.3"))
        table = self.parley("study", "cross-site", "x.textproto", *(f"{s}.csv" for s in SITES),
                            "--target", "ill", "--dir", "cross")
        self.assertIn("west", table)
        self.write("study.textproto", "run { %s } compare { repeats: 2 %s }" % (
            run_file(data=TRAIN % "cost" + "held_out: 0.3", trees="loss: SQUARED"),
            'method { label: "stumps" set: "model.trees.depth=1" } method { label: "deep" }'))
        self.assertRegex(self.parley("study", "compare", "study.textproto", "--dir", "compare"),
                         "(?is)rmse.*deep")
        write(self.folder / "many.csv", patients(1000))
        self.assertIn("--target COLUMN", self.parley("data", "many.csv", "--target", "ill"))


if __name__ == "__main__":
    unittest.main()
