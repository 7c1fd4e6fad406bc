#!/usr/bin/python3
"""Sites that decide for themselves what a run may do there.

usage: site_test.py BIN_DIR
"""

import json
import pathlib
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from certificates import make_certificates  # noqa: E402
from folders import TestFolder  # noqa: E402
from processes import Server  # noqa: E402
from waiting import wait_until  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
PATIENCE = 100  # seconds, for what takes one
RUN = """
model { %s }
data { train { %s } partition { parts: 2 } }
local { sgd { batch_size: 20 epochs: 1 } step_size { initial: 0.1 } }
stop { rounds: 2 }
"""
ONE = "cohort { min: 1 }"  # for the part of a client that left is kept for it
ROWS = "mixture { rows: 60 features: 10 classes: 3 }"


class SiteTest(unittest.TestCase):
    def setUp(self):
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.folder = pathlib.Path(temp.name)
        (self.folder / "data").mkdir()
        self.write("site", "max_parameters: 100")

    def write(self, name, text):
        (self.folder / name).write_text(text)
        return self.folder / name

    def client(self, *flags):
        process = subprocess.Popen([BIN / "parley-client", *flags], cwd=self.folder)
        self.addCleanup(lambda: (process.kill(), process.wait()))
        return process

    def fails(self, *flags, code=2):
        done = subprocess.run([BIN / "parley-client", *flags], cwd=self.folder, text=True,
                              capture_output=True, timeout=PATIENCE, check=False)
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stderr

    def test_runs_go_on_without_a_site_that_refuses_them(self):
        elsewhere = self.write("rows.csv", "x,y\n1,0\n2,1\n")
        refused = {
            "large": (RUN % ("mlp { hidden: 50 }", ROWS) + ONE, "this site's limit is 100"),
            "foreign": (RUN % ("logistic {}", f'csv {{ path: "{elsewhere}" target: "y" }}') + ONE,
                        "/rows.csv is not in data"),
        }
        with Server(BIN, None, self.folder / "runs") as server:
            def parley(*words):
                return subprocess.run([BIN / "parley", *words], text=True, timeout=PATIENCE,
                                      check=True, stdout=subprocess.PIPE).stdout

            def detail(run):
                lines = parley("ls", server.address, "--json").splitlines()
                return {r["run"]: r for r in map(json.loads, lines)}[run].get("detail", "")

            self.client("--server", server.address, "--name", "strict", "--site-file", "site",
                        "--data-root", "data")
            for name, (text, why) in refused.items():
                run = parley("submit", self.write(name, text), server.address).strip()
                wait_until(lambda: why in detail(run), lambda: f"{why!r} in {detail(run)!r}")
                log = (self.folder / "runs" / run / "log").read_text()
                self.assertIn("strict left: ", log)
                self.assertIn(why, log)
                free = self.client("--server", server.address, "--name", "free")
                parley("watch", server.address, "--run", run)  # fails where the run does
                free.terminate()
                free.wait()
            small = self.write("small", RUN % ("softmax {}", ROWS) + ONE)
            run = parley("submit", small, server.address).strip()
            parley("watch", server.address, "--run", run)
            self.assertIn("strict joined", (self.folder / "runs" / run / "log").read_text())

    def test_a_peer_without_a_coordinator_holds_to_its_site(self):
        run = self.write("ring", RUN % ("mlp { hidden: 50 }", ROWS) + "gossip {}")
        self.write("peers", "".join(f'peers {{ name: "{n}" address: "localhost:1" }}\n'
                                    for n in "ab"))
        peer = ("--gossip", run, "--peers-file", "peers", "--dir", "a", "--name", "a")
        self.assertIn("this site's limit is 100", self.fails(*peer, "--site-file", "site", code=1))
        csv = self.write("rows.csv", "x,y\n1,0\n2,1\n")
        self.assertIn("ring:3: data.train.csv.path cannot be used", self.fails(
            *peer[:1], self.write("ring", RUN % ("logistic {}", f'csv {{ path: "{csv}" }}')),
            *peer[2:], "--data-root", "data"))

    def test_a_kit_is_all_that_a_client_needs(self):
        make_certificates(self.folder)
        files = {"tls-ca": "ca.pem", "tls-cert": "localhost.pem", "tls-key": "localhost.key"}
        tls = [word for flag, name in files.items() for word in (f"--{flag}", self.folder / name)]
        run = self.write("run", RUN % ("softmax {}", ROWS) + ONE)
        with Server(BIN, run, self.folder / "runs", *tls, listen="localhost:0") as server:
            self.write("kit", f"server {server.address}\nname localhost\n" + "".join(
                f"<{flag}>\n{(self.folder / name).read_text()}</{flag}>\n"
                for flag, name in files.items()))
            client = self.client("--kit", "kit")
            self.assertEqual(client.wait(PATIENCE), 0)
            self.assertEqual(server.wait(), 0)

    def test_what_is_wrong_is_told_at_the_start(self):
        self.write("wrong", "max_steps: 5\nmodels: 'mpl'")
        said = self.fails("--server", "localhost:1", "--site-file", "wrong")
        self.assertIn("wrong:1: Site has no field max_steps", said)
        self.assertIn("wrong:2: models[0] is unknown", said)
        csv = self.write("rows.csv", "x,y\n1,0\n")
        self.assertIn(f"--data: {csv} is not in data", self.fails(
            "--server", "localhost:1", "--data-root", "data", "--data", f"csv:{csv},target=y"))
        self.write("kit", "server localhost:1\nnom a\n")
        self.assertIn("kit: line 2: ", self.fails("--kit", "kit"))
        self.assertIn("cannot be combined with --tls-ca",
                      self.fails("--kit", "kit", "--tls-ca", "ca.pem"))


if __name__ == "__main__":
    unittest.main()
