#!/usr/bin/python3
"""Summaries and reports say which outcome, rows and columns they rest on.

usage: provenance_test.py BIN_DIR
"""

from __future__ import annotations

import json
import os
import pathlib
import pty
import shutil
import subprocess
import sys
import unittest
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from folders import TestFolder  # noqa: E402
from processes import Server  # noqa: E402
from waiting import wait_until  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
PATIENCE = 120  # seconds
# No ward has ten rows. Of the 80 rows, 8 lack an age and 12 are under 30.
ROWS = "age,ward,died,left\n" + "".join(
    f"{i + 16 if i % 10 else ''},w{i % 20},{'yes' if i % 3 else 'no'},{'yes' if i % 2 else 'no'}\n"
    for i in range(80))
DATA = 'prepare { auto {} } columns: ["age", "ward"] where: "is.na(age) | age >= 30"'
FIT = "model { logistic {} } local { newton {} }"
GD = "model { logistic {} } local { gd {} step_size { initial: 0.1 } }"


class ProvenanceTest(unittest.TestCase):
    def setUp(self) -> None:
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.folder = pathlib.Path(temp.name)
        (self.folder / "rows.csv").write_text(ROWS)

    def parley(self, *words: str) -> subprocess.CompletedProcess[str]:
        done = subprocess.run([BIN / "parley", *words], cwd=self.folder, text=True,
                              capture_output=True, timeout=PATIENCE, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done

    def serve(self, text: str, *flags: str) -> Server:
        (self.folder / "x.textproto").write_text(text)
        return self.enterContext(Server(BIN, self.folder / "x.textproto", self.folder / "run",
                                        "--log", self.folder / "server.log", *flags))

    def client(self, server: Server, name: str, target: str = "died",
               *flags: str) -> subprocess.Popen[bytes]:
        client = self.enterContext(subprocess.Popen(
            [BIN / "parley-client", "--server", server.address, "--name", name, "--log",
             f"{name}.log", "--data", f"csv:rows.csv,target={target},skip_missing=yes", *flags],
            cwd=self.folder))
        self.addCleanup(client.kill)
        return client

    def simulate(self, text: str, data: str = DATA) -> None:
        (self.folder / "x.textproto").write_text(
            f'{text} data {{ {data} partition {{ parts: 4 }} '
            'train { csv { path: "rows.csv" target: "died" skip_missing: true } } }')
        self.parley("simulate", "x.textproto", "--threads", "1", "--dir", "run")

    def recorded(self) -> Any:
        return json.loads((self.folder / "run/provenance.json").read_text())

    def test_rows_added_after_the_survey_cause_a_warning(self) -> None:
        for mode, parts in (("", ""), ("gossip { topology { ring {} } }", "partition {parts: 2}")):
            shutil.rmtree(self.folder / "run", ignore_errors=True)
            for rounds, lines in ((2, 41), (4, 81)):
                (self.folder / "rows.csv").write_text("".join(ROWS.splitlines(True)[:lines]))
                server = self.serve(
                    f"{GD} {mode} data {{ {DATA} {parts} }} cohort {{ min: 2 }} "
                    f"stop {{ rounds: {rounds} }}", *["--resume"] * (rounds > 2))
                clients = [self.client(server, name, "died", f"--state={name}{bool(mode)}")
                           for name in "ab"]
                self.assertEqual(server.wait(), 0)
                self.assertEqual([client.wait(PATIENCE) for client in clients], [0, 0])
                self.assertEqual("were trained on" in str(self.recorded()["warnings"]), rounds > 2)
            self.assertRegex((self.folder / "run/status.json").read_text(), "on 120 rows.* 48 rows")

    def test_a_resumed_fit_states_its_sites_and_rows(self) -> None:
        run = f"{FIT} data {{ {DATA} }} cohort {{ min: 2 }}"
        server = self.serve(run + " stop { rounds: 1 }")
        self.client(server, "c", "nonesuch")
        wait_until(lambda: "nonesuch" in (self.folder / "server.log").read_text(),
                   "the refusal", logs=self.folder)
        clients = [self.client(server, "a"), self.client(server, "b")]
        self.assertNotEqual(server.wait(), 0)
        for client in clients:
            client.kill()
        server = self.serve(run + " stop { rounds: 30 }", "--resume")
        self.client(server, "a")
        self.client(server, "b")
        self.assertEqual(server.wait(), 0)

        text = self.parley("summary", "run").stdout
        for fact in ("positive class: yes", "Filter: is.na(age) | age >= 30",
                     "160 offered, 24 filtered out, 16 incomplete, 120 used",
                     "Left out: site c", "Dropped: column ward"):
            self.assertIn(fact, text)
            self.assertIn(fact, self.parley("summary", "run", "--csv").stderr)
        self.assertEqual(self.parley("summary", "run/report.html").stdout, text)
        self.assertEqual(json.loads(self.parley("summary", "run", "--json").stdout)["provenance"],
                         self.recorded())

        (self.folder / "run/provenance.json").unlink()  # As in a folder of Parley 0.3.
        self.assertIn("Rows: not counted", self.parley("summary", "run").stdout)

    def test_a_run_without_a_survey_warns_of_unchecked_outcomes(self) -> None:
        (self.folder / "rows.csv").write_text("age,died,left\n" + "1,0,1\n2,1,0\n3,1,1\n" * 20)
        server = self.serve('model { logistic {} features: 1 } data { columns: "age" } '
                            "local { gd {} step_size { initial: 1 } } cohort { min: 2 } "
                            "stop { rounds: 1 }")
        self.client(server, "a")
        self.client(server, "b")
        self.assertEqual(server.wait(), 0)
        self.assertIn("names were not compared", (self.folder / "run/report.html").read_text())
        self.assertIn("names were not compared", (self.folder / "server.log").read_text())
        watched = subprocess.run([BIN / "parley", "watch", self.folder / "run"], text=True,
                                 capture_output=True, check=True)
        self.assertIn("names were not compared", watched.stderr)

    def test_the_coordinator_counts_data_train(self) -> None:
        self.simulate(FIT, DATA + " held_out: 0.2")
        self.assertEqual(self.recorded()["flow"], {"offered": 80, "filtered_out": 12,
                                                   "incomplete": 8, "held_out": 12, "used": 48})
        text = self.parley("summary", "run").stdout
        self.assertIn("Dropped: column ward, because no client has a value", text)
        (self.folder / "rows.csv").write_text(ROWS + "50,w1,no,no\n")
        self.assertEqual(self.parley("summary", "run").stdout, text)
        (self.folder / "run/provenance.json").unlink()
        self.assertIn("data.train has changed", self.parley("summary", "run").stdout)

    def test_a_private_training_run_counts_no_rows(self) -> None:
        self.simulate("model { logistic {} } local { gd {} step_size { initial: 1 } } "
                      "stop { rounds: 1 } privacy { dp { epsilon: 500 } }")
        provenance = self.recorded()
        self.assertEqual((provenance["outcome"], provenance["flow"]), ("died", None))
        self.assertEqual([column["name"] for column in provenance["dropped_columns"]], ["ward"])
        self.assertIn("Rows: not counted", (self.folder / "run/report.html").read_text())

    def test_a_cross_site_study_states_its_question(self) -> None:
        (self.folder / "x.textproto").write_text(f"{FIT} data {{ {DATA} }}")
        (self.folder / "other.csv").write_text(ROWS + "50,w1,no,no\n")
        done = self.parley("study", "cross-site", "x.textproto", "--csv",
                           "csv:rows.csv,target=died", "csv:other.csv,target=died")
        self.assertIn("Filter: is.na(age) | age >= 30", done.stderr)

    def test_predictions_are_escaped_only_on_a_terminal(self) -> None:
        self.simulate(FIT)
        (self.folder / "new.csv").write_text("age,note\n50,\x1b[31mred\n")
        self.assertIn("\x1b[31mred", self.parley("predict", "run", "new.csv").stdout)
        ours, terminal = pty.openpty()
        self.addCleanup(os.close, ours)
        self.addCleanup(os.close, terminal)
        subprocess.run([BIN / "parley", "predict", "run", "new.csv"], cwd=self.folder,
                       stdout=terminal, timeout=PATIENCE, check=True)
        shown = b""
        while b"red" not in shown:
            shown += os.read(ours, 4096)
        self.assertIn(b"\\u001b[31mred", shown)


if __name__ == "__main__":
    unittest.main()
