#!/usr/bin/python3
"""Every kind of refusal reaches the audit log.

usage: audit_test.py BIN_DIR
"""

import http.client
import pathlib
import signal
import socket
import ssl
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from guards import ENDLESS_RUN, PATIENCE, GuardTest, tls_flags  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
GUARDED = f"--listen localhost:0 --audit audit.log {tls_flags('localhost')}"
GOSSIP = "gossip { topology { ring {} } }"
TRAINING = "local { gd { steps: 1 } step_size { initial: 0.1 } } stop { rounds: 1 } "


class AuditTest(GuardTest):
    bin = BIN

    def setUp(self):
        super().setUp()
        self.check_call("parley certs init")
        self.check_call("parley certs add localhost --role coordinator")
        self.check_call("parley certs add bob eve gone --role researcher")
        self.check_call("parley certs add north --san 127.0.0.1")
        self.check_call("parley certs revoke gone")
        self.write("outside.csv", "a,y\n1,0\n2,1\n")
        (self.cwd / "data").mkdir()

    def expect_refusal(self, name, reason):
        """Waits for the entry, and then empties the log for the next one."""
        self.wait_until(lambda: self.audited("refused", reason))
        entry = self.audited("refused", reason)[0]
        self.assertEqual(entry["name"], name)
        self.write("audit.log", "")
        return entry

    def test_commands(self):
        self.write("policy", "rule { name: ['bob', 'gone'] role: OPERATOR }")
        self.write("wrong", "modell {}")
        self.write("reads", TRAINING + 'model { logistic {} } data { partition { parts: 1 } '
                   'train { csv { path: "outside.csv" target: "y" } } }')
        self.write("starts", ENDLESS_RUN + 'start { file: "outside.csv" }')
        _, address = self.serve(f"--queue {GUARDED} --policy policy --data-root data "
                                "--tls-crl certs/crl.pem --max-clients 9")
        for name, command, reason in (
                ("eve", "ls", "may not view"), ("eve", "submit run.textproto", "may not"),
                ("eve", "stop", "may not"), ("gone", "ls", "revoked"),
                ("bob", "submit reads", "--data-root"),
                ("bob", "submit starts", "--data-root"),
                ("bob", "submit wrong", "modell"),
                ("bob", "stop --run none", "none")):
            with self.subTest(name=name, command=command):
                self.call(f"parley {command} {address} {tls_flags(name)}")
                self.expect_refusal(name, reason)

    def test_registrations(self):
        survey = TRAINING + "model { logistic {} } cohort { min: 2 } data { prepare { auto {} } }"
        for i, (run, flags, reason) in enumerate((
                (ENDLESS_RUN, "--name south --data part:0", "certificate"),
                (ENDLESS_RUN, "--name north --data part:7", "part"),
                (ENDLESS_RUN + 'cohort { clients: "s*" }', "--name north", "cohort.clients"),
                (ENDLESS_RUN + GOSSIP, "--name north --data part:7", "part"),
                (ENDLESS_RUN, "--name north --site-file site", "declined"),
                (survey, "--name north --data csv:outside.csv,target=y --site-file site", "mlp"))):
            with self.subTest(run=run, flags=flags):
                self.write("site", 'models: ["mlp"]')
                self.write("run.textproto", run)
                server, address = self.serve(f"--run-file run.textproto --dir run{i} {GUARDED}")
                client = self.start(
                    "client.log", f"parley-client --server {address} {flags} {tls_flags('north')}")
                self.expect_refusal("north", reason)
                self.kill(client)
                self.kill(server)
                self.write("audit.log", "")

    def test_shutdown_is_not_a_refusal_but_a_taken_name_is(self):
        server, address = self.serve("--queue --listen localhost:0 --audit audit.log")
        self.start("first.log", f"parley-client --server {address} --name north")
        self.wait_until(lambda: "waiting for a run" in self.read("first.log"))
        second = self.start("second.log", f"parley-client --server {address} --name north")
        self.wait_until(lambda: self.audited("refused", "self-reported name north"))
        self.kill(second)
        server.send_signal(signal.SIGTERM)
        self.assertEqual(server.wait(PATIENCE), 0)
        for reason in ("shutdown", "shutting down"):
            self.assertEqual(self.audited("refused", reason), [])

    def test_connections_and_live_view(self):
        self.check_call("parley certs init --dir other")
        self.check_call("parley certs add mallory --dir other")
        self.write("tokens", "0123456789abcdef\n")
        (self.cwd / "tokens").chmod(0o600)
        _, address = self.serve(f"--queue {GUARDED} --http 0.0.0.0:0 --http-token tokens "
                                "--tls-crl certs/crl.pem --max-clients 9")
        self.call(f"parley ls {address} --tls-ca certs/ca.pem --tls-cert other/mallory.pem "
                  "--tls-key other/mallory.key")
        self.expect_refusal("", "TLS handshake: certificate verify failed")
        with socket.create_connection(("127.0.0.1", int(address.rpartition(":")[2]))) as direct:
            direct.sendall(b"\x89parley1" + bytes(16))
            self.assertEqual(self.expect_refusal("", "valid ticket")["address"], "127.0.0.1")

        port = int(self.read("runs/http-address").rpartition(":")[2])
        for files, method, name, reason in (
                ("", "GET", "", "invalid token"),
                ("certs/gone", "GET", "gone", "revoked"),
                ("certs/bob", "POST", "bob", "read-only"),
                ("other/mallory", "GET", "", "TLS handshake")):
            with self.subTest(files=files):
                context = ssl.create_default_context(cafile=self.cwd / "certs/ca.pem")
                if files:
                    context.load_cert_chain(self.cwd / f"{files}.pem", self.cwd / f"{files}.key")
                view = http.client.HTTPSConnection("localhost", port, context=context)
                self.addCleanup(view.close)
                try:
                    view.request(method, "/", headers={"Authorization": "Bearer wrong"})
                    self.assertGreaterEqual(view.getresponse().status, 400)
                except OSError:
                    self.assertEqual(reason, "TLS handshake")
                self.assertEqual(self.expect_refusal(name, reason)["address"], "127.0.0.1")


if __name__ == "__main__":
    unittest.main()
