#!/usr/bin/python3
"""Runs that ask for some clients and not for others.

usage: cohort_test.py BIN_DIR
"""

from __future__ import annotations

import json
import pathlib
import re
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from folders import TestFolder  # noqa: E402
from processes import Server, rounds_of  # noqa: E402
from waiting import wait_for_text, wait_until  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
PATIENCE = 300  # seconds, for what takes a few
RUN = """
model { softmax {} }
data { train { mixture { rows: 200 features: 10 classes: 3 } } partition { parts: 1 } }
local { sgd { batch_size: 10 steps: 3 } step_size { initial: 0.1 } }
stop { rounds: 2 }
"""


class CohortTest(unittest.TestCase):
    def setUp(self) -> None:
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.folder = pathlib.Path(temp.name)

    def write(self, name: str, cohort: str) -> pathlib.Path:
        path = self.folder / f"{name}.textproto"
        path.write_text(f"{RUN}cohort {{ {cohort} }}\n")
        return path

    def client(self, server: Server, name: str, *flags: str) -> subprocess.Popen[bytes]:
        client = subprocess.Popen([BIN / "parley-client", "--server", server.address, "--name",
                                   name, "--log", self.folder / f"{name}.log", *flags])
        self.addCleanup(client.wait)
        self.addCleanup(client.kill)  # first
        return client

    def log(self, name: str) -> str:
        return (self.folder / f"{name}.log").read_text()

    def parley(self, *words: str | pathlib.Path, code: int = 0) -> str:
        done = subprocess.run([BIN / "parley", *words], capture_output=True, text=True,
                              timeout=PATIENCE, check=False)
        self.assertEqual(done.returncode, code, f"{words}: {done.stdout}{done.stderr}")
        return done.stdout if code == 0 else done.stderr

    def test_sites_that_decline_hold_up_no_round(self) -> None:
        rows, limits, run = (self.folder / name for name in ("rows.csv", "limits", "r.textproto"))
        rows.write_text("x,y\n" + "".join(f"{i},{i % 2}\n" for i in range(20)))
        limits.write_text('models: "mlp"')
        run.write_text('model { logistic {} features: 1 } data { columns: "x" } cohort { min: 3 } '
                       "local { gd {} step_size { initial: 0.01 } } stop { rounds: 2 }")
        with Server(BIN, None, self.folder / "runs") as server:
            for name in "abcwxyz":
                self.client(server, name, f"--data=csv:{rows},target=y",
                            *[f"--site-file={limits}"] * (name > "c"))
            for number, setting in enumerate(
                    ["seed=1", "privacy.secure_sum={}", "cohort.too_few=FAIL"], 1):
                wait_until(lambda: self.parley("sites", server.address).count(" idle ") == 7,
                           "the sites")
                self.parley("submit", run, server.address, "--watch", "--set", setting)
                folder = self.folder / f"runs/r-{number}"
                self.assertEqual([sorted(one["counted"]) for one in rounds_of(folder)],
                                 [list("abc")] * 2)
                self.assertNotIn("(left)", (folder / "log").read_text())
                self.assertIn("sites w, x, y, z: absent", (folder / "status.json").read_text())

            self.parley("submit", run, server.address, "--set", "stop.rounds=1000000")
            wait_until(lambda: rounds_of(self.folder / "runs/r-4"), "a round")
            self.client(server, "late", f"--data=csv:{rows},target=y", f"--site-file={limits}")
            wait_until(lambda: re.search("late[, w-z]*: absent",
                                         (self.folder / "runs/r-4/log").read_text()), "the warning")

    def test_clients_of_a_queue_hear_of_runs_that_ask_for_them(self) -> None:
        german = self.write("german", 'clients: "clinic-*" label { key: "country" value: "de" }')
        other = self.write("other", 'clients: "lab-?"')
        with Server(BIN, None, self.folder / "runs") as server:
            self.client(server, "lab-1", "--label", "country=de")
            self.client(server, "clinic-1", "--label", "country=fr")
            for file in (german, other):
                self.parley("submit", file, server.address)
            # The first has nobody, and does not hold up the second.
            self.parley("watch", server.address, "--run", "other-1")
            runs = [json.loads(line)
                    for line in self.parley("ls", server.address, "--json").splitlines()]
            self.assertEqual([run["state"] for run in runs], ["WAITING", "FINISHED"])
            self.assertIn("requires clients named clinic-*, labelled country=de",
                          runs[0]["detail"])
            self.client(server, "clinic-2", "--label", "country=de")
            self.parley("watch", server.address, "--run", "german-1")
        for run, name in (("german-1", "clinic-2"), ("other-1", "lab-1")):
            rounds = rounds_of(self.folder / "runs" / run)
            self.assertEqual([done["counted"] for done in rounds], [[name]] * 2)
        for name in ("lab-1", "clinic-1"):
            self.assertNotIn("german", self.log(name))

    def test_the_order_of_joining_does_not_change_the_model(self) -> None:
        for kind, section in (("federated", ""), ("gossip", "gossip { topology { ring {} } }")):
            run = self.folder / f"{kind}.textproto"
            run.write_text(RUN.replace("parts: 1", "parts: 3") + section)
            models = []
            for order in ("abc", "cab"):
                folder = self.folder / f"{kind}-{order}"
                log, saved = folder.with_suffix(".log"), folder.with_suffix(".safetensors")
                with Server(BIN, run, folder, "--log", log) as server:
                    clients = []
                    for name in order:
                        flags = ["--save-model", str(saved)] if section and name == "a" else []
                        clients.append(self.client(server, name, *flags))
                        wait_for_text(log, f" {name} joined", PATIENCE)
                    self.assertEqual([p.wait(PATIENCE) for p in clients], [0] * 3)
                    self.assertEqual(server.wait(), 0)
                models.append((saved if section else folder / "model.safetensors").read_bytes())
            self.assertEqual(models[0], models[1], kind)

    def test_a_lone_run_sends_others_away_and_none_waits_for_nobody(self) -> None:
        run = self.write("run", 'clients: "clinic-*"')
        with Server(BIN, run, self.folder / "run") as server:
            other = self.client(server, "lab-1")
            self.assertNotEqual(other.wait(PATIENCE), 0)
            self.assertIn("does not match the run's cohort.clients", self.log("lab-1"))
            self.assertEqual(self.client(server, "clinic-1").wait(PATIENCE), 0)
            self.assertEqual(server.wait(), 0)
        # Clients that are started here have names of their own.
        for command, code in (("run", 2), ("simulate", 1)):
            said = self.parley(command, run, "--dir", self.folder / f"by-{command}",
                               code=code)
            self.assertIn("1 client named clinic-*, but 0 of the local clients", said)
        said = self.parley("simulate", run, "--set", "cohort.clients=[]", "--set",
                           "cohort.label=[]")
        self.assertIn("round 2/2", said)


if __name__ == "__main__":
    unittest.main()
