#!/usr/bin/python3
"""Sites that approve runs, choose their submitters, keep hours and cap their bandwidth.

usage: approval_test.py BIN_DIR
"""

import contextlib
import datetime
import json
import os
import pathlib
import pty
import random
import re
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from folders import TestFolder  # noqa: E402
from ports import reserve_port  # noqa: E402
from processes import Server, rounds_of  # noqa: E402
from waiting import wait_until  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
PATIENCE = 100  # seconds, for what takes one
SITES = ("north", "south", "west")
LOCAL = "local { sgd { batch_size: 20 steps: 1 } step_size { initial: 0.1 } }"
SURVEYED = "model { logistic {} } data { prepare { auto {} } held_out: 0.2 }"
MIXTURE = """model { softmax {} }
data { train { mixture { rows: 12 features: %d classes: 4 } } partition { parts: %d } }"""
FOREVER = "stop { rounds: 10000000 } checkpoints { every: 20 }"


class ApprovalTest(unittest.TestCase):
    def setUp(self):
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.folder = pathlib.Path(temp.name)
        self.write("site", "approval {}")
        self.address = "127.0.0.1:0"
        self.credentials = ()
        draw = random.Random(1)
        for site in SITES:
            self.write(f"{site}.csv", "age,ward,sick\n" + "".join(
                f"{draw.gauss(60, 9):.2f},{draw.choice('AB')},{draw.choice(['no', 'yes'])}\n"
                for _ in range(80)))

    def write(self, name, text):
        (self.folder / name).write_text(text)
        return self.folder / name

    def serve(self, run=None, *flags):
        """Starts a coordinator, at the address of the previous one."""
        server = Server(BIN, run and self.write("trial", run), self.folder / "runs", *flags,
                        listen=self.address)
        self.addCleanup(server.__exit__)
        self.address = server.address
        return server

    def client(self, name, *flags, site="site", own_data=True):
        data = ("--data", f"csv:{name}.csv,target=sick") if own_data else ()
        process = subprocess.Popen(
            [BIN / "parley-client", "--server", self.address, "--name", name, "--state", name,
             "--log", f"{name}.log", *(("--site-file", site) if site else ()), *data, *flags],
            cwd=self.folder)
        self.addCleanup(lambda: (process.kill(), process.wait()))
        return process

    def parley(self, *words, code=0, stdin=subprocess.DEVNULL):
        done = subprocess.run([BIN / "parley", *words], cwd=self.folder, text=True, stdin=stdin,
                              capture_output=True, timeout=PATIENCE, check=False)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout if code == 0 else done.stderr

    def submit(self, name, text, *flags):
        return self.parley("submit", self.write(name, text), self.address,
                           *(flags or self.credentials)).strip()

    def status(self, run):
        lines = self.parley("ls", self.address, "--json", *self.credentials).splitlines()
        return next(status for status in map(json.loads, lines) if status["run"] == run)

    def await_detail(self, run, text):
        wait_until(lambda: text in self.status(run).get("detail", ""))

    def finish(self, run):
        self.parley("watch", self.address, "--run", run, *self.credentials)

    def requests(self, site, *flags):
        if not (self.folder / site / "approvals").exists():
            return {}
        lines = self.parley("approve", "--dir", site, "--json", *flags).splitlines()
        return {request["id"]: request["run"] for request in map(json.loads, lines)}

    def decide(self, site, run, flag="--yes"):
        """Returns what the command shows, on one line."""
        wait_until(lambda: run in self.requests(site, "--all").values())
        return " ".join(self.parley("approve", "--dir", site, run, flag).split())

    def test_a_held_run_sends_nothing_and_blocks_nothing(self):
        self.serve()
        # The client would fail if it read this file.
        rows = (self.folder / "south.csv").read_text()
        (self.folder / "south.csv").unlink()
        self.client("north")
        self.client("south")
        text = SURVEYED + LOCAL + "cohort { min: 2 } stop { rounds: 2 }"
        held = self.submit("held", text)
        self.await_detail(held, "waiting for approval (north, south)")
        shown = self.decide("north", held)
        for fact in ("Submitter unknown", "model (logistic)", "Columns all: age, ward",
                     "Target sick", "every distinct label", "at least 10 rows",
                     "counts by class", "No secure sum"):
            self.assertIn(fact, shown)
        self.await_detail(held, "waiting for approval (south)")
        self.assertIn("waiting for approval (south)", self.parley("ls", "runs"))

        other = self.submit("other", text.replace("min: 2", "min: 1"))
        wait_until(lambda: other in self.requests("south").values())
        self.decide("north", other)
        self.finish(other)
        wait_until(lambda: list(self.requests("south").values()) == [held])
        self.assertNotIn("south.csv", (self.folder / "south.log").read_text())

        self.write("south.csv", rows)
        terminal, typed = pty.openpty()
        os.write(terminal, b"y\n")
        self.parley("approve", "--dir", "south", held, stdin=typed)
        self.finish(held)
        self.assertEqual(list(self.requests("south", "--all").values()), [held])

    def test_an_approval_outlasts_restarts_but_not_a_change(self):
        server = self.serve(SURVEYED + LOCAL + "cohort { min: 2 }" + FOREVER)
        north = self.client("north")
        self.client("south")
        self.decide("north", "trial")
        self.await_detail("trial", "waiting for approval (south)")
        pending = self.requests("south")
        server.__exit__()  # During the survey.
        server = self.serve(None, "--resume")
        self.await_detail("trial", "waiting for approval (south)")
        self.assertEqual(self.requests("south"), pending)
        self.decide("south", "trial")

        def progresses():
            start = len(rounds_of(self.folder / "runs"))
            wait_until(lambda: len(rounds_of(self.folder / "runs")) > start + 25)

        progresses()
        server.__exit__()
        north.kill()
        north.wait()
        server = self.serve(None, "--resume")
        north = self.client("north")
        progresses()

        self.decide("north", "trial", "--withdraw")
        self.await_detail("trial", "waiting for approval (north)")
        self.decide("north", "trial")
        progresses()

        server.__exit__()
        self.serve(None, "--resume", "--set", "stop.rounds=20000000")
        self.await_detail("trial", "waiting for approval (north, south)")
        self.parley("approve", "--dir", "north", *self.requests("north"), "--reject")
        self.assertEqual(north.wait(PATIENCE), 1)
        self.await_detail("trial", "north: the site's administrator has rejected the run")

    def test_one_approval_covers_each_kind_of_run(self):
        self.serve()
        for site in SITES:
            self.client(site)
        three = "cohort { min: 3 }"
        short = LOCAL + "stop { rounds: 2 }"
        runs = {
            "secure": (SURVEYED + short + three + "privacy { secure_sum {} }", "sum is on"),
            "private": (SURVEYED + short + three + "privacy { dp { epsilon: 8 } }", "ε = 8"),
            "asked": ("model { linear_regression {} } data { prepare { auto {} } outcome: 'age'"
                      "derive { name: 'a' expression: 'ward == \"A\"' } }" + short + three,
                      "outcome age"),
            "table": ("describe {}" + three, "category counts"),
            "exact": ("model { logistic { } positive_class: 'no' } data { prepare { auto {} } }"
                      "local { newton {} } stop { rounds: 9 } describe {}" + three, "Hessian"),
            "ring": ("model { logistic {} } data { prepare { auto {} } partition { parts: 3 } }"
                     "gossip { topology { ring {} } }" + short, "a part of it to every peer"),
        }
        names = {self.submit(name, text): fact for name, (text, fact) in runs.items()}
        for run, fact in names.items():
            self.await_detail(run, "waiting for approval (north, south, west)")
            for site in SITES:
                self.assertIn(fact, self.decide(site, run))
        for run in names:
            self.finish(run)

    def test_a_site_refuses_small_groups_and_stays(self):
        self.write("site", "min_rows: 30")
        self.serve()
        self.client("north", site=None)
        self.client("south")
        rows = 'data { where: "age > %d" %s } cohort { min: 2 }'
        train = "model { logistic {} }" + LOCAL.replace(": 20", ": 30") + "stop { rounds: 2 }"
        prepare = "prepare { auto {} }"
        for name, text in {
                "survey": train + rows % (66, prepare),
                "plain": train.replace("{} }", "{} features: 1 }", 1)
                + rows % (66, 'columns: "age"'),
                "table": "describe {}" + rows % (66, ""),
                "private": train + rows % (66, 'columns: "age"')
                + "privacy { dp { epsilon: 3 rows: 80 } }",
                "ring": train + f'data {{ where: "age > 66" {prepare} partition {{ parts: 2 }} }}'
                + "gossip { topology { ring {} } }"}.items():
            run = self.submit(name, text)
            wait_until(lambda: re.search("south.*fewer than 30 rows", str(self.status(run))))
            self.assertNotRegex(str(self.status(run)), "north.*fewer")
            self.parley("stop", self.address, "--run", run)
        self.finish(self.submit("wide", train + rows % (60, prepare)))

    def test_the_request_states_the_share_of_the_budget(self):
        self.write("site", "approval {} max_epsilon: 4")
        self.serve()
        self.client("north")
        run = self.submit("private", "model { logistic {} } data { columns: 'age' }" + LOCAL
                          + "stop { rounds: 2 } cohort { min: 1 } "
                          "privacy { dp { epsilon: 2 rows: 80 } }")
        self.await_detail(run, "waiting for approval")
        asked = re.search(r"About (\d+) % of the site's", self.decide("north", run))[1]
        self.finish(run)
        receipt = self.parley("privacy", "ledger", "--site-file", "site", "--dir", "north")
        used = re.search(r"([\d.]+) % of the budget", receipt)[1]
        self.assertAlmostEqual(float(asked), float(used), delta=1)

    def test_a_peer_without_a_coordinator_refuses_small_groups(self):
        self.write("ring", 'model { logistic {} features: 1 } gossip { topology { ring {} } }'
                   'data { columns: "age" where: "age > 80" partition { parts: 2 } }'
                   + LOCAL + "stop { rounds: 1 }")
        self.write("peers", "".join(
            f'peers {{ name: "{name}" address: "127.0.0.1:{reserve_port()}" }}' for name in "ab"))
        self.write("site", "disclosure {}")
        done = subprocess.run(
            [BIN / "parley-client", "--gossip", "ring", "--peers-file", "peers", "--name", "a",
             "--dir", "out", "--data", "csv:north.csv,target=sick", "--site-file", "site"],
            cwd=self.folder, text=True, capture_output=True, timeout=PATIENCE, check=False)
        self.assertIn("fewer than 10 rows", done.stderr)

    def test_a_site_holds_a_run_with_similar_rows(self):
        self.write("north.csv", "id,age,height,sick\n" + "".join(
            f"{i},{30 + i * 7 % 40},{150 + i * 11 % 37},{int(i % 3 == 0)}\n" for i in range(80)))
        self.write("site", 'similar_rows: HOLD dataset { name: "cohort" data: "csv:north.csv" }')
        self.serve()
        north = self.client("north", own_data=False)
        text = """model { logistic {} } local { newton { weights: "w" } } cohort { min: 1 }
            data { dataset: "cohort" formula: "sick ~ ns(age, 2)" where: "id < %d"
                   derive { name: "w" expression: "height / 170" } } stop { rounds: 20 }"""
        self.finish(self.submit("first", text % 50))
        north.kill()
        north.wait()
        self.client("north", own_data=False)
        second = self.submit("second", text % 53)
        self.await_detail(second, "waiting for approval (north)")
        shown = self.decide("north", second)
        for fact in ("Data set cohort", "Filter id < 53", "regression: sick ~ ns(age, 2)",
                     "Derived w = height / 170", "Weights w",
                     "Columns height, sick, age, id", "by 3 rows"):
            self.assertIn(fact, shown)
        self.finish(second)
        listed = json.loads(self.parley("approve", "--dir", "north", "--similar", "--json"))
        self.assertEqual((listed["run"], listed["dataset"]), (second, "cohort"))
        self.assertRegex(self.parley("approve", "--dir", "north", "--similar"), "first.* 3 rows")
        self.assertIn("by 3 rows", (self.folder / "north.log").read_text())
        for path in (self.folder / "runs").rglob("*"):
            with contextlib.suppress(FileNotFoundError):  # The coordinator is still running.
                self.assertFalse(path.is_file() and b"by 3 rows" in path.read_bytes(), path)

    def test_the_page_shows_what_a_strategy_sends(self):
        self.serve()
        self.client("north")
        for strategy, fact in (("scaffold {}", "control variate"), ("fed_nova {}", "local steps"),
                               ("q_fed_avg { q: 1 }", "before the first step")):
            run = self.submit(strategy.split()[0], SURVEYED + LOCAL + "cohort { min: 1 }"
                              f"stop {{ rounds: 1 }} aggregation {{ {strategy} }}")
            self.assertIn(fact, self.decide("north", run))

    def test_a_run_waits_for_the_held_run_that_it_starts_from(self):
        self.serve()
        self.client("north", "--data", "part:auto", own_data=False)
        text = MIXTURE % (3, 1) + LOCAL + "stop { rounds: 2 }"
        first = self.submit("first", text)
        second = self.submit("second", text + f'start {{ run: "{self.folder}/runs/{first}" }}')
        third = self.submit("third", text)
        self.await_detail(third, "waiting for approval")
        self.assertEqual(self.status(second)["state"], "QUEUED")
        for run in (first, second):
            self.decide("north", run)
            self.finish(run)
        self.decide("north", third, "--reject")
        wait_until(lambda: "rejected" in self.parley("sites", self.address))
        self.assertNotIn("waiting for approval", self.parley("sites", self.address))

    def test_a_run_that_was_stopped_during_a_hold_resumes(self):
        self.serve()
        self.client("north")
        run = self.submit("held", SURVEYED + LOCAL + "cohort { min: 1 } stop { rounds: 2 }")
        self.await_detail(run, "waiting for approval (north)")
        self.parley("stop", self.address, "--run", run)
        wait_until(lambda: not self.requests("north"))
        # The request is refused for the moment in which the run is still closing.
        wait_until(lambda: subprocess.run([BIN / "parley", "submit", "--resume", run, self.address],
                                          check=False).returncode == 0)
        self.decide("north", run)
        self.finish(run)

    def test_gossip_waits_for_every_peer(self):
        server = self.serve(MIXTURE % (3, 2) + LOCAL + "gossip { topology { ring {} } }"
                            "stop { rounds: 3 }")
        self.client("north", own_data=False)
        self.client("south", own_data=False, site=None)
        self.await_detail("trial", "waiting for approval (north)")
        self.assertIn("train { mixture", self.decide("north", "trial"))
        self.assertEqual(server.wait(), 0)

    def test_a_site_that_approves_late_joins(self):
        self.serve(SURVEYED + LOCAL + "cohort { min: 1 }" + FOREVER)
        self.client("north", site=None)
        wait_until(lambda: rounds_of(self.folder / "runs"))
        self.client("south")
        self.assertNotIn("Survey", self.decide("south", "trial"))
        wait_until(lambda: "done: training" in (self.folder / "south.log").read_text())

    def test_submitters(self):
        self.parley("certs", "init")
        for name, role in (("localhost", "coordinator"), ("north", "client"),
                           ("ann.lab", "researcher"), ("bob", "researcher")):
            self.parley("certs", "add", name, "--role", role)

        def tls(name):
            files = self.folder / "certs"
            return ("--tls-ca", files / "ca.pem", "--tls-cert", files / f"{name}.pem",
                    "--tls-key", files / f"{name}.key")

        self.serve(None, *tls("localhost"))
        self.address = self.address.replace("127.0.0.1", "localhost")
        self.credentials = tls("ann.lab")
        self.write("site", 'submitters: "*.lab" approval { folder: "decisions" }')
        self.client("north", *tls("north"))
        text = SURVEYED + LOCAL + "cohort { min: 1 } stop { rounds: 1 }"
        self.await_detail(self.submit("theirs", text, *tls("bob")), "not accept runs from bob")
        run = self.submit("ours", text)
        self.await_detail(run, "waiting for approval")
        self.assertIn("ann.lab", self.parley("approve", "--site-file", "site", run, "--yes"))
        self.finish(run)

    def test_the_coordinators_text_is_inert(self):
        self.serve(r'model { logistic {} } data { columns: "a\033[2J\nPrivacy on" ' +
                   r'where: "age > 1 |\nPrivacy == 1" }' + LOCAL +
                   "cohort { min: 1 } stop { rounds: 1 }")
        self.client("north")
        wait_until(lambda: self.requests("north"))
        shown = self.parley("approve", "--dir", "north", "trial", "--settings")
        self.assertIn("Privacy on", shown)
        self.assertNotRegex(shown, "\033|\nPrivacy")
        self.assertTrue(self.requests("north"))

    def test_the_coordinator_shows_when_a_site_returns(self):
        day = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(days=3)
        self.write("site", f'time_zone: "UTC" hours {{ days: "{day:%a}" from: "19:00" }}')
        self.serve(SURVEYED + LOCAL + "cohort { min: 1 } stop { rounds: 1 }")
        self.client("north")
        self.await_detail("trial", f"outside training hours until {day:%a %F} 19:00 UTC (north)")

    def test_the_cap_bounds_both_directions(self):
        # Only the least possible time is checked, which a busy machine cannot break.
        rate, rounds, features = 1e6, 3, 20000
        self.write("site", f"max_megabits_per_second: {rate * 8 / 1e6}")
        for gossip in ("", "gossip { topology { ring {} } }"):
            with self.subTest(gossip), Server(BIN, self.write(
                    "trial", MIXTURE % (features, 2) + LOCAL + gossip +
                    f"stop {{ rounds: {rounds} }}"), self.folder / f"{len(gossip)}") as server:
                self.address = server.address
                self.client("north", own_data=False)
                self.client("south", own_data=False, site=None)
                self.assertEqual(server.wait(), 0)
                status = json.loads((server.folder / "status.json").read_text())
                self.assertGreater(status["seconds"], (rounds - 1) * 16 * features / rate)

    def test_settings_that_cannot_work_are_refused(self):
        for flags, reason in ((("--server", "localhost:1"), "--state DIR"),
                              (("--gossip", "ring", "--peers-file", "peers"),
                               "without a coordinator")):
            done = subprocess.run([BIN / "parley-client", "--site-file", "site", *flags], text=True,
                                  cwd=self.folder, capture_output=True, check=False)
            self.assertEqual(done.returncode, 2)
            self.assertIn(reason, done.stderr)
        self.assertIn("site file", self.parley("approve", "--dir", "nowhere", code=1))
        self.assertIn("name of a run", self.parley("approve", "--dir", ".", "--yes", code=2))


if __name__ == "__main__":
    unittest.main()
