#!/usr/bin/python3
"""A coordinator with a queue, its clients, and what scripts do with it.

usage: queue_test.py BIN_DIR
"""
import contextlib
import functools
import json
import pathlib
import re
import signal
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from folders import TestFolder  # noqa: E402
from processes import rounds_of  # noqa: E402
from waiting import suspend, wait_until  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
PATIENCE = 300  # seconds, for what takes a few
LONG = 200  # rounds: not over before somebody who has seen five acts
RUN = """
model { mlp { hidden: 100 } }
data {
  train { mixture { rows: 3000 features: 50 classes: 10 } }
  partition { parts: 3 dirichlet { alpha: 0.5 min_rows: 50 } }
}
local { sgd { batch_size: 50 epochs: 1 } step_size { initial: 0.05 } momentum: 0.5 }
checkpoints { every: 3 }
cohort { min: 3 }
"""
TABLE = "".join(f"{i / 100},{i * 37 % 100 / 100}\n" for i in range(100))


class QueueTest(unittest.TestCase):
    def setUp(self):
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.folder = pathlib.Path(temp.name)
        self.wait_until = functools.partial(wait_until, seconds=PATIENCE, logs=self.folder)
        self.runs = self.folder / "runs"
        self.address = f"unix:{self.folder}/socket"
        self.stack = contextlib.ExitStack()
        self.addCleanup(self.stack.close)

    def write(self, name, seed, rounds, extra=""):
        path = self.folder / f"{name}.textproto"
        path.write_text(f"{RUN}\nstop {{ rounds: {rounds} }}\nseed: {seed}\n{extra}")
        return path

    def start(self, *command):
        process = subprocess.Popen(command)
        self.stack.callback(lambda: (process.kill(), process.wait()))
        return process

    def server(self, *flags):
        return self.start(BIN / "parley-server", "--queue", "--dir", self.runs, "--log",
                          self.folder / "server.log", "--listen", self.address, *flags)

    def clients(self, parts=range(3)):  # named as parley run does
        return [self.start(BIN / "parley-client", "--server", self.address,
                           "--name", f"client-{part + 1:04}", "--data", f"part:{part}",
                           "--log", self.folder / f"client-{part}.log") for part in parts]

    def parley(self, *words, code=0, cwd=None):
        done = subprocess.run([BIN / "parley", *words], capture_output=True, text=True,
                              timeout=PATIENCE, cwd=cwd)
        self.assertEqual(done.returncode, code, f"{words}: {done.stdout}{done.stderr}")
        return done.stdout if code == 0 else done.stdout + done.stderr

    def submit(self, file, *flags):
        return self.parley("submit", file, self.address, *flags).splitlines()[0]

    def watch(self, run, code=0):
        return self.parley("watch", self.address, "--run", run, code=code)

    def ls(self, *flags):
        lines = self.parley("ls", self.address, "--json", *flags).splitlines()
        return {run["run"]: run for run in map(json.loads, lines)}

    def await_listening(self):
        self.wait_until(lambda: subprocess.run(
            [BIN / "parley", "ls", self.address], capture_output=True).returncode == 0)

    def log(self, name):
        path = self.folder / f"{name}.log"
        return path.read_text() if path.exists() else ""

    def metrics(self, run):
        return rounds_of(self.runs / run)

    def hashes(self, run):
        return [report["model_hash"] for report in self.metrics(run)]

    def hashes_alone(self, file):
        """Of the same run, undisturbed, with clients of its own."""
        folder = self.folder / f"alone-{file.stem}"
        self.parley("run", file, "--dir", folder)
        lines = (folder / "metrics.jsonl").read_text().splitlines()
        return [json.loads(line)["model_hash"] for line in lines]

    def test_a_stopped_run_is_resumed_to_the_same_model(self):
        file = self.write("a", 1, LONG)
        self.server()
        clients = self.clients()
        self.await_listening()
        self.submit(file)
        self.wait_until(lambda: len(self.metrics("a-1")) >= 5)
        suspend(clients[0])
        self.parley("stop", self.address, "--run", "a-1")
        self.watch("a-1", code=3)
        clients[0].send_signal(signal.SIGCONT)
        self.assertLess(len(self.metrics("a-1")), LONG)
        # The request is refused for the moment in which the run is still closing.
        self.wait_until(lambda: subprocess.run(
            [BIN / "parley", "submit", "--resume", "a-1", self.address]).returncode == 0)
        self.watch("a-1")
        self.assertEqual(self.hashes("a-1"), self.hashes_alone(file))

    def test_runs_share_the_clients_and_come_to_the_same_models(self):
        a, b = self.write("a", 1, 5, 'tags: "base"'), self.write("b", 2, 4)
        want_a, want_b = self.hashes_alone(a), self.hashes_alone(b)
        self.assertNotEqual(want_a[:4], want_b)

        server = self.server("--at-once", "2")
        clients = self.clients()  # before there is any run
        self.await_listening()
        self.assertIn("no runs", self.parley("ls", self.address))

        with self.subTest("one after another"):
            self.assertEqual(self.submit(a, "--tag", "x", "--watch"), "a-1")
            self.assertEqual(self.submit(b, "--tag", "x", "--tag", "y", "--watch"), "b-1")
            self.assertEqual(self.hashes("a-1"), want_a)
            self.assertEqual(self.hashes("b-1"), want_b)

        with self.subTest("side by side"):
            # Neither ends without this one, whose session that waits gets a-2.
            suspend(clients[2])
            self.assertEqual([self.submit(a), self.submit(b)], ["a-2", "b-2"])
            self.wait_until(lambda: [
                self.ls()[run]["clients"] for run in ("a-2", "b-2")] == [3, 2])
            clients[2].send_signal(signal.SIGCONT)
            self.watch("a-2")
            self.watch("b-2")
            self.assertEqual(self.hashes("a-2"), want_a)
            self.assertEqual(self.hashes("b-2"), want_b)

        with self.subTest("lists and tags"):
            runs = self.ls()
            self.assertEqual(list(runs), ["a-1", "b-1", "a-2", "b-2"])
            self.assertEqual({run["state"] for run in runs.values()}, {"FINISHED"})
            self.assertEqual(runs["a-1"]["tags"], ["base", "x"])
            self.assertEqual(list(self.ls("--tag", "x")), ["a-1", "b-1"])
            self.assertEqual(list(self.ls("--tag", "x", "--tag", "y")), ["b-1"])
            self.assertEqual(list(self.ls("--tag", "none")), [])

        with self.subTest("one model, many runs"):
            models = [(self.runs / run / "model.safetensors").read_bytes()
                      for run in ("a-1", "a-2")]
            self.assertEqual(models[0], models[1])

        for process in clients:
            self.assertIsNone(process.poll(), "a client left")
        server.send_signal(signal.SIGINT)
        self.assertEqual(server.wait(PATIENCE), 0)
        for process in clients:
            process.send_signal(signal.SIGINT)
        self.assertEqual([p.wait(PATIENCE) for p in clients], [0] * 3)

    def test_a_gossip_run_waits_its_turn_and_the_clients_become_its_peers(self):
        first, gossip = self.write("a", 1, 4), self.folder / "g.textproto"
        gossip.write_text(
            RUN.replace("checkpoints { every: 3 }\ncohort { min: 3 }",
                        "gossip { topology { ring {} } }").replace(
                "  partition", "  test { mixture { rows: 300 features: 50 classes: 10 } }\n"
                "  partition") + "stop { rounds: 6 } seed: 5")
        server = self.server()
        self.await_listening()
        self.assertEqual([self.submit(first), self.submit(gossip)], ["a-1", "g-1"])
        # Without clients the first waits, and the second behind it: by its folder, too.
        seen = self.folder / "seen"
        with seen.open("w") as out:
            watch = subprocess.Popen([BIN / "parley", "watch", f"{self.runs / 'g-1'}/", "--json"],
                                     stdout=out)
        self.stack.callback(lambda: (watch.kill(), watch.wait()))
        self.wait_until(lambda: "QUEUED" in seen.read_text().upper())
        server.send_signal(signal.SIGKILL)
        server.wait()
        watch.kill()
        watch.wait()
        self.assertIn("has not started yet", self.parley("watch", self.runs / "g-1", code=1))

        self.server()
        self.clients()
        self.await_listening()
        self.watch("g-1")
        self.assertEqual(self.ls()["a-1"]["state"], "FINISHED")
        rounds = self.metrics("g-1")
        self.assertEqual([len(r["counted"]) for r in rounds], [3] * 6)
        self.assertEqual(len(rounds[-1]["evaluations"]), 3)
        self.assertEqual(self.hashes("g-1")[-1], self.hashes_alone(gossip)[-1])

    def test_a_queue_outlives_its_coordinator(self):
        long, short = self.write("long", 3, LONG), self.write("short", 4, 3)
        want_long, want_short = self.hashes_alone(long), self.hashes_alone(short)
        server, clients = self.server(), self.clients()
        self.await_listening()
        self.submit(long)
        self.submit(short)
        self.submit(short, "--name", "last")
        self.wait_until(lambda: len(self.metrics("long-1")) >= 5)
        suspend(clients[1])  # no round ends from here on
        self.assertLess(len(self.metrics("long-1")), LONG, "too fast to be disturbed")
        self.assertEqual((self.runs / "queue").read_text(), "long-1\nshort-1\nlast-1\n")
        server.kill()
        server.wait()
        clients[1].send_signal(signal.SIGCONT)

        self.server()
        self.await_listening()
        self.watch("last-1")
        self.assertEqual(self.hashes("long-1"), want_long)
        self.assertEqual(self.hashes("short-1"), want_short)
        self.assertEqual(self.hashes("last-1"), want_short)
        self.wait_until(lambda: (self.runs / "queue").read_text() == "")
        self.assertIn("joined run long-1", self.log("client-0"))
        self.assertIn("term 2", self.log("client-0"))  # the same process in both

    def test_an_orderly_end_leaves_the_runs_to_be_resumed(self):
        long = self.write("long", 5, LONG)
        want = self.hashes_alone(long)
        server, _ = self.server(), self.clients()
        self.await_listening()
        self.submit(long)
        self.wait_until(lambda: len(self.metrics("long-1")) >= 5)
        server.send_signal(signal.SIGTERM)
        self.assertEqual(server.wait(PATIENCE), 0)
        self.assertLess(len(self.metrics("long-1")), LONG, "the run was too fast")
        self.assertFalse((self.runs / "long-1" / "status.json").exists())
        self.assertEqual(self.parley("watch", self.runs / "long-1", code=1).count("\n"), 1)
        self.server()
        self.await_listening()
        self.watch("long-1")
        self.assertEqual(self.hashes("long-1"), want)

    def test_a_status_that_a_crash_has_lost_has_the_best_rounds_scores(self):
        file = self.folder / "best.textproto"
        file.write_text(RUN.replace("data {", "data { held_out: 0.2").replace("0.05", "0.3")
                        + "stop { rounds: 200 patience: 2 }")
        server, _ = self.server(), self.clients()
        self.await_listening()
        run = self.submit(file)
        self.watch(run)
        server.send_signal(signal.SIGTERM)
        self.assertEqual(server.wait(PATIENCE), 0)
        (self.runs / run / "status.json").unlink()
        (self.runs / "queue").write_text(f"{run}\n")
        self.server()
        self.wait_until((self.runs / run / "status.json").exists)
        losses = [one["held_out"]["loss"] for one in self.metrics(run)]
        self.assertLess(min(losses), losses[-1])
        self.assertEqual(json.loads((self.runs / run / "status.json").read_text())["loss"],
                         min(losses))

    def test_stop(self):
        file = self.write("run", 6, 3)
        self.server()
        self.await_listening()
        first, second = self.submit(file), self.submit(file)  # nobody trains
        self.assertEqual(self.ls()[second]["state"], "QUEUED")
        self.wait_until(lambda: self.ls()[first]["state"] == "WAITING")
        self.parley("stop", self.address, "--run", second, "--reason", "not wanted")
        self.assertIn("not wanted", self.watch(second, code=3))
        self.assertEqual(self.ls()[second]["state"], "STOPPED")
        self.assertEqual(json.loads((self.runs / second / "status.json").read_text())["reason"],
                         "not wanted")
        # The queue is saved after the end has been announced.
        self.wait_until(lambda: (self.runs / "queue").read_text() == f"{first}\n")
        # A run that is starting has a journal before it has an address.
        (self.runs / first / "address").unlink()
        self.assertNotIn("interrupted", self.parley("ls", self.runs))
        self.parley("stop", self.runs / first)  # by its folder
        self.watch(first, code=3)
        self.wait_until(lambda: (self.runs / "queue").read_text() == "")
        self.assertIn("nothing to stop", self.parley("stop", self.runs / first))

        # Those who come now are for the next run, and come to no harm.
        clients = self.clients()
        self.wait_until(lambda: "waiting for a run" in self.log("client-0"))
        third = self.submit(file)
        self.watch(third)
        self.assertEqual([p.poll() for p in clients], [None] * 3)

    def test_a_run_that_a_client_cannot_train_costs_that_run_only(self):
        mine = self.folder / "custom.textproto"
        mine.write_text('model { custom { name: "odd" spec { tensors { name: "w" shape: 3 } } } }\n'
                        "data { train { mixture { rows: 3000 features: 50 classes: 10 } }\n"
                        "  partition { parts: 3 } }\n"
                        "start { zeros {} } cohort { min: 3 } stop { rounds: 1 }\n")
        self.server("--at-once", "2")
        clients = self.clients()
        self.await_listening()
        odd = self.submit(mine)
        self.wait_until(lambda: all(
            "no longer taking part" in self.log(f"client-{i}") for i in range(3)))
        self.watch(self.submit(self.write("good", 7, 2)))
        # One that lets only two of them in.
        self.watch(self.submit(self.write("two", 8, 2), "--set", "data.partition.parts=2",
                               "--set", "cohort.min=2"))
        self.assertIn("partition 2", self.log("client-2"))
        self.watch(self.submit(self.write("again", 9, 2)))
        self.assertIn(self.ls()[odd]["state"], ("WAITING", "RUNNING"))
        self.parley("stop", self.address, "--run", odd)
        self.watch(odd, code=3)
        self.assertEqual([p.poll() for p in clients], [None] * 3)

    def test_a_run_that_no_client_fits_lets_the_next_one_go_first(self):
        odd = self.folder / "odd.textproto"
        odd.write_text("model { logistic {} features: 7 }\n"
                       "local { gd {} step_size { initial: 1 } }\n"
                       "cohort { min: 2 } stop { rounds: 2 }\n")
        data = self.folder / "four.csv"
        data.write_text("a,b,c,d,y\n" + "1,2,3,4,0\n4,3,2,1,1\n" * 5)
        self.server()
        clients = [self.start(BIN / "parley-client", "--server", self.address, "--name", name,
                              "--data", f"csv:{data},target=y",
                              "--log", self.folder / f"{name}.log")
                   for name in ("site-1", "site-2")]
        self.await_listening()
        first = self.submit(odd)
        self.watch(self.submit(odd, "--set", "model.features=4"))
        # One refusal is enough to let the next run go first; the other may come later.
        self.wait_until(lambda: re.search(
            "site-1: .*7.*site-2: .*7", self.ls()[first]["detail"]))
        self.assertEqual(self.ls()[first]["state"], "WAITING")
        self.assertIn("site-1: ", self.watch(
            self.submit(odd, "--set", "limits.unfit_seconds=1"), code=1))
        self.assertEqual([p.poll() for p in clients], [None] * 2)

    def test_a_gossip_run_takes_all_sites_that_are_there(self):
        run = self.folder / "g.textproto"
        run.write_text("model { logistic {} } local { gd {} step_size { initial: 0.1 } }\n"
                       "cohort { min: 2 } stop { rounds: 3 } gossip {}\n")
        data = self.folder / "rows.csv"
        data.write_text("a,b,y\n" + "1,2,0\n2,1,1\n" * 5)
        self.server()
        for name in ("site-1", "site-2", "site-3"):
            self.start(BIN / "parley-client", "--server", self.address, "--name", name,
                       "--data", f"csv:{data},target=y", "--log", self.folder / f"{name}.log")
        self.await_listening()
        self.wait_until(lambda: self.parley("sites", self.address).count("idle") >= 3)
        self.watch(self.submit(run))
        self.assertEqual(len(self.metrics("g-1")[-1]["counted"]), 3)

    def start_table_site(self, rows, *flags):
        """Starts a queue with one site, and returns a run file for it."""
        (self.folder / "rows.csv").write_text("a,y\n" + rows)
        self.server()
        self.start(BIN / "parley-client", "--server", self.address, "--name", "site", "--data",
                   f"csv:{self.folder}/rows.csv,target=y", "--log", self.folder / "site.log", *flags)
        self.await_listening()
        self.wait_until(lambda: "idle" in self.parley("sites", self.address))
        run = self.folder / "t.textproto"
        run.write_text("model { linear_regression {} features: 1 } data { by_name: false }"
                       "local { gd {} step_size { initial: 0.1 } } stop { rounds: 3 }"
                       "cohort { min: 1 }")
        return run

    def test_a_site_returns_to_a_run_once_its_file_is_corrected(self):
        self.watch(self.submit(self.start_table_site("")), code=1)
        (self.folder / "rows.csv").write_text("a,y\n" + TABLE)
        self.wait_until(lambda: subprocess.run(
            [BIN / "parley", "submit", "--resume", "t-1", self.address]).returncode == 0)
        self.watch("t-1")

    def test_a_site_that_could_not_note_its_rows_tries_again(self):
        state = self.folder / "state"
        self.small_disk(state)
        (self.folder / "site").write_text("disclosure {}")
        run = self.start_table_site(TABLE, "--state", state, "--site-file", self.folder / "site")
        with contextlib.suppress(OSError), open(state / "filler", "wb", buffering=0) as filler:
            while True:
                filler.write(bytes(4096))
        self.submit(run)
        self.wait_until(lambda: "cannot record the rows" in self.log("site"))
        (state / "filler").unlink()
        self.watch("t-1")

    def small_disk(self, folder):
        """A file system of its own, which root can make."""
        folder.mkdir()
        mount = ["mount", "-t", "tmpfs", "-o", "size=6m", "tmpfs", folder]
        if subprocess.run(mount, capture_output=True).returncode:
            self.skipTest("no file system can be mounted here")
        self.stack.callback(subprocess.run, ["umount", "--lazy", folder])

    def test_a_full_disk_is_a_pause(self):
        a, b = self.write("a", 1, 40), self.write("b", 2, 3)
        want_a, want_b = self.hashes_alone(a), self.hashes_alone(b)
        self.small_disk(self.runs)
        server, clients = self.server(), self.clients()
        self.await_listening()
        suspend(clients[0])
        self.submit(a)
        self.submit(b)
        # All but a few bytes are somebody else's before the first round ends.
        ballast = self.runs / "ballast"
        with open(ballast, "wb", buffering=0) as file, contextlib.suppress(OSError):
            while file.write(bytes(4096)):
                pass
        clients[0].send_signal(signal.SIGCONT)
        waits = f"waiting for disk space in {self.runs}/a-1"
        self.wait_until(lambda: waits in self.parley("ls", self.address))
        self.assertIn(waits, self.log("server"))
        watched = self.folder / "watched"
        with watched.open("w") as out:
            watch = subprocess.Popen([BIN / "parley", "watch", self.address, "--run", "a-1"],
                                     stdout=out, stderr=out)
            self.stack.callback(lambda: (watch.kill(), watch.wait()))
        self.wait_until(lambda: waits in watched.read_text())
        self.assertIn("No space left", self.parley("submit", b, self.address, code=1))

        with self.subTest("nor does a coordinator fail that is started meanwhile"):
            server.send_signal(signal.SIGTERM)
            self.assertEqual(server.wait(PATIENCE), 0)
            self.server()
            self.wait_until(lambda: self.log("server").count(
                "waiting for disk space") > 1)
            self.assertEqual((self.runs / "queue").read_text(), "a-1\nb-1\n")

        ballast.unlink()
        self.await_listening()
        self.watch("a-1")
        self.watch("b-1")
        self.assertEqual(self.hashes("a-1"), want_a)
        self.assertEqual(self.hashes("b-1"), want_b)
        self.wait_until(lambda: (self.runs / "queue").read_text() == "")

    def test_what_scripts_hear(self):
        bad = self.write("bad", 8, 3, "evaluation { every: -1 }\nwhat: 3\n")
        good = self.write("good", 8, 3)
        data = self.folder / "data.textproto"
        data.write_text("model { logistic {} }\ndata { train { libsvm { path: \"none.svm\" } } }\n"
                        "local { gd {} step_size { initial: 1 } }\nstop { rounds: 1 }\n")
        self.assertIn("socket", self.parley("submit", good, self.address, code=1))
        self.assertIn("HOST:PORT", self.parley("submit", good, code=2))
        self.server()
        self.await_listening()
        said = self.parley("submit", bad, self.address, "--set", "stop.rounds=0",
                           "--tag", "no tag", code=2)
        for wrong in ("bad.textproto:", "no field what", "evaluation.every", "--set stop.rounds=0"):
            self.assertIn(wrong, said)
        self.assertIn("tags[0]", self.parley("submit", good, self.address,
                                             "--tag", "no tag", code=2))
        self.assertIn(str(self.folder / "none.svm"),
                      self.parley("submit", data, self.address, code=2))
        self.assertIn("no such file", self.parley(
            "submit", self.folder / "none", self.address, code=2).lower())
        self.assertEqual(self.ls(), {})
        self.assertEqual(list(self.runs.glob("*-1")), [])
        reply = json.loads(self.parley("submit", "good.textproto", self.runs, "--json",
                                       cwd=self.folder))
        self.assertEqual(reply, {"run": "good-1", "folder": f"{self.runs}/good-1", "position": 0})
        for command in ("watch", "stop"):
            self.assertIn("other", self.parley(command, self.address, "--run", "other", code=1))
        # A second one in the same folder.
        self.assertEqual(self.start(BIN / "parley-server", "--queue", "--dir", self.runs,
                                    "--listen", "127.0.0.1:0").wait(PATIENCE), 1)
        self.assertEqual(self.start(BIN / "parley-server", "--queue", "--run-file",
                                    good).wait(PATIENCE), 2)

    def test_a_single_run_has_no_queue(self):
        file = self.write("one", 9, 3)
        self.start(BIN / "parley-server", "--run-file", file, "--dir", self.folder / "one",
                   "--listen", self.address, "--log", self.folder / "one.log")
        self.await_listening()
        self.assertIn("--queue", self.parley("submit", file, self.address, code=1))
        self.assertEqual(list(self.ls()), ["one"])
        clients = self.clients()
        self.watch("one")
        self.assertEqual([p.wait(PATIENCE) for p in clients], [0] * 3)


if __name__ == "__main__":
    unittest.main()
