#!/usr/bin/python3
"""Sites receive the final model of a run, and predict with it.

usage: final_model_test.py BIN_DIR
"""

import json
import pathlib
import random
import shutil
import subprocess
import sys
import unittest

import numpy as np

TESTS = pathlib.Path(__file__).resolve().parents[1]
sys.path.insert(0, str(TESTS / "support"))
from folders import TestFolder  # noqa: E402
from processes import Server  # noqa: E402
from waiting import wait_for_text  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
TRAINING = """
local { sgd { batch_size: 20 epochs: 1 } step_size { initial: 0.1 } }
stop { rounds: 2 }
"""
TABLES = "model { logistic {} } data { prepare { auto {} } }" + TRAINING


class FinalModelTest(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(TestFolder()))
        self.tls = False
        rng = random.Random(1)
        for name in ("north", "south", "west"):
            ages = [rng.randrange(30, 90) for _ in range(100)]
            (self.folder / f"{name}.csv").write_text("age,outcome\n" + "".join(
                f"{age},{'died' if age + rng.gauss(0, 9) > 60 else 'lived'}\n" for age in ages))

    def parley(self, *words, code=0):
        done = subprocess.run([BIN / "parley", *words], cwd=self.folder, capture_output=True,
                              text=True, check=False)
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stderr if code else done.stdout

    def key(self, name):
        certs = self.folder / "certs"
        return ["--tls-ca", certs / "ca.pem", "--tls-cert", certs / f"{name}.pem",
                "--tls-key", certs / f"{name}.key"] * self.tls

    def serve(self, run=None, *flags):
        if run:
            (self.folder / "run.textproto").write_text(run)
        self.server = self.enterContext(Server(
            BIN, run and self.folder / "run.textproto", self.folder / "hub",
            *self.key("localhost"), *flags))
        self.address = "localhost:" + self.server.address.split(":")[-1]

    def site(self, name, *flags, data=None):
        process = subprocess.Popen(
            [BIN / "parley-client", "--server", self.address, "--name", name, "--log",
             f"{name}.log", "--data", data or f"csv:{name}.csv,target=outcome", *self.key(name),
             *flags], cwd=self.folder)
        self.addCleanup(lambda: (process.kill(), process.wait()))
        return process

    def finish(self, *sites):
        self.assertEqual([site.wait() for site in sites], [0] * len(sites))
        self.assertEqual(self.server.wait(), 0)

    def read(self, path):
        return (self.folder / path).read_bytes()

    def test_a_coordinator_waits_until_its_sites_have_the_model(self):
        self.serve('name: "big" cohort { min: 3 }' + TABLES.replace(
            "logistic {}", "mlp { hidden: 20000 }").replace("rounds: 2", "rounds: 1")
            .replace("initial: 0.1", "initial: 0.0001"))
        (self.folder / "slow").write_text("max_megabits_per_second: 4")
        self.finish(self.site("north", "--save-model", "mine.safetensors", "--site-file", "slow"),
                    self.site("south", "--state", "south"),
                    self.site("west", "--state", "west", "--no-results"))
        for path in ("mine.safetensors", "south/results/big.safetensors"):
            self.assertTrue(self.read(path) == self.read("hub/model.safetensors"), path)
        self.assertFalse((self.folder / "west/results").exists())
        self.assertEqual(list(self.folder.rglob("*.part")), [])
        self.assertEqual(self.parley("predict", "mine.safetensors", "north.csv"),
                         self.parley("predict", "hub", "north.csv"))

    def test_only_the_sites_of_a_run_get_its_model_unless_it_is_withheld(self):
        for words in ("init", "add localhost --role coordinator", "add north south west",
                      "add alice --role researcher"):
            self.parley("certs", *words.split())
        self.tls = True
        self.serve(None, "--audit", self.folder / "audit")
        self.site("north", "--save-model", "mine.safetensors")
        self.site("south", "--state", "south")

        def submit(name, extra=""):
            (self.folder / f"{name}.textproto").write_text(TABLES + "cohort { min: 2 }" + extra)
            self.parley("submit", f"{name}.textproto", self.address, "--watch",
                        *self.key("alice"))

        def predict(site, run, code=0):
            return self.parley("predict", self.address, "north.csv", "--run", run,
                               *self.key(site), code=code)

        submit("open")
        wait_for_text(self.folder / "north.log", "saved the final model")
        wait_for_text(self.folder / "south.log", "results/open-1.safetensors")
        expected = self.parley("predict", "hub/open-1", "north.csv")
        self.assertIn("lived", expected)
        self.assertEqual(self.parley("predict", "mine.safetensors", "north.csv"), expected)
        self.assertEqual(predict("south", "open-1"), expected)
        self.assertIn("west took part in none", predict("west", "open-1", code=1))

        submit("closed", "checkpoints { withhold_final_model: true } seed: 7")
        wait_for_text(self.folder / "north.log", "did not write mine.safetensors: the run withh")
        self.assertTrue(self.read("mine.safetensors") == self.read("hub/open-1/model.safetensors"))
        self.assertIn("withhold_final_model", predict("south", "closed-1", code=1))
        self.assertIn("lived", predict("alice", "closed-1"))

        self.parley("describe", self.address, *self.key("alice"))
        self.assertEqual([path.name for path in self.folder.glob("south/results/*.safetensors")],
                         ["open-1.safetensors"])
        self.assertEqual(list(self.folder.glob("south/results/closed*")), [])
        events = [json.loads(line) for line in self.read("audit").splitlines()]
        self.assertEqual({(each["name"], each["run"]) for each in events
                          if each["event"] == "read" and "final" in each["reason"]},
                         {("north", "open-1"), ("south", "open-1")})

    def test_a_coordinator_waits_until_its_sites_have_table_1(self):
        self.serve('name: "table" describe {} cohort { min: 2 }')
        self.finish(self.site("north", "--state", "north"), self.site("south"))
        self.assertEqual(self.read("north/results/table.table1.txt").decode(),
                         self.parley("describe", "hub"))

    def test_a_peer_predicts_with_the_average(self):
        self.serve('name: "ring" gossip { topology { ring {} } }'
                   + TABLES.replace("prepare", "partition { parts: 3 } prepare"))
        self.finish(self.site("north", "--save-model", "model.safetensors"),
                    self.site("south", "--state", "south"), self.site("west"))
        predicted = self.parley("predict", "model.safetensors", "west.csv")
        self.assertIn("lived", predicted)
        self.assertEqual(self.parley("predict", "south/results/ring.safetensors", "west.csv"),
                         predicted)

    def test_an_exported_model_needs_nothing_of_the_coordinator(self):
        shutil.copy(TESTS / "exported/picture.onnx", self.folder)
        np.savez(self.folder / "rows.npz", y=np.arange(60) % 3,
                 x=np.random.default_rng(3).normal(size=(60, 1, 8, 8)).astype("f4"))
        self.serve('model { exported { path: "picture.onnx" } } cohort { min: 1 }' + TRAINING)
        self.finish(self.site("north", "--save-model", "mine.safetensors", data="arrays:rows.npz"))
        expected = self.parley("predict", "hub", "arrays:rows.npz")
        shutil.rmtree(self.folder / "hub")
        (self.folder / "picture.onnx").unlink()
        self.assertEqual(self.parley("predict", "mine.safetensors", "arrays:rows.npz"), expected)

        # A device that never took part has to fetch the graph too.
        self.serve(f'model {{ exported {{ path: "{TESTS}/exported/picture.onnx" }} }}' + TRAINING,
                   "--set=cohort.check_in_seconds=19", "--set=cohort.max=1", "--set=stop.rounds=1")
        for name in ("early", "late"):
            device = self.site(name, "--once", "--state", name, data="arrays:rows.npz")
            self.assertEqual(device.wait(), 0)
        self.assertEqual(self.parley("predict", "late/results/run.safetensors", "arrays:rows.npz"),
                         self.parley("predict", "hub", "arrays:rows.npz"))


if __name__ == "__main__":
    unittest.main()
