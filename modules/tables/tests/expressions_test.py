#!/usr/bin/python3
"""Row filters and derived columns: against R, and from training to prediction.

usage: expressions_test.py BIN_DIR
"""

import array
import contextlib
import csv
import json
import math
import pathlib
import random
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from folders import TestFolder  # noqa: E402
from processes import Server  # noqa: E402
from r_reference import run_r  # noqa: E402
from waiting import wait_until  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
PATIENCE = 120  # seconds
TRAIN = "local { gd { steps: 5 } step_size { initial: 0.5 } } stop { rounds: 3 } precision: FLOAT64"

# N is a number, L a condition, and F a factor. Exact values decide conditions, so X is a number
# without rounding errors.
GRAMMAR = {
    "X": ["a", "b", "k", "2", "0", "0.5", "-1", "X + X", "X - X", "X * X", "-X", "(X)", "(X)/4",
          "X %% 3", "X %% -2", "X %/% 2", "(X)^2", "abs(X)", "floor(X)", "ceiling(X)", "round(X)",
          "pmin(X, X)", "pmax(X, X, 1, na.rm = TRUE)", "ifelse(L, X, X)", "ifelse(L, NA, X)", "(L)",
          "as.numeric(F)", "as.numeric(to - from)", "cut(X + 0, -2:3, labels = FALSE)",
          "month(from)", "(year(to - 18400) - 1970)"],
    "N": ["X", "X / X", "log(X)", "log2(X)", "log10(X)", "log(X, 3)", "log1p(X)", "exp(X)",
          "sqrt(X)", "2^-k", "a^k", "round(a / 7, 2)", "round(k * 0.15, 1)", "round(k * 125, -1)",
          "(L)"],
    "L": ["t", "s == 'u'", "s != 'v'", "s %in% c('u', 'w')", "is.na(s)", "to > '2020-06-30'",
          "X < X", "X <= X", "X > X", "X >= X", "X == X", "X != X", "L & L", "L | L", "!L", "(L)",
          "is.na(X)", "(X) %in% c(0, 1, NA)", "!k %in% 1:2", "from + 100 >= to", "is.na(F)",
          "ifelse(L, L, L)", "pmin(from, to) == from", "(L) == (L)", "(NA & L)",
          "startsWith(s, 'u')"],
    "F": ["factor(s, levels = c('w', 'u'))", "factor(k, 3:1, c('x', 'y', 'x'))",
          "relevel(factor(s, c('u', 'v', 'w')), ref = 'v')", "cut(X + 0, c(-Inf, 0, 2, Inf))",
          "cut(X + 0, seq(-2, 2, 1), include.lowest = TRUE)",
          "cut(X + 0, c(2, 0, 1), right = FALSE, include.lowest = TRUE)"]}
CUTS = ["cut(a, c(-Inf, 0, 1000, 1234, Inf))", "cut(a, c(0, 0.5, Inf), right = FALSE)",
        "cut(a, c(-1000.1, 1000.1, 1000.2), include.lowest = TRUE)",
        "cut(a, c(1e-5, 12345), dig.lab = 5)"]


def expand(rng, symbol, depth):
    rules = GRAMMAR[symbol]
    rule = rng.choice(rules if depth > 0 else rules[:3 if symbol == "F" else 6])
    # A letter that is not part of a word such as FALSE or NA is a symbol.
    padded = f" {rule} "
    return "".join(expand(rng, c, depth - 1)
                   if c in GRAMMAR and not (padded[i].isalpha() or padded[i + 2].isalpha()) else c
                   for i, c in enumerate(rule))


def derive(columns):
    return " ".join(f"derive {{ name: {json.dumps(name)} "
                    f"expression: {json.dumps(text, ensure_ascii=False)} }}"
                    for name, text in columns.items())


def patients(seed):
    rng = random.Random(seed)
    return [{"age": rng.randint(5, 90), "kg": rng.randint(50, 110), "cm": rng.randint(150, 195),
             "days": rng.randint(1, 20)} for _ in range(120)]


def by_hand(rows):
    return [{"bmi": row["kg"] / (row["cm"] / 100) ** 2, "band": "old" if row["age"] > 65 else "mid",
             "long": int(row["days"] > 7)} for row in rows]


QUESTION = 'outcome: "long" where: "age >= 18" ' + derive({
    "bmi": "kg / (cm / 100)^2", "band": "cut(age, c(0, 65, Inf), c('mid', 'old'))",
    "long": "days > 7"})
FEATURES = 'columns: ["band", "bmi"] prepare { auto {} }'


class ExpressionsTest(unittest.TestCase):
    def setUp(self):
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.folder = pathlib.Path(temp.name)

    def write(self, name, content):
        if isinstance(content, list):
            lines = [content[0], *(row.values() for row in content)]
            content = "".join(",".join(map(str, line)) + "\n" for line in lines)
        (self.folder / name).write_text(content)
        return name

    def parley(self, *words, fails=False):
        done = subprocess.run([BIN / "parley", *words], cwd=self.folder, text=True,
                              capture_output=True, timeout=PATIENCE)
        self.assertEqual(done.returncode != 0, fails, done.stdout + done.stderr)
        return done

    def evaluate(self, texts):
        """Returns the values of each expression for the rows of a.csv, with None for NA."""
        columns = {f"e{i}": f"ifelse(is.na({text}), 1e301, pmax(pmin({text}, 1e300), -1e300))"
                   for i, text in enumerate(texts)}
        run = (f"model {{ linear_regression {{}} features: {len(texts)} }} cohort {{ min: 1 }} "
               f"data {{ columns: {json.dumps(list(columns))} {derive(columns)} }} {TRAIN}")
        self.parley("data", "csv:a.csv,target=y", "--rows", self.write("a.textproto", run),
                    "--out", "rows.safetensors")
        content = (self.folder / "rows.safetensors").read_bytes()
        size = int.from_bytes(content[:8], "little")
        begin, end = json.loads(content[8:8 + size])["x"]["data_offsets"]
        (self.folder / "rows.safetensors").unlink()
        values = [None if x == 1e301 else x
                  for x in array.array("d", content[8 + size:][begin:end])]
        return [values[i::len(texts)] for i in range(len(texts))]

    def test_random_expressions_agree_with_r(self):
        rng = random.Random(4)

        def day():
            return f"2020-{rng.randint(1, 12):02}-{rng.randint(1, 28):02}"

        rows = [{"a": rng.randint(-8, 8) / 4, "b": rng.randint(-3, 3), "k": rng.randint(0, 3),
                 "s": rng.choice("uvw"), "t": rng.choice(["TRUE", "FALSE"]), "from": day(),
                 "to": day()} for _ in range(40)]
        self.write("a.csv", [{name: "NA" if rng.random() < 0.1 else x for name, x in row.items()}
                             | {"y": 0} for row in rows])
        texts = [expand(rng, "NL"[i % 2], 1 + i % 4) for i in range(600)]
        self.write("texts.json", json.dumps({"values": texts, "cuts": CUTS}))
        expected = run_r('''
            d <- read.csv("a.csv", colClasses = c(from = "Date", to = "Date"))
            texts <- jsonlite::fromJSON("texts.json")
            # Constants get a value for each row, which ifelse needs. Zero has no sign.
            ifelse <- function(test, yes, no) base::ifelse(rep_len(test, nrow(d)), yes, no)
            `/` <- function(x, y) base::`/`(x, y + 0)
            year <- function(x) as.POSIXlt(x)$year + 1900
            month <- function(x) as.POSIXlt(x)$mon + 1
            value <- function(text) suppressWarnings(eval(str2lang(text), d))
            list(values = lapply(texts$values, function(text)
                   pmax(pmin(rep_len(as.numeric(value(text)), nrow(d)), 1e300), -1e300)),
                 levels = lapply(texts$cuts, function(text) I(levels(value(text)))))
        ''', self.folder)
        found = [values for i in range(0, len(texts), 100)
                 for values in self.evaluate(texts[i:i + 100])]
        for text, ours, theirs in zip(texts, found, expected["values"], strict=True):
            with self.subTest(text):
                self.assertTrue(all(x == y or None not in (x, y) and math.isclose(x, y)
                                    for x, y in zip(ours, theirs, strict=True)), (ours, theirs))
        # A comparison with an unknown level is refused.
        self.evaluate([f"{text} %in% {json.dumps(levels)}"
                       for text, levels in zip(CUTS, expected["levels"])])

    def test_prefixes_and_dates_are_read_as_written(self):
        codes = ["0420", "420", "250.10", "250.1", "\u20600420", "\u2060", "NAD", "e\u0301", "NA"]
        self.write("a.csv", [{"code": code, "at": "2020-12-31 23:30:00-05:00", "y": 0}
                             for code in codes])
        matches = {"04": [0, 4], "250.10": [2], "NA": [6], "na": [], "(": [], "é": [7],
                   "": range(8)}
        self.assertEqual(self.evaluate([f"startsWith(code, '{prefix}')" for prefix in matches]),
                         [[i in rows for i in range(8)] + [None] for rows in matches.values()])
        self.assertEqual(self.evaluate(["year(at)", "month(at)"]), [[2020] * 9, [12] * 9])
        for where, fact in (("startsWith(code, 4)", "in quotes"), ("year(code) > 1", "not a date")):
            self.assertIn(fact, self.parley("describe", "a.csv", "--where", where,
                                            fails=True).stderr)

    def simulate(self, name, file, data, rest=""):
        self.parley("simulate", self.write(f"{name}.textproto", f"""
            model {{ logistic {{}} }} {TRAIN} {rest}
            data {{ train {{ csv {{ path: "{file}" }} }} test {{ csv {{ path: "{file}" }} }}
                    partition {{ parts: 2 }} {data} }}"""), "--dir", name)

    def predictions(self, run, file):
        lines = self.parley("predict", run, file).stdout.splitlines()
        return list(csv.DictReader(lines))

    def test_a_saved_model_reads_raw_files(self):
        rows = patients(1)
        adults = [row for row in rows if row["age"] >= 18]
        self.simulate("asked", self.write("raw.csv", rows), f"{QUESTION} {FEATURES}")
        self.simulate("made", self.write("made.csv", by_hand(adults)),
                      f'outcome: "long" {FEATURES}')

        # Children get a prediction too, and the outcome's column is not needed.
        self.write("new.csv", [{name: row[name] for name in ("age", "kg", "cm")} for row in rows])
        asked = self.predictions("asked/model.safetensors", "new.csv")
        made = self.predictions("made", self.write("all.csv", by_hand(rows)))
        self.assertEqual(list(asked[0]), ["age", "kg", "cm", "prediction", "p(0)", "p(1)"])
        for ours, theirs in zip(asked, made, strict=True):
            self.assertAlmostEqual(float(ours["p(1)"]), float(theirs["p(1)"]), 12)

        evaluated = self.parley("evaluate", "asked", "raw.csv")
        self.assertEqual(evaluated.stdout, self.parley("evaluate", "made", "made.csv").stdout)
        self.assertIn(f"age >= 18 left out {len(rows) - len(adults)} of 120", evaluated.stderr)
        self.assertIn("outcome is long", self.parley(
            "evaluate", "asked", "raw.csv", "--target", "days", fails=True).stderr)

        self.simulate("asked2", "raw.csv", 'outcome: "long" where: "age >= 18"',
                      'start { run: "asked" }')
        self.simulate("made2", "made.csv", 'outcome: "long"', 'start { run: "made" }')
        self.assertEqual(self.parley("evaluate", "asked2", "raw.csv").stdout,
                         self.parley("evaluate", "made2", "made.csv").stdout)

    def federate(self, name, files, run, site="max_task_minutes: 99"):
        """Runs a client on each file, none of which names a target. Returns the evaluation."""
        file = self.folder / self.write(f"{name}.textproto", f"""
            model {{ logistic {{}} }} cohort {{ min: {len(files)} }} {run}""")
        log = self.folder / f"{name}.log"
        with contextlib.ExitStack() as stack:
            server = stack.enter_context(Server(BIN, file, self.folder / name, "--log", log))
            for i, rows in enumerate(files):
                client = subprocess.Popen(
                    [BIN / "parley-client", "--name", f"site{i}", "--server", server.address,
                     "--data", "csv:" + self.write(f"{name}{i}.csv", rows),
                     "--site-file", self.write(f"{name}{i}.site", site),
                     "--log", f"{name}{i}.log"], cwd=self.folder)
                stack.callback(client.wait)
                stack.callback(client.kill)
            self.assertEqual(server.wait(), 0, log.read_text())
        return self.parley("evaluate", name, f"{name}0.csv").stdout

    def test_sites_select_and_derive_under_a_secure_sum(self):
        files = [patients(seed) for seed in range(3)]
        made = [by_hand([row for row in rows if row["age"] >= 18]) for rows in files]
        rest = TRAIN + " privacy { secure_sum {} }"
        self.assertEqual(
            self.federate("asked", files, f"data {{ {QUESTION} {FEATURES} }} {rest}"),
            self.federate("made", made, f'data {{ outcome: "long" {FEATURES} }} {rest}'))

    def test_a_hidden_column_is_not_named_to_the_coordinator(self):
        file = self.folder / self.write("a.textproto", f"""
            model {{ linear_regression {{}} features: 1 }} cohort {{ min: 1 }} {TRAIN}
            data {{ columns: "kg" where: "dais > 7" }}""")
        log = self.folder / "server.log"
        with Server(BIN, file, self.folder / "run", "--log", log) as server:
            client = subprocess.Popen(
                [BIN / "parley-client", "--server", server.address, "--log", "client.log", "--data",
                 f"csv:{self.write('a.csv', patients(0))},target=age,ignore=days"], cwd=self.folder)
            self.addCleanup(client.wait)
            self.addCleanup(client.kill)
            wait_until(lambda: "no column dais" in log.read_text())
        self.assertNotIn("days", log.read_text())

    def test_a_private_run_hides_bad_values_and_empty_selections(self):
        files = [patients(0), [row | {"kg": "n.d."} for row in patients(1)],
                 [row | {"age": 9} for row in patients(2)]]
        for name, unit in (("rows", "rows: 100"), ("clients", "unit: CLIENT")):
            self.assertIn("accuracy", self.federate(name, files, f"""
                data {{ {QUESTION} columns: "bmi" prepare {{
                        column {{ name: "bmi" number {{ low: 10 high: 50 }} }} }} }}
                local {{ sgd {{ batch_size: 20 steps: 2 }} step_size {{ initial: 0.1 }} }}
                stop {{ rounds: 2 }} privacy {{ dp {{ epsilon: 3 {unit} }} }}""",
                                                    "max_epsilon: 99"))


if __name__ == "__main__":
    unittest.main()
