#!/usr/bin/python3
"""Data sets that a command or SQL produces (docs/databases.md).

usage: queries_test.py BIN_DIR
"""

import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from query_sites import QuerySitesCase  # noqa: E402

SITE = 'dataset { name: "rows" command: ["sh", "export.sh", "$HOME; a"] }\n'
EXPORT = """echo "$1" >> calls
while [ -e slow ]; do sleep 0.05; done
cat rows.csv
if [ -e broken ]; then echo "secret patient" >&2; exit 3; fi
"""
TRAINING = """model { linear_regression {} features: 1 }
data { dataset: "rows" columns: "x" outcome: "y" }
local { gd {} step_size { initial: 0.01 } }
"""
PLAN = """name: "s" purpose: "A test." analysts: "" sites: "a" end_date: "2999-01-01"
outcomes: "y" covariates: "x" analyses: FIT query { name: "half" duckdb: "%s" }
"""


class QueriesTest(QuerySitesCase):
    bin = pathlib.Path(sys.argv.pop(1)).resolve()

    def rows(self, count, name="a"):
        (self.cwd / name).mkdir(exist_ok=True)
        self.write(f"{name}/export.sh", EXPORT)
        self.write(f"{name}/rows.csv", "id,x,y\n" + "".join(
            f"{i},{i % 17 / 17},{i % 13 / 13}\n" for i in range(count)))

    def calls(self, name="a"):
        """Leaves out the call that finds the columns."""
        return self.read(f"{name}/calls").splitlines().count("$HOME; a") - 1

    def submit(self, name, text):
        self.write(f"{name}.textproto", text)
        self.parley(f"submit {name}.textproto {self.address}")

    def status(self, run):
        return next(line for line in self.lines(f"ls {self.address}") if line["run"] == run)

    def test_a_command_runs_once_for_each_run_and_its_failure_refuses_it(self):
        self.rows(60)
        self.site("a", SITE)
        fit = f"fit y~x {self.address} --dataset rows"
        self.assertEqual(self.lines(fit)[0]["rows"], 60)
        self.rows(80)
        self.assertEqual(self.lines(fit)[0]["rows"], 80)
        self.write("a/broken", "")
        self.assertIn("the reason is in its own log", self.parley(fit, 1))
        self.assertEqual(self.calls(), 3)
        self.assertIn("sh exited with code 3: secret patient", self.read("a.log"))
        for path in self.cwd.glob("runs/**/*.jsonl"):
            self.assertNotIn("secret", path.read_text())
        self.wait_until(lambda: not list(self.cwd.glob("a/state/copies/run-*")))
        self.assertIn("sh export.sh", self.parley("record --dir a/state --csv"))

    def test_a_copy_outlasts_a_restart_but_not_its_run(self):
        self.rows(60)
        client = self.site("a", SITE)
        self.submit("long", TRAINING + "cohort { min: 1 } stop { rounds: 1000000 }")
        for stop in ("terminate", "kill", "kill"):
            client = client or self.site("a")
            before = int(self.status("long-1")["round"])
            self.wait_until(lambda: int(self.status("long-1")["round"]) > before + 2)
            getattr(client, stop)()
            client.wait()
            client = None
        self.assertEqual(self.calls(), 1)
        [copy] = self.copies()
        self.assertEqual(copy.parent.stat().st_mode & 0o777, 0o700)
        self.parley(f"stop {self.address} --run long-1")
        self.site("a")
        self.wait_until(lambda: not copy.parent.exists())

    def test_a_slow_command_is_awaited_and_can_be_stopped(self):
        for name in "ab":
            self.rows(60, name)
            client = self.site(name, SITE)
        self.write("b/slow", "")
        describe = self.start("out", f"parley describe {self.address} --dataset rows")
        self.wait_until(lambda: "running the query" in self.read("out") and self.calls("b"))
        self.assertNotIn("approval", self.parley(f"sites {self.address}"))
        (self.cwd / "b/slow").unlink()
        self.assertEqual(describe.wait(120), 0)
        self.assertIn("120", self.read("out"))
        self.write("b/slow", "")
        self.submit("t", TRAINING + "cohort { min: 1 } stop { rounds: 1 }")
        self.wait_until(lambda: "data set (b); waiting" in self.status("t-1")["detail"],
                        lambda: self.status("t-1"))
        self.assertNotIn("is blocked", self.read("server.log"))
        client.terminate()
        self.assertEqual(client.wait(120), 0)

    def test_gossip_and_check_in_runs_train_on_a_query(self):
        for name in "ab":
            self.rows(60, name)
            self.site(name, SITE.replace('"rows"', '"raw" hidden: true')
                      + 'dataset { name: "rows" duckdb: "SELECT x, y FROM raw" }')
        gossip = TRAINING.replace("data {", "data { partition { parts: 2 }")
        for name, text in (("g", gossip + "gossip { topology { complete {} } }"),
                           ("f", TRAINING + "cohort { min: 2 max: 2 check_in_seconds: 1 }")):
            self.submit(name, text + " stop { rounds: 3 }")
            self.wait_until(lambda: self.status(f"{name}-1")["state"] == "FINISHED",
                            lambda: self.status(f"{name}-1"))
            self.wait_until(lambda: not self.copies())
        self.assertEqual(self.calls(), 2)

    def test_a_plans_sql_runs_only_while_its_text_is_approved(self):
        self.rows(120)
        self.site("a", "approval {} " + SITE)

        def ask(sql, year="2999"):
            self.write("plan", PLAN.replace("2999", year) % sql)
            log, calls = f"fit{self.calls()}.log", self.calls()
            fit = self.start(log, f"parley fit y~x {self.address} --study plan")
            self.wait_until(lambda: "plan and its SQL" in self.read(log))
            self.assertEqual(self.calls(), calls)
            return lambda: (fit.wait(120), self.read(log))

        result = ask(r"SELECT * FROM rows -- half\nWHERE id < 60")
        self.assertRegex(self.approve("a", "s"), r"-- half\nSQL +WHERE id < 60\n")
        self.assertEqual(result()[0], 0, result())
        self.assertIn("SQL: WHERE id < 60", result()[1])
        self.assertEqual(self.lines(f"fit y~x {self.address} --study plan")[0]["rows"], 60)

        result = ask("SELECT * FROM rows")
        self.approve("a", "s")
        self.assertIn("120 rows", result()[1])

        self.parley("approve --dir a/state s --withdraw")
        result = ask("SELECT x, y FROM rows")
        self.parley("approve --dir a/state s --reject")
        self.assertIn("has rejected the study's plan", result()[1])

        result = ask("SELECT x, y FROM rows", year="2001")
        self.approve("a", "s")
        self.assertIn("The study ended", result()[1])
        self.assertEqual(self.calls(), 3)

        self.write("dp.textproto", TRAINING.replace("rows", "half").replace("gd", "sgd")
                   + "stop { rounds: 1 } privacy { dp { epsilon: 1 } }")
        self.assertIn("the guarantee would not hold",
                      self.parley(f"submit dp.textproto {self.address} --study plan", 2))

    def test_a_plans_sql_has_the_limits_of_its_inputs(self):
        self.rows(60)
        self.site("a", SITE.replace('"rows"', '"raw" hidden: true limits { unit_column: "id" }')
                  + 'approval {} dataset { name: "rows" duckdb: "FROM raw" }')
        for sql, error in (("SELECT raw.* FROM rows, raw", "raw does not exist"),
                           ("SELECT x, y FROM rows", "must have id|unit_column")):
            self.write("plan", PLAN % sql)
            fit = self.start("fit.log", f"parley fit y~x {self.address} --study plan")
            # The command finds some faults itself if the site has already joined.
            self.wait_until(lambda: fit.poll() is not None or self.lines("approve --dir a/state"))
            if fit.poll() is None:
                self.approve("a", "s")
            self.assertIn(fit.wait(120), (1, 2))
            self.assertRegex(self.read("fit.log"), error)

    def test_withdrawing_a_plan_ends_its_query_until_it_is_approved_again(self):
        self.rows(60)
        self.write("a/export.sh", "echo $$ > pid\n" + EXPORT)
        self.site("a", "approval {} " + SITE)
        self.write("a/slow", "")
        self.write("plan", PLAN % "SELECT * FROM rows")
        fit = self.start("fit.log", f"parley fit y~x {self.address} --study plan")
        self.approve("a", "s")
        self.wait_until(self.calls)
        command = pathlib.Path("/proc", self.read("a/pid").strip())
        self.parley("approve --dir a/state s --withdraw")
        self.wait_until(lambda: not command.exists())
        (self.cwd / "a/slow").unlink()
        self.approve("a", "s")
        self.assertEqual(fit.wait(120), 0, self.read("fit.log"))
        self.assertEqual(self.calls(), 2)

    def test_a_study_refuses_columns_that_the_analyst_has_prepared(self):
        self.write("plan", PLAN.replace("FIT", "TRAINING") % "SELECT * FROM rows")
        self.write("t.textproto", TRAINING.replace(
            '"rows"', '"half" prepare { auto {} prepared { name: "x" number { scale: 1 } } }')
            + "cohort { min: 1 } stop { rounds: 1 }")
        self.assertIn("data.prepare.prepared cannot be set in a study",
                      self.parley(f"submit t.textproto {self.address} --study plan", 2))


if __name__ == "__main__":
    unittest.main()
