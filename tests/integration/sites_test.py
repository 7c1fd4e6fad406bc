#!/usr/bin/python3
"""A coordinator's table of sites: `parley sites`, the metrics and the alert rules.

usage: sites_test.py BIN_DIR
"""

import json
import pathlib
import queue
import re
import signal
import subprocess
import sys
import unittest
import urllib.error
import urllib.request

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent / "support"), str(HERE.parent / "conformance")]
from folders import TestFolder  # noqa: E402
from processes import Server  # noqa: E402
from waiting import suspend, wait_until  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
ALERTS = HERE.parents[1] / "packaging/prometheus/alerts.yml"
PATIENCE = 120  # seconds, for what takes a few
ENDLESS = """
name: "endless"
model { softmax {} }
data { train { mixture { rows: 300 features: 5 classes: 3 } } partition { parts: 3 } }
local { sgd { batch_size: 20 steps: 2000 } step_size { initial: 0.001 } }
limits { lease_seconds: 4 }
stop { rounds: 10000000 }
"""
POLICY = """
rule { name: "alice" role: OPERATOR }
rule { name: "vera" role: VIEWER }
rule { name: ["north", "south"] role: CLIENT }
"""


class SitesTest(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(TestFolder()))
        self.runs = self.folder / "runs"

    def parley(self, *words, code=0):
        done = subprocess.run([BIN / "parley", *words], cwd=self.folder, capture_output=True,
                              text=True, check=False)
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stdout + done.stderr

    def serve(self, *flags, run=None):
        run_file = None
        if run is not None:
            run_file = self.folder / "run.textproto"
            run_file.write_text(run)
        self.server = self.enterContext(Server(
            BIN, run_file, self.runs, "--http", "127.0.0.1:0", "--log", self.folder / "log",
            *flags))
        self.address = self.server.address.replace("127.0.0.1", "localhost")

    def tls(self, name):
        certs = self.folder / "certs"
        return ("--tls-ca", certs / "ca.pem", "--tls-cert", certs / f"{name}.pem",
                "--tls-key", certs / f"{name}.key")

    def client(self, name, *flags):
        process = subprocess.Popen(
            ["nice", BIN / "parley-client", "--server", self.address, "--name", name,
             "--log", self.folder / f"{name}.log", *flags], cwd=self.folder)
        self.addCleanup(lambda: (process.kill(), process.wait()))
        return process

    def get(self, path, **headers):
        address = (self.runs / "http-address").read_text().strip()
        request = urllib.request.Request(f"http://{address}{path}", headers=headers)
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(request, timeout=PATIENCE) as answer:
            return answer.read().decode()

    def sites(self):
        return {site["name"]: site for site in json.loads(self.get("/api/sites"))["site"]}

    def wait_for_states(self, **states):
        wait_until(lambda: {name: site["state"] for name, site in self.sites().items()} == states,
                   lambda: f"{states} in {self.sites()}")

    def promtool(self, *words, text=None):
        done = subprocess.run(["promtool", *words], input=text, capture_output=True, text=True,
                              check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_columns_and_differences(self):
        def category(*levels):
            return {"type": "category", "levels": levels}

        usual = {"age": {"type": "number", "label": "Age"}, "sex": category("F", "M"),
                 "smoker": category("never", "current"), "stage": category("I", "II"),
                 "bmi": {"type": "number"}}
        other = {"AGE": {"type": "text", "label": "\x1b[2J\nAlter"}, "sex": category(),
                 "smoker": category("current", "never"), "stage": category("I", "III")}
        offers = {name: {"columns": list(columns), "details": list(columns.values())}
                  for name, columns in (("a", usual), ("b", usual), ("c", other))}
        offers |= {"old": {"columns": list(usual)}, "silent": {}}
        self.runs.mkdir()
        (self.runs / "sites.jsonl").write_text("".join(
            json.dumps({"name": name, "state": "left", "datasets": [{"name": "cohort", **offer}]})
            + "\n" for name, offer in offers.items()))
        self.serve()
        self.assertIn("age (type, label), smoker (order), stage (levels), bmi (missing);",
                      self.parley("sites", "runs"))
        table = self.parley("sites", "runs", "--dataset", "cohort")
        for row in (r"a, b +category +\[never \| current\]", r"c +\(missing\)", "old +unknown",
                    r"c +text +\\u001b\[2J Alter", "unknown: silent"):
            self.assertRegex(table, row)
        self.assertIn('["never","current"]', self.parley("sites", "runs", "--json"))
        self.assertIn("cohort", self.parley("sites", "runs", "--dataset", "labs", code=1))

    def test_roles_refusals_and_a_retired_site(self):
        self.parley("certs", "init")
        self.parley("certs", "add", "localhost", "--role", "coordinator")
        for name in ("north", "south", "stranger", "alice", "vera"):
            self.parley("certs", "add", name)
        (self.folder / "policy").write_text(POLICY)
        self.serve(*self.tls("localhost"), "--tls-crl", self.folder / "certs/crl.pem",
                   "--policy", self.folder / "policy", "--audit", self.folder / "audit")
        self.assertIn("no site", self.parley("sites", "runs"))
        for name in ("north", "south", "stranger"):
            self.client(name, *self.tls(name))
        self.wait_for_states(north="idle", south="idle", stranger="refused")
        self.parley("certs", "revoke", "south")
        self.wait_for_states(north="idle", south="refused", stranger="refused")

        self.assertIn("role viewer", self.parley("sites", self.address, *self.tls("north"), code=1))
        table = self.parley("sites", self.address, *self.tls("vera")).splitlines()
        self.assertRegex(table[1], r"^south +refused .* revoked")
        self.assertRegex(table[2], r"^stranger +refused .* role site")
        self.assertRegex(table[3], r"^north +idle +now +\d+\.\d+\S* +until \d{4}-")
        listed = self.parley("sites", "runs", "--json").splitlines()
        self.assertEqual([json.loads(line)["connected"] for line in listed], [False, False, True])
        metrics = self.get("/metrics")
        for series in ("parley_certificate_end_seconds ", 'parley_site_up{client="south"} 0',
                       'parley_certificate_end_seconds{client="north"} ',
                       'parley_sites{state="refused"} 2'):
            self.assertIn("\n" + series, metrics)

        def forget(name, caller, code):
            return self.parley("sites", self.address, "--forget", name, *self.tls(caller),
                               code=code)

        self.assertIn("role operator", forget("south", "vera", 1))
        self.assertIn("is connected", forget("north", "alice", 1))
        self.assertIn("nowhere", forget("nowhere", "alice", 1))
        forget("south", "alice", 0)
        self.assertEqual(self.client("south", *self.tls("south")).wait(), 1)
        self.assertNotIn("south", self.get("/metrics"))
        self.assertRegex((self.folder / "audit").read_text(), '"forgot".*"alice".*south')

    def test_sites_survive_a_restart(self):
        self.serve()
        north, south = self.client("north"), self.client("south")
        self.wait_for_states(north="idle", south="idle")
        south.terminate()
        self.wait_for_states(north="idle", south="left")
        saved = self.runs / "sites.jsonl"
        wait_until(lambda: saved.exists() and '"left"' in saved.read_text())
        self.server.process.send_signal(signal.SIGKILL)
        self.server.wait()
        north.kill()
        saved.write_bytes(b"\xff{\n" + saved.read_bytes())
        self.serve()
        sites = self.sites()
        self.assertEqual(sites["south"]["state"], "left")
        self.assertIn("since the coordinator started", sites["north"]["detail"])
        self.assertIn("parley-client", sites["north"]["software"])
        self.assertIn("sites.jsonl.damaged-1", (self.folder / "log").read_text())

    def lose_a_site(self, run):
        self.serve(run=run)
        clients = [self.client(name) for name in ("north", "south", "west")]
        wait_until(lambda: re.match(r"endless: round \d+",
                                    self.sites().get("west", {}).get("task", "")))
        suspend(clients[2])
        self.wait_for_states(north="active", south="active", west="lost")
        self.assertIn("heartbeat", self.sites()["west"]["last_error"])
        wait_until(lambda: 'parley_lost_clients{run="endless"} 1' in self.get("/metrics"))
        return clients[2]

    def test_a_federated_run_loses_a_site(self):
        west = self.lose_a_site(ENDLESS + "cohort { min: 3 }")
        west.send_signal(signal.SIGCONT)
        self.wait_for_states(north="active", south="active", west="active")
        wait_until(lambda: json.loads(self.get("/api/runs/endless"))["lost"] == 0)

    def test_a_gossip_run_loses_a_site(self):
        self.lose_a_site(ENDLESS + "gossip { topology { ring {} } }")

    def test_notices_reach_the_table_the_log_and_the_metrics(self):
        import grpc
        from conformance_test import make_stubs
        make_stubs(HERE.parents[1] / "proto", self.folder)
        sys.path.insert(0, str(self.folder))
        from parley.v1 import coordinator_pb2 as pb, coordinator_pb2_grpc

        self.serve()
        outbox = queue.Queue()
        self.addCleanup(outbox.put, None)
        channel = self.enterContext(grpc.insecure_channel(self.server.address))
        call = coordinator_pb2_grpc.CoordinatorStub(channel).Session(iter(outbox.get, None))
        self.addCleanup(call.cancel)
        hostile = 'a"} 1\n\x1b[2J\\'
        hours = pb.SiteNotice(kind=pb.SiteNotice.OUTSIDE_HOURS, text=hostile)
        outbox.put(pb.ClientMessage(notice=hours, register=pb.Register(
            protocol_version=2, name="north", incarnation=1, software=hostile)))
        self.wait_for_states(north="outside hours")
        table = self.parley("sites", "runs")
        self.assertEqual((table.count("\n"), table.count("\x1b")), (2, 0))
        self.promtool("check", "metrics", text=self.get("/metrics"))
        outbox.put(pb.ClientMessage(notice=hours, heartbeat=pb.Heartbeat()))
        outbox.put(pb.ClientMessage(heartbeat=pb.Heartbeat(), notice=pb.SiteNotice(
            kind=pb.SiteNotice.TRANSFER_REFUSED, text="413")))
        self.wait_for_states(north="idle")
        self.assertIn("413", self.sites()["north"]["last_error"])
        self.assertEqual((self.folder / "log").read_text().count("site north: "), 2)

    def test_alert_rules_use_real_metrics_and_fire(self):
        self.promtool("check", "rules", ALERTS)
        self.promtool("test", "rules", HERE / "alerts_test.yml")
        self.parley("certs", "init")
        self.parley("certs", "add", "localhost", "--role", "coordinator")
        self.parley("certs", "add", "north")
        self.serve(*self.tls("localhost"), run=ENDLESS + "cohort { min: 3 }")
        self.client("north", *self.tls("north"))
        self.wait_for_states(north="active")
        metrics = self.get("/metrics")
        self.promtool("check", "metrics", text=metrics)
        used = set(re.findall(r"parley_\w+", ALERTS.read_text()))
        self.assertEqual(used - set(re.findall(r"^parley_\w+", metrics, re.M)),
                         {"parley_run_end_seconds"})  # The run has not ended.

    def test_host_names_of_the_live_page(self):
        self.parley("certs", "init")
        self.parley("certs", "add", "coordinator", "--role", "coordinator")
        self.serve(*self.tls("coordinator"), "--http-host", "Parley.example")
        for host in ("coordinator:8080", "coordinator.", "parley.example:80"):
            self.assertEqual(self.get("/healthz", Host=host), "ok\n")
        for host in ("coordinator.evil.example", "evil.parley.example", ".coordinator"):
            with self.assertRaisesRegex(urllib.error.HTTPError, "403"):
                self.get("/healthz", Host=host)
        refused = subprocess.run(
            [BIN / "parley-server", "--queue", "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0",
             "--http-host", "a:80"],
            cwd=self.folder, capture_output=True, text=True, check=False, timeout=PATIENCE)
        self.assertEqual((refused.returncode, "a:80" in refused.stderr), (2, True))


if __name__ == "__main__":
    unittest.main()
