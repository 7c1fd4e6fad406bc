#!/usr/bin/python3
"""An operator's daily work: kits, deleting runs, retention and file limits.

usage: upkeep_test.py BIN_DIR
"""

import json
import os
import pathlib
import re
import resource
import shutil
import subprocess
import sys
import unittest
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from guards import ENDLESS_RUN, GuardTest, tls_flags  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
QUEUE = "--queue --listen localhost:0 --audit audit.log"
SHORT = """
model { softmax {} }
data { train { mixture { rows: 60 features: 4 classes: 3 } } partition { parts: 1 } }
local { gd { steps: 1 } step_size { initial: 0.01 } }
stop { rounds: 2 }
"""


class UpkeepTest(GuardTest):
    bin = BIN

    def setUp(self):
        super().setUp()
        self.write("a.textproto", SHORT)

    def says(self, line, text, code=0):
        done = self.call(line)
        self.assertEqual(done.returncode, code, f"{line}\n{done.stdout}")
        self.assertIn(text, done.stdout)

    def queue(self, flags=""):
        """Starts a queue with one client."""
        server, self.address = self.serve(f"{QUEUE} {flags}")
        self.start("client.log", f"parley-client --server {self.address}")
        return server

    def train(self, expected, flags=""):
        self.says(f"parley submit a.textproto runs --watch {flags}", f"{expected} finished")

    def listed(self):
        lines = self.call(f"parley ls {self.address} --json").stdout.splitlines()
        return [json.loads(line)["run"] for line in lines]

    def folders(self):
        return sorted(path.parent.name for path in self.cwd.glob("runs/*/run.textproto"))

    def test_a_kit_is_enough_for_every_command(self):
        for words in ("init", "add localhost --role coordinator", "add north",
                      "add ann bob --role researcher"):
            self.check_call(f"parley certs {words}")
        self.write("policy", "rule { name: ['ann', 'bob'] role: RESEARCHER }"
                             "rule { name: 'north' role: CLIENT }")
        _, address = self.serve(f"{QUEUE} --policy policy {tls_flags('localhost')}")
        self.check_call(f"parley certs kit north bob --address {address}")
        # The first address does not respond.
        self.check_call(f"parley certs kit ann --address unix:{self.cwd}/none --address {address}")
        self.write("rows.csv", "x,y\n" + "".join(f"{i % 7},{i % 2}\n" for i in range(80)))
        self.write("fit.textproto", "model { logistic {} } local { newton {} } cohort { min: 1 }")
        self.start("north.log", "parley-client --kit certs/north.kit --data csv:rows.csv,target=y")
        for line, text in (("submit fit.textproto --watch", "fit-1 finished"), ("ls", "ann"),
                           ("watch", "fit-1 finished"), ("logs --metrics", "model_hash"),
                           ("summary", "x"), ("model show", "norm"),
                           ("model export m.npz", "m.npz"), ("predict rows.csv", "prediction"),
                           ("evaluate rows.csv --target y", "accuracy"), ("report", "report.html"),
                           ("stop", "nothing to stop"), ("describe", "north"),
                           (f"ls {address}", "fit-1")):
            with self.subTest(line):
                self.says(f"parley {line} --kit certs/ann.kit", text)
        self.assertEqual(self.read("report.html"), self.read("runs/fit-1/report.html"))
        self.says("parley study cross-site fit.textproto --kit certs/north.kit", "north", 1)
        self.says("parley ls --kit certs/ann.kit --tls-ca certs/ca.pem", "--tls-ca", 2)
        self.says("parley watch --kit rows.csv", "rows.csv", 2)

        self.says("parley rm --run fit-1 --kit certs/bob.kit", "role operator", 1)
        self.says("parley rm --run fit-1 --kit certs/ann.kit", "removed fit-1")
        self.wait_until(lambda: self.audited("removed", "finished"))
        self.assertEqual([(e["name"], e["run"]) for e in self.audited("removed")],
                         [("ann", "fit-1")])
        self.assertEqual([e["name"] for e in self.audited("refused", "remove")], ["bob"])

    def test_rm_deletes_only_what_is_over_and_unneeded(self):
        server = self.queue()
        self.train("a-1")
        self.train("a-2")
        self.check_call("parley submit a.textproto runs --name next --set cohort.clients=x "
                        "--set start.run=runs/a-1")
        self.says("parley rm runs/next-1", "has not ended", 1)
        self.says("parley rm runs/a-1", "next-1", 1)
        shutil.copytree(self.cwd / "runs/a-2", self.cwd / "outside")
        (self.cwd / "runs/link-1").symlink_to(self.cwd / "outside")
        (self.cwd / "runs/a-2/link").symlink_to(self.cwd / "outside")
        for name in ("../outside", "..", ".", "link-1", "queue", self.cwd / "outside", "a-9"):
            self.says(f"parley rm {self.address} --run {name}", "run", 1)
        (self.cwd / "runs/link-1").unlink()
        self.says(f"parley rm {self.address}", "--run", 1)
        self.says("parley rm outside", "delete it yourself", 1)
        shutil.copytree(self.cwd / "outside", self.cwd / "a-2-study")
        self.says("parley rm a-2-study", "delete it yourself", 1)
        (self.cwd / "runs/mine").mkdir()
        self.write("runs/mine/run.textproto", SHORT)
        self.says(f"parley rm {self.address} --run mine", "delete it yourself", 1)
        shutil.rmtree(self.cwd / "runs/mine")
        self.says(f"parley rm {self.address} --run a-2", "removed a-2")
        self.assertTrue((self.cwd / "outside/model.safetensors").exists())
        self.assertEqual(self.listed(), ["a-1", "next-1"])

        self.kill(server)  # The same rules hold without a coordinator.
        self.says("parley rm runs/a-1", "next-1", 1)
        self.says("parley rm runs/next-1", "has not ended", 1)
        shutil.move(self.cwd / "outside", self.cwd / "runs/.removed-a-0")  # as after a crash
        self.queue()
        self.assertEqual(self.listed(), ["a-1", "next-1"])
        self.check_call("parley stop runs --run next-1")
        self.says("parley watch runs --run next-1", "stopped", 3)
        self.check_call("parley rm runs/a-1 runs/next-1/")
        self.assertEqual(self.folders(), [])

    def test_no_name_is_used_twice(self):
        server = self.queue()
        self.train("a-1")
        self.check_call("parley rm runs/a-1")
        self.train("a-2")
        self.kill(server)
        shutil.rmtree(self.cwd / "runs/a-2")
        self.queue()
        self.train("a-3")
        self.says("parley run a.textproto", "runs/a-4")

    def test_a_run_that_cannot_start_is_listed_as_failed(self):
        self.write("start.safetensors", "no model")
        self.call("parley run a.textproto --dir runs/a-1 --set start.file=start.safetensors")
        self.says("parley ls runs", "failed")

    def test_descriptions_displace_no_model(self):
        self.write("rows.csv", "x,y\n" + "".join(f"{i},{i % 2}\n" for i in range(40)))
        _, self.address = self.serve(f"{QUEUE} --keep-runs 1")
        self.start("client.log",
                   f"parley-client --server {self.address} --data csv:rows.csv,target=y")
        self.write("a.textproto", "model { logistic {} } stop { rounds: 2 } cohort { min: 1 } "
                                  "local { gd {} step_size { initial: 0.01 } }")
        self.train("a-1")
        self.write("d.textproto", "describe {} cohort { min: 1 }")
        for _ in range(2):
            self.check_call("parley submit d.textproto runs --watch")
        self.wait_until(lambda: self.listed() == ["a-1", "d-2"])

    def test_keep_runs(self):
        server = self.queue()
        for name in ("a-1", "a-2", "a-3"):
            self.train(name)
        self.check_call("parley submit a.textproto runs --name next --set cohort.clients=x "
                        "--set start.run=runs/a-1")
        self.check_call("parley run a.textproto --dir runs/mine-1")
        self.kill(server)
        (self.cwd / "runs/a-2/status.json").touch()  # as restoring a backup can
        self.queue("--keep-runs 1")
        self.wait_until(lambda: self.listed() == ["a-1", "a-3", "next-1"])
        # A run without results displaces none.
        self.check_call("parley stop runs --run next-1")
        self.wait_until(lambda: self.listed() == ["a-3", "next-1"])
        self.train("a-4")
        self.wait_until(lambda: len(self.audited("removed", "--keep-runs")) == 3)
        self.assertEqual(self.folders(), ["a-4", "mine-1", "next-1"])
        self.says("parley-server --queue --keep-runs 0", "--keep-runs", 2)

    def test_metrics_are_bounded(self):
        for i in range(1, 1201):
            folder = self.cwd / f"runs/old-{i}"
            folder.mkdir(parents=True)
            (folder / "run.textproto").write_text(ENDLESS_RUN)
            (folder / "status.json").write_text(
                json.dumps({"run": folder.name, "state": "finished", "round": 3}))
            os.utime(folder / "status.json", (i, i))
        self.queue("--http 127.0.0.1:0")
        self.train("old-1201", "--name old")
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://{self.read('runs/http-address').strip()}/metrics") as reply:
            lines = reply.read().decode().splitlines()
        self.assertEqual([line.split('"')[1] for line in lines if line.startswith("parley_round{")],
                         [f"old-{i}" for i in range(1152, 1202)])

    def test_direct_connections_under_ordinary_file_limits(self):
        wide = SHORT.replace("softmax {}", "mlp { hidden: 40000 }")
        self.write("a.textproto", re.sub(r"initial: [\d.]+", "initial: 0.0001", wide))
        hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        for i, limit in enumerate(sorted({min(n, hard) for n in (1024, 4096, 20000)})):
            with self.subTest(limit), open(self.cwd / "server.log", "w") as log:
                server = subprocess.Popen(
                    ["prlimit", f"--nofile={limit}", BIN / "parley-server", *QUEUE.split()],
                    cwd=self.cwd, stderr=log)
                self.addCleanup(self.kill, server)
                self.wait_until(lambda: "is listening" in self.read("server.log"))
                client = self.start("client.log",
                                    f"parley-client --server {self.read('runs/address')}")
                self.train(f"a-{i + 1}")
                self.kill(client)
                self.kill(server)
                self.assertNotIn("direct connection",
                                 self.read("server.log") + self.read("client.log"))


if __name__ == "__main__":
    unittest.main(verbosity=2)
