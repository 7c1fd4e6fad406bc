#!/usr/bin/python3
"""Sites that offer named data sets in their --site-file files.

usage: datasets_test.py BIN_DIR
"""

import itertools
import json
import pathlib
import random
import socket
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from guards import PATIENCE, GuardTest  # noqa: E402

SITE = """
dataset { name: "cohort" data: "csv:rows.csv,ignore=insurance" columns: ["age", "bmi", "died"] }
dataset {
  name: "labs" data: "csv:rows.csv,target=ill" columns: ["crp", "ill"] limits { max_epsilon: 3 }
}
"""
FIT = "model { logistic {} } local { newton {} } stop { rounds: 20 } "
SGD = "model { logistic {} } local { sgd {} step_size { initial: 0.1 } } stop { rounds: 2 } "
COHORT = 'data { dataset: "cohort" outcome: "died" } '
SITES = ("a", "b", "c")


class DatasetsTest(GuardTest):
    bin = pathlib.Path(sys.argv.pop(1)).resolve()

    def client(self, name, flags="", site=SITE):
        """The site's files are not in the client's working folder."""
        (self.cwd / name).mkdir(exist_ok=True)
        rng = random.Random(name)
        self.write(f"{name}/rows.csv", "insurance,age,hiv,bmi,crp,died,ill\n" + "".join(
            f"x{i},{rng.gauss(0, 1):.3f},{i % 2},{rng.gauss(0, 1):.3f},{rng.random():.3f},"
            f"{rng.randrange(2)},{rng.randrange(2)}\n" for i in range(60)))
        self.write(f"{name}/site.textproto", site)
        return self.start(f"{name}.log", f"parley-client --server {self.address} --name {name} "
                          f"--site-file {name}/site.textproto --state {name}/state {flags}")

    def queue(self, flags=""):
        _, self.address = self.serve(f"--queue --dir runs --listen 127.0.0.1:0 {flags}")

    def lines(self, command):
        done = self.call(f"parley {command} --json")
        self.assertEqual(done.returncode, 0, done.stdout)
        return [json.loads(line) for line in done.stdout.splitlines() if line.startswith("{")]

    def await_sites(self, count):
        self.wait_until(lambda: sum(
            site["connected"] for site in self.lines(f"sites {self.address}")) == count)

    def submit(self, name, text):
        self.write(f"{name}.textproto", text)
        self.check_call(f"parley submit {name}.textproto {self.address}")

    def status(self, name):
        return next(run for run in self.lines(f"ls {self.address}") if run["run"] == f"{name}-1")

    def await_finished(self, name):
        self.wait_until(lambda: self.status(name)["state"] in ("FINISHED", "FAILED"),
                        lambda: self.status(name))
        self.assertEqual(self.status(name)["state"], "FINISHED", self.status(name))

    def await_detail(self, name, text):
        self.wait_until(lambda: text in self.status(name)["detail"], lambda: self.status(name))
        return self.status(name)["detail"]

    def test_one_client_serves_every_kind_of_run(self):
        self.queue("--at-once 3")
        clients = [self.client(name) for name in SITES]
        self.await_sites(3)
        self.assertRegex(self.call(f"parley sites {self.address}").stdout,
                         r"cohort +a, b, c +age, bmi, died\nlabs +a, b, c +crp, ill\n")
        runs = {
            "fit": FIT + COHORT + "cohort { min: 1 }",
            "table": "describe {} " + COHORT + "cohort { min: 1 }",
            "secure": FIT + COHORT + "cohort { min: 3 } privacy { secure_sum {} }",
            "gossip": SGD + COHORT[:-2] + "partition { parts: 3 } } "
                                          "gossip { topology { ring {} } }",
            "personal": SGD + COHORT + "cohort { min: 3 } personal { ditto {} }",
            "private": SGD + 'data { dataset: "labs" } cohort { min: 3 } '
                             "privacy { dp { epsilon: 3 } }",
        }
        for name, text in runs.items():
            self.submit(name, text.replace("logistic {}", "logistic {} classes: 2"))
        for name in runs:
            self.await_finished(name)
        self.assertEqual([client.poll() for client in clients], [None] * 3)
        # Although cohort.min is 1, all sites that offer the data set take part.
        fit = json.loads(self.read("runs/fit-1/fit.json"))
        self.assertEqual(int(fit["rows"]), 180)
        self.assertEqual([term["name"] for term in fit["terms"]][-2:], ["age", "bmi"])
        self.assertEqual(len(json.loads(self.read("runs/table-1/description.json"))["sites"]), 3)
        for path in (self.cwd / "runs").rglob("*.*"):
            if path.suffix in (".json", ".jsonl", ".textproto"):
                self.assertNotRegex(path.read_text(), "hiv|insurance", path)

        receipts = self.lines("privacy ledger --site-file a/site.textproto --dir a/state")
        self.assertEqual([(one.get("dataset"), one["max_epsilon"]) for one in receipts],
                         [(None, None), ("labs", 3)])
        self.assertGreater(receipts[1]["used_epsilon"], 2)
        self.assertIn("set max_epsilon for the whole site", self.read("a.log"))
        self.submit("again", runs["private"].replace("logistic {}", "logistic {} classes: 2"))
        self.await_detail("again", 'for the data set "labs", this site\'s privacy budget is spent')

    def test_runs_get_only_the_sites_that_offer_their_data(self):
        self.queue()
        self.client("a", "--data csv:a/rows.csv,target=hiv,ignore=insurance")
        self.client("b", site=SITE.replace('"cohort"', '"kohort"'))
        self.client("c", "--data csv:c/rows.csv,target=hiv,ignore=insurance", site="")
        self.await_sites(3)
        self.submit("unnamed", FIT + "cohort { min: 2 }")
        self.await_finished("unnamed")
        self.assertEqual(json.loads(self.read("runs/unnamed-1/fit.json"))["sites"], ["a", "c"])
        self.submit("typo", FIT + COHORT + "cohort { min: 2 }")
        self.await_detail("typo", 'b: the client does not offer the data set "cohort" (it offers '
                          'kohort, labs); c: the client does not offer the data set "cohort" (it '
                          "offers none)")
        self.client("d")
        self.await_finished("typo")
        self.assertEqual(json.loads(self.read("runs/typo-1/fit.json"))["sites"], ["a", "d"])
        self.assertNotIn("run typo-1 is blocked", self.read("server.log"))
        self.assertEqual([site["last_error"] for site in self.lines(f"sites {self.address}")],
                         [""] * 4)
        self.submit("nobody", FIT + COHORT.replace("cohort", "lab") + "cohort { min: 1 }")
        self.await_detail("nobody", "(it offers labs, cohort)")
        self.assertTrue(self.status("nobody")["no_client_fits"])

    def test_a_refused_run_does_not_keep_the_other_sites_from_later_runs(self):
        self.queue()
        for name in SITES:
            self.client(name, site=SITE + ("min_rows: 100" if name == "a" else ""))
        self.await_sites(3)
        self.submit("all", FIT + COHORT + "cohort { min: 3 }")
        self.await_detail("all", "waiting for 1 more client")
        for name, sites in (("two", 2), ("one", 1)):
            self.submit(name, FIT + COHORT + f"cohort {{ min: {sites} expected: {sites} }}")
            self.await_finished(name)

    def test_errors_name_no_column_that_is_not_offered(self):
        self.queue()
        self.client("a")
        known = SGD.replace("logistic {}", "logistic {} features: 1 classes: 2")
        details = []
        for i, (run, data) in enumerate([
                (FIT, 'outcome: "hiv"'), (FIT, 'outcome: "hix"'), (FIT, ""),
                (FIT, 'outcome: "died" where: "hiw > 0"'),
                (known, 'outcome: "died" columns: "insuranc"')]):
            self.submit(f"r{i}", f'{run} data {{ dataset: "cohort" {data} }} cohort {{ min: 1 }}')
            details.append(self.await_detail(f"r{i}", "a: "))
        self.write("a/rows.csv", self.read("a/rows.csv").replace("age", "hiv_age"))
        self.submit("changed", FIT + COHORT + "cohort { min: 1 }")
        details.append(self.await_detail("changed", "the reason is in its own log"))
        self.assertIn("hiv_age", self.read("a.log"))
        # A column that is not offered looks like one that does not exist.
        self.assertEqual(details[0].replace("hiv", "hix"), details[1])
        self.assertNotRegex(" ".join(details[1:]), "hiv|insurance|crp")

    def test_errors_carry_no_label(self):
        self.queue()
        self.client("a", "--data csv:a/rows.csv,target=insurance", site="")
        for i, classes in enumerate(("classes: 2", 'class_names: ["no", "yes"]')):
            self.submit(f"r{i}", SGD.replace("logistic {}", f"softmax {{}} features: 1 {classes}")
                        + 'data { columns: "age" } cohort { min: 1 }')
            detail = self.await_detail(f"r{i}", "a: ")
            self.assertIn("'...'", detail)
            self.assertNotRegex(detail, r"\bx\d")

    def test_a_limit_on_steps_reveals_nothing_about_a_private_filter(self):
        self.queue()
        self.client("a", site=SITE + "max_local_steps: 2 max_epsilon: 99")
        model = SGD.replace("logistic {}", "logistic {} features: 1 classes: 2")
        for i, (length, where) in enumerate(itertools.product(
                ("epochs: 1", "steps: 3"), ("age > 99", "age < 99"))):
            self.submit(f"r{i}", model.replace("sgd {}", f"sgd {{ batch_size: 2 {length} }}")
                        + COHORT[:-2] + f'columns: "age" where: "{where}" }} cohort {{ min: 1 }} '
                        "privacy { dp { epsilon: 3 unit: CLIENT } }")
            self.await_detail(f"r{i}", "max_local_steps")

    def test_a_private_run_leaves_out_rows_that_the_model_cannot_take(self):
        self.queue()
        self.client("a", site=SITE + "max_epsilon: 99")
        model = SGD.replace("logistic {}", "embedding_mlp {} features: 1 classes: 2")
        for i, unit in enumerate(("unit: CLIENT", 'unit_column: "bmi" rows: 60')):
            for token in ("7", "ifelse(age > 1, 7, 1)"):
                self.submit(name := f"r{i}{len(token)}", model + COHORT[:-2] + 'columns: "x" '
                            f'derive {{ name: "x" expression: "{token}" }} }} cohort {{ min: 1 }} '
                            f"privacy {{ dp {{ epsilon: 3 {unit} }} }}")
                self.await_finished(name)

    def test_a_single_run_is_resumed(self):
        self.write("run.textproto", SGD.replace("rounds: 2", "rounds: 100000000") + COHORT
                   + "cohort { min: 1 }")
        server, self.address = self.serve("--run-file run.textproto --dir run --listen 127.0.0.1:0")
        self.assertEqual(self.client("b", site=SITE.replace("cohort", "x")).wait(PATIENCE), 1)
        self.assertIn("(it offers x, labs)", self.read("b.log"))
        client = self.client("a", "--data part:auto")
        metrics = self.cwd / "run/metrics.jsonl"
        self.wait_until(lambda: metrics.exists() and metrics.read_text().count("\n") > 1)
        server.terminate()
        server.wait(PATIENCE)
        rounds = metrics.read_text().count("\n") + 2
        self.serve(f"--dir run --resume --listen {self.address} "
                   f"--set stop.rounds={rounds}", "resumed.log")
        self.assertEqual(client.wait(PATIENCE), 0, self.read("a.log"))
        self.assertIn("a run may name the file of a data set", self.read("a.log"))

    def test_the_start_and_the_check_read_the_files(self):
        self.queue()
        self.assertEqual(self.client("a", site=SITE.replace("bmi", "bmx")).wait(PATIENCE), 2)
        error = r'data set "cohort": .* has no column bmx; did you mean bmi'
        self.assertRegex(self.read("a.log"), error)
        check = f"parley-client --server {self.address} --site-file a/site.textproto --check"
        done = self.call(check)
        self.assertEqual(done.returncode, 1)
        self.assertRegex(" ".join(done.stdout.split()), error)
        self.write("a/site.textproto", SITE)
        done = self.call(check)
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertIn('the data set "labs" offers crp, ill', done.stdout)
        self.assertEqual(done.stdout.count("60 rows"), 2, done.stdout)
        ours, theirs = socket.socketpair()
        with ours, theirs:
            script = self.start("script.log", check.replace(
                "--check", f"--bridge-fd {theirs.fileno()}"), (theirs.fileno(),))
            self.assertEqual(script.wait(PATIENCE), 2)
        self.assertIn("only if it trains by itself", self.read("script.log"))


if __name__ == "__main__":
    unittest.main()
