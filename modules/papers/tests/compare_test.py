#!/usr/bin/python3
"""parley study compare, as a user runs it."""

import csv
import json
import pathlib
import shutil
import signal
import subprocess
import sys
import unittest
from xml.etree import ElementTree

import scipy.stats

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from folders import TestFolder  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
EXAMPLES = pathlib.Path(__file__).resolve().parents[3] / "examples"
# The settings of a comparison start on line 12.
CLASSES = """run {
  model { softmax {} }
  data {
    train { mixture { rows: 600 features: 5 classes: 3 separation: 1.5 } }
    test { mixture { rows: 300 features: 5 classes: 3 separation: 1.5 } }
    partition { parts: 3 }
  }
  local { sgd { batch_size: 20 steps: 5 } step_size { initial: 0.1 } }
  stop { rounds: 4 }
}
compare {
%s
}
"""
REGRESSION = CLASSES.replace("softmax", "linear_regression").replace(
    "mixture", "regression").replace(" classes: 3 separation: 1.5", "")
TWO = 'method { label: "mean" } method { label: "median" set: "aggregation.median={}" }\n'


class CompareTest(unittest.TestCase):
    def setUp(self):
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.cwd = pathlib.Path(temp.name)
        self.out = self.cwd / "studies/s"

    def parley(self, *words, code=0):
        done = subprocess.run([BIN / "parley", *words], cwd=self.cwd, capture_output=True,
                              text=True, check=False, timeout=300)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stderr + done.stdout

    def compare(self, settings, *words, base=CLASSES, code=0):
        (self.cwd / "s.textproto").write_text(base % settings)
        return self.parley("study", "compare", "s.textproto", *words, code=code)

    def results(self, but=()):
        records = json.loads((self.out / "study.json").read_text())["methods"]
        return {f"{record['scenario']} {record['method']}".strip():
                {key: value for key, value in record.items() if key not in but}
                for record in records}

    def last_rounds(self, pattern):
        return {cell.name: json.loads((cell / "metrics.jsonl").read_text().splitlines()[-1])
                for cell in sorted((self.out / "cells").glob(pattern))}

    def test_tunes_on_held_out_rows_and_pairs_seeds(self):
        self.compare(TWO + "step_size: [0.001, 0.3, 300] extensions: 0 repeats: 4 "
                     "drop_losers: false")
        results = self.results()
        scores = {}
        for method, result in results.items():
            trials = self.last_rounds(f"{method}-seed1_*")
            self.assertEqual(len(trials), 3)
            for name in trials:
                run = self.out / "cells" / name / "run.textproto"
                self.assertNotIn("test {", run.read_text())
            best = max((last["held_out"]["accuracy"], -last["held_out"]["loss"], name)
                       for name, last in trials.items())[2]
            self.assertEqual(result["tuned"], "local.step_size.initial=" + best.split("_")[1])
            rounds = self.last_rounds(f"{method}-seed[2-5]_*").values()
            scores[method] = [last["test_set"]["accuracy"] for last in rounds]
            self.assertAlmostEqual(result["held_out"],
                                   sum(last["held_out"]["accuracy"] for last in rounds) / 4)
            # Three clients exchange 18 numbers each way, and download them once more at the end.
            self.assertEqual(result["bytes_per_round"], 3 * 18 * 4 * (2 + 1 / 4))
            self.assertGreater(result["cpu_seconds"], 0)
        low, high = scipy.stats.ttest_rel(scores["median"], scores["mean"]).confidence_interval()
        self.assertAlmostEqual(results["median"]["test_difference_low"], low, places=6)
        self.assertAlmostEqual(results["median"]["test_difference_high"], high, places=6)

        winner = max(results.values(), key=lambda result: result["held_out"])
        self.assertEqual([result for result in results.values() if result["winner"]], [winner])
        self.parley("run", self.out / "winner.textproto", "--set=seed=2", "--dir=real")
        self.assertEqual(
            (self.cwd / "real/model.safetensors").read_bytes(),
            next(self.out.glob(f"cells/{winner['method']}-seed2_*/model.safetensors")).read_bytes())
        rows = csv.DictReader((self.out / "study.csv").read_text().splitlines())
        self.assertEqual([float(row["test"]) for row in rows],
                         [result["test"] for result in results.values()])
        self.assertIn(f"| mean | {100 * results['mean']['test']:.1f} ± ",
                      (self.out / "table.md").read_text())
        ElementTree.parse(self.out / "figures/compare.svg")

    def test_counts_rounds_and_bytes_to_a_target(self) -> None:
        settings = """method { label: "mean" } method { label: "gossip" set: "gossip={}" }
            tune_step_size: false repeats: 2 measure: LOSS target: %r"""
        self.compare(settings % 0)
        self.assertEqual(self.results()["mean"]["seeds_at_target"], 0)
        # Three clients send 18 numbers each. Federated ones download them to train and to evaluate.
        for method, per_round in (("mean", 3 * 3 * 18 * 4), ("gossip", 3 * 18 * 4)):
            seeds = [[json.loads(line)["test_set"]["loss"] for line in log.read_text().splitlines()]
                     for log in self.out.glob(f"cells/{method}-*/metrics.jsonl")]
            target = max(losses[2] for losses in seeds)
            rounds = sum(1 + sum(loss > target for loss in losses) for losses in seeds) / 2
            self.assertIn("2 of 2", self.compare(settings % target))
            self.assertEqual(self.results()[method]["rounds_to_target"], rounds)
            self.assertEqual(self.results()[method]["bytes_to_target"], rounds * per_round)
            self.assertEqual(self.results()[method]["bytes_up_to_target"], rounds * 3 * 18 * 4)
        self.assertIn("1 of 2", self.compare(settings % min(losses[-1] for losses in seeds)))
        self.assertIsNone(self.results()["gossip"]["rounds_to_target"])

    def test_refuses_a_target_that_it_cannot_measure(self) -> None:
        for settings, reason in (
                (TWO + "target: 90", "compare.target"),
                ('method { label: "a" set: "evaluation.every=0" } target: 0.9', "evaluation.every"),
                ('method { label: "a" set: "gossip.evaluate_average=false" } target: 0.9',
                 "evaluate_average")):
            self.assertIn(reason, self.compare(settings, code=2))

    def test_extends_grids_and_warns_at_the_edge(self):
        said = self.compare("""
            method { label: "low" tune { field: "aggregation.plain.step_size" value: [0.1, 0.2] } }
            step_size: [0.001, 0.003] repeats: 1""", base=REGRESSION)
        self.assertEqual(self.results()["low"]["tuned"],
                         "local.step_size.initial=0.027 aggregation.plain.step_size=0.8")
        self.assertIn("local.step_size.initial of low, 0.027, is at the edge", said)

    def test_regression_with_divergence_and_a_clear_loser(self):
        settings = """
            method { label: "slow" set: "local.step_size.initial=1e-5" }
            method { label: "tuned" }
            method { label: "slower" set: "local.step_size.initial=1e-6" }
            method { label: "wild" set: "local.step_size.initial=1e30" }
            method { label: "overflows" set: "aggregation.plain.step_size=1e30" }
            method { label: "buffered" set: "aggregation.fed_buff={ size: 2 }"
                     set: "local.step_size.initial=1e30" }
            method { label: "peers" set: "gossip={ topology { ring {} } }"
                     set: "local.step_size.initial=1e30" }
            step_size: [0.001, 0.2, 1e30] extensions: 0 repeats: 8"""
        self.assertIn("score of buffered covers only the clients of its last round",
                      self.compare(settings, base=REGRESSION))
        results = self.results()
        self.assertEqual((results["tuned"]["measure"], results["tuned"]["winner"]), ("rmse", True))
        self.assertLess(results["tuned"]["test"], 0.2)
        self.assertEqual(results["slow"]["seeds"], 8)  # The baseline is kept.
        self.assertRegex(results["slower"]["state"], "dropped after [3-7] seeds")
        for method in ("wild", "overflows", "buffered", "peers"):
            self.assertEqual(results[method]["state"], "diverged", method)

    def test_axes_multiply_and_refusals_come_first(self):
        said = self.compare("""
            vary { field: "aggregation" value: ["{}", "{ scaffold {} }"] }
            vary { field: "local.momentum" value: ["0", "0.5"] }
            scenario { label: "even" }
            scenario { label: "skewed" set: "data.partition.dirichlet={ alpha: 1 min_rows: 30 }" }
            tune_step_size: false repeats: 2""", "--json")
        self.assertRegex(said.splitlines()[0],
                         r"^even: aggregation=\{ scaffold \{\} \}, momentum=0.5 is left out: .*mom")
        summary = json.loads(said.splitlines()[-1])
        self.assertEqual([result["state"] for result in summary["methods"]],
                         2 * (3 * ["finished"] + ["refused"]))
        self.assertNotIn("dirichlet", (self.out / "winner-even.textproto").read_text())
        self.assertIn("dirichlet", (self.out / "winner-skewed.textproto").read_text())
        self.assertIn("| Method | even | skewed |", (self.out / "table.md").read_text())

    def test_tuning_keeps_a_step_size_that_is_set_within_a_message(self):
        self.compare("""
            vary { field: "local.step_size" value: ["{ initial: 0.001 }", "{ initial: 1 }"] }
            step_size: [0.03, 0.1] repeats: 1""")
        slow, fast = self.results().values()
        self.assertEqual((slow["tuned"], fast["tuned"]), ("", ""))
        self.assertNotEqual(fast["test"], slow["test"])

    def test_a_refused_value_does_not_refuse_its_method(self):
        self.compare("""
            method { label: "median" set: "aggregation.median={}"
                     tune { field: "wire.compress.ratio" value: [5, 25] } }
            tune_step_size: false extensions: 0 repeats: 1""")
        self.assertEqual(self.results()["median"]["tuned"], "wire.compress.ratio=5")

    def test_traffic_of_real_peers_is_counted_once(self):
        settings = """
            method { label: "peers" set: "gossip={ topology { ring {} } }" }
            tune_step_size: false repeats: 1"""
        self.compare(settings)
        simulated = self.results()["peers"]["bytes_per_round"]
        shutil.rmtree(self.out)
        self.compare(settings, "--processes")
        self.assertEqual(self.results()["peers"]["bytes_per_round"], simulated)

    def test_compares_personal_models_and_faults(self):
        settings = """
            method { label: "mean" }
            method { label: "ditto" set: "personal.ditto={}" }
            method { label: "median" set: "aggregation.median={}" }
            scenario { label: "sound" }
            scenario { label: "faulty" set: "faults={ clients: 1 scale { factor: -10 } }" }
            tune_step_size: false repeats: 1"""
        self.compare(settings)
        results = self.results()
        held_out = self.last_rounds("sound_ditto-*")["sound_ditto-seed2"]["held_out"]
        self.assertEqual(results["sound ditto"]["held_out"], held_out["personal_accuracy"])
        self.assertEqual(results["sound ditto"]["test"], results["sound mean"]["test"])
        self.assertGreater(results["faulty median"]["test"], results["faulty mean"]["test"] + 0.2)
        self.assertNotIn("faults", (self.out / "winner-faulty.textproto").read_text())
        self.assertIn("only the simulator", self.compare(settings, "--processes", code=2))

    def test_compares_private_runs_exact_fits_and_gossip(self):
        said = self.compare("""
            method { label: "plain" }
            method { label: "few" set: "cohort.fraction=0.5" }
            method { label: "secure" set: "privacy.secure_sum={}" }
            method { label: "private" set: "privacy.dp={ epsilon: 50 }" }
            method { label: "peers" set: "gossip={ topology { ring {} } }" }
            method { label: "exact" set: "local={ newton {} }" set: "precision=FLOAT64" }
            method { label: "wild" set: "privacy.secure_sum={}" set: "local.weight_decay=1e30" }
            step_size: 0.2 repeats: 1""", base=CLASSES.replace("softmax", "logistic").replace(
                "classes: 3", "classes: 2").replace("rounds: 4", "rounds: 12"))
        results = self.results()
        self.assertEqual(results.pop("wild")["state"], "diverged")
        for method, result in results.items():
            self.assertGreater(result["test"], 0.6, method)
            self.assertGreater(result["bytes_per_round"], 0, method)
        self.assertEqual(results["exact"]["tuned"], "")
        self.assertIn("No epsilon covers the tuning", said)
        self.assertIn("score of few covers only the clients of its last round", said)

    def test_paths_start_at_the_study_file(self):
        (self.cwd / "in").mkdir()
        shutil.copy(EXAMPLES / "data/hospitals.csv", self.cwd / "in")
        (self.cwd / "in/s.textproto").write_text("""
            run {
              model { logistic {} }
              data { partition { parts: 3 } prepare { auto {} } }
              local { gd {} step_size { initial: 0.5 } }
              stop { rounds: 3 }
            }
            compare {
              scenario { label: "csv" set: 'data.train.csv={ path: "hospitals.csv"'
                                           ' target: "outcome" ignore: ["patient", "hospital"] }' }
              vary { field: "local.gd.steps" value: ["1", "5"] }
              tune_step_size: false repeats: 1 measure: AUC
            }""")
        self.assertIn("best held-out auc", self.parley("study", "compare", "in/s.textproto"))
        # Slurm's tasks read the saved copy, in another folder.
        self.assertIn("2 are finished already",
                      self.parley("study", "compare", self.out / "study.textproto"))

    def test_resumes_and_runs_named_cells(self):
        settings = TWO + "step_size: [1e-5, 1e-4] extensions: 1 repeats: 2"
        self.compare(settings, base=REGRESSION)
        before = self.results(but=["cpu_seconds"])
        removed = ["median-seed1_0.001", "median-seed3_0.001"]
        for name in removed:
            shutil.rmtree(self.out / "cells" / name)
        self.compare(settings, "--cells", removed[0], base=REGRESSION)
        said = self.compare(settings, "--processes", base=REGRESSION)
        self.assertEqual([line.split()[2] for line in said.splitlines() if line.startswith("run ")],
                         removed[1:])
        self.assertEqual(self.results(but=["cpu_seconds"]), before)
        self.assertIn("no run named",
                      self.compare(settings, "--cells", "median-seed9_0.001", code=2))

    def test_interrupted_study_has_no_winner(self):
        settings = TWO + "tune_step_size: false repeats: 1"
        self.compare(settings)
        self.assertTrue((self.out / "winner.textproto").exists())
        with subprocess.Popen(
                [BIN / "parley", "study", "compare", "s.textproto",
                 "--set=run.stop.rounds=1000000000"],
                cwd=self.cwd, stdout=subprocess.PIPE, text=True) as process:
            self.assertIn("2 runs in", process.stdout.readline())
            process.send_signal(signal.SIGINT)
            self.assertIn("no winner yet", process.communicate(timeout=100)[0])
        self.assertEqual(process.returncode, 3)
        self.assertFalse((self.out / "winner.textproto").exists())

    def test_errors_point_at_their_lines(self):
        for settings, error in [
            ('method { label: "a"\nset: "local.momentun=1" }', ":13: .*did you mean momentum"),
            ('method { label: "a"\nset: "local.momentum=2" }', ":13: .*local.momentum is 2"),
            ('method { label: "a"\nset: "seed=2" }', ":13: .*cannot change seed"),
            ('method { label: "a"\nset: "stop.accuracy=0.5" set: "evaluation.every=1" }',
             ":13: .*equal rounds"),
            (TWO + 'method { label: "a" set: "stop.rounds=9" }', ":13: .*equal rounds"),
            (TWO + 'method { label: "mean" }', ":13: .*repeats an earlier label"),
            (TWO + 'method { label: "mean!" }', ":13: .*two combinations the name mean"),
            (TWO + 'method { label: "a" set: "local={}" }', ":13: .*local is missing"),
            (TWO + 'method { label: "a" set: "aggregation.scaffold={}" set: "local.momentum=0.5" }',
             ":13: .*cannot run: "),
            (TWO + 'vary { field: "wire" value: ["{}", "5"] }', ":13: .*block in braces"),
            ('method { label: "a"\ntune { field: "local.sgd.steps" value: [1, 2.5] } }',
             ":13: .*must be an integer"),
            (TWO + 'method { label: "a" set: "data.held_out=0.05" }', ":13: .*in a scenario"),
            (TWO + 'vary { field: "faults" value: "{ clients: 1 noise {} }" }',
             ":13: .*in a scenario"),
            (TWO + "step_size: [1, 0.1]", ":13: .*ascending"),
            (TWO + "step_size: 1 tune_step_size: false", ":13: .*no effect"),
            (TWO + "repeats: 10000", "maximum of 10000 runs"),
            (TWO + "measure: RMSE", ":2: run.model does not give rmse"),
            ("", "compare.method is missing"),
        ]:
            with self.subTest(settings):
                self.assertRegex(self.compare(settings, code=2), error)
        self.assertRegex(self.compare(TWO, base=CLASSES.replace("steps: 5", "steps: 0"), code=2),
                         r"^[^\n]*:8: run.local.sgd.steps is 0[^\n]*\n$")
        self.assertIn("cannot run a: ", self.compare(
            TWO + 'method { label: "a" set: "personal.tensors=nothing" }', code=1))
        self.assertFalse(self.out.exists())

    def test_examples_are_valid(self):
        self.assertIn("FedAdam", self.parley(
            "study", "compare", EXAMPLES / "compare_quick.textproto", "--set=compare.repeats=1"))
        # The file is checked before the cell's name.
        self.assertIn("no run named", self.parley(
            "study", "compare", EXAMPLES / "compare_fashion.textproto", "--cells=none", code=2))


if __name__ == "__main__":
    unittest.main()
