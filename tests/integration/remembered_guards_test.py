#!/usr/bin/python3
"""A restarted coordinator keeps each guard until --forget removes it.

usage: remembered_guards_test.py BIN_DIR
"""

import json
import pathlib
import shutil
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from guards import GuardTest, tls_flags  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
GUARDS = {"tls-ca": "certs/ca.pem", "tls-cert": "certs/localhost.pem",
          "tls-key": "certs/localhost.key", "tls-crl": "certs/crl.pem", "policy": "policy",
          "audit": "audit.log", "data-root": "data", "http-token": "tokens"}
TLS = ["tls-ca", "tls-cert", "tls-key", "tls-crl"]
LISTEN = "--listen localhost:0"
ALL = f"{LISTEN} --http 127.0.0.1:0 " + " ".join(f"--{k} {v}" for k, v in GUARDS.items())
# The flags of the restart, and the guards that they replace or remove.
RESTARTS = [
    ("", {}),
    ("--http 127.0.0.1:0", {}),
    (tls_flags("localhost"), {}),
    ("--tls-ca certs/ca.pem", {}),
    ("--tls-crl certs/crl.pem", {}),
    ("--tls-crl= --policy=", {}),
    ("--tls-cert certs/next.pem --tls-key certs/next.key",
     {"tls-cert": "certs/next.pem", "tls-key": "certs/next.key"}),
    ("--audit other.log", {"audit": "other.log"}),
    ("--forget tls-crl", {}),  # The list beside the authority's certificate is the default.
    *((f"--forget {flag}", {flag: ""}) for flag in ("policy", "audit", "data-root", "http-token")),
    ("--forget tls-ca --forget tls-crl", {"tls-ca": "", "tls-crl": ""}),
    ("--forget tls --insecure", dict.fromkeys(TLS, "")),
    ("--forget all", dict.fromkeys(GUARDS, "")),
]


class RememberedGuardsTest(GuardTest):
    bin = BIN

    def setUp(self):
        super().setUp()
        self.check_call("parley certs init")
        self.check_call("parley certs add localhost --role coordinator")
        self.check_call("parley certs add next --role coordinator --san localhost")
        self.check_call("parley certs add ann eve gone --role researcher")
        self.check_call("parley certs revoke gone")
        self.write("policy", "rule { name: ['ann', 'gone'] role: OPERATOR }")
        self.write("tokens", "0123456789abcdef\n")
        (self.cwd / "tokens").chmod(0o600)
        (self.cwd / "data").mkdir()

    def expect_guards(self, folder, address, changes):
        expected = GUARDS | changes
        stored = json.loads(self.read(f"{folder}/endpoint.json"))
        self.assertEqual({flag: stored[flag.replace("-", "_")] for flag in GUARDS},
                         {flag: path and str(self.cwd.resolve() / path)
                          for flag, path in expected.items()})
        if not expected["tls-ca"]:
            return
        for name, guard, reason in (("gone", "tls-crl", "revoked"), ("eve", "policy", "may not")):
            done = self.call(f"parley ls {address} {tls_flags(name)}")
            self.assertEqual(reason in done.stdout, bool(expected[guard]), done.stdout)
            self.assertEqual(done.returncode != 0, bool(expected[guard]), done.stdout)

    def check_restarts(self, first, again, listens):
        self.kill(self.serve(f"{first} --dir first {ALL}")[0])
        for flags, changes in RESTARTS:
            for listen in listens:
                with self.subTest(flags=flags, listen=listen):
                    shutil.rmtree(self.cwd / "run", ignore_errors=True)
                    shutil.copytree(self.cwd / "first", self.cwd / "run",
                                    ignore=shutil.ignore_patterns("admin.socket"))
                    stored = json.loads(self.read("run/endpoint.json"))
                    self.write("run/endpoint.json", json.dumps(stored | {"listen": "localhost:0"}))
                    server, address = self.serve(f"{again} --dir run {listen} {flags}")
                    self.expect_guards("run", address, changes)
                    self.kill(server)

    def test_single_run(self):
        self.check_restarts("--run-file run.textproto", "--resume", ("", LISTEN))

    def test_queue(self):
        self.check_restarts("--queue", "--queue", (LISTEN,))

    def test_run_resumed_outside_its_queue(self):
        server, address = self.serve(f"--queue --dir runs {ALL}")
        self.check_call(f"parley submit run.textproto {address} {tls_flags('ann')}")
        self.kill(server)
        _, address = self.serve(f"--resume --dir runs/run-1 {LISTEN}")
        self.expect_guards("runs/run-1", address, {})

    def test_refuses_to_start_without_a_guard(self):
        self.kill(self.serve(f"--run-file run.textproto --dir run {ALL}")[0])
        resume = f"parley-server --resume --dir run {LISTEN}"

        def expect_refusal(line, reason):
            done = self.call(line)
            self.assertEqual(done.returncode, 2, done.stdout)
            self.assertIn(reason, done.stdout)

        expect_refusal(f"{resume} --insecure", "add --forget tls")
        expect_refusal(f"{resume} --forget polcy", "must be one of")
        expect_refusal(f"{resume} --forget tls-ca", "--tls-crl requires --tls-ca")
        expect_refusal("parley-server --run-file run.textproto --forget all", "requires --resume")
        (self.cwd / "policy").unlink()
        expect_refusal(resume, "cannot read")
        self.write("run/endpoint.json", "{")
        expect_refusal(resume, "--forget all")
        _, address = self.serve(f"--resume --dir run {LISTEN} --forget all")
        self.expect_guards("run", address, dict.fromkeys(GUARDS, ""))


if __name__ == "__main__":
    unittest.main()
