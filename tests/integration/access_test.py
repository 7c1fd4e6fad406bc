#!/usr/bin/python3
"""Who may what at a coordinator, from its flags to the ends of its clients.

usage: access_test.py BIN_DIR
"""

from __future__ import annotations

import json
import os
import pathlib
import signal
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from folders import TestFolder  # noqa: E402
from waiting import wait_until  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
PATIENCE = 120  # seconds, for what takes a few
# Does not end by itself within the test's time.
RUN = """
model { softmax {} }
data {
  train { mixture { rows: 600 features: 20 classes: 5 separation: 1 } }
  partition { parts: 2 }
}
local { sgd { batch_size: 20 epochs: 1 } step_size { initial: 0.5 } }
checkpoints { every: 100 }
stop { rounds: 10000000 }
"""
AUTHORITY = """[ca]
default_ca = ours
[ours]
database = list
default_md = sha256
default_crl_days = 2
certificate = ca.pem
private_key = ca.key
"""
KEY = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes")


class AccessTest(unittest.TestCase):
    def setUp(self) -> None:
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.folder = pathlib.Path(temp.name)
        (self.folder / "ours").write_text(RUN)

    def openssl(self, *words: str) -> None:
        subprocess.run(["openssl", *words], check=True, cwd=self.folder,
                       stderr=subprocess.DEVNULL)

    def make_certificates(self, *names: str) -> None:
        self.openssl("req", "-x509", *KEY, "-days", "2", "-subj", "/CN=authority",
                     "-keyout", "ca.key", "-out", "ca.pem")
        (self.folder / "ca.cnf").write_text(AUTHORITY)
        (self.folder / "list").touch()
        for name in names:
            (self.folder / "ext").write_text(f"subjectAltName=DNS:{name}")
            self.openssl("req", *KEY, "-subj", f"/CN={name}", "-keyout", f"{name}.key",
                         "-out", f"{name}.csr")
            self.openssl("x509", "-req", "-in", f"{name}.csr", "-CA", "ca.pem", "-CAkey", "ca.key",
                         "-CAcreateserial", "-days", "2", "-extfile", "ext", "-out", f"{name}.pem")

    def tls(self, name: str) -> tuple[str, ...]:
        return ("--tls-ca", "ca.pem", "--tls-cert", f"{name}.pem", "--tls-key", f"{name}.key")

    def start(self, log: str, *command: str | pathlib.Path,
              pass_fds: tuple[int, ...] = ()) -> subprocess.Popen[bytes]:
        with open(self.folder / log, "a") as file:
            process = subprocess.Popen(command, cwd=self.folder, stderr=file, pass_fds=pass_fds)
        self.addCleanup(lambda: (process.kill(), process.wait()))
        return process

    def start_server(self, *flags: str) -> subprocess.Popen[bytes]:
        ready, write = os.pipe()
        server = self.start("server.log", BIN / "parley-server", "--dir", "run", "--ready-fd",
                            str(write), *flags, pass_fds=(write,))
        os.close(write)
        with os.fdopen(ready) as pipe:
            self.address = pipe.readline().strip()
        self.assertTrue(self.address, self.text("server.log"))
        return server

    def text(self, name: str) -> str:
        return (self.folder / name).read_text()

    def events(self, what: str, name: str = "audit") -> list[str]:
        """Whom the audit log has it of."""
        return [event["name"] for event in map(json.loads, self.text(name).splitlines())
                if event["event"] == what and event["run"] == "ours"]

    def stop_as(self, name: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([BIN / "parley", "stop", self.address, *self.tls(name)],
                              cwd=self.folder, capture_output=True, text=True, check=False)

    def test_wrong_files(self) -> None:
        (self.folder / "policy").write_text("rule { name: 'a' role: CLINT }\nrule { role: CLIENT }")
        for flags, says in (
                (("--policy", "policy"), ("policy:1: ", "did you mean CLIENT")),
                (("--policy", "none"), ("cannot read none",)),
                (("--tls-crl", "policy"), ("--tls-crl requires --tls-ca",)),
                (("--audit", "none/audit"), ("cannot write none/audit",))):
            with self.subTest(flags=flags):
                ended = subprocess.run([BIN / "parley-server", "--run-file", "ours", *flags],
                                       cwd=self.folder, capture_output=True, text=True, check=False)
                self.assertEqual(ended.returncode, 2, ended.stderr)
                for text in says:
                    self.assertIn(text, ended.stderr)

    def test_roles_revocations_and_audit(self) -> None:
        self.make_certificates("localhost", "site-0", "site-1", "alice")
        self.openssl("ca", "-config", "ca.cnf", "-gencrl", "-out", "crl.pem")
        (self.folder / "policy").write_text("rule { name: 'site-?' role: CLIENT }\n"
                                            "rule { name: 'alice' role: VIEWER }\n")
        server = self.start_server("--run-file", "ours", "--listen", "localhost:0", "--policy",
                                   "policy", "--tls-crl", "crl.pem", "--audit", "audit",
                                   *self.tls("localhost"))
        sites = [self.start(f"{i}.log", BIN / "parley-client", "--server", self.address, "--name",
                            f"site-{i}", "--data", f"part:{i}", *self.tls(f"site-{i}"))
                 for i in range(2)]
        both = ["site-0", "site-1"]
        wait_until(lambda: sorted(self.events("joined")) == both, "both to join")
        refused = self.stop_as("alice")
        self.assertEqual(refused.returncode, 1)
        self.assertIn("'alice' may not stop runs other than their own: this requires the role "
                      "operator, but the coordinator's policy grants only viewer", refused.stderr)

        # The next coordinator has the same rules, without being told of them.
        server.kill()
        server.wait()
        server = self.start_server("--resume")
        wait_until(lambda: sorted(self.events("joined")) == sorted(both * 2), "their return")
        self.assertEqual(self.stop_as("alice").returncode, 1)

        self.openssl("ca", "-config", "ca.cnf", "-revoke", "site-1.pem")
        self.openssl("ca", "-config", "ca.cnf", "-gencrl", "-out", "crl.pem")
        self.assertEqual(sites[1].wait(PATIENCE), 1)
        self.assertIn("the certificate was revoked on", self.text("1.log"))
        self.assertEqual(self.events("ended"), ["site-1"])

        # As logrotate does it.
        (self.folder / "audit").rename(self.folder / "audit.1")
        server.send_signal(signal.SIGHUP)
        (self.folder / "policy").write_text("rule { name: 'site-?' role: CLIENT }\n"
                                            "rule { name: 'alice' role: OPERATOR }\n")
        wait_until(lambda: self.stop_as("alice").returncode == 0, "the new policy")
        self.assertEqual(server.wait(PATIENCE), 3)
        self.assertEqual(sites[0].wait(PATIENCE), 1)
        self.assertEqual(self.events("stopped"), ["alice"])


if __name__ == "__main__":
    unittest.main()
