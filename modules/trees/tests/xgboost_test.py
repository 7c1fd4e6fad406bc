"""Boosted trees beside XGBoost on the pooled rows, and their export in xgboost and shap.

usage: xgboost_test.py BIN_DIR, with a Python that has parley and the packages of install_pypi.sh
"""

from __future__ import annotations

import contextlib
import io
import json
import pathlib
import subprocess
import sys
import tempfile
import unittest
from typing import Any

import matplotlib
import numpy as np
import pandas as pd
import shap
import xgboost as xgb
from sklearn.datasets import load_diabetes

from tree_rows import COLUMNS, patients, write

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
TOP = pathlib.Path(__file__).resolve().parents[3]
matplotlib.use("agg")
ROUNDS = 20
OBJECTIVES: dict[str, dict[str, Any]] = {
    "ill": {"objective": "binary:logistic"}, "cost": {"objective": "reg:squarederror"},
    "stage": {"objective": "multi:softprob", "num_class": 4}}


class XgboostTest(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        write(self.folder / "rows.csv", patients(1000))
        write(self.folder / "new.csv", patients(300, seed=2))
        self.table = pd.read_csv(self.folder / "rows.csv")
        self.runs = 0
        self.columns = COLUMNS

    def parley(self, *words: str) -> str:
        return subprocess.check_output([BIN / "parley", *words], cwd=self.folder, text=True)

    def train(self, target: str, trees: str = "", rest: str = "", data: str = "") -> xgb.Booster:
        """Returns the exported model of a run over four sites."""
        self.runs += 1
        self.name = f"run-{self.runs}"
        (self.folder / "x.textproto").write_text(
            f'model {{ trees {{ {trees} {"loss: SQUARED" if target == "cost" else ""} }} }} '
            f'data {{ train {{ csv {{ path: "rows.csv" target: "{target}" }} }} {data} '
            f'partition {{ by_column {{ column: "site" }} }} '
            f"columns: {json.dumps(self.columns)} }} "
            f"stop {{ rounds: {ROUNDS} }} {rest}")
        self.parley("simulate", "x.textproto", "--dir", self.name)
        self.parley("model", "export", self.name, "model.json")
        return xgb.Booster(model_file=self.folder / "model.json")

    @staticmethod
    def features(table: pd.DataFrame, model: xgb.Booster) -> pd.DataFrame:
        """Encodes the columns with pandas, independently of Parley."""
        wide = pd.get_dummies(table, columns=["ward"], prefix_sep="=", dtype=float)
        wide.columns = wide.columns.str.replace(r"[\[\]<]", "_", regex=True)
        return wide.reindex(columns=model.feature_names, fill_value=0)

    def check_margins(self, target: str, trees: str = "", rest: str = "",
                      weights: list[float] | None = None, **settings: Any) -> None:
        ours = self.train(target, "min_rows: 1 bins: 1000 " + trees, rest)
        labels = self.table[target].replace({"no": 0, "yes": 1}).astype(float)
        by_class = np.take(weights, labels.astype(int)) if weights else np.ones(len(labels))
        rows = xgb.DMatrix(self.features(self.table, ours), labels,
                           weight=by_class * self.table.get("w", 1))
        pooled = xgb.train({"tree_method": "hist", "max_bin": 4000, "nthread": 1, **settings,
                            **OBJECTIVES[target]}, rows, ROUNDS)
        new = xgb.DMatrix(self.features(self.table.sample(frac=1), ours))
        for matrix in (rows, new):
            np.testing.assert_allclose(ours.predict(matrix, output_margin=True),
                                       pooled.predict(matrix, output_margin=True), atol=1e-4)
        summary = json.loads((self.folder / self.name / "trees.json").read_text())
        gains = {column["column"]: column["gain"] for column in summary["importance"]}
        expected: Any = pooled.get_score(importance_type="total_gain")
        np.testing.assert_allclose(gains["age"], expected["age"], rtol=0.02)

    def test_margins_equal_those_of_the_pooled_rows(self) -> None:
        for target in OBJECTIVES:
            with self.subTest(target):
                self.check_margins(target)

    def test_the_settings_mean_the_same(self) -> None:
        for target in OBJECTIVES:
            with self.subTest(target):
                self.check_margins(
                    target, "depth: 3 learning_rate: 0.7 lambda: 5 min_child_weight: 4",
                    max_depth=3, eta=0.7, reg_lambda=5, min_child_weight=4)

    def test_class_weights_are_sample_weights(self) -> None:
        self.check_margins("ill", rest="local { class_weights: [0.5, 3] }", weights=[0.5, 3])
        counts = np.bincount(self.table.stage)
        self.check_margins("stage", rest="local { class_weight: BALANCED }",
                           weights=list(counts.sum() / 4 / counts))

    def test_row_weights_are_sample_weights(self) -> None:
        self.table["w"] = np.random.default_rng(1).lognormal(0, 1, 1000).round(4)
        self.table.loc[::17, "w"] = 0
        self.table.to_csv(self.folder / "rows.csv", index=False)
        self.table = self.table[self.table.w > 0]
        for target in OBJECTIVES:
            with self.subTest(target):
                self.check_margins(target, 'weights: "w"')
        self.check_margins("ill", 'weights: "w"', "local { class_weights: [0.5, 3] }", [0.5, 3])
        self.check_export("ill", trees='weights: "w" increasing: "age"')

    def test_monotone_constraints_with_missing_values(self) -> None:
        for target, sign in (("ill", 1), ("ill", -1), ("cost", 1), ("cost", -1)):
            up, down = COLUMNS[:2][::sign]
            with self.subTest(target=target, up=up):
                self.check_margins(target, f'increasing: "{up}" decreasing: "{down}"',
                                   monotone_constraints=(sign, -sign))
                model = xgb.Booster(model_file=self.folder / "model.json")
                rows = self.features(self.table, model)
                curves = [model.predict(xgb.DMatrix(rows.assign(age=age)), output_margin=True)
                          for age in range(10, 100, 5)]
                self.assertGreaterEqual((sign * np.diff(curves, axis=0)).min(), 0)

    def test_weights_and_constraints_on_the_diabetes_data(self) -> None:
        rows, progression = load_diabetes(return_X_y=True, as_frame=True, scaled=False)
        self.columns = list(rows)
        self.table = rows.assign(cost=progression / 100, w=rows.age / 50, site=rows.index % 4,
                                 ill=np.where(progression > 140, "yes", "no"), ward="A")
        self.table.to_csv(self.folder / "rows.csv", index=False)
        for target in ("ill", "cost"):
            self.check_margins(target, 'weights: "w" increasing: ["bmi", "bp"] decreasing: "s3"',
                               monotone_constraints={"bmi": 1, "bp": 1, "s3": -1})

    def check_export(self, target: str, **run: str) -> None:
        model = self.train(target, **run)
        rows = self.features(pd.read_csv(self.folder / "new.csv"), model)
        ours = pd.read_csv(io.StringIO(self.parley("predict", self.name, "new.csv")))
        theirs = model.predict(xgb.DMatrix(rows)).reshape(len(rows), -1)
        np.testing.assert_allclose(ours.iloc[:, -theirs.shape[1]:], theirs, rtol=1e-5, atol=1e-5)
        wrapper = xgb.XGBRegressor() if target == "cost" else xgb.XGBClassifier()
        wrapper.load_model(self.folder / "model.json")
        explained = shap.TreeExplainer(wrapper)(rows)
        np.testing.assert_allclose(explained.values.sum(axis=1) + explained.base_values,
                                   model.predict(xgb.DMatrix(rows), output_margin=True), atol=1e-4)
        self.assertEqual(json.loads(model.attr("class_names") or "[]"),
                         {"ill": ["no", "yes"], "stage": list("0123"), "cost": []}[target])

    def test_xgboost_and_shap_predict_as_parley_does(self) -> None:
        for target in OBJECTIVES:
            with self.subTest(target):
                self.check_export(target)

    def test_the_manual_explains_a_model_of_any_columns(self) -> None:
        draw = np.random.default_rng(1)
        kinds = {"smoker": ["yes", "no", ""], "-insured": ["TRUE", "FALSE"],
                 "a<b": ["x", "y[1]", "y_1_", "Köln \\ \"a\"", ""], "code": ["0420", "420", "A1"],
                 "seen": ["2021-03-04", "2023-11-30", ""], "dose": ["0.1", "16777217", "NA"]}
        table = pd.DataFrame({name: draw.choice(values, 600) for name, values in kinds.items()})
        risk = sum(table[name] == values[0] for name, values in kinds.items())
        table["outcome"] = np.where(risk > 2, "ill", "well")
        table.loc[:11, ["a<b", "outcome"]] = ["rare", "ill"]
        table.loc[:5, "a<b"] = "rarer"  # Together they have enough rows for an effect.
        table.to_csv(self.folder / "north.csv", index=False)
        (self.folder / "x.textproto").write_text(
            'model { trees {} } stop { rounds: 5 } data { partition { parts: 2 } '
            'train { csv { path: "north.csv" target: "outcome" } } '
            'derive { name: "root" expression: "sqrt(dose)" } }')
        self.parley("simulate", "x.textproto", "--dir", "trees-run")
        self.parley("model", "export", "trees-run", "model.json")
        names: dict[str, Any] = {}
        with contextlib.chdir(self.folder):
            for block in (TOP / "docs/trees.md").read_text().split("by=xgboost_test.py\n")[1:]:
                exec(block.split("```")[0], names)
        ours = pd.read_csv(io.StringIO(self.parley("predict", "trees-run", "north.csv")))
        rows = names["rows"]
        np.testing.assert_allclose(names["model"].predict_proba(rows), ours.iloc[:, -2:], atol=2e-6)
        self.assertEqual(list(names["predicted"]), list(ours.prediction))
        np.testing.assert_array_equal(rows.smoker, table.smoker.map({"yes": 1, "no": 0}))
        self.assertEqual(rows["a_b=(other)"].sum(), 12)

        typed = pd.read_csv(self.folder / "north.csv", parse_dates=["seen"],
                            dtype={"a<b": "category"}).iloc[::-3]
        model = names["parley"].load(self.folder / "trees-run")
        pd.testing.assert_frame_equal(model.features(typed), rows.iloc[::-3])

    def test_private_trees_are_exported_too(self) -> None:
        self.check_export("cost", rest="privacy { dp { epsilon: 5 } }")


if __name__ == "__main__":
    unittest.main()
