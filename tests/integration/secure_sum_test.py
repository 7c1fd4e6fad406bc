#!/usr/bin/python3
"""Secure sums over real processes.

usage: secure_sum_test.py BIN_DIR
"""

import json
import math
import os
import pathlib
import re
import signal
import struct
import subprocess
import sys
import unittest

import numpy as np

TESTS = pathlib.Path(__file__).resolve().parents[1]
sys.path.insert(0, str(TESTS / "support"))
from cut_line import CutLine  # noqa: E402
from folders import TestFolder  # noqa: E402
from processes import Server, rounds_of  # noqa: E402
from waiting import wait_for_text, wait_until  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
PATIENCE = 100  # seconds
SITES = ["east", "north", "south"]
SECURE = "privacy { secure_sum {} }\n"
MIXTURE = """
model { mlp { hidden: 8 } }
data { train { mixture { rows: 200 features: 6 classes: 3 } } partition { parts: %d }
       held_out: 0.2 }
local { sgd { batch_size: 20 epochs: 1 } step_size { initial: 0.05 } }
stop { rounds: 3 }
"""
LINEAR = """
model { linear_regression { bias: false } features: %d }
local { gd {} step_size { initial: 0.5 } }
cohort { min: 3 } start { zeros {} } stop { rounds: %d }
"""
ENDLESS = ("--set", "stop.rounds=1000000")


class SecureSumTest(unittest.TestCase):
    def setUp(self):
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.folder = pathlib.Path(temp.name)
        self.addCleanup(os.chdir, os.getcwd())
        os.chdir(self.folder)

    def write(self, name, text):
        (self.folder / name).write_text(text)
        return name

    def parley(self, *words, code=0):
        done = subprocess.run([BIN / "parley", *words], capture_output=True, text=True,
                              timeout=PATIENCE, check=False)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stderr if code else done.stdout

    def serve(self, text, *flags, run="run", **options):
        return self.enterContext(Server(BIN, text and self.write(f"{run}.textproto", text), run,
                                        "--log", f"{run}.log", *flags, **options))

    def client(self, address, name, *flags):
        process = subprocess.Popen([BIN / "parley-client", "--server", address, "--name", name,
                                    "--log", f"{name}.log", *flags])
        self.addCleanup(lambda: (process.kill(), process.wait()))
        return process

    def clients(self, server, count):
        return [self.client(server.address, f"client-{i + 1:04}", "--data", f"part:{i}")
                for i in range(count)]

    def finish(self, server, clients):
        self.assertEqual([client.wait(PATIENCE) for client in clients], [0] * len(clients))
        self.assertEqual(server.wait(), 0)

    def wait_for_log(self, name, text):
        wait_for_text(self.folder / f"{name}.log", text)

    def wait_for_rounds(self, more):
        rounds = len(rounds_of("run")) + more
        wait_until(lambda: len(rounds_of("run")) >= rounds, f"{rounds} rounds", logs=self.folder)

    def assert_as_simulated(self, run="run", run_file="run.textproto"):
        rounds = rounds_of(run)
        lines = self.parley("simulate", run_file, "--json", "--set", f"stop.rounds={len(rounds)}")
        simulated = [json.loads(line) for line in lines.splitlines() if line.startswith("{")]
        for key in ("round", "model_hash", "train_loss", "held_out"):
            self.assertEqual([r[key] for r in rounds], [r[key] for r in simulated], key)

    def test_model_equals_the_unmasked_integer_sum(self):
        # Row j of a site is the unit vector j, and row counts are powers of two. A step then
        # rounds in the same places in numpy as in the client.
        rng = np.random.default_rng(1)
        targets = [(rng.normal(size=rows) * 2.0 ** rng.integers(-12, 1, rows)).astype("f4")
                   for rows in (8, 16, 32)]
        for site, values in zip(SITES, targets):
            self.write(site, "".join(f"{float(t)!r} {j + 1}:1\n" for j, t in enumerate(values)))
        for run, dtype in (("FLOAT32", np.dtype("f4")), ("FLOAT64", np.dtype("f8"))):
            server = self.serve(LINEAR % (32, 4) + SECURE + f"precision: {run}", run=run)
            self.finish(server, [self.client(server.address, site, "--data", f"libsvm:{site}")
                                 for site in SITES])
            model, limit = np.zeros(32, dtype), None
            for _ in range(4):
                weighted = np.zeros((3, 32))
                for i, t in enumerate(targets):
                    old = model[:len(t)]
                    weighted[i, :len(t)] = len(t) * (old - (old - t) / (2 * len(t)) - old)
                following = math.ceil(math.log2(np.abs(weighted).max())) + 4
                step = (following if limit is None else limit) + 2 - (8 * dtype.itemsize - 1)
                total = np.rint(weighted / 2.0**step).astype("i8").sum(axis=0)
                model, limit = (model + 2.0**step / 56 * total).astype(dtype), following
            self.assertEqual((self.folder / run / "model.safetensors").read_bytes()[-model.nbytes:],
                             model.tobytes())

    def test_run_equals_its_simulation_and_replays(self):
        for i, aggregation in enumerate(("fed_avg {} adam {}", "uniform {}", "scaffold {}")):
            with self.subTest(aggregation):
                server = self.serve(MIXTURE % 3 + SECURE + f"aggregation {{ {aggregation} }}",
                                    run=f"run{i}")
                self.finish(server, self.clients(server, 3))
                self.assert_as_simulated(f"run{i}", f"run{i}.textproto")
                self.assertIn("bit for bit", self.parley("replay", f"run{i}"))

    def test_two_sites_are_refused(self):
        said = self.parley("explain", self.write("two", MIXTURE % 2 + SECURE), code=2)
        self.assertIn(">= 3 with privacy.secure_sum", said)

    def authority(self):
        """Returns the coordinator's TLS flags."""
        self.parley("certs", "init")
        self.parley("certs", "add", "localhost", "--role", "coordinator")
        return ("--tls-ca", "certs/ca.pem", "--tls-cert", "certs/localhost.pem",
                "--tls-key", "certs/localhost.key")

    def own_key(self, site, server):
        """Returns the flags of a site whose private key the authority has never seen."""
        self.parley("certs", "request", site)
        self.parley("certs", "sign", f"{site}.csr", "--address", server.address)
        return "--kit", f"certs/{site}.kit", "--tls-key", f"{site}.key"

    def pins(self, keys):
        return self.write("site", "secure_sum {" + "".join(
            f'sites {{ name: "{site}" key: "%s" }}' % re.search(
                r"sha256:\w+", self.parley("certs", "fingerprint", key))[0]
            for site, key in keys.items()) + "}")

    def test_kits_and_pinned_keys(self):
        server = self.serve(MIXTURE % 3 + SECURE, *self.authority(), listen="localhost:0")
        flags = {site: self.own_key(site, server) for site in SITES[:2]}
        self.parley("certs", "add", "south")
        self.parley("certs", "kit", "south", "--address", server.address)
        flags["south"] = "--kit", "certs/south.kit"
        pins = self.pins({site: f"certs/{site}.kit" for site in SITES})
        self.finish(server, [self.client(server.address, site, *flags[site], "--site-file", pins)
                             for site in SITES])
        self.assertEqual([sorted(r["counted"]) for r in server.rounds()], [SITES] * 3)

    def test_unpinned_key_is_refused(self):
        server = self.serve(MIXTURE % 3 + SECURE, *self.authority(), listen="localhost:0")
        flags = {site: self.own_key(site, server) for site in SITES}
        self.parley("certs", "request", "south", "--key", "real.key", "--out", "real.csr")
        pins = self.pins({"north": "north.key", "south": "real.key"})
        east = self.client(server.address, "east", *flags["east"], "--site-file", pins)
        for site in SITES[1:]:
            self.client(server.address, site, *flags[site])
        self.assertEqual(east.wait(PATIENCE), 1)
        self.wait_for_log("run", "includes south with the key sha256:")
        self.assertEqual(server.rounds(), [])

    def test_site_requires_enough_other_sites(self):
        for others, code in ((3, 0), (4, 1)):
            server = self.serve(MIXTURE % 4 + SECURE + "cohort { quorum: 0.75 min_to_continue: 3 }",
                                run=f"run{others}")
            site = self.write("site", f"secure_sum {{ min_other_sites: {others} }}")
            strict = self.client(server.address, "strict", "--data", "part:3", "--site-file", site)
            self.finish(server, self.clients(server, 3))
            self.assertEqual(strict.wait(PATIENCE), code)
            self.assertEqual([len(r["counted"]) for r in server.rounds()], [4 - code] * 3)
        self.wait_for_log("run4", "secure_sum.min_other_sites")

    def test_run_survives_a_killed_client(self):
        server = self.serve(MIXTURE % 4 + SECURE + "limits { lease_seconds: 2 } "
                            "cohort { quorum: 0.75 min_to_continue: 3 }", *ENDLESS)
        clients = self.clients(server, 4)
        self.wait_for_rounds(2)
        clients[1].kill()
        self.wait_for_rounds(4)
        os.kill(server.process.pid, signal.SIGINT)
        server.wait()
        self.assertEqual([len(server.rounds()[i]["counted"]) for i in (0, -1)], [4, 3])
        self.assertIn("bit for bit", self.parley("replay", "run"))

    def test_cut_upload_resumes(self):
        server = self.serve(LINEAR % (3_000_000, 1) + SECURE + "wire { inline_bytes: 0 }")
        line = self.enterContext(CutLine(int(server.address.rpartition(":")[2]), after=10_000_000))
        data = ("--data", "libsvm:" + self.write("row", "4 1:1 3000000:0.5\n"))
        self.finish(server, [self.client(f"127.0.0.1:{line.port}", "east", *data),
                             *(self.client(server.address, site, *data) for site in SITES[1:])])
        self.wait_for_log("east", "no connection")
        self.assertLess(line.sent, 20_000_000)  # Starting again would take 22 MB.
        model = read_tensors("run/model.safetensors")["weight"]
        self.assertEqual((model[0], model[-1], np.count_nonzero(model)), (2, 1, 2))

    def test_exported_model_with_batch_norm(self):
        if not any(pathlib.Path(os.environ.get("PARLEY_ONNXRUNTIME", "/none")).glob("*.so*")):
            self.skipTest("there is no ONNX Runtime in PARLEY_ONNXRUNTIME")
        rng = np.random.default_rng(3)
        np.savez("pictures.npz", x=rng.normal(5, 30, (90, 1, 8, 8)).astype("f4"),
                 y=rng.integers(0, 3, 90))
        text = f"""
            model {{ exported {{ path: "{TESTS}/exported/picture.onnx" }} }}
            data {{ train {{ arrays {{ path: "pictures.npz" }} }} partition {{ parts: 3 }}
                    held_out: 0.2 }}
            local {{ sgd {{ batch_size: 12 }} step_size {{ initial: 0.01 }} }} stop {{ rounds: 2 }}
            """
        server = self.serve(text + SECURE)
        self.finish(server, self.clients(server, 3))
        self.assert_as_simulated()
        self.parley("simulate", self.write("plain.textproto", text), "--dir", "plain")
        secure, plain = (read_tensors(f"{run}/model.safetensors") for run in ("run", "plain"))
        self.assertGreater(max(plain[name].max() for name in plain if "running_var" in name), 10)
        plain["1.num_batches_tracked"] = 0  # COPY tensors keep their initial values.
        for name, values in plain.items():
            np.testing.assert_allclose(secure[name], values, rtol=1e-5, atol=1e-6, err_msg=name)

    def test_queue_runs_secure_and_plain_runs(self):
        server = self.serve(None, "--at-once", "2")
        for i in range(3):
            self.client(server.address, f"client-{i + 1:04}", "--data", f"part:{i}")
        files = [self.write(f"{i}.textproto", MIXTURE % 3 + more)
                 for i, more in enumerate((SECURE, SECURE, "", SECURE + "seed: 7"))]
        runs = [self.parley("submit", file, server.address).strip() for file in files]
        for run, file in zip(runs, files):
            self.parley("watch", server.address, "--run", run)
            self.assert_as_simulated(f"run/{run}", file)

    def test_coordinator_records_no_number_of_a_single_site(self):
        # The model starts at 0, so a site's loss in round 1 is half its target squared.
        sites = {"east": (11235, 37), "north": (12385, 53), "south": (13715, 71)}
        numbers = set()
        for site, (rows, target) in sites.items():
            self.write(site, "x,y\n" + f"1,{target}\n" * rows)
            numbers |= {rows, rows // 5, rows - rows // 5, target**2 / 2}

        def recorded(run, more):
            server = self.serve(LINEAR % (1, 2) + more +
                                "data { held_out: 0.2 held_out_by_content: false }", run=run)
            self.finish(server, [self.client(server.address, site, "--data", f"csv:{site},target=y")
                                 for site in sites])
            self.parley("report", run, "--out", f"{run}/shown.html")
            files = [self.folder / f"{run}.log", *(self.folder / run).rglob("*")]
            data = b"\n".join(file.read_bytes() for file in files if file.is_file())
            words = set(re.findall(rb"(?<![\w.])(?<!pid\": )\d+(?:\.5)?(?![\w.])", data))
            return {x for x in numbers if str(x).encode() in words or struct.pack("<d", x) in data}

        # The plain run shows that the search finds such numbers.
        self.assertLessEqual({2247, 8988, 684.5}, recorded("plain", ""))
        self.assertEqual(recorded("secure", SECURE), set())
        self.assertAlmostEqual(*(rounds_of(run)[0]["train_loss"] for run in ("plain", "secure")))


def read_tensors(path):
    data = pathlib.Path(path).read_bytes()
    start = 8 + int.from_bytes(data[:8], "little")
    return {name: np.frombuffer(data[start:][slice(*tensor["data_offsets"])], "<f4")
            for name, tensor in json.loads(data[8:start]).items() if tensor.get("dtype") == "F32"}


if __name__ == "__main__":
    unittest.main()
