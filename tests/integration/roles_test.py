#!/usr/bin/python3
"""Without a policy, a certificate allows what its role says.

usage: roles_test.py BIN_DIR
"""

import http.client
import pathlib
import ssl
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from guards import GuardTest, tls_flags  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
ROLES = ("site", "viewer", "analyst", "operator")
OWN_DATA_RUN = """model { logistic {} } local { gd {} step_size { initial: 0.1 } }
cohort { min: 2 } stop { rounds: 1 }"""


class RolesTest(GuardTest):
    bin = BIN

    def test_each_role_without_a_policy(self):
        self.check_call("parley certs init")
        self.check_call("parley certs add localhost --role coordinator")
        for role in ROLES:
            self.check_call(f"parley certs add {role} --role {role}")
        self.write("tokens", "0123456789abcdef\n")
        (self.cwd / "tokens").chmod(0o600)
        _, address = self.serve("--queue --dir runs --listen localhost:0 --http 0.0.0.0:0 "
                                f"--http-token tokens {tls_flags('localhost')}")
        address = "localhost:" + address.rpartition(":")[2]

        def call(role, command):
            return self.call(f"{command} {tls_flags(role)}")

        def refuses(command, *roles):
            for role in roles:
                self.assertIn(f"has the role {role}", call(role, command).stdout, command)

        self.write("run.textproto", OWN_DATA_RUN)
        submit = f"parley submit run.textproto {address}"
        refuses(submit, "site", "viewer")
        self.assertEqual(call("operator", submit).returncode, 0)
        join = f"parley-client --server {address} --data csv:ward_seven.csv,target=y --name"
        for role in ROLES[1:]:
            refuses(f"{join} {role}", role)

        # A site sees the run, but not what any site has reported.
        self.start("client.log", f"{join} site {tls_flags('site')}")
        listing = f"parley ls {address} --json"
        self.wait_until(lambda: "ward_seven" in call("viewer", listing).stdout)
        self.assertIn("run-1", call("site", listing).stdout)
        self.assertNotIn("ward_seven", call("site", listing).stdout)
        refuses(f"parley logs {address} --run run-1", "site")
        refuses(f"parley sites {address}", "site")
        port = int(self.read("runs/http-address").rpartition(":")[2])
        for role, status in (("site", 401), ("viewer", 200)):
            context = ssl.create_default_context(cafile=self.cwd / "certs/ca.pem")
            context.load_cert_chain(self.cwd / f"certs/{role}.pem", self.cwd / f"certs/{role}.key")
            page = http.client.HTTPSConnection("localhost", port, context=context)
            self.addCleanup(page.close)
            page.request("GET", "/api/runs")
            self.assertEqual(page.getresponse().status, status)

        for command in ("stop", "rm"):
            refuses(f"parley {command} {address} --run run-1", *ROLES[:3])
        self.assertEqual(call("operator", f"parley stop {address} --run run-1").returncode, 0)

    def test_an_empty_flag_lifts_no_restriction(self):
        for line in ("parley-server --queue --listen 127.0.0.1:0 --policy=",
                     "parley-client --server 127.0.0.1:0 --site-file="):
            done = self.call(line)
            self.assertEqual(done.returncode, 2)
            self.assertIn("is empty", done.stdout)


if __name__ == "__main__":
    unittest.main()
