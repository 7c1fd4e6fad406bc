#!/usr/bin/python3
"""Warnings about tables, the positive class, and the run files that `parley data` proposes.

usage: table_checks_test.py BIN_DIR
"""

import gzip
import json
import lzma
import math
import pathlib
import random
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from folders import TestFolder  # noqa: E402
from processes import Server  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
PATIENCE = 120  # seconds
TRAIN = "local { gd { steps: 5 } step_size { initial: 1 } } stop { rounds: 3 }"


def patients(seed, count=200, **changes):
    """Each change computes a column from the row and its number."""
    rng = random.Random(seed)
    rows = []
    for i in range(count):
        marker = round(rng.uniform(0.5, 1.7), 2)
        sick = rng.random() < 1 / (1 + math.exp(5 * (1.1 - marker)))
        row = {"age": rng.randint(30, 85), "marker": marker, "sex": rng.choice("FM"),
               "y": "sick" if sick else "fine"}
        rows.append(row | {name: change(row, i) for name, change in changes.items()})
    return rows


def labelled(sick, fine):
    return lambda row, _: sick if row["y"] == "sick" else fine


def logistic(file="a.csv", model="", partition="parts: 2", rest=""):
    train = f'train {{ csv {{ path: "{file}" target: "y" }} }} partition {{ {partition} }}'
    return (f"model {{ logistic {{}} {model} }} data {{ {train if file else ''} "
            f"prepare {{ auto {{}} }} }} {TRAIN} {rest}")


class TableChecksTest(unittest.TestCase):
    def setUp(self):
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.folder = pathlib.Path(temp.name)
        self.runs = 0

    def write(self, name, content):
        if isinstance(content, list):
            lines = [content[0], *(row.values() for row in content)]
            content = "".join(",".join(map(str, line)) + "\n" for line in lines)
        (self.folder / name).write_bytes(content.encode() if isinstance(content, str) else content)
        return name

    def parley(self, *words, fails=False):
        done = subprocess.run([BIN / "parley", *words], cwd=self.folder, text=True,
                              capture_output=True, timeout=PATIENCE)
        self.assertEqual(done.returncode != 0, fails, done.stdout + done.stderr)
        return done

    def simulate(self, run, *flags, fails=False):
        """Returns the run's folder, or the error."""
        self.runs += 1
        done = self.parley("simulate", self.write("x.textproto", run), "--threads", "1", "--dir",
                           f"run-{self.runs}", *flags, fails=fails)
        return done.stderr if fails else f"run-{self.runs}"

    def serve(self, run, folder, sites, *flags):
        """Runs to the end, and returns the logs of the coordinator and of the sites."""
        self.runs += 1
        logs = [self.folder / f"{self.runs}-{i}.log" for i in range(len(sites) + 1)]
        with Server(BIN, self.folder / self.write("x.textproto", run), self.folder / folder,
                    "--log", logs[0], *flags) as server:
            for i, data in enumerate(sites, 1):
                client = subprocess.Popen(
                    [BIN / "parley-client", "--server", server.address, "--name", f"site-{i}",
                     "--data", data, "--log", logs[i]], cwd=self.folder)
                self.addCleanup(client.wait)
                self.addCleanup(client.kill)
            self.assertEqual(server.wait(), 0, logs[0].read_text())
        return [log.read_text() for log in logs]

    def evaluate(self, run, data):
        return json.loads(self.parley("evaluate", run, data, "--target", "y", "--json").stdout)

    def test_survey_warnings_reach_the_report_and_survive_a_resume(self):
        self.write("a.csv", patients(1, 300))
        self.write("b.csv", patients(2, marker=lambda row, _: row["marker"] * 88.4))
        sites = ["csv:a.csv,target=y", "csv:b.csv,target=y,confirm=marker"]
        run = logistic("", 'positive_class: "fine"', rest="cohort { min: 2 }")
        warning = "column marker at site-2 has the mean"
        self.assertIn(warning, self.serve(run, "run", sites)[0])
        (self.folder / "run/report.html").unlink()
        self.assertIn(warning, self.serve(run.replace("rounds: 3", "rounds: 4"), "run", sites,
                                          "--resume")[0])
        self.assertIn(warning, (self.folder / "run/report.html").read_text())
        measures = self.evaluate("run", "a.csv")
        self.assertEqual(measures["positive_class"], "fine")
        self.assertGreater(measures["auc"], 0.5)
        sites[1] = "csv:b.csv,target=y,scale=marker:1/88.4"
        self.assertNotIn("column marker", self.serve(run, "fixed", sites)[0])
        self.assertGreater(self.evaluate("fixed", "a.csv")["auc"], 0.8)

    def test_with_secure_sums_only_the_site_is_warned(self):
        self.write("a.csv", patients(1))
        self.write("b.csv", patients(2, marker=lambda row, i: row["marker"] if i % 60 else -777))
        sites = [f"csv:{name}.csv,target=y,confirm=*" for name in "aab"]
        run = logistic("", 'positive_class: "fine"',
                       rest="cohort { min: 3 } privacy { secure_sum {} }")
        logs = self.serve(run, "run", sites)
        self.assertEqual(["marker:CODE=NA" in log for log in logs], [False, False, False, True])
        self.assertEqual(self.evaluate("run", "a.csv")["positive_class"], "fine")

    def test_parts_of_data_train_are_compared(self):
        self.write("a.csv", patients(
            1, 300, site=lambda _, i: "north" if i % 3 else "south",
            sex=lambda row, i: row["sex"] if i % 3 else row["sex"].lower()))
        run = logistic(model='class_names: ["fine", "sick"] positive_class: "fine"',
                       partition='by_column { column: "site" }')
        done = self.parley("run", self.write("x.textproto", run), "--dir", "run")
        resumed, = self.serve(run, "run", [], "--resume")
        self.assertEqual(self.evaluate("run", "a.csv")["positive_class"], "fine")
        for text in (done.stderr, resumed, (self.folder / "run/report.html").read_text()):
            self.assertIn("column sex at south", text)

    def test_predict_and_evaluate_stop_and_the_options_fix_it(self):
        self.write("a.csv", patients(1))
        run = self.simulate(logistic())
        expected = self.parley("predict", run, "a.csv", "--alone")
        self.assertEqual(expected.stderr, "")
        self.write("b.csv", patients(1, marker=lambda row, _: round(row["marker"] * 100),
                                     sex=lambda row, _: row["sex"].lower()))
        fixed = "csv:b.csv,scale=marker:0.01,replace=sex:f=F,replace=sex:m=M"
        for command in ("predict", "evaluate"):
            said = self.parley(command, run, "b.csv", fails=True).stderr
            self.assertIn("scale=marker:", said)
            said = self.parley(command, run, "csv:b.csv,confirm=*").stderr
            self.assertIn("match a category in another letter case", said)
            said = self.parley(command, run, fixed + ",replace=age:-99=NA").stderr
            self.assertRegex(said, r"\A.*column age has no value '-99'\n\Z")
        self.assertEqual(self.parley("predict", run, fixed, "--alone").stdout, expected.stdout)

    def test_replace_and_scale_follow_the_decimal_mark(self):
        self.write("a.csv", "x;y\n-99,00;0\n1234;1\n2,5;0\n-99;1\n")
        said = self.parley("data", "csv:a.csv,replace=x:-99.0=NA,scale=x:0.001,ignore=y").stdout
        self.assertRegex(said, r"x +numbers +50.0 % +0.0025 to 1.234,")

    def test_positive_class(self):
        for sick, fine in (("case", "control"), ("0", "1"), ("-1", "+1"), ("no", "yes")):
            with self.subTest(sick):
                rows = patients(1, y=labelled(sick, fine))
                self.write("a.csv", rows)
                plain = self.evaluate(self.simulate(logistic()), "a.csv")
                self.assertEqual(plain["positive_class"], fine.lstrip("+"))
                run = self.simulate(logistic(model=f'positive_class: "{sick}"'))
                lines = self.parley("predict", run, "a.csv", "--alone").stdout.splitlines()[1:]
                said = [line.split(",")[0].lstrip("'") == sick for line in lines]
                true = [row["y"] == sick for row in rows]
                hits = sum(a and b for a, b in zip(said, true))
                measures = self.evaluate(run, "a.csv")
                self.assertEqual(measures["positive_class"], sick)
                self.assertAlmostEqual(measures["f1"], 2 * hits / (sum(said) + sum(true)))
                self.assertGreater(measures["f1"], 0.7)

    def test_positive_class_with_start(self):
        for sick, fine in (("case", "control"), ("0", "1")):
            self.write("a.csv", patients(1, y=labelled(sick, fine)))
            choice = f'positive_class: "{sick}"'
            plain = self.simulate(logistic())
            self.assertIn(f"has the positive class {fine}", self.simulate(
                logistic(model=choice, rest=f'start {{ run: "{plain}" }}'), fails=True))
            listed = f'class_names: ["{sick}", "{fine}"] {choice}'
            first = self.simulate(logistic(model=listed))
            for model in ("", choice, listed):
                run = self.simulate(logistic(model=model, rest=f'start {{ run: "{first}" }}'))
                self.assertEqual(self.evaluate(run, "a.csv")["positive_class"], sick)
        self.assertIn('positive_class is "ill"',
                      self.simulate(logistic(model='positive_class: "ill"'), fails=True))

    def test_proposed_run_files_run(self):
        def count(row, i):
            return int(row["marker"] * (i % 4))
        tables = [
            ("newton {}", patients(1)),
            ("poisson {}", [{"marker": row["marker"], "visits": count(row, i)}
                            for i, row in enumerate(patients(1))]),
            ("linear_regression", patients(1, y=lambda row, i: row["marker"] + i % 7)),
            ("ridge", patients(1, y=lambda row, _: int(row["marker"] > 1))),
            ("ridge", patients(1, months=lambda row, _: 12 * row["age"])),
            ('cox { time: "days" }', patients(1, days=lambda _, i: 1 + i * 7 % 90)),
            ("None (", patients(1, y=lambda row, i: "None" if i % 2 else row["y"])),
            ("replace=pain:None=", patients(1, pain=lambda _, i: ["None", "Mild", "Bad"][i % 3])),
            ("skip_missing: true", patients(1, y=lambda row, i: row["y"] if i % 9 else "",
                                            note=lambda _, i: "" if i % 50 else "x")),
            ('ignore: "marker"', patients(1, marker=lambda row, i: row["marker"] if i else "<0.4")),
            ("dates such as 1-Feb", patients(1, seen=lambda _, i: f"{1 + i % 28}-Feb-25")),
            ("only in spelling", patients(1, y=lambda row, i: row["y"] if i else "Sick.")),
            ("min_rows: 1", patients(1, 6, y=lambda _, i: i % 2)),
            ("lbfgs", patients(1, 8, y=lambda row, _: row["marker"] * 3))]
        for expected, rows in tables:
            with self.subTest(expected):
                target = "y" if "y" in rows[0] else "visits"
                run = self.parley("data", self.write("it's \"a\".csv", rows), "--target", target)
                self.assertIn(expected, run.stdout)
                self.simulate(run.stdout)

    def test_a_proposed_run_file_keeps_odd_names_of_files(self):
        names = ["it's a \"long\" name, with a \\ and $HOME and more.csv", "two\nlines.csv"]
        self.write(names[0], patients(1, extra=lambda _, i: i % 5))
        self.write(names[1], patients(2))
        run = self.parley("data", *names, "--target", "y").stdout
        (self.folder / "proposed.textproto").write_text(run)
        self.parley("run", "proposed.textproto", "--dir", "run")
        provenance = json.loads((self.folder / "run/provenance.json").read_text())
        self.assertEqual(provenance["flow"]["used"], 400)

    def test_errors_name_the_true_cause(self):
        table = b'age,"ward, main",outcome\n61,2,0\n47,1,1\n'
        for content, cause in (
                (table, "has no column y; it has age"),
                (b"age;dose\n6,1;2,5\n4,7;1,5\n", "has no column y; it has age, dose"),
                (b"Export of May\n" + table, "has no column y; it has age"),
                (patients(1, y=lambda _, i: f"P{i}"), "200 different texts"),
                (patients(1, y=lambda *_: "sick"), "nothing to predict"),
                (b"<stata_dta><header>", "Stata"), (b"\x72\x02\x01\x00", "Stata"),
                (b"$FL2@(#) IBM", "SPSS"), (bytes(12) + b"\xc2\xea\x81\x60", "SAS"),
                (b"HEADER RECORD*******LIBRARY", "SAS"), (b"7z\xbc\xaf\x27\x1c", "7-Zip"),
                (lzma.compress(b"X\n\0\0\0\3"), "readRDS"),
                (gzip.compress(lzma.compress(table)), "compressed twice"),
                (lzma.compress(table)[:-9], "xz program cannot decompress the file (xz:"),
                (table.decode().encode("utf-16-le"), "byte order mark")):
            with self.subTest(cause):
                self.assertIn(cause, self.parley("data", self.write("a", content), "--target", "y",
                                                 fails=True).stderr)


if __name__ == "__main__":
    unittest.main()
