#!/usr/bin/python3
"""Tables and text files whose contents could silently change the model.

usage: tables_test.py BIN_DIR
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
from sklearn.datasets import load_breast_cancer, load_diabetes, load_iris
from sklearn.linear_model import LinearRegression

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from folders import TestFolder  # noqa: E402
from ports import reserve_port  # noqa: E402
from processes import Server, rounds_of  # noqa: E402
from waiting import wait_for_text  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
PATIENCE = 120  # seconds
TRAIN = "local { gd { steps: 5 } step_size { initial: 0.5 } } stop { rounds: 4 }"
# Leaves the initial model as it is.
STILL = "local { gd {} step_size { initial: 1e-6 } } stop { rounds: 1 }"
AUTO = "prepare { auto {} }"
ENCODINGS = ["utf-8", "utf-16-le", "utf-16-be"]
CONSTANT = "worse than a constant predictor"


def patients(seed, rows=300):
    rng = np.random.default_rng(seed)
    marker = rng.uniform(0.3, 1.9, rows).round(2)
    return pd.DataFrame({
        "sex": rng.choice(["f", "m"], rows), "marker": marker, "age": rng.integers(30, 85, rows),
        "y": np.where(marker + rng.normal(0, 0.2, rows) > 1.1, "sick", "fine")})


def logistic(file, data=AUTO, rest=TRAIN, csv="", model=""):
    return (f'model {{ logistic {{}} {model} }} data {{ train {{ csv {{ path: "{file}" '
            f'target: "y" {csv} }} }} partition {{ parts: 2 }} {data} }} {rest}')


class TablesTest(unittest.TestCase):
    def setUp(self):
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.folder = pathlib.Path(temp.name)

    def write(self, name, content, encoding=None):
        """With an encoding, the file begins with its byte order mark."""
        if isinstance(content, pd.DataFrame):
            content = content.to_csv(index=False)
        path = self.folder / name
        path.write_bytes(("\ufeff" + content).encode(encoding) if encoding else content.encode())
        return str(path)

    def parley(self, *words, code=0):
        done = subprocess.run([BIN / "parley", *words], cwd=self.folder, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=PATIENCE)
        self.assertEqual(done.returncode, code, done.stdout)
        return done.stdout

    def simulate(self, run, *flags, code=0):
        return self.parley("simulate", self.write("x.textproto", run), "--threads", "1", *flags,
                           code=code)

    def last_round(self, run):
        lines = self.simulate(run, "--json").splitlines()
        return json.loads([line for line in lines if line.startswith("{")][-1])

    def predict(self, model, file):
        return pd.read_csv(io.StringIO(self.parley("predict", model, file)))

    def client(self, name, *flags):
        process = subprocess.Popen([BIN / "parley-client", "--name", name, *flags,
                                    "--log", f"{name}.log"], cwd=self.folder)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def serve(self, run, folder, *sites):
        server = self.enterContext(Server(BIN, self.write("x.textproto", run), self.folder / folder,
                                          "--log", self.folder / f"{folder}.log"))
        return server, [self.client(f"site-{i}", "--server", server.address, "--data", data)
                        for i, data in enumerate(sites)]

    def await_log(self, name, text):
        wait_for_text(self.folder / f"{name}.log", text)

    def test_skip_missing_drops_rows_under_prepare(self):
        table = patients(1)
        table.loc[::4, "marker"] = None
        table.loc[::7, "sex"] = None
        self.write("gaps.csv", table)
        listed = 'prepare { column { name: "age" } column { name: "marker" } }'
        for prepare, needed in ((AUTO, ["marker", "sex"]), (listed, ["marker"])):
            self.write("complete.csv", table.dropna(subset=needed))
            data = prepare + " held_out: 0.2"
            self.assertEqual(
                self.last_round(logistic("gaps.csv", data, csv="skip_missing: true"))["model_hash"],
                self.last_round(logistic("complete.csv", data))["model_hash"])
        self.simulate(logistic("gaps.csv"), "--dir", "run")
        self.assertEqual(len(self.predict("run", "csv:gaps.csv,target=y,skip_missing=yes")),
                         len(table.dropna()))

    def test_column_settings_take_effect_or_are_refused(self):
        self.write("a.csv", patients(1))
        for name in ("makrer", "y"):
            rule = f'prepare {{ auto {{}} column {{ name: "{name}" number {{ log: true }} }} }}'
            self.assertIn(f"names {name}, which is not a feature",
                          self.simulate(logistic("a.csv", rule), code=1))
        hashes = [self.last_round(logistic("a.csv", f'{AUTO} columns: ["{age}", "marker"]'))
                  ["model_hash"] for age in ("age", "Age")]
        self.assertEqual(hashes[0], hashes[1])
        self.write("s.textproto", self.parley("data", "csv:a.csv,target=y,ignore=age"))
        self.assertIn('columns: "sex"\n  columns: "marker"\n  by_name',
                      self.parley("simulate", "s.textproto", "--dir", "run")
                      + (self.folder / "run/run.textproto").read_text())

    def test_numbers_with_text_do_not_silently_become_categories(self):
        table = patients(1, 600)
        marker = table.marker.astype(str)
        self.write("a.csv", table.assign(marker=marker.mask(table.index < 2, "<0.40")))
        self.assertIn("column marker has 598 numbers and 2 non-numeric values",
                      self.simulate(logistic("a.csv"), code=1))
        self.assertIn("such as <0.40", self.parley("data", "a.csv"))
        for values, warning in ((["1", "2", "3", "3a"], "450 numbers and 150 non-numeric values"),
                                ([f"{n} kg" for n in range(6)], "numbers with a unit"),
                                (["yes", "no", "unknown"], None)):
            self.write("b.csv", table.assign(other=values * (600 // len(values))))
            said = self.simulate(logistic("b.csv"))
            self.assertIn(warning, said) if warning else self.assertNotIn("column other", said)
            declared = 'prepare { auto {} column { name: "other" text {} } }'
            self.assertNotIn("column other", self.simulate(logistic("b.csv", declared)))

        self.write("clean.csv", table.head(200))
        self.write("units.csv", table.assign(marker=marker + " mg"))
        self.serve(f"model {{ logistic {{}} }} data {{ {AUTO} }} cohort {{ min: 2 }} {TRAIN}",
                   "run", "csv:clean.csv,target=y", "csv:units.csv,target=y")
        self.await_log("run", "marker has 200 numbers and 600 non-numeric values (at site-1)")
        self.assertEqual(rounds_of(self.folder / "run"), [])

    def test_start_keeps_preparation_columns_and_classes(self):
        self.write("a.csv", patients(1))
        other = patients(2).query("y == 'sick' and sex == 'm'")
        self.write("b.csv", other[["age", "y", "marker", "sex"]])
        self.simulate(logistic("a.csv"), "--dir", "first")
        before = self.predict("first", "a.csv")
        checkpoint = max(self.folder.glob("first/checkpoint-*"))
        (self.folder / "alone").write_bytes(checkpoint.read_bytes())
        for i, start in enumerate(['run: "first"', 'file: "first/model.safetensors"',
                                   'file: "alone"']):
            self.simulate(logistic("b.csv", AUTO if i else "", f"{STILL} start {{ {start} }}"),
                          "--dir", f"next-{i}")
            pd.testing.assert_frame_equal(self.predict(f"next-{i}", "a.csv"), before, atol=2e-3)
        rest = STILL + ' start { run: "first" }'
        server, _ = self.serve(f"model {{ logistic {{}} }} data {{ {AUTO} }} cohort {{ min: 1 }} "
                               + rest, "own", "csv:b.csv,target=y")
        self.assertEqual(server.wait(), 0)
        pd.testing.assert_frame_equal(self.predict("own", "a.csv"), before, atol=2e-3)

        for run, why in (
                (logistic("b.csv", AUTO, rest, model='class_names: ["sick", "fine"]'),
                 "has the classes fine, sick"),
                (logistic("b.csv", 'columns: ["age"]', rest), "has the columns sex, marker, age"),
                (logistic("b.csv", 'prepare { column { name: "age" } }', rest),
                 "different data.prepare")):
            self.assertIn(why, self.simulate(run, code=1))

    def test_start_from_a_model_without_preparation(self):
        table = patients(1)[["marker", "age", "y"]]
        table = table.assign(age=table.age / 100, y=(table.y == "sick") * 1)
        self.write("a.csv", table)
        self.write("b.csv", table[["y", "age", "marker"]])
        self.write("c.csv", table.assign(y=table.y + 1))
        self.simulate(logistic("a.csv", ""), "--dir", "first")
        rest = STILL + ' start { run: "first" }'
        self.simulate(logistic("b.csv", "", rest), "--dir", "next")
        pd.testing.assert_frame_equal(self.predict("next", "a.csv"), self.predict("first", "a.csv"),
                                      atol=2e-3)
        self.assertIn("without data.prepare", self.simulate(logistic("b.csv", AUTO, rest), code=1))
        self.assertIn("has numbered classes", self.simulate(logistic("c.csv", "", rest), code=1))

    def test_starter_fits_numeric_targets_like_least_squares(self):
        diabetes = load_diabetes(as_frame=True, scaled=False).frame.rename(columns={"target": "y"})
        iris = load_iris(as_frame=True).frame.rename(columns={"sepal length (cm)": "y"})
        iris["target"] = iris.target.map("abc".__getitem__)
        cancer = load_breast_cancer(as_frame=True).data.rename(columns={"mean texture": "y"})
        for i, table in enumerate([diabetes, diabetes.assign(y=diabetes.y * 1e-7), cancer,
                                   iris.assign(y=iris.y + 1e7)]):
            with self.subTest(i):
                self.write("a.csv", table)
                said = self.simulate(self.parley("data", "a.csv", "--target", "y"), "--dir", str(i))
                self.assertNotIn(CONSTANT, said)
                x = pd.get_dummies(table.drop(columns="y"), drop_first=True)
                best = LinearRegression().fit(x, table.y).score(x, table.y)
                errors = self.predict(str(i), "a.csv").prediction - table.y
                # Parley trains on four fifths of the rows.
                self.assertGreater(1 - (errors ** 2).mean() / table.y.var(ddof=0), best - 0.02)

    def test_a_model_worse_than_a_constant_is_reported(self):
        table = patients(1)
        self.write("a.csv", table.assign(y=table.marker + 100))
        run = logistic("a.csv", AUTO + " held_out: 0.2", STILL).replace("logistic",
                                                                        "linear_regression")
        for i, extra in enumerate(["", " gossip {}"]):
            self.assertIn(CONSTANT, "".join(self.simulate(run + extra).splitlines()[-2:]))
            said = self.parley("run", self.write("x.textproto", run + extra), "--dir", str(i))
            self.assertIn(CONSTANT, said.splitlines()[-1])
            for file in ("server.log", "report.html"):
                self.assertIn(CONSTANT, (self.folder / str(i) / file).read_text())

    def test_sites_with_other_column_names_are_refused(self):
        table = patients(1)[["marker", "age", "y"]].assign(y=lambda t: (t.y == "sick") * 1)
        self.write("a.csv", table)
        self.write("b.csv", table.rename(columns={"age": "years"}))
        # The ages are not scaled, so a usual step size would diverge.
        run = "model { logistic {} features: 2 } " + re.sub(r"initial: [\d.]+", "initial: 0.001",
                                                            TRAIN)
        server, clients = self.serve(run + " cohort { min: 2 }", "run", "csv:a.csv,target=y",
                                     "csv:b.csv,target=y")
        self.await_log("run", "site-1 has no column age")
        self.assertEqual(server.rounds(), [])
        clients[1].kill()
        self.client("site-1", "--server", server.address,
                    "--data", "csv:b.csv,target=y,rename=years=age")
        self.assertEqual(server.wait(), 0)
        self.assertIn("no column age", self.parley("predict", "run", "b.csv", code=1))

        # A site that joins after the run has begun.
        server, _ = self.serve(run.replace("rounds: 4", "rounds: 1000000") + " cohort { min: 1 }",
                               "late", "csv:a.csv,target=y")
        self.await_log("late", "starting the run")
        self.client("third", "--server", server.address, "--data", "csv:b.csv,target=y")
        self.await_log("third", "no column age")

    def test_listed_peers_with_other_column_names_are_refused(self):
        self.write("a.csv", "p,q,y\n1,2,0\n2,1,1\n")
        self.write("b.csv", "p,r,y\n1,2,0\n2,1,1\n")
        self.write("x.textproto", "model { logistic {} features: 2 } gossip {} "
                   "data { partition { parts: 2 } } " + TRAIN)
        peers = (f'peers {{ name: "{n}" address: "127.0.0.1:{reserve_port()}" }}\n' for n in "ab")
        self.write("peers", "".join(peers), "utf-16-le")
        for name in "ab":
            self.client(name, "--gossip", "x.textproto", "--peers-file", "peers", "--dir", name,
                        "--data", f"csv:{name}.csv,target=y")
        self.await_log("a", "differ in column names")

    def test_libsvm_files_keep_their_own_index_base(self):
        def rows(base, comment=True):
            head = f"# Column indices are {'one' if base else 'zero'}-based\n" * comment
            return head + "".join(f"{i % 2} {1 + base + i % 2}:1 {3 + base}:0.5\n"
                                  for i in range(20))

        def run(option=""):
            return ('model { logistic {} } data { train { libsvm { path: "train" } } '
                    f'test {{ libsvm {{ path: "test" {option} }} }} partition {{ parts: 1 }} }} '
                    + TRAIN)

        self.write("train", rows(1, False))
        self.write("test", rows(1, False))
        expected = self.last_round(run())
        for (train, test), encoding in zip([(0, 1), (0, 0), (1, 0)], ENCODINGS):
            self.write("train", rows(train), encoding)
            self.write("test", rows(test), encoding)
            self.assertEqual(self.last_round(run()), expected)
        self.assertIn("but the zero_based option",
                      self.simulate(run("zero_based: false"), code=1))
        self.write("train", rows(1), "utf-32-le")
        self.assertEqual(self.last_round(run()), expected)

    def test_text_and_run_files_honour_byte_order_marks(self):
        run = ('model { embedding_mlp {} } data { train { text { path: "tëxt" context: 2 } } '
               'partition { index_file { path: "parts" } } } ' + TRAIN)
        models = set()
        for encoding in [None, *ENCODINGS, "utf-32-le", "utf-32-be"]:
            self.write("tëxt", "schön, schön", encoding)  # 14 bytes in UTF-8
            self.write("parts", "0 \n1\n" * 6 + "\n", encoding if encoding in ENCODINGS else None)
            said = self.parley("simulate", self.write("x.textproto", run, encoding))
            models.add(said.split("model ")[-1])
        self.assertEqual(len(models), 1)


if __name__ == "__main__":
    unittest.main()
