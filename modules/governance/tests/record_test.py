#!/usr/bin/python3
"""A site's record of what it has sent, its notifications, and analyses outside its budget.

usage: record_test.py BIN_DIR
"""

from __future__ import annotations

import csv
import datetime
import getpass
import io
import json
import os
import pathlib
import shutil
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from ports import reserve_port  # noqa: E402
from site_case import LOCAL, TRAIN, SiteCase  # noqa: E402
from waiting import wait_for_text, wait_until  # noqa: E402

SiteCase.bin = pathlib.Path(sys.argv.pop(1)).resolve()
TWO = "stop { rounds: 2 }"
FIT = "model { logistic {} } local { newton {} } stop { rounds: 9 }"


class RecordTest(SiteCase):
    def test_each_kind_of_run_is_recorded_with_its_submitter(self) -> None:
        self.parley("certs", "init")
        tls = {}
        for name, role in (("localhost", "coordinator"), ("ann", "researcher"), ("north", "client"),
                           ("south", "client"), ("west", "client")):
            self.parley("certs", "add", name, "--role", role)
            files = self.folder / "certs"
            tls[name] = (f"--tls-ca={files}/ca.pem", f"--tls-cert={files}/{name}.pem",
                         f"--tls-key={files}/{name}.key")
        self.serve(*tls["localhost"])
        self.address = self.address.replace("127.0.0.1", "localhost")
        self.credentials = tls["ann"]
        # The private run's noisy bounds may clip a single person, which would cause a hold.
        self.write("open", "similar_rows: RECORD")
        self.write("site", 'similar_rows: RECORD submitters: "ann"')  # This site receives offers.
        self.client("north", *tls["north"], "--site-file", "open")
        self.client("south", *tls["south"], "--site-file", "site")
        self.client("west", *tls["west"], "--site-file", "open")
        three = "cohort { min: 3 }"
        runs = {
            "table": ('describe {} data { where: "age > 55" }' + three, "filter", "age > 55"),
            "train": (TRAIN + TWO + three, "values", "Survey: "),
            "exact": (FIT + 'data { formula: "sick ~ age" } privacy { secure_sum {} }' + three,
                      "values", "Hessian"),
            "private": (TRAIN + TWO + three + "privacy { dp { epsilon: 8 } }", "privacy", "ε = 8"),
            "judge": ("model { logistic {} } evaluation { only: true }"
                      'start { run: "runs/train-1" }' + three, "work", "evaluation"),
            "ring": ("model { logistic {} } data { prepare { auto {} } partition { parts: 3 } }"
                     "gossip { topology { ring {} } }" + LOCAL + TWO, "work", "gossip"),
        }
        for name, (text, field, fact) in runs.items():
            run = self.submit(name, text)
            self.finish(run)
            for site in ("north", "south"):
                with self.subTest(run=run, site=site):
                    (entry,) = self.entries(site, run)
                    self.assertIn(fact, entry[field])
                    self.assertIn("age", entry["columns"])
                    self.assertIn(f"{site}.csv", entry["data"])
                    self.assertEqual((entry["submitter"], entry["approved_by"]), ("ann", ""))
                    self.assertGreater(entry["bytes"], entry["answers"])
                    self.assertGreater(entry["answers"], 0)
                    self.assertIn(run, (self.folder / f"{site}.log").read_text())
        self.assertRegex(self.parley("record", "--dir", "north"), r"table-1 +ann")

    def test_the_record_has_the_approved_text_and_outlasts_crashes(self) -> None:
        self.write("site", "approval {}")
        server = self.serve()
        north = self.client("north", "--site-file", "site")
        self.assertEqual(self.objects("record", "north"), [])
        header = self.parley("record", "--dir", "north", "--csv")
        run = self.submit("long", TRAIN.replace("held_out", 'where: "-age < -30" held_out')
                          + "cohort { min: 1 } stop { rounds: 10000000 } checkpoints { every: 20 }")
        self.await_request("north", run)
        self.assertEqual([entry["bytes"] for entry in self.objects("record", "north")], [0])
        shown = self.parley("approve", "--dir", "north", run, "--yes")
        wait_until(lambda: any(entry["answers"] > 30 for entry in self.entries("north", run)))
        north.kill()
        north.wait()
        server.__exit__()
        (before,) = self.entries("north", run)
        metrics = (self.folder / "runs" / run / "metrics.jsonl").read_text().splitlines()[:-1]
        self.assertGreater(before["answers"], len(metrics))
        self.assertGreater(before["bytes"], sum(json.loads(line)["bytes_up"] for line in metrics))
        self.serve()
        north = self.client("north", "--site-file", "site")
        wait_until(lambda: self.entries("north", run)[0]["answers"] > before["answers"])
        north.kill()

        full = self.parley("record", "--dir", "north", run)
        for paragraphs in shown.split("What would leave this site:"):
            self.assertIn(paragraphs.split("\n\n")[0], full)
        exported = self.parley("record", "--dir", "north", "--csv")
        self.assertTrue(exported.startswith(header))
        _, row = csv.DictReader(io.StringIO(exported))
        self.assertEqual(row["filter"], "'-age < -30")  # A spreadsheet must not evaluate it.
        self.assertIn(getpass.getuser(), row["approved_by"])
        age = datetime.datetime.now(datetime.timezone.utc) - datetime.datetime.fromisoformat(
            row["approved_at"].replace("Z", "+00:00"))
        self.assertLess(abs(age.total_seconds()), 600)

        self.write("north/record/other.run", "PRLYREC1")
        listed = self.parley("record", "--dir", "north", code=1)
        self.assertRegex(listed, f"(?s){run}.*other.run is damaged")
        self.assertIn("runs/record", self.parley("record", "--dir", "runs", code=1))
        self.assertIn("nameless", self.parley("record", "--dir", "north", "nameless", code=1))

    def test_a_site_that_cannot_record_sends_no_statistics(self) -> None:
        self.serve()
        self.client("north")
        self.objects("record", "north")
        shutil.rmtree(self.folder / "north" / "record")
        self.write("north/record", "")
        run = self.submit("table", "describe {} cohort { min: 1 }")
        wait_until(lambda: "cannot write its record" in self.parley("ls", self.address, "--json"))
        wait_for_text(self.folder / "north.log", f"cannot record run {run}")
        self.assertIn("north/record", self.parley(
            "--server", self.address, "--state", "north", program="parley-client", code=1))

    def test_exact_analyses_outside_a_budget(self) -> None:
        allows = "approve_exact_analyses: true"
        self.write("site", f"""max_epsilon: 8 {allows} dataset {{ name: "cohort"
            data: "csv:north.csv,target=sick" limits {{ max_epsilon: 4 {allows} }} }}""")
        self.serve()
        self.assertIn("--state", self.parley("--server", self.address, "--site-file", "site",
                                             program="parley-client", code=2))
        self.client("north", "--site-file", "site", own_data=False)
        one = "cohort { min: 1 }"
        train = TRAIN.replace("held_out", 'dataset: "cohort" held_out') + TWO + one
        self.finish(self.submit("private", train + "privacy { dp { epsilon: 3 } }"))
        plain = self.submit("plain", train)
        wait_until(lambda: self.entries("north", plain))
        (refused,) = self.entries("north", plain)
        self.assertEqual((refused["answers"], refused["values"]), (0, ""))
        self.assertIn("requires differential privacy", refused["errors"])

        def receipts() -> list[dict[str, list[dict[str, str]]]]:
            lines = self.parley("privacy", "ledger", "--site-file", "site", "--json").splitlines()
            return list(map(json.loads, lines))

        before, runs = receipts(), []
        for name, text in (("table", 'describe {} data { dataset: "cohort" }'),
                           ("odds", FIT + 'data { dataset: "cohort" formula: "sick ~ ward" }')):
            run = self.submit(name, text + one)
            self.await_request("north", run)
            approve = ("approve", "--dir", "north", run, "--yes")
            self.assertRegex(self.parley(*approve, code=1), "(?s)OUTSIDE THE.*--outside-budget")
            self.parley(*approve, "--outside-budget")
            self.finish(run)
            self.assertTrue(self.entries("north", run)[0]["outside_budget"])
            runs.append(run)
        self.assertEqual(len(before), 2)
        for then, now in zip(before, receipts()):
            self.assertEqual([run["name"] for run in now["outside_budget"]], runs)
            self.assertEqual({**now, "outside_budget": []}, then)
        self.assertRegex(self.parley("privacy", "ledger", "--site-file", "site"),
                         "(?s)Exact analysis table-1.*approved by.*outside the budget")

    def test_a_command_hears_of_each_request_once(self) -> None:
        self.write("tell", '#!/bin/sh\n{ echo "$# $1 $PARLEY_REQUEST_RUN"; cat; } >> told\n'
                   "echo no mail server; exit 3\n").chmod(0o755)
        self.write("site", 'approval {} notify: ["./tell", "a b"]')
        self.write("lacking", 'approval {} notify: "./missing"')
        self.serve()
        self.client("north", "--site-file", "site")
        self.client("south", "--site-file", "lacking")
        run = self.submit("table", 'describe {} cohort { min: 2 }'
                          """data { where: 'ward != "$(touch pwned)"' }""")
        wait_for_text(self.folder / "north.log", "exited with code 3: no mail server")
        wait_for_text(self.folder / "south.log", "cannot run ./missing")
        told = (self.folder / "told").read_text()
        self.assertTrue(told.startswith(f"1 a b {run}\n"), told)
        self.assertIn("$(touch pwned)", told)
        self.parley(*told.splitlines()[-1].split()[1:], "--yes")
        self.parley("approve", "--dir", "south", run, "--yes")
        self.finish(run)
        self.assertEqual((self.folder / "told").read_text(), told)
        self.assertFalse((self.folder / "pwned").exists())

    def test_peers_without_a_coordinator(self) -> None:
        self.write("ring", "model { logistic {} features: 1 } gossip { topology { ring {} } }"
                   'data { columns: "age" partition { parts: 2 } }' + LOCAL + TWO)
        self.write("peers", "".join(
            f'peers {{ name: "{name}" address: "127.0.0.1:{reserve_port()}" }}'
            for name in ("north", "south")))
        peers = [self.start(self.bin / "parley-client", "--gossip", "ring", "--peers-file", "peers",
                            "--name", name, "--dir", f"{name}.out", "--state", name,
                            "--data", f"csv:{name}.csv,target=sick") for name in ("north", "south")]
        self.assertEqual([peer.wait(100) for peer in peers], [0, 0])
        (entry,) = self.objects("record", "north")
        rounds = (self.folder / "north.out" / "metrics.jsonl").read_text().splitlines()
        self.assertEqual(entry["bytes"], sum(json.loads(line)["bytes_up"] for line in rounds))
        self.assertEqual((entry["client"], entry["columns"]), ("north", "age | Target: sick"))

    def test_a_python_client(self) -> None:
        os.environ["PARLEY_BIN"] = str(self.bin)
        self.serve()
        self.start(sys.executable, "-c", f"""import parley
parley.Client(lambda old, task: parley.Update({{key: x + 1 for key, x in old.items()}}, examples=5),
              name="north").run(
    "{self.address}", state="north", flags=["--http", "127.0.0.1:0"])""")
        run = self.submit("own", """cohort { min: 1 } evaluation { every: 0 } start { zeros {} }
            model { custom { name: "mine" spec { dtype: FLOAT32
              tensors { name: "w" shape: 1000 merge: MEAN } } } }""" + LOCAL + TWO)
        self.finish(run)
        (entry,) = self.entries("north", run)
        self.assertEqual((entry["answers"], entry["bytes"] // 1000), (2, 8))
        self.assertIn("your own code", entry["data"])
        self.assertTrue((self.folder / "north" / "page-link").exists())


if __name__ == "__main__":
    unittest.main()
