#!/usr/bin/python3
"""docs/data.md, as it is written: two sites whose files differ in all that files
differ in, and what the model that they train says of a third.

usage: data_test.py BIN_DIR
"""

import csv
import pathlib
import random
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from folders import TestFolder  # noqa: E402
from manual import Page  # noqa: E402
from reader import Reader  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
GERMAN = {"age": "Alter", "income": "Einkommen", "sex": "Geschlecht", "smoker": "Raucher",
          "city": "Ort", "outcome": "Befund", "f": "w", "yes": "ja", "no": "nein",
          "ill": "krank", "healthy": "gesund"}
COLUMNS = ["age", "income", "sex", "smoker", "city", "outcome"]


def people(seed, count):
    """Rows of a clinic: text, numbers, some of them missing."""
    rng = random.Random(seed)
    rows = []
    for _ in range(count):
        age, wealth = rng.gauss(50, 15), rng.gauss(10, 1)
        sex, smoker = rng.choice("fm"), rng.choice(["yes", "no", "no"])
        city = rng.choices(["Bonn", "Köln", "Ulm"], [5, 4, 1])[0]
        score = ((age - 50) / 10 + (wealth - 10) + (sex == "f") + 2 * (smoker == "yes")
                 - 2 * (city == "Ulm") - 1)
        ill = rng.random() < 1 / (1 + 2.718281828 ** -score)
        rows.append([f"{age:.1f}" if rng.random() > 0.05 else "", f"{2.718281828 ** wealth:.2f}",
                     sex, smoker, city, "ill" if ill else "healthy"])
    return rows


class DataTest(unittest.TestCase):
    def setUp(self):
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.folder = pathlib.Path(temp.name)
        self.rows = {"north": people(1, 3000), "south": people(2, 4000), "new": people(3, 10000)}
        with open(self.folder / "north.csv", "w", encoding="latin-1", newline="") as file:
            writer = csv.writer(file, delimiter=";")
            writer.writerow([GERMAN[name] for name in COLUMNS])
            for age, income, *rest in self.rows["north"]:
                writer.writerow([age.replace(".", ","), income.replace(".", ",")]
                                + [GERMAN.get(text, text) for text in rest])
        with open(self.folder / "south.csv", "w", newline="") as file:
            writer = csv.writer(file)
            order = [4, 5, 2, 1, 0, 3]
            writer.writerow(["", *(COLUMNS[i] for i in order)])
            for number, row in enumerate(self.rows["south"]):
                writer.writerow([number, *(row[i] for i in order)])
        with open(self.folder / "new.csv", "w", newline="") as file:
            csv.writer(file).writerows([COLUMNS, *self.rows["new"]])

    def test_the_page_as_it_is_written(self):
        reader = self.enterContext(Reader(BIN, self.folder, Page("docs/data.md")))
        reader.follow(by="data_test.py")
        with open(self.folder / "predicted.csv", newline="") as file:
            predicted = list(csv.DictReader(file))
        self.assertEqual([list(row.values())[:6] for row in predicted], self.rows["new"])
        right = sum(row["prediction"] == row["outcome"] for row in predicted) / len(predicted)
        self.assertAlmostEqual(float(predicted[0]["p(ill)"]) + float(predicted[0]["p(healthy)"]),
                               1, places=5)
        self.assertAlmostEqual(right, self.as_scikit_learn(), delta=0.001)
        told = reader.run("parley evaluate clinics.safetensors new.csv "
                          "--target outcome --json")
        self.assertIn(f'"accuracy":{right}', told)
        self.assertIn("which an .npz file lacks",
                      reader.run("parley model export clinics.safetensors bare.npz 2>&1"))

    def as_scikit_learn(self):
        """The accuracy of its unpenalised logistic regression on all rows."""
        import numpy
        import pandas
        from sklearn.compose import make_column_transformer
        from sklearn.impute import SimpleImputer
        from sklearn.linear_model import LogisticRegression
        from sklearn.pipeline import make_pipeline
        from sklearn.preprocessing import OneHotEncoder, StandardScaler
        frame = pandas.DataFrame(self.rows["north"] + self.rows["south"], columns=COLUMNS)
        new = pandas.DataFrame(self.rows["new"], columns=COLUMNS)
        for table in (frame, new):
            for name in COLUMNS[:2]:
                table[name] = table[name].replace("", numpy.nan).astype(float)
        model = make_pipeline(
            make_column_transformer(
                (make_pipeline(SimpleImputer(), StandardScaler()), COLUMNS[:2]),
                (OneHotEncoder(), COLUMNS[2:5])),
            LogisticRegression(C=1e9, max_iter=1000, tol=1e-8))
        model.fit(frame[COLUMNS[:5]], frame["outcome"])
        return model.score(new[COLUMNS[:5]], new["outcome"])


if __name__ == "__main__":
    unittest.main()
