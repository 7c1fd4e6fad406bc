#!/usr/bin/python3
"""The saved model is the pooled one with AdamW too, and its own loss is printed and judged.

usage: shared_model_test.py BIN_DIR
"""

import json
import pathlib
import re
import sys
import unittest

import numpy as np

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from site_case import SiteCase  # noqa: E402

SiteCase.bin = pathlib.Path(sys.argv.pop(1)).resolve()
TABLES = {"north.csv": (600, 0.1), "south.csv": (300, 0.1), "west.csv": (100, 0.9)}
KINDS = ("", "gossip {}", "privacy { secure_sum {} }")
ADAM = "local { gd { steps: 3 } adam_w { %s } step_size { initial: 0.02 } } stop { rounds: 100 } "


class SharedModelTest(SiteCase):
    def setUp(self):
        """The sites' risks differ, and their only feature does not tell why."""
        super().setUp()
        random, self.rows = np.random.default_rng(1), []
        for table, (count, risk) in TABLES.items():
            rows = np.column_stack([random.normal(size=count), np.arange(count) < risk * count])
            np.savetxt(self.folder / table, rows, "%.6f,%d", header="x,y", comments="")
            self.rows.append(rows)
        self.runs = 0

    def train(self, text, model="logistic {}", code=0):
        self.runs += 1
        self.result = f"runs/r{self.runs}"
        self.write("run.textproto", f"model {{ {model} }} {text}")
        return self.parley("run", "run.textproto", *TABLES, "--target", "y", "--dir", self.result,
                           code=code)

    def scores(self, x):
        self.parley("model", "export", self.result, "model.npz")
        with np.load(self.folder / "model.npz") as model:
            self.assertEqual(sorted(model), ["bias", "weight"])
            return x * model["weight"].item() + model["bias"].item()

    def predictions(self):
        x, y = np.concatenate(self.rows).T
        return 1 / (1 + np.exp(-self.scores(x))), y

    def test_adam_w_reaches_the_pooled_risk(self):
        for kind in KINDS:
            with self.subTest(kind):
                self.train(ADAM % "" + kind)
                self.assertAlmostEqual(self.predictions()[0].mean(), 0.18, delta=0.015)
        # With moments of their own, the two large sites outvote the small one.
        self.train(ADAM % "share_moments: false")
        self.assertLess(self.predictions()[0].mean(), 0.13)

    def test_many_steps_per_round_reach_the_pooled_risk(self):
        """In a round, each site gets far towards its own risk, and the mean of logits is lower."""
        steps = "local { sgd { batch_size: 8 } step_size { initial: 0.1 } } stop { rounds: 60 } "
        risks = []
        for kind in KINDS:
            self.assertNotIn("diverg", self.train(steps + kind))
            risks.append(self.predictions()[0].mean())
        self.assertAlmostEqual(risks[0], 0.18, delta=0.006)
        np.testing.assert_allclose(risks, risks[0], atol=1e-3)
        self.train(steps + "correct_drift: false")
        self.assertLess(self.predictions()[0].mean(), 0.172)

    def test_a_resumed_run_corrects_the_same_drift(self):
        steps = "local { sgd {} step_size { initial: 0.1 } } stop { rounds: 12 } "
        for kind in KINDS:
            with self.subTest(kind):
                self.train(steps + kind)
                whole = self.predictions()[0]
                self.train(steps.replace("12", "7") + kind)
                self.parley("run", "--resume", self.result, "--set", "stop.rounds=12")
                np.testing.assert_array_equal(self.predictions()[0], whole)
        self.train(steps)
        self.parley("run", "--resume", self.result, "--set", "stop.rounds=14",
                    "--set", "cohort.min_to_continue=2")

    def test_a_site_that_has_lost_its_correction_recovers(self):
        steps = "local { sgd { batch_size: 8 } step_size { initial: 0.1 } } stop { rounds: 20 } "
        for kind in KINDS:
            with self.subTest(kind):
                self.train(steps + kind)
                lost = [one for one in (self.folder / self.result).rglob("shift-*")
                        if "west" in str(one.relative_to(self.folder))]
                self.assertTrue(lost)
                for state in lost:
                    state.unlink()
                before = self.predictions()[0].mean()
                self.parley("run", "--resume", self.result, "--set", "stop.rounds=21")
                self.assertIn("its drift again",
                              (self.folder / self.result / "west.log").read_text())
                self.assertAlmostEqual(self.predictions()[0].mean(), before, delta=0.006)

    def test_regressions_at_very_different_sites_reach_the_pooled_fit(self):
        """Each site has its own intercept and case mix, and one round takes it to its optimum."""
        steps = "local { sgd { batch_size: 16 } step_size { initial: 0.03 } } stop { rounds: 60 } "
        for seed, kind in enumerate(KINDS):
            random, sites = np.random.default_rng(seed), []
            for table, rows in zip(TABLES, (900, 400, 60)):
                x = random.normal(random.normal(), 1, rows)
                y = x + random.normal(random.normal(0, 3), 0.5, rows)
                sites.append(np.column_stack([x, y]))
                np.savetxt(self.folder / table, sites[-1], "%.6f,%.6f", header="x,y", comments="")
            x, y = np.concatenate(sites).T
            best = np.mean((np.polyval(np.polyfit(x, y, 1), x) - y) ** 2)

            def excess(text):
                self.assertNotIn("diverg", self.train(steps + text, "linear_regression {}"))
                return np.mean((self.scores(x) - y) ** 2) / best - 1

            with self.subTest(kind):
                self.assertLess(excess(kind), 0.004)
                self.assertGreater(excess(kind + " correct_drift: false"), 0.008)

    def test_a_regression_is_compared_with_its_mean_without_an_evaluation(self):
        for table, rows in zip(TABLES, self.rows):
            np.savetxt(self.folder / table, rows + [0, 5], "%.6f,%d", header="x,y", comments="")
        steps = "local { gd {} step_size { initial: 0.1 } } stop { rounds: 3 } "
        x, y = (np.concatenate(self.rows) + [0, 5]).T
        for kind in KINDS:
            with self.subTest(kind):
                self.assertIn("worse than a constant", self.train(steps + kind,
                                                                  "linear_regression {}"))
                lines = (self.folder / self.result / "metrics.jsonl").read_text().splitlines()
                self.assertAlmostEqual(json.loads(lines[-1])["metrics"]["final_r2"],
                                       1 - np.mean((self.scores(x) - y) ** 2) / y.var(),
                                       delta=0.05)

    def test_a_site_that_has_exchanged_its_classes_stops_the_run(self):
        for table, rows in zip(TABLES, self.rows):
            rows[:, 1] = (rows[:, 0] > 0) != (table == "south.csv")
            np.savetxt(self.folder / table, rows, "%.6f,%d", header="x,y", comments="")
        steps = "local { sgd {} step_size { initial: 0.1 } } stop { rounds: 6 } "
        for kind in (*KINDS, "data { held_out: 0.2 }"):
            with self.subTest(kind):
                said = " ".join(self.train(steps + kind, code=1).split())
                self.assertIn("the opposite of the classes at south", said)
                self.parley("predict", self.result, "west.csv", code=1)
        said = self.parley("run", *TABLES, "--target", "y", code=1)
        self.assertIn("exchanged them", " ".join(said.split()))
        self.train(steps + "aggregation { leave_out_outliers: false }")

    def test_exchanged_classes_are_found_at_a_small_site_with_a_weak_feature(self):
        random = np.random.default_rng(0)
        for table, rows in zip(TABLES, self.rows):
            rows[:, 1] = rows[:, 0] + random.logistic(size=len(rows)) > 0
            rows[:, 1] = rows[:, 1] != (table == "west.csv")
            np.savetxt(self.folder / table, rows, "%.6f,%d", header="x,y", comments="")
        said = self.train("local { sgd {} step_size { initial: 0.1 } } stop { rounds: 6 }", code=1)
        self.assertIn("the opposite of the classes at west", " ".join(said.split()))

    def test_two_zeros_among_thousands_of_measurements_are_no_code(self):
        x = np.random.default_rng(0).normal(100, 15, 3000)
        steps = "local { lbfgs {} } data { prepare { auto {} } }"
        for zeros, code in ((2, 0), (30, 1)):
            x[:zeros] = 0
            for table, own in zip(TABLES, np.split(x, [2000, 2500])):
                np.savetxt(self.folder / table, np.c_[own, np.arange(len(own)) % 2], "%.1f,%d",
                           header="x,y", comments="")
            self.assertEqual("zeros far" in self.train(steps, code=code), code == 1)

    def test_a_local_run_takes_arrays_and_libsvm_files_as_sites(self):
        for name, rows in zip("abc", self.rows):
            np.savez(self.folder / f"{name}.npz", x=rows[:, :1], y=rows[:, 1].astype(int))
            self.write(f"{name}.txt", "".join(f"{y:.0f} 1:{x:.6f}\n" for x, y in rows))
        self.write("run.textproto", "model { logistic {} } local { lbfgs {} }")
        for self.result, form in (("runs/arrays", "%s.npz"), ("runs/libsvm", "libsvm:%s.txt")):
            self.parley("run", "run.textproto", *(form % name for name in "abc"),
                        "--dir", self.result)
            self.assertAlmostEqual(self.predictions()[0].mean(), 0.18, delta=0.001)

    def test_a_resumed_run_ends_if_a_site_has_changed_its_data(self):
        steps = ("local { sgd {} step_size { initial: 0.1 } } stop { rounds: 5 } "
                 "data { prepare { auto {} } } ")
        folders = []
        for kind in KINDS[:2]:
            self.train(steps + kind)
            folders.append(self.result)
        np.savetxt(self.folder / "west.csv", self.rows[2] * [-1, 1], "%.6f,%d", header="x,y",
                   comments="")
        for folder in folders:
            said = self.parley("run", "--resume", folder, "--set", "stop.rounds=9", code=1)
            self.assertIn("data has changed", " ".join(said.split()))

    def test_a_network_whose_units_have_died_is_no_result(self):
        np.savez(self.folder / "dead.npz", **{
            "layer0.weight": np.ones((2, 1), "f4"), "layer0.bias": np.full(2, -20, "f4"),
            "layer1.weight": np.ones((2, 2), "f4"), "layer1.bias": np.zeros(2, "f4")})
        steps = 'local { sgd {} step_size { initial: 0.1 } } stop { rounds: 5 } '
        for kind in KINDS:
            with self.subTest(kind):
                said = self.train(steps + 'start { file: "dead.npz" } ' + kind,
                                  "mlp { hidden: 2 }", code=1)
                self.assertRegex(" ".join(said.split()), "units have died|useless model")
        said = self.train(steps + 'start { file: "dead.npz" } data { held_out: 0.2 }',
                          "mlp { hidden: 2 }", code=1)
        self.assertIn("units have died", " ".join(said.split()))

    def test_a_best_round_that_is_far_worse_than_a_guess_is_no_result(self):
        """Its accuracy beats a constant's, but its risks are all near 0 or 1."""
        random = np.random.default_rng(0)
        for table, rows in zip(TABLES, self.rows):
            rows[:, 1] = rows[:, 0] + random.logistic(size=len(rows)) > 0
            np.savetxt(self.folder / table, rows, "%.6f,%d", header="x,y", comments="")
        np.savez(self.folder / "sure.npz", weight=np.full(1, 30, "f4"), bias=np.zeros(1, "f4"))
        said = self.train("local { sgd {} step_size { initial: 0.1 } } data { held_out: 0.2 } "
                          'stop { rounds: 6 patience: 5 } start { file: "sure.npz" }', code=1)
        self.assertIn("useless model", said)

    def test_a_model_with_moments_and_one_without_start_each_other(self):
        plain = "local { gd {} step_size { initial: 0.001 } } stop { rounds: 1 } "
        self.train(ADAM % "")
        self.assertNotIn("warning", self.train(plain + f'start {{ run: "{self.result}" }}'))
        self.train((ADAM % "").replace("100", "1") + f'start {{ run: "{self.result}" }}')
        self.assertAlmostEqual(self.predictions()[0].mean(), 0.18, delta=0.02)
        self.assertEqual(len(self.parley("predict", self.result, "west.csv").splitlines()), 101)

    def test_moments_are_not_shared_where_they_would_not_be_averaged(self):
        said = self.train(ADAM % "share_moments: true" + "aggregation { median {} }", code=2)
        self.assertIn("share_moments", said)

    def test_the_printed_loss_is_that_of_the_saved_model(self):
        for kind in KINDS:
            with self.subTest(kind):
                said = self.train("local { gd {} step_size { initial: 1 } } stop { rounds: 2 } "
                                  + kind)
                risk, y = self.predictions()
                loss = -np.log(np.where(y == 1, risk, 1 - risk)).mean()
                self.assertAlmostEqual(float(re.findall(r"(?<!local) loss (\d\.\d+)", said)[-1]),
                                       loss, delta=1e-4)
                self.assertRegex(self.parley("ls", "runs"), rf"r{self.runs} .* {loss:.4f}"[:-1])
                lines = (self.folder / self.result / "metrics.jsonl").read_text().splitlines()
                self.assertNotIn("held_out", json.loads(lines[-1]))

    def test_a_model_that_the_last_step_has_ruined_is_no_result(self):
        """Each site's own steps are good, and only the coordinator's step overshoots."""
        steps = ("local { gd {} step_size { initial: 0.5 } } stop { rounds: 1 } "
                 "aggregation { plain { step_size: %d } }")
        for model in ("logistic {}", "linear_regression {}"):
            with self.subTest(model):
                self.assertIn("useless model", self.train(steps % 50, model, code=1))
                self.parley("predict", self.result, "west.csv", code=1)
                self.train(steps % 1, model)

    def test_a_run_cannot_start_from_a_model_that_is_no_result(self):
        steps = "local { gd {} step_size { initial: 0.5 } } stop { rounds: 1 } "
        self.train(steps + "aggregation { plain { step_size: 50 } }", code=1)
        self.assertIn("no result", self.train(steps + f'start {{ run: "{self.result}" }}', code=1))

    def test_steps_that_are_too_small_to_matter_give_no_result(self):
        for kind in ("", "gossip {}"):
            with self.subTest(kind):
                said = self.train("local { sgd {} step_size { initial: 1e-12 } } "
                                  "stop { rounds: 3 } " + kind, code=1)
                self.assertIn("has not changed the model", said)
                self.parley("predict", self.result, "west.csv", code=1)

    def test_class_weights_may_raise_the_loss_of_a_healthy_run(self):
        self.train("local { gd {} step_size { initial: 0.1 } class_weights: [1, 10] } "
                   "stop { rounds: 12 }")

    def test_gossip_weights_unequal_steps_as_a_coordinator_does(self):
        for steps in ("", "epochs: 1"):
            with self.subTest(steps):
                risks = []
                for kind in ("", "gossip {}"):
                    self.train(f"local {{ sgd {{ {steps} }} momentum: 0.9 step_size "
                               "{ initial: 0.01 } } stop { rounds: 3 } " + kind)
                    risks.append(self.predictions()[0])
                np.testing.assert_allclose(*risks, atol=1e-5)

    def test_the_last_line_says_that_its_scores_are_the_best_rounds(self):
        said = self.train("local { sgd {} step_size { initial: 1 } } data { held_out: 0.3 } "
                          "stop { rounds: 200 patience: 3 min_improvement: 0.000001 }")
        self.assertRegex(said, r"round \d+/200  best round \d+:  loss")
        self.assertIn("by over 0.0001 % (stop.min_improvement)", " ".join(said.split()))

    def test_another_unit_in_the_outcome_of_a_site_with_other_patients_is_refused(self):
        for factor, code in ((1, 0), (10, 1), (1000, 1), (0.1, 1)):
            for table, (count, _) in TABLES.items():
                is_odd, random = table == "west.csv", np.random.default_rng(count)
                x = random.normal(size=count)
                y = (1700 if is_odd else 3500) + 600 * x + random.normal(0, 400, count)
                np.savetxt(self.folder / table, np.column_stack([x, y * factor ** is_odd]), "%.7g",
                           ",", header="x,y", comments="")
            prepared = "data { prepare { auto {} } } "
            for more in (prepared, "", "gossip {}", KINDS[2], prepared + KINDS[2]):
                with self.subTest(factor=factor, more=more):
                    said = self.train("local { sgd {} step_size { initial: 0.05 } } "
                                      "stop { rounds: 9 } " + more, "linear_regression {}", code)
                    self.assertEqual("different units" in " ".join(said.split()), code == 1)

    def test_outcomes_that_no_unit_would_explain_are_accepted(self):
        for table, (count, _) in TABLES.items():
            x, noise = np.random.default_rng(count).normal(size=(2, count))
            y = 100 + noise if table == "west.csv" else 20 + 10 * (x + noise)
            np.savetxt(self.folder / table, np.column_stack([x, y]), "%.7g", ",", header="x,y",
                       comments="")
        for more in KINDS:
            self.train("local { lbfgs {} } " + more, "linear_regression {}")

    def test_one_column_that_a_site_has_not_standardized_is_refused(self):
        for table, (count, _) in TABLES.items():
            random = np.random.default_rng(count)
            rows = np.column_stack([random.normal(size=(count, 8)), random.integers(2, size=count)])
            if table == "south.csv":
                rows[:, 0] = 25 + 5 * rows[:, 0]
            np.savetxt(self.folder / table, rows, "%.4g", ",", header="a,b,c,d,e,f,g,h,y",
                       comments="")
        for more in (*KINDS, "data { prepare { auto {} } }"):
            with self.subTest(more):
                said = " ".join(self.train("local { lbfgs {} } " + more, code=1).split())
                self.assertRegex(said, "different units|seems to be standardized")
        for kind in KINDS:
            with self.subTest("the survey only compares names " + kind):
                said = self.train("local { lbfgs {} } " + kind, "logistic {} features: 8 "
                                  'class_names: ["0", "1"]', code=1)
                self.assertIn("different units", " ".join(said.split()))

    def test_a_classifier_that_ends_clearly_worse_than_a_guess_is_no_result(self):
        for table in TABLES:
            random = np.random.default_rng(len(table) + TABLES[table][0])
            rows = np.column_stack([random.normal(size=(300, 8)), random.integers(2, size=300)])
            np.savetxt(self.folder / table, rows, "%.4g", ",", header="a,b,c,d,e,f,g,h,y",
                       comments="")
        steps = "local { sgd {} step_size { initial: %g } } stop { rounds: 12 } "
        for more in ("", "gossip {}", "data { held_out: 0.3 }"):
            with self.subTest(more):
                self.assertIn("useless model", self.train(steps % 11 + more, code=1))
                self.train(steps % 0.1 + more)


if __name__ == "__main__":
    unittest.main()
