#!/usr/bin/python3
"""Devices that check in and leave, as real processes.

usage: fleet_test.py BIN_DIR
"""

import concurrent.futures
import json
import os
import pathlib
import signal
import subprocess
import sys
import unittest
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from ports import reserve_port  # noqa: E402
from preload import preloading  # noqa: E402
from processes import Server, rounds_of  # noqa: E402
from site_case import SiteCase  # noqa: E402
from waiting import wait_for_text, wait_until  # noqa: E402

SiteCase.bin = pathlib.Path(sys.argv.pop(1)).resolve()
RUN = """
model { softmax {} }
data { train { mixture { rows: 240 features: 30 classes: 3 } } partition { parts: 6 } }
local { gd { steps: 2 } step_size { initial: 0.2 } }
cohort { check_in_seconds: 0.2 max: 3 } stop { rounds: 6 }
"""


class FleetTest(SiteCase):
    def host(self, text, *flags):
        server = self.enterContext(Server(
            self.bin, self.write("run.textproto", text), self.folder / "run", "--log",
            self.folder / "server.log", *flags, listen=self.address))
        self.address = server.address
        return server

    def device(self, i, *flags):
        return self.client(f"device{i}", f"--data=part:{i}", *flags, own_data=False)

    def test_devices_that_check_in_once_train_a_model(self):
        server = self.host(RUN + "wire { compress { ratio: 4 } }")

        def start_again_and_again(i):
            while not (server.folder / "status.json").exists():
                code = self.device(i, "--once").wait(100)
                self.assertTrue(code == 0 or (server.folder / "status.json").exists())
                due = self.folder / f"device{i}/check-in.json"
                if due.exists():
                    self.assertLessEqual(json.loads(due.read_text())["absence_ms"], 200)

        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            list(pool.map(start_again_and_again, range(4)))
        self.assertEqual(server.wait(), 0)
        self.assertEqual([len(one["counted"]) for one in server.rounds()], [3] * 6)
        self.assertIn("bit for bit", self.parley("replay", "run"))
        self.assertNotIn("joined", (self.folder / "server.log").read_text())
        self.assertIn("sample of a fleet", (server.folder / "provenance.json").read_text())

    def test_once_does_not_connect_before_it_is_due(self):
        server = self.host(RUN, "--set", "cohort.max=1", "--set", "cohort.check_in_seconds=3600")
        self.assertEqual(self.device(0, "--once").wait(100), 0)
        self.assertEqual(len(wait_until(server.rounds)), 1)
        server.__exit__()
        due = self.folder / "device0/check-in.json"
        record = json.loads(due.read_text())
        for change, code in (({"absence_ms": 3_000_000}, 0),
                             ({"absence_ms": 3_000_000, "left_unix_ms": 2**42}, 1),
                             ({"absence_ms": "soon"}, 1), ({"absence_ms": 0}, 1)):
            due.write_text(json.dumps(record | change))
            self.assertEqual(self.device(0, "--once").wait(100), code, change)
        self.assertGreaterEqual(json.loads(due.read_text())["absence_ms"], 1500)
        for flags, reason in ((["--once"], "--state"),
                              (["--once", "--state=x", "--evaluate-only"], "stays connected")):
            self.assertIn(reason, self.parley("--server", self.address, *flags, code=2,
                                              program="parley-client"))

    def test_a_queue_lists_its_site_but_no_device(self):
        self.serve("--http", "127.0.0.1:0")
        self.write("site.textproto", 'hours { days: "mon-sun" }')
        devices = [self.device(i) for i in range(3)]
        self.device(5, "--site-file", "site.textproto")
        run = self.submit("fleet.textproto", RUN.replace("rounds: 6", "rounds: 1000000"))
        wait_until(lambda: len({name for one in rounds_of(self.folder / "runs" / run)
                                for name in one["counted"]}) == 4, logs=self.folder)
        page = (self.folder / "runs/http-address").read_text().strip()
        wait_until(lambda: f'parley_devices{{run="{run}"}} 3' in self.metrics(page))
        self.assertNotIn("device0", self.metrics(page))
        self.assertIn("device5", self.metrics(page))
        self.assertNotIn("next check-in", (self.folder / "device5.log").read_text())

        # Without a run, they go on checking in, and so find the next one.
        self.parley("stop", self.address)
        for i in range(3):
            wait_for_text(self.folder / f"device{i}.log", "0 queued; the next check-in is due")
        self.assertEqual(self.device(4, "--once").wait(100), 0)
        self.finish(self.submit("sites.textproto",
                                RUN.replace("check_in_seconds: 0.2 max: 3", "min: 4")))
        self.assertEqual([device.poll() for device in devices], [None] * 3)

    def metrics(self, address):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://{address}/metrics") as response:
            return response.read().decode()

    def test_devices_bring_their_own_columns_in_any_order(self):
        server = self.host("""
            model { softmax {} features: 2 classes: 2 } data { columns: ["a", "b"] }
            local { gd { steps: 3 } step_size { initial: 0.5 } }
            cohort { check_in_seconds: 0.2 max: 2 } stop { rounds: 20 }""")
        # If the columns were read by position, the two devices would contradict each other.
        for i, text in enumerate(("a,b,y\n" + "1,-1,1\n-1,1,0\n" * 10,
                                  "b,a,y\n" + "-1,1,1\n1,-1,0\n" * 10)):
            self.write(f"{i}.csv", text)
            self.client(f"device{i}", f"--data=csv:{i}.csv,target=y", own_data=False)
        self.assertEqual(server.wait(), 0)
        self.assertLess(server.rounds()[-1]["train_loss"], 0.1)

    def test_declared_columns_need_no_survey(self):
        page = (pathlib.Path(__file__).resolve().parents[2] / "docs/fleets.md").read_text()
        text = page.split("# declared.textproto")[1].split("```")[0]
        sets = ["--set=cohort.max=2", "--set=cohort.over_selection=0",
                "--set=cohort.check_in_seconds=0.2"]
        self.write("empty.csv", "age,ward,sick\n")
        for resume, rounds in (([], 2), (["--resume"], 3)):
            server = self.host(text, *sets, *resume, f"--set=stop.rounds={rounds}")
            devices = [self.client("north")]
            self.assertEqual(self.client("empty", "--once").wait(100), 1)
            devices.append(self.client("south"))
            self.assertEqual([server.wait()] + [one.wait(100) for one in devices], [0] * 3)
            self.assertEqual(len(server.rounds()), rounds)
        self.assertEqual(self.parley("predict", "north/results/run.safetensors", "west.csv"),
                         self.parley("predict", "run", "west.csv"))
        self.assertIn("(low and high)", self.parley(
            "explain", "run.textproto", "--set=data.prepare.auto={}", code=2))

    def test_a_device_of_a_queue_returns_once_it_has_rows(self):
        self.serve()
        self.write("new.csv", "age,sick\n")
        run = self.submit("fleet.textproto", """
            model { logistic {} features: 1 } data { columns: "age" } stop { rounds: 1 }
            local { gd {} step_size { initial: 0.1 } } cohort { check_in_seconds: 0.2 max: 1 }""")
        self.client("new")
        wait_for_text(self.folder / "new.log", "no rows")
        self.write("new.csv", "age,sick\n1,0\n2,1\n")
        self.finish(run)

    def test_a_late_device_gets_the_model_of_a_single_run(self):
        server = self.host(RUN, "--set=cohort.max=1", "--set=stop.rounds=1",
                           "--set=cohort.check_in_seconds=19")
        for i in range(2):
            self.assertEqual(self.device(i, "--once").wait(100), 0)
            self.assertEqual((self.folder / f"device{i}/results/run.safetensors").read_bytes(),
                             (server.folder / "model.safetensors").read_bytes())

    def test_a_queue_gives_the_model_to_devices_that_took_no_part(self):
        for words in ("init", "add localhost --role coordinator", "add device0 device1 device9",
                      "add alice --role researcher"):
            self.parley("certs", *words.split())

        def key(name):
            return (f"--tls-ca={self.folder}/certs/ca.pem",
                    f"--tls-cert={self.folder}/certs/{name}.pem",
                    f"--tls-key={self.folder}/certs/{name}.key")

        def serve():
            self.address = "127.0.0.1:0"
            server = self.serve(*key("localhost"))
            self.address = self.address.replace("127.0.0.1", "localhost")
            return server

        def check_in(i):
            (self.folder / f"device{i}/check-in.json").unlink(missing_ok=True)
            self.assertEqual(self.device(i, "--once", *key(f"device{i}")).wait(100), 0)
            return list(self.folder.glob(f"device{i}/results/*"))

        def train(name, extra=""):
            text = RUN.replace("max: 3", 'max: 1 clients: ["device0", "device1"]')
            run = self.submit(name, text.replace("rounds: 6", "rounds: 1") + extra)
            device = self.device(0, *key("device0"))
            self.finish(run)
            device.kill()
            return run

        def refusal(name, run):
            return self.parley("predict", self.address, "north.csv", "--run", run, *key(name),
                               code=1)

        self.credentials = key("alice")
        server = serve()
        run = train("closed", "checkpoints { withhold_final_model: true }")
        self.assertEqual(check_in(1), [])
        self.assertIn("withhold_final_model", refusal("device1", run))
        run = train("open")
        server.__exit__()
        serve()
        [saved] = check_in(1)
        self.assertEqual(saved.read_bytes(),
                         (self.folder / "runs" / run / "model.safetensors").read_bytes())
        # It stops downloading what it has.
        wait_until(lambda: saved.stat().st_mtime_ns == check_in(1)[0].stat().st_mtime_ns)
        self.assertEqual(check_in(9), [])
        self.assertIn("took part in none", refusal("device9", run))
        # A client that stays may have the model of another run in its --save-model file.
        saved.unlink()
        own = self.write("own.safetensors", "another model")
        self.device(1, "--device", f"--save-model={own}", *key("device1"))
        wait_until(saved.exists)
        self.assertEqual(own.read_text(), "another model")

    def test_two_devices_with_one_name_are_reported(self):
        self.host(RUN)
        first = self.device(0, "--once")
        wait_for_text(self.folder / "device0.log", "waiting")
        self.start(self.bin / "parley-client", "--once", "--server", self.address,
                   "--name=device0", "--state=copy", "--log=copy.log")
        self.assertEqual(first.wait(100), 0)
        wait_for_text(self.folder / "device0.log", "same name")
        wait_for_text(self.folder / "server.log", "same name, 'device0'")

    def test_parley_run_ends_its_devices(self):
        self.write("run.textproto", RUN + "personal { ditto {} }")
        self.parley("run", "run.textproto", "--dir", "run", "--set", "data.held_out=0.2")
        self.assertIn("bit for bit", self.parley("replay", "run"))

    def test_a_replay_says_if_a_secure_sum_hides_a_lost_state(self):
        self.write("run.textproto", RUN + "privacy { secure_sum {} }")
        self.parley("simulate", "run.textproto", "--dir", "run", "--set", "local.momentum=0.5",
                    "--set", "local.keep_optimizer_state=true")
        self.assertIn("may have lost its state", self.parley("replay", "run", code=1))

    def test_devices_stay_until_their_secure_sum_is_in_a_checkpoint(self):
        self.address = f"127.0.0.1:{reserve_port()}"
        text = RUN + "privacy { secure_sum {} }"
        killed = subprocess.Popen(
            [self.bin / "parley-server", "--run-file", self.write("run.textproto", text), "--dir",
             "run",
             "--listen", self.address, "--log", "server.log"], cwd=self.folder,
            env=os.environ | {**preloading(self.bin / "stop-at.so"),
                              "STOP_AT": "rename=checkpoint-",
                              "STOP_SIGNAL": str(int(signal.SIGKILL))})
        self.addCleanup(killed.kill)
        wait_for_text(self.folder / "server.log", "is listening")
        devices = [self.device(i, "--once") for i in range(3)]
        self.assertEqual(killed.wait(100), -signal.SIGKILL)
        server = self.host(text, "--resume", "--set", "stop.rounds=1")
        self.assertEqual([server.wait()] + [device.wait(100) for device in devices], [0] * 4)


if __name__ == "__main__":
    unittest.main()
