#!/usr/bin/python3
"""`--target` and local.lbfgs against scikit-learn on the pooled rows, and untidy predictions.

usage: choice_test.py BIN_DIR
"""

import io
import json
import pathlib
import re
import subprocess
import sys
import unittest

import numpy as np
import pandas as pd
from sklearn.linear_model import LogisticRegression, Ridge

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from site_case import SiteCase  # noqa: E402

SiteCase.bin = pathlib.Path(sys.argv.pop(1)).resolve()
SITES = {"north": 700, "south": 240, "west": 60}
FILES = [f"{site}.csv" for site in SITES]
WARDS = ["general", "icu", "day"]


def patients(random, rows, shift, classes):
    """The measurements share a large factor, and the sites differ in it and in their wards."""
    size = random.normal(shift, 1, rows)
    frame = pd.DataFrame({f"m{j}": 100 + 20 * size + 3 * random.normal(size=rows)
                          for j in range(4)}).round(2)
    frame["ward"] = random.choice(WARDS, rows, p=[0.6 - 0.1 * shift, 0.2 + 0.1 * shift, 0.2])
    score = (frame.m0 - frame.m1) / 3 + 1.5 * (frame.ward == "icu") + random.normal(size=rows)
    labels = np.array(list("ABCD"))[np.digitize(score, [-1.5, 0, 1.5] if classes == 4 else [0])]
    frame["y"] = labels if classes else (50_000 + 100 * score).round(1)
    return frame


class ChoiceTest(SiteCase):
    def generate(self, seed, classes, change=lambda frame: frame):
        random = np.random.default_rng(seed)
        frames = [change(patients(random, rows, shift, classes))
                  for shift, rows in enumerate(SITES.values())]
        for file, frame in zip(FILES, frames):
            frame.to_csv(self.folder / file, index=False)
        self.pooled = pd.concat(frames, ignore_index=True)
        self.pooled.to_csv(self.folder / "pooled.csv", index=False)

    def choose(self, name, *flags):
        return json.loads(self.parley("run", *FILES, "--target", "y", "--dir", name, "--json",
                                      *flags))

    def predict(self, name, file="pooled.csv"):
        return pd.read_csv(io.StringIO(self.parley("predict", name, file, "--alone")))

    def assert_equals_sklearn(self, name):
        x = self.pooled.drop(columns=["y", "ward"])
        x = pd.concat([(x - x.mean()) / x.std(ddof=0), pd.get_dummies(self.pooled.ward)], axis=1)
        found, y = self.predict(name), self.pooled.y
        if y.dtype.kind == "f":
            np.testing.assert_allclose(found.prediction, Ridge().fit(x, y).predict(x), atol=0.5)
            return
        model = LogisticRegression(tol=1e-10, max_iter=5000).fit(x, y)
        np.testing.assert_allclose(found[[f"p({label})" for label in model.classes_]],
                                   model.predict_proba(x), atol=3e-3)

    def test_every_mode_ends_at_the_pooled_linear_model(self):
        for seed, classes in enumerate((0, 2, 4)):
            self.generate(seed, classes)
            for mode in ("", "--gossip", "--secure-sum"):
                with self.subTest(classes=classes, mode=mode):
                    name = f"run{classes}{mode}"
                    result = self.choose(name, *mode.split())
                    self.assertEqual(result["model"], "linear")
                    self.assertEqual(result["provenance"]["flow"]["used"], 1000)
                    self.assert_equals_sklearn(name)

    def test_trees_win_if_columns_interact_and_each_site_alone_is_worse(self):
        def interact(frame):
            frame["y"] = np.where((frame.m0 > 105) ^ (frame.ward == "icu"), "ill", "well")
            # It follows the outcome, as a sorted export's does.
            frame["patient_id"] = np.argsort(np.argsort(frame.y, kind="stable"))
            frame.loc[::7, "m1"] = np.nan
            return frame

        self.generate(5, 2, interact)
        result = self.choose("run")
        self.assertEqual(result["model"], "trees")
        self.assertEqual(self.choose("secure", "--secure-sum")["model"], "trees")
        scores = result["scores"]
        self.assertGreater(scores["boosted trees"]["accuracy"], 0.97)
        self.assertLess(scores["linear model"]["accuracy"], 0.9)
        self.assertLess(scores["west alone"]["accuracy"], scores["boosted trees"]["accuracy"])
        self.assertEqual(scores["west alone"]["rows"], scores["boosted trees"]["rows"])
        self.assertRegex(result["text"], "matter most: (m0, ward|ward, m0)")
        self.assertNotIn("patient_id", (self.folder / "run/chosen.textproto").read_text())
        self.assertIn("west alone", (self.folder / "run/report.html").read_text())
        self.parley("run", "run/chosen.textproto", "--dir", "again")
        pd.testing.assert_frame_equal(self.predict("again"), self.predict("run"))

    def test_the_suggested_run_file_converges_and_resumes(self):
        self.generate(2, 4)
        text = self.parley("data", *FILES, "--target", "y")
        for name, more in (("plain", ""), ("gossip", "gossip {}")):
            self.write("suggested.textproto", text + more)
            self.assertIn("converged", self.parley("run", "suggested.textproto", "--dir", name))
            self.assert_equals_sklearn(name)
            self.parley("run", "suggested.textproto", "--dir", "part" + name,
                        "--set", "stop.rounds=12")
            self.parley("run", "--resume", "part" + name, "--set", "stop.rounds=2000")
            pd.testing.assert_frame_equal(self.predict("part" + name), self.predict(name))

    def test_untidy_categories_get_their_match_or_the_average_effect(self):
        self.generate(1, 0)
        rows = [f"110,110,110,110,{ward}\n" for ward in (*WARDS, "ICU", "", "burns")]
        self.write("new.csv", "m0,m1,m2,m3,ward\n" + "".join(rows))
        shares = self.pooled.ward.value_counts(normalize=True)[WARDS]
        data = 'data { outcome: "y" columns: ["ward"] prepare { auto {} } } '
        for name, run in (
                ("steps", "model { linear_regression {} } stop { rounds: 300 } "
                          "local { gd {} step_size { initial: 0.5 } }"),
                ("exact", "model { linear_regression {} } local { newton {} }"),
                ("trees", "model { trees { loss: SQUARED depth: 3 } } stop { rounds: 30 }")):
            with self.subTest(name):
                self.write("r.textproto", data + run)
                self.parley("run", "r.textproto", *FILES, "--dir", name)
                found = self.predict(name, "new.csv").prediction
                self.assertGreater(found[1] - found[0], 100)
                self.assertEqual(found[3], found[1])
                np.testing.assert_allclose(found[4:], [shares @ found[:3].values] * 2, atol=1)

    def test_neither_row_numbers_nor_repeated_visits_inflate_the_score(self):
        def number_sorted_rows(frame):
            return frame.sort_values("y").assign(No=np.arange(len(frame)) + 1)

        self.generate(5, 2, number_sorted_rows)
        self.choose("sorted")
        self.assertNotIn('"No"', (self.folder / "sorted/chosen.textproto").read_text())
        self.pooled.drop(columns="No").to_csv(self.folder / "new.csv", index=False)
        self.assertEqual(len(self.predict("sorted", "new.csv")), len(self.pooled))

        def repeat_with_random_outcomes(frame):
            random = np.random.default_rng(len(frame))
            persons = frame[:len(frame) // 3].assign(y=lambda f: random.choice(["A", "B"], len(f)))
            visits = persons.loc[persons.index.repeat(5)]
            return visits.assign(pulse=random.normal(70, 9, len(visits)).round())

        self.generate(6, 2, repeat_with_random_outcomes)
        self.assertLess(self.choose("visits")["scores"]["boosted trees"]["accuracy"], 0.7)
        self.generate(6, 2, lambda frame: repeat_with_random_outcomes(frame)
                      .drop(columns="pulse").sample(frac=1, random_state=1))
        self.assertLess(self.choose("copies")["scores"]["boosted trees"]["accuracy"], 0.7)

    def test_an_identifier_with_any_name_groups_the_rows_and_widens_the_interval(self):
        def visit_in_any_order(frame):
            random = np.random.default_rng(len(frame))
            persons = frame[:len(frame) // 6].round().assign(
                pt=lambda f: np.arange(len(f)), y=lambda f: random.choice(["A", "B"], len(f)))
            visits = persons.loc[persons.index.repeat(6)].sample(frac=1, random_state=1)
            return visits.assign(pulse=random.normal(70, 9, len(visits)).round(1))

        self.generate(6, 2, visit_in_any_order)
        result = self.choose("run")
        self.assertLess(result["scores"]["boosted trees"]["accuracy"], 0.8)
        low, high = map(float, re.search(r"\((\S+) to (\S+)\)", result["text"]).groups())
        self.assertGreater(high - low, 22)  # It is about 14 for independent rows.

    def test_animals_that_are_weighed_each_day_are_held_out_together(self):
        def weigh(frame):
            random, count = np.random.default_rng(len(frame)), 10 + len(frame) // 20
            animal = np.repeat(np.arange(count), 12)
            return pd.DataFrame({"Chick": animal + len(frame), "t": np.tile(np.arange(12), count),
                                 "y": random.normal(animal + len(frame)).round(1)})

        self.generate(1, 0, weigh)
        self.assertIn("would rest on the column Chick",
                      " ".join(self.parley("run", *FILES, "--target", "y", code=1).split()))
        hidden = [f"csv:{file},ignore=Chick" for file in FILES]
        self.assertIn("rows with the same Chick were held out together",
                      " ".join(self.parley("run", *hidden, "--target", "y").split()))

    def test_a_few_animals_in_each_file_are_held_out_whole(self):
        def feed(frame):
            random, cow = np.random.default_rng(len(frame)), np.repeat(np.arange(8), 20)
            return pd.DataFrame({"Cow": [f"C{len(frame)}{k}" for k in cow],
                                 "Time": np.tile(np.arange(20), 8),
                                 "y": random.normal(random.normal(0, 10, 8)[cow]).round(1)})

        self.generate(1, 0, feed)
        self.assertGreater(self.choose("run")["scores"]["linear model"]["rmse"], 4)

    def test_school_classes_that_share_their_target_are_not_learned_by_heart(self):
        def teach(frame):
            random, group = np.random.default_rng(len(frame)), np.repeat(np.arange(30), 20)
            return pd.DataFrame({"group": 1000 * len(frame) + group,
                                 "iq": random.normal(100, 9, 600).round(1),
                                 "y": random.choice(["A", "B"], 30)[group]})

        self.generate(1, 0, teach)
        done = subprocess.run([self.bin / "parley", "run", *FILES, "--target", "y"], text=True,
                              cwd=self.folder, capture_output=True, check=False)
        self.assertRegex(" ".join((done.stdout + done.stderr).split()),
                         "would rest on the column group|the same group were held out together")

    def test_errors_with_long_tails_widen_the_interval(self):
        def width(noise):
            self.generate(1, 0, lambda frame: frame.assign(
                y=noise(np.random.default_rng(len(frame)), len(frame))))
            text = self.choose(noise.__name__)["text"]
            low, high = map(float, re.search(r"\((\S+) to (\S+)\)", text).groups())
            return np.log(high / low)

        def normal(random, rows):
            return random.normal(size=rows)

        def skewed(random, rows):
            return random.lognormal(size=rows)

        self.assertGreater(width(skewed), 2.5 * width(normal))

    def test_a_target_that_orders_the_file_is_no_person(self):
        def repeat(frame):
            random, letter = np.random.default_rng(len(frame)), np.repeat(np.arange(12), 30)
            return pd.DataFrame({"y": [f"L{k}" for k in letter], "rep": np.tile(np.arange(30), 12),
                                 "x": (letter + random.normal(0, 0.1, 360)).round(2)})

        self.generate(1, 0, repeat)
        self.assertGreater(self.choose("run")["scores"]["boosted trees"]["accuracy"], 0.9)

    def test_a_quantity_is_no_class_because_each_file_has_few_of_its_values(self):
        self.generate(1, 0, lambda frame: frame.assign(
            y=(frame.m0 / 10).round().clip(5, 20).astype(int) + len(frame) // 10))
        self.assertIn("rmse", self.choose("run")["scores"]["linear model"])

    def test_many_categories_and_a_column_that_orders_the_file_remain(self):
        def add_columns(frame):
            random = np.random.default_rng(len(frame))
            rows = 6 * len(frame)
            group, income = random.integers(0, 80, rows), np.sort(random.choice(10**6, rows, False))
            y = 10 * np.sin(group) + income / 20_000 + random.normal(size=rows)
            return pd.DataFrame({"drg": [f"D{k}" for k in group], "income": income, "y": y})

        self.generate(1, 0, add_columns)
        self.assertLess(self.choose("run")["scores"]["linear model"]["rmse"], 1.2)
        self.pooled[:20].assign(income="").to_csv(self.folder / "new.csv", index=False)
        said = subprocess.run([self.bin / "parley", "predict", "run", "new.csv"], cwd=self.folder,
                              capture_output=True, text=True, check=True).stderr
        self.assertIn("income: all 20 values are missing", said)

    def test_one_value_that_dominates_the_target_is_named(self):
        self.generate(1, 0, lambda frame: frame.assign(
            y=frame.y.where(np.arange(len(frame)) != 500, 987654)))
        self.assertIn("the value 987654 has over 90 % of the variance of y",
                      " ".join(self.parley("run", *FILES, "--target", "y", code=1).split()))

    def test_a_small_site_with_unscaled_features_stops_an_unprepared_run(self):
        def scale_all_but_the_smallest(frame):
            frame = frame.drop(columns="ward")
            if len(frame) > 60:
                frame.iloc[:, :4] = (frame.iloc[:, :4] - 100) / 20
            return frame

        self.generate(1, 2, scale_all_but_the_smallest)
        for more, site in (("", "west"), ("gossip {}", "west"),
                           ("privacy { secure_sum {} }", "one site")):
            self.write("r.textproto", "model { logistic {} } stop { rounds: 10 } "
                                      "local { sgd {} step_size { initial: 0.1 } } " + more)
            said = self.parley("run", "r.textproto", *FILES, "--target", "y", code=1)
            self.assertIn(f"times as large at {site} as", " ".join(said.split()))

    def test_a_prediction_says_that_it_lacks_a_row_without_values(self):
        self.generate(1, 0)
        self.choose("run", "--gossip")
        header, first, second = (self.folder / "west.csv").read_text().splitlines()[:3]
        self.write("new.csv", "\n".join([header, first, ",,,,,", second, ",,,,,\n"]))
        said = subprocess.run([self.bin / "parley", "predict", "run", "new.csv"], cwd=self.folder,
                              capture_output=True, text=True, check=True).stderr
        self.assertIn("left out 1 row without any value", said)

    def test_dates_of_events_are_dropped_and_sites_may_spell_the_target_differently(self):
        def add_dates(frame):
            days = pd.to_timedelta(np.random.default_rng(1).integers(0, 700, len(frame)), "D")
            answers = ("Yes", "No") if len(frame) == 60 else ("yes", "no")
            return frame.assign(admitted=pd.Timestamp("2022-01-01") + days,
                                birth_date=pd.Timestamp("1960-01-01") + 9 * days,
                                y=np.where(frame.y == "A", *answers))

        self.generate(8, 2, add_dates)
        result = self.choose("run")
        self.assertEqual([column["name"] for column in result["provenance"]["dropped_columns"]],
                         ["admitted"])
        self.assertGreater(result["scores"]["west alone"]["auc"], 0.5)

    def test_a_site_with_one_of_three_classes_has_not_exchanged_two(self):
        labels = {700: [0] * 24 + [1], 240: [1], 60: [1, 2, 2]}
        self.generate(9, 2, lambda frame: frame.assign(y=np.resize(labels[len(frame)], len(frame))))
        self.assertNotIn("exchanged", json.dumps(self.choose("run", "--gossip")["warnings"]))

    def test_another_answer_than_yes_or_no_gets_the_average_effect(self):
        self.generate(7, 0, lambda frame: frame.assign(
            smoker=np.where(frame.y > 50_050, "yes", "no")))
        self.pooled.loc[[0] * 4].assign(smoker=["no", "yes", "unknown", ""]).to_csv(
            self.folder / "new.csv", index=False)
        self.choose("linear", "--gossip")
        self.write("r.textproto", 'data { outcome: "y" } model { trees { loss: SQUARED } } '
                                  "stop { rounds: 20 }")
        self.parley("run", "r.textproto", *FILES, "--dir", "trees")
        share = np.mean(self.pooled.smoker == "yes")
        for name in ("linear", "trees"):
            no, yes, *others = self.predict(name, "new.csv").prediction
            self.assertGreater(yes - no, 20)
            np.testing.assert_allclose(others, no + (yes - no) * share, atol=0.1)

    def test_an_unknown_class_counts_as_wrong(self):
        for classes in (2, 4):
            self.generate(3, classes)
            self.choose(f"run{classes}", "--gossip")
            known = json.loads(self.parley("evaluate", f"run{classes}", "pooled.csv", "--json"))
            pd.concat([self.pooled, self.pooled[:250].assign(y="new")]).to_csv(
                self.folder / "more.csv", index=False)
            more = json.loads(self.parley("evaluate", f"run{classes}", "more.csv", "--json"))
            self.assertEqual((more["rows"], more["unknown_class_rows"]), (1250, 250))
            self.assertAlmostEqual(more["accuracy"], 0.8 * known["accuracy"])
            self.assertAlmostEqual(more["loss"], known["loss"])

    def test_no_interval_is_printed_that_is_known_to_be_wrong(self):
        def weigh(frame):
            frame["w"] = (1 + (frame.m2 % 3)).round(2)
            frame.loc[::5, "m3"] = np.nan
            return frame

        def errors(*words):
            fit = json.loads(self.parley("fit", *words, *FILES, "--json"))
            return [term["standard_error"] for term in fit["terms"]]

        self.generate(4, 2, weigh)
        weighted = ("y ~ m0", "--family", "binomial", "--weights", "w")
        self.assertEqual(errors(*weighted, "--dir", "weighted"), errors(*weighted, "--robust"))
        run = 'model { logistic {} } data { outcome: "y" columns: ["%s"] prepare { auto {} } } '
        self.write("filled.textproto", run % "m3" + "local { newton {} }")
        self.assertEqual(errors("filled.textproto"), [None, None])
        self.write("whole.textproto", run % "m0" + "local { newton {} }")
        self.assertNotIn(None, errors("whole.textproto"))


if __name__ == "__main__":
    unittest.main()
