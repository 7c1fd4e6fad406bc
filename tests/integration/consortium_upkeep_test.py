#!/usr/bin/python3
"""Revoking, backing up, restoring and moving, and a fleet's invitation (docs/upkeep.md).

usage: consortium_upkeep_test.py BIN_DIR
"""

import contextlib
import http.client
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from consortium import ConsortiumCase  # noqa: E402
from manual import TOP, Page  # noqa: E402
from ports import reserve_port  # noqa: E402
from processes import rounds_of  # noqa: E402
from waiting import wait_for_text, wait_until  # noqa: E402

RELEASED = TOP / "tests/released/0.4.0"
TRAINING = """model { logistic {} features: 1 } data { columns: "x" } cohort { min: 1 }
local { gd {} step_size { initial: 0.01 } } stop { rounds: 100 } checkpoints { every: 1 }
"""
PLAN = """name: "dose" purpose: "A test." analysts: "alice" sites: ["north", "south"]
end_date: "2999-01-01" outcomes: "y" covariates: "x" analyses: FIT
query { name: "low" duckdb: "SELECT * FROM rows WHERE x < 0.66" }
"""
QUERYING_SITE = """approval {}
dataset { name: "rows" command: ["sh", "-c", "echo >> %s.calls; cat rows.csv"] }
"""
NONE = "--revocations none"


class ConsortiumUpkeepTest(ConsortiumCase):
    bin = pathlib.Path(sys.argv.pop(1)).resolve()

    def setUp(self):
        super().setUp()
        (self.folder / "run.textproto").write_text(TRAINING)
        (self.folder / "rows.csv").write_text(
            "x,y\n" + "".join(f"{i / 60},{int(i % 7 < i / 9)}\n" for i in range(60)))

    def serve_at(self, *addresses, more=""):
        flags = "".join(f" --address {address}" for address in addresses)
        return self.start(f"parley serve hub{flags} --http 127.0.0.1:0 {more}", "live at")

    def states(self):
        rows = map(json.loads, self.call("parley members hub --json").splitlines())
        return {row["name"]: row["state"] for row in rows}

    def addresses(self, member):
        return re.findall(r"(?m)^server (\S+)", (self.folder / member / "member.kit").read_text())

    def contents(self, *patterns):
        return {path: path.read_bytes() for pattern in patterns
                for path in self.folder.glob(pattern) if path.is_file()}

    def until(self, condition, what):
        wait_until(condition, what, logs=self.folder)

    def adopt_release_04(self, address):
        recorded = json.loads((RELEASED / "expected.json").read_text())
        for name in ("hub", "north", "south", "alice"):
            shutil.copytree(RELEASED / name, self.folder / name)
        for name in ("north.csv", "south.csv", "west.csv", "linear.textproto"):
            shutil.copy(RELEASED / name, self.folder)
        (self.folder / "hub/tokens").chmod(0o600)
        for path in self.contents("**/*.textproto", "**/endpoint.json", "**/*.kit"):
            path.write_text(path.read_text().replace(recorded["folder"], str(self.folder))
                            .replace(recorded["address"], address))
        self.env["PARLEY_HOME"] = str(self.folder / "alice")

    def test_a_consortium_lives_through_its_years(self):
        old, new = f"127.0.0.1:{self.port}", f"localhost:{self.http}"
        page = Page("docs/upkeep.md")

        def from_manual(start):
            return page.block(start).commands()[0].replace("old.example:7070", old).replace(
                "new.example:7070", new)

        def train():
            said = self.call("parley submit linear.textproto --watch")
            name = re.search(r"linear-\d+", said)[0]
            self.until((self.folder / f"north/results/{name}.safetensors").exists, "the result")
            return name

        # The folders of 0.4 are upgraded and backed up, with a fit that waits for a third site.
        self.adopt_release_04(old)
        for site in ("north", "south"):  # Otherwise they would ask whether to train after the fit.
            with (self.folder / site / "site.textproto").open("a") as file:
                file.write("similar_rows: RECORD\n")
        hub = self.serve_at()
        self.start("parley join north", "page")
        south = self.start("parley join south", "page")
        self.call(from_manual("parley backup"))
        subprocess.run(["sha256sum", "--quiet", "-c", "SHA256SUMS"], check=True,
                       cwd=self.folder / "backups/monday")
        self.call("parley stop hub --run fit-1")
        self.assertEqual(train(), "linear-2")
        results = self.contents("north/results/*")

        # Two members join, and one is revoked.
        self.call(f"parley join {self.invite('east')} --data csv:west.csv,target=sick --no-start")
        self.call(f"parley join {self.invite('carol --role analyst')} --dir carol")
        self.assertIn("coordinator has confirmed it", self.call(from_manual("parley certs revoke")))
        self.assertEqual(south.wait(120), 1)
        wait_for_text(self.folder / "north/member.crl",
                      (self.folder / "hub/certs/crl.pem").read_text())
        self.assertEqual(self.states(), {
            "127.0.0.1": "admitted", "alice": "admitted", "bob": "invited", "carol": "admitted",
            "east": "never started", "gone": "revoked", "north": "admitted", "south": "revoked",
            "west": "invited"})

        # The coordinator announces a new address. Only east misses that.
        self.stop(hub)
        hub = self.start(from_manual("parley serve"), "live at")
        self.call("parley ls")
        self.call("parley ls --kit carol/member.kit")
        self.until(lambda: new in self.addresses("north"), "the new address")

        # Its disk is lost, and it is restored at the new address alone.
        hub.kill()
        hub.wait()
        shutil.rmtree(self.folder / "hub")
        self.assertIn("parley restore", self.call("parley serve backups/monday", code=1))
        self.assertIn("those of south", self.call(from_manual("parley restore").replace(
            "member.crl", "north/member.crl").replace(" hub", " trial")))
        self.assertIn("--revocations", self.call("parley restore backups/monday hub", code=2))
        told = self.call("parley restore backups/monday hub --revocations none")
        for fact in ("ADMITTED AGAIN", "fit-1", "bob, west", old):
            self.assertIn(fact, told)
        self.assertIn("no record", self.call("parley certs revoke carol --dir hub"))
        self.serve_at(new)
        self.until(lambda: self.audit("recovered"), "the list that north holds")
        self.assertIn("south", self.audit("recovered")[0]["reason"])
        for name in ("south", "carol"):
            self.assertIn("revoked", self.call(f"parley join {name} --address {new}", code=1))
        self.assertRegex(self.call("parley ls"), r"fit-1 +stopped")
        self.until(lambda: self.addresses("north") == [new], "the end of the old address")

        # A running site is repointed, and the coordinator learns of it again.
        self.start("parley join east", "no connection")
        self.call(from_manual("parley join"))
        self.assertIn("east sha256:", self.call("parley pin east"))
        self.assertGreater(int(train().split("-")[1]), 1000)
        self.assertEqual({path: path.read_bytes() for path in results}, results)

        # Certificates renew themselves at the new address, under a new authority.
        self.call("parley certs renew ca --dir hub")
        self.call("parley certs renew east --valid 20s --dir hub")
        renewals = len(self.audit("renewed"))
        self.call("parley certs revoke bob --dir hub")
        self.until(lambda: len(self.audit("renewed")) > renewals, "a renewal")

    def test_backups_of_a_busy_coordinator_resume_to_the_same_model(self):
        hub = self.serve()
        site = self.site(f"parley join {self.invite('north')} --data csv:rows.csv,target=y")
        self.call("parley submit run.textproto hub")
        run, taken = self.folder / "hub/runs/run-1", 0
        while taken == 0 or not (run / "status.json").exists():
            self.call(f"parley backup hub backup-{taken}")
            taken += 1
        model = (run / "model.safetensors").read_bytes()[-8:]
        self.until((self.folder / "north/results/run-1.safetensors").exists, "the final model")
        self.stop(site)
        for backup in (f"backup-{taken // 3}", f"backup-{2 * taken // 3}"):
            self.stop(hub)
            self.assertIn("not empty", self.call(f"parley restore {backup} hub {NONE}", code=1))
            shutil.rmtree(self.folder / "hub")
            self.call(f"parley restore {backup} hub {NONE} --resume")
            hub = self.serve()
            site = self.start("parley join north", "page")
            wait_for_text(run / "status.json", "finished")
            self.assertEqual((run / "model.safetensors").read_bytes()[-8:], model)
            self.assertEqual((run / "metrics.jsonl").read_text().count("\n"), 100)
            self.assertEqual(list(run.glob("*damaged*")), [])
            self.stop(site)

        # A coordinator that uses the name again does not destroy the site's result.
        self.stop(hub)
        shutil.rmtree(self.folder / "hub/runs")
        self.serve()
        self.site("parley join north")
        self.call("parley submit run.textproto hub --set stop.rounds=1")
        self.until(lambda: any(kept.endswith(model) for kept in self.contents(
            "north/results/replaced/*/run-1.safetensors").values()), "the earlier model")

        self.assertIn("a backup", self.call("parley certs revoke north --dir backup-0", code=1))
        self.assertIn("outside", self.call("parley backup hub hub/data/copy", code=1))
        for file, why in (("certs/crl.pem", "crl.pem is damaged"), ("SHA256SUMS", "complete")):
            path = self.folder / "backup-0" / file
            path.write_text("".join(path.read_text().splitlines(True)[:-1]))
            self.assertIn(why, self.call(f"parley restore backup-0 other {NONE}", code=1))
            self.assertEqual(os.listdir(self.folder / "other"), ["restore-failed"])
        self.assertIn("repeat `parley restore`", self.call("parley serve other", code=1))
        (self.folder / "other/stray").touch()
        self.assertIn("not empty", self.call(f"parley restore backup-1 other {NONE}", code=1))
        self.assertIn("repeat `parley restore`", self.call("parley serve other", code=1))
        (self.folder / "other/stray").unlink()
        self.call(f"parley restore backup-1 other {NONE}")

    def test_running_peers_return_to_a_run_that_is_resumed_after_a_restore(self):
        hub = self.serve()
        for name in ("north", "south"):
            self.site(f"parley join {self.invite(name)} --data csv:rows.csv,target=y")
        self.call("parley submit run.textproto hub --set gossip.d_sgd={} --set cohort.min=2 "
                  "--set data.partition.parts=2 --set stop.rounds=1000000")
        run = self.folder / "hub/runs/run-1"
        self.until(lambda: rounds_of(run), "a round")
        self.stop(hub)
        self.call("parley backup hub backup")
        shutil.rmtree(self.folder / "hub")
        self.call(f"parley restore backup hub {NONE}")
        self.serve()
        for log in ("2.log", "3.log"):
            wait_for_text(self.folder / log, "run run-1 has ended")
        self.call("parley submit --resume run-1 hub")
        for log in ("2.log", "3.log"):
            wait_for_text(self.folder / log, "resuming gossip")

    def test_a_run_does_not_expect_a_site_that_has_declined_its_survey(self):
        self.serve()
        (self.folder / "limits").write_text('models: "mlp"')
        for name, more in (("north", ""), ("south", "--site-file limits")):
            self.site(f"parley join {self.invite(name)} --data csv:rows.csv,target=y {more}")
        self.call("parley submit run.textproto hub --watch --set data.prepare.auto={} "
                  "--set cohort.expected=2 --set stop.rounds=1")
        log = (self.folder / "hub/runs/run-1/log").read_text()
        self.assertIn("south declined", log)
        self.assertNotIn("continuing without them", log.partition("starting the run")[2])

    def test_a_run_that_was_stopped_in_its_survey_gets_its_sites_back(self):
        self.serve()
        self.site(f"parley join {self.invite('north')} --data csv:rows.csv,target=y")
        north_log = self.log
        self.call("parley submit run.textproto hub --set data.prepare.auto={} "
                  "--set cohort.min=2 --set stop.rounds=1")
        self.until(lambda: "is collecting" in north_log.read_text(), "the survey")
        self.call("parley stop hub --run run-1")
        self.until(lambda: "no longer taking part" in north_log.read_text(), "the stop")
        self.site(f"parley join {self.invite('south')} --data csv:rows.csv,target=y")
        self.call("parley submit --resume run-1 hub --watch")
        self.assertCountEqual(rounds_of(self.folder / "hub/runs/run-1")[0]["counted"],
                              ["north", "south"])

    def test_runs_continue_in_a_moved_folder_or_are_listed_with_the_reason(self):
        def runs():
            return {run["run"]: run for run in map(
                json.loads, self.call("parley ls --json").splitlines())}

        hub = self.serve()
        self.assertIn("Created a new consortium", self.log.read_text())
        site = self.site(f"parley join {self.invite('north')} --data csv:rows.csv,target=y")
        self.call("parley join " + self.invite("alice --role analyst"))
        shutil.copy(self.folder / "rows.csv", self.folder / "hub/data")
        submit = "parley submit run.textproto hub --set stop.rounds=2"
        for name in ("run", "no_file", "no_journal", "no_end"):
            self.call(f"{submit} --watch --name {name}")
        (self.folder / "link").symlink_to("hub")
        submit += " --set start.run=link/runs/run-1"
        self.call(f"{submit} --name begun --set stop.rounds=1000000 "
                  "--set 'data.test={csv {path: \"hub/data/rows.csv\" target: \"y\"}}'")
        self.until(lambda: any(self.folder.glob("hub/runs/begun-1/checkpoint-*[0-9]")), "a round")
        for name in ("waiting", "damaged", "cut", "short", "ended_early"):
            self.call(f"{submit} --name {name}")
        start = self.folder / "hub/data/start.safetensors"
        shutil.copy(self.folder / "hub/runs/run-1/model.safetensors", start)
        self.call(f"parley submit run.textproto hub --name orphan --set start.file={start}")
        gone = shutil.copy(self.folder / "rows.csv", self.folder / "hub/data/gone.csv")
        self.call("parley submit run.textproto hub --name untested "
                  "--set 'data.test={csv {path: \"hub/data/gone.csv\" target: \"y\"}}'")
        self.stop(hub)
        start.unlink()
        gone.unlink()
        (self.folder / "hub/runs/no_file-1/run.textproto").unlink()
        (self.folder / "hub/runs/no_journal-1/journal").unlink()
        for file in ("journal", "status.json"):
            (self.folder / "hub/runs/no_end-1" / file).unlink()
        early = self.folder / "hub/runs/ended_early-1/run.textproto"
        early.write_text("".join(early.read_text().splitlines(keepends=True)[:-1]))
        for checkpoint in self.folder.glob("hub/runs/begun-1/checkpoint-*[0-9]"):
            checkpoint.write_bytes(checkpoint.read_bytes()[:-1])
        (self.folder / "hub/runs/run-1/status.json").write_text("{")
        (self.folder / "hub/runs/damaged-1/run.textproto").write_text('name: "damaged-1" modle {}')
        (self.folder / "hub/runs/cut-1/run.textproto").write_text('name: "cut-1" model {')
        with open(self.folder / "hub/runs/short-1/written.textproto", "a") as file:
            file.write('\nstudy { name: "lost" analysts: "bob" }')
        self.call("parley backup hub backup")
        (self.folder / "hub").rename(self.folder / "moved")
        told = self.call(f"parley restore backup restored {NONE} --resume")
        self.assertIn("damaged-1 will not resume", told)
        self.assertIn("orphan-1 will not resume", told)
        self.assertRegex(told, "untested-1 will not resume.*gone.csv")
        self.assertIn("These runs will resume: begun-1, waiting-1.", told)
        self.assertIn("run begun-1 is damaged, so it will repeat its rounds from round 1", told)
        listed = self.call("parley ls moved")
        for row in ("waiting-1 +queued +0/2", "no_journal-1 +finished +2/2", "no_file-1 +finished",
                    "damaged-1 +damaged .*modle", "no_end-1 +damaged .*journal",
                    "ended_early-1 +damaged .*incomplete"):
            self.assertRegex(listed, row)

        self.serve("parley serve moved")
        self.assertRegex(runs()["damaged-1"]["detail"], "cannot be loaded: .*modle")
        self.assertEqual(runs()["run-1"]["state"], "FINISHED")
        self.assertIn("status.json cannot be read", runs()["run-1"]["detail"])
        self.assertIn("finished", self.call("parley watch moved --run no_file-1"))
        self.assertIn("status.json cannot be read", runs()["no_end-1"]["detail"])
        self.assertNotIn("no_end-1", (self.folder / "moved/runs/queue").read_text())
        self.call("parley rm moved --run no_end-1")
        self.assertNotIn("cut-1", runs())  # It may belong to a study of other analysts.
        self.assertNotIn("short-1", runs())
        self.assertIn("lacks the study", self.call("parley ls moved --json"))
        self.assertIn("modle", self.call("parley ls moved --json"))
        self.assertIn("starts from", self.call("parley rm moved --run run-1", code=1))
        with open(self.folder / "moved/runs/damaged-1/run.textproto", "a") as file:
            file.write('start { run: "../cut-1" }')
        self.assertIn("starts from", self.call("parley rm moved --run cut-1", code=1))
        self.assertFalse((self.folder / "moved/runs/cut-1/status.json").exists())
        self.until(lambda: runs()["begun-1"]["state"] == "RUNNING", "the resumed run")
        self.call("parley stop moved --run begun-1")
        self.call("parley watch moved --run waiting-1")
        self.call("parley rm moved --run damaged-1")
        self.assertNotIn("damaged-1", runs())
        self.stop(site)

    def test_a_revocation_ends_a_login_from_any_file_of_passwords(self):
        def get(path):
            connection = http.client.HTTPConnection("127.0.0.1", self.http, timeout=120)
            self.addCleanup(connection.close)
            connection.request("GET", path, headers={"Authorization": "Bearer " + "b" * 16})
            return connection.getresponse()

        tokens = self.folder / "passwords"
        tokens.touch(0o600)
        tokens.write_text("user=bob " + "b" * 16, encoding="utf-8-sig")
        self.serve(more=f"-- --http-token {tokens}")
        self.call("parley join " + self.invite("bob --role analyst"))
        page = get("/events")
        self.assertEqual(page.status, 200)
        self.call("parley certs revoke bob --dir hub")
        tokens.touch()
        self.assertEqual(get("/").status, 403)
        with contextlib.suppress(http.client.IncompleteRead):
            page.read()  # The open page ends too.
        self.call(f"parley join {self.invite('bob --role analyst')} --dir bob-again")
        tokens.touch()
        self.assertEqual(get("/").status, 403)

    def test_a_copied_list_revokes_a_password_and_an_older_one_undoes_nothing(self):
        self.serve()
        self.call("parley join " + self.invite("bob --role analyst"))
        tokens, lists = self.folder / "hub/tokens", self.folder / "hub/certs/crl.pem"
        tokens.write_text(f"{tokens.read_text()}user=bob {'b' * 16}\n")
        older = lists.read_text()
        shutil.copytree(self.folder / "hub/certs", self.folder / "copy")
        self.call("parley certs revoke bob --dir copy")
        os.replace(self.folder / "copy/crl.pem", lists)
        self.assertIn("removed", self.call("parley invite bob --role analyst --dir hub"))
        self.assertNotIn("user=bob", tokens.read_text())
        tokens.write_text(f"{tokens.read_text()}user=bob {'n' * 16}\n")
        self.invite("dave")
        self.assertIn("user=bob", tokens.read_text())

        tokens.write_text(f"{tokens.read_text()}user=* {'a' * 16}\nuser=karol {'c' * 16}\n")
        told = self.call("parley certs revoke carol --dir hub")  # It waits for the hub.
        self.assertIn(f"no member's (line {len(tokens.read_text().splitlines())})", told)
        (self.folder / "older").write_text(older)
        os.replace(self.folder / "older", lists)
        self.until(lambda: self.audit("recovered"), "the recovery")
        self.assertIn("no longer admitted", self.call("parley ls", code=1))

    def test_a_revocation_says_if_it_cannot_remove_a_password(self):
        self.serve()
        self.invite("north")
        tokens, obstacle = self.folder / "hub/tokens", self.folder / "hub/tokens.part"
        shared = tokens.read_text()
        tokens.write_text(shared + "user=north 0123456789abcdef\n")
        obstacle.mkdir()
        revoke = "parley certs revoke north --dir hub"
        self.assertIn("is saved, but no password was removed", self.call(revoke, code=1))
        obstacle.rmdir()
        self.call(revoke)
        self.assertEqual(tokens.read_text(), shared)

    def test_the_advice_after_a_failed_check_keeps_the_new_limits(self):
        self.serve()
        self.call(f"parley join {self.invite('north')} --data csv:north.csv --no-start")
        (self.folder / "the limits").write_text('dataset { name: "k" data: "csv:k.csv" }')
        said = self.call("parley join north --site-file 'the limits' --data none --no-start"
                         " -- --http=", code=1)
        self.assertIn("the new flags were not saved", said)
        self.assertIn("follows the first --", said)
        (self.folder / "k.csv").write_text((self.folder / "north.csv").read_text())
        self.call(said.split("to change: ")[1].splitlines()[0])
        settings = (self.folder / "north/join.textproto").read_text()
        self.assertIn(str(self.folder / "the limits"), settings)
        self.assertIn("--http=", settings)
        self.assertNotIn("north.csv", settings)

    def test_data_after_the_dashes_is_not_offered_unnoticed(self):
        self.serve()
        (self.folder / "limits").write_text('dataset { name: "k" data: "csv:north.csv" }')
        passed = f"csv:{self.folder / 'south.csv'}"
        said = self.call(f"parley join {self.invite('north')} --site-file limits --no-start"
                         f" -- --data {passed}")
        self.assertIn(f"offers all columns of {passed}; to stop that, remove --data from", said)
        self.call(f"parley join north --data {passed} --no-start")
        for data in ("none", "csv:north.csv"):
            self.assertIn(f"would override --data {data}",
                          self.call(f"parley join north --data {data} -- --data {passed}", code=2))
            said = self.call(f"parley join north --data {data} --no-start", code=2)
            self.assertIn("saved --data after -- would override", said)
        self.assertNotIn("all columns", self.call("parley join north --data none --no-start --"))
        self.assertNotIn("south.csv", (self.folder / "north/join.textproto").read_text())

    def test_join_says_which_limits_are_not_in_effect(self):
        hub = self.serve(more="-- --at-once 2")
        site = self.site(f"parley join {self.invite('north')} --data csv:north.csv"
                         " -- --evaluate-only --label a=b --label c=d")
        with (self.folder / "north/site.textproto").open("a") as file:
            file.write(f'secure_sum {{ sites {{ name: "a" key: "sha256:{"a" * 64}" }}'
                       f' sites {{ name: "b" key: "sha256:{"b" * 64}" }} }}')
        (self.folder / "limits").write_text("max_parameters: 100 max_task_minutes: 1")
        change = "parley join north --site-file limits --no-start -- --label=c=d"
        self.assertIn("lacks the pinned keys", self.call(change, code=1))
        with (self.folder / "limits").open("a") as file:
            file.write(" " + (self.folder / "north/site.textproto").read_text().splitlines()[-1])
        said = self.call(change)
        self.assertIn("saved ones, and omit --evaluate-only --label=a=b\n", said)
        self.assertIn("site.textproto: max_parameters, max_task_minutes, min_rows, disclosure",
                      said)
        self.assertIn("needs data", self.call("parley join north --data none --no-start", code=2))
        self.assertIn("only after a restart", said)
        self.stop(site)
        self.assertNotRegex(self.call(change), "omit|after a restart")
        (self.folder / "limits").rename(self.folder / "renamed")
        self.assertRegex(self.call("parley join north --site-file renamed --no-start"),
                         r"cannot tell which limits or pins of \S+/limits ")
        self.stop(hub)
        self.serve(more="--")
        self.assertIn("and omit --at-once", self.log.read_text())

    def test_a_refused_command_changes_nothing(self):
        hub = self.serve()
        line = self.invite("north")
        site = self.site(f"parley join {line} --data csv:north.csv")
        files = ("hub/*.textproto", "hub/certs/*", "north/*")
        before = self.contents(*files)
        for command in ("join north", "join north --data csv:south.csv",
                        f"serve hub --address localhost:{reserve_port()} --listen auto"):
            self.assertIn("already running", self.call(f"parley {command}", code=1))
        self.assertIn("already running", self.call(
            "parley-client --kit north/member.kit --state north --http 127.0.0.1:0", code=1))
        self.stop(site)
        for command in ("join north -- --bogus", "join north --data csv:absent.csv",
                        f"join north --address 127.0.0.1:{reserve_port()}",
                        f"join {line} --dir new --no-start", "certs revoke north ca --dir hub"):
            self.call(f"parley {command}", code=1)
        self.call("parley certs add a a --dir hub", code=2)
        self.stop(hub)
        with socket.create_server(("127.0.0.1", 0)) as taken:
            port = taken.getsockname()[1]
            for folder in ("hub", "new"):
                serve = f"parley serve {folder} --address localhost:{port} --listen auto"
                self.assertIn("cannot listen", self.call(serve, code=1))
                if folder == "hub":
                    self.call(f"{serve} -- --insecure", code=2)
                self.assertIn("ease", self.call(f"{serve} -- --standby --lease x", code=1))
                for flags in ("--bogus", "--at-once 0", f"--policy {self.folder}/rows.csv"):
                    self.call(f"{serve} -- {flags}", code=2)
        self.assertEqual(self.contents(*files), before)
        self.assertFalse((self.folder / "new").exists())
        (self.folder / "hub/certs/crl.pem").unlink()
        for command in ("certs revoke north --dir hub", "backup hub new"):
            self.assertIn("crl.pem is missing", self.call(f"parley {command}", code=1))

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_root_leaves_the_files_to_their_owner(self):
        hub = self.serve()
        self.call(f"parley join {self.invite('alice --role analyst')} --dir alice")
        with (self.folder / "hub/tokens").open("a") as tokens:
            tokens.write(f"user=bob {'b' * 20}\nuser=bobby {'c' * 20}\n")
        (self.folder / "restored").mkdir()
        subprocess.run("chown -R 65534 hub alice restored".split(), cwd=self.folder, check=True)
        self.addCleanup(os.umask, os.umask(0o077))
        for command in ("invite bob --dir hub", "certs revoke bob --dir hub", "join alice",
                        "certs renew ca hub.example --dir hub", "backup hub copy",
                        f"restore copy restored {NONE}"):
            self.call(f"parley {command}")
        for path in self.contents("hub/certs/**/*", "hub/tokens", "alice/*", "restored/**/*"):
            self.assertEqual(path.stat().st_uid, 65534, path)
        self.assertEqual(re.findall(r"user=(\w+)", (self.folder / "hub/tokens").read_text()),
                         ["bobby"])
        hub.send_signal(signal.SIGSTOP)
        self.assertIn("may not be in force", self.call("parley certs revoke alice --dir hub", 1))

    def test_members_learn_the_address_of_a_standby(self):
        one, two = f"127.0.0.1:{self.port}", f"localhost:{self.http}"
        leader = self.serve_at(one, more="-- --standby")
        self.call(f"parley join {self.invite('alice --role analyst')}")
        self.site(f"parley join {self.invite('north')} --data csv:north.csv")
        self.start(f"parley serve hub --address {two}", "standing by")
        self.until(lambda: self.addresses("north") == [one, two], "the standby's address")
        self.call("parley ls")
        line = self.invite("south")
        leader.kill()
        wait_for_text(self.folder / "3.log", "live at")
        self.site(f"parley join {line} --data csv:south.csv")
        self.call('parley fit "died ~ age" --family binomial --min-sites 2')
        self.assertEqual(self.addresses("south"), [two, one])
        self.assertIn("the running", self.call("parley certs revoke south --dir hub"))

    def test_coordinators_of_one_folder_keep_each_others_settings(self):
        one, two, page = (f"127.0.0.1:{port}" for port in (self.port, reserve_port(), self.http))

        def saved(field):
            return re.findall(rf'(?m)^{field}: "(.*)"',
                              (self.folder / "hub/serve.textproto").read_text())

        leader = self.serve_at(one, more=f"--listen {one} -- --standby")
        standby = self.start(f"parley serve hub --address {two} --listen {two} --http {page}",
                             "standing by")
        self.assertEqual((saved("listen"), saved("http")), ([one], ["127.0.0.1:0"]))
        self.stop(standby)
        self.stop(leader)
        self.serve_at(one)
        self.assertEqual(saved("address"), [one, two])

    def test_a_study_keeps_its_approval_and_its_queried_rows_through_a_takeover(self):
        sites = ("north", "south")
        (self.folder / "plan").write_text(PLAN)
        leader = self.serve_at(f"127.0.0.1:{self.port}", more="-- --standby")
        self.start(f"parley serve hub --address 127.0.0.1:{self.http}", "standing by")
        self.call(f"parley join {self.invite('alice --role analyst')}")
        self.call(f"parley join {self.invite('bob --role analyst')} --dir bob")
        for site in sites:
            (self.folder / f"{site}.site").write_text(QUERYING_SITE % site)
            self.site(f"parley join {self.invite(site)} --site-file {site}.site")
        question = "parley fit y~x --study plan --min-sites 2 --json"
        fit = self.start(question, "its SQL (north, south)")
        self.call("parley approve --dir north dose --yes")
        wait_for_text(self.folder / "hub/runs/fit-1/log", "north joined")
        leader.kill()
        wait_for_text(self.log, "reconnected")
        self.call("parley approve --dir south dose --yes")
        self.assertEqual(fit.wait(120), 0, self.log.read_text())
        for site in sites:  # The first call found the columns.
            self.assertEqual((self.folder / f"{site}.calls").read_text().count("\n"), 2)
        resumed, undisturbed = (json.loads(re.search(r"(?m)^\{.*", text)[0])
                                for text in (self.log.read_text(), self.call(question)))
        self.assertEqual((resumed["rows"], resumed["terms"]), (80, undisturbed["terms"]))
        self.until((self.folder / "north/results/fit-1.safetensors").exists, "the result")
        self.assertIn("fit-1", self.call("parley ls"))
        self.assertNotIn("fit-1", self.call("parley ls --kit bob/member.kit"))

    def test_a_device_enrols_again_with_a_line_from_before_a_move(self):
        new = f"127.0.0.1:{self.http}"
        join = "parley join %s --dir device --data csv:rows.csv,target=y --no-start"
        hub = self.serve_at(f"127.0.0.1:{self.port}")
        self.call(join % self.invite("meter --devices 2"))
        # A new line makes it enrol again, as an expired certificate would.
        self.call("parley certs revoke meter --dir hub")
        line = self.invite("meter --devices 2")
        self.stop(hub)
        self.serve_at(new)
        self.call(f"parley join device --address {new} --no-start")
        self.call(join % line)
        self.assertEqual(self.addresses("device"), [new])

    def test_a_fleet_joins_with_one_invitation(self):
        self.serve()
        page = Page("docs/fleets.md")
        invite = page.block("parley invite").commands()[0].replace("100000", "3")
        self.env["PARLEY_INVITATION"] = self.call(invite).splitlines()[0]
        self.assertIn("open invitation", self.call(invite, code=1))
        self.call("parley submit run.textproto hub --set stop.rounds=1 "
                  "--set cohort.check_in_seconds=1 --set cohort.max=2 --set cohort.min=2")
        join = page.block("parley join").commands()[0]
        first = self.start(join.replace("device", "d1"), "waiting")
        self.call(join.replace("device", "d2"))
        self.assertEqual(first.wait(120), 0)
        wait_for_text(self.folder / "hub/runs/run-1/status.json", "finished")
        self.call(join.replace("device", "d1"))
        self.assertRegex(self.call("parley members hub"), r"meter +fleet +invited, 2 of 3 used; 2 ")

        self.call("parley certs revoke meter --dir hub")
        self.assertIn("withdrawn", self.call(join, code=1))
        self.assertEqual(self.call("parley pin d1").count("meter-"), 2)
        self.call("parley certs revoke 'meter-*' --dir hub")
        self.assertIn("revoked", self.call("parley pin d1", code=1))
        certs = self.folder / "hub/certs"
        self.assertIn("certificate revoked", subprocess.run(
            ["openssl", "verify", "-crl_check", "-CAfile", "ca.pem", "-CRLfile", "crl.pem",
             next(certs.glob("meter-*.pem"))], cwd=certs, capture_output=True, text=True).stderr)


if __name__ == "__main__":
    unittest.main()
