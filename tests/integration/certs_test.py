#!/usr/bin/python3
"""Certificates of `parley certs` between Parley's programs, by gRPC.

usage: certs_test.py BIN_DIR
"""

from __future__ import annotations

import hashlib
import json
import pathlib
import shutil
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from certificates import make_certificates  # noqa: E402
from folders import TestFolder  # noqa: E402
from manual import Page  # noqa: E402
from processes import Server  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()

RUN = """
model { softmax {} }
data { train { mixture { rows: 60 features: 4 classes: 3 } } partition { parts: %d } }
local { sgd { batch_size: 20 epochs: 1 } step_size { initial: 0.1 } }
stop { rounds: 1 }
"""


class CertsTest(unittest.TestCase):
    def setUp(self) -> None:
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.cwd = pathlib.Path(temp.name)

    def parley(self, line: str, code: int = 0, at: str = ".", program: str = "parley") -> str:
        done = subprocess.run([BIN / program, *line.split()], cwd=self.cwd / at,
                              capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def openssl(self, line: str) -> bytes:
        return subprocess.run(["openssl", *line.split()], cwd=self.cwd, capture_output=True,
                              timeout=60, check=True).stdout

    def fingerprint(self, key: str) -> str:
        der = self.openssl(f"pkey -in {key} -pubout -outform der")
        return f"sha256:{hashlib.sha256(der).hexdigest()}"

    def listed(self, name: str) -> tuple[str, str, bool]:
        rows = map(json.loads, self.parley("certs list --json").splitlines())
        return next((row["state"], row["fingerprint"], row["key_held"])
                    for row in rows if row["name"] == name)

    def train(self, *clients: str) -> list[str]:
        """Runs a round with clients that have these flags, and returns their names."""
        (self.cwd / "run").write_text(RUN % len(clients))
        certs = self.cwd / "certs"
        shutil.rmtree(self.cwd / "trained", ignore_errors=True)
        with Server(BIN, self.cwd / "run", self.cwd / "trained", "--tls-ca", certs / "ca.pem",
                    "--tls-cert", certs / "localhost.pem", "--tls-key", certs / "localhost.key",
                    listen="localhost:0") as server:
            started = [subprocess.Popen([BIN / "parley-client", "--server", server.address,
                                         *flags.split()], cwd=self.cwd) for flags in clients]
            for client in started:
                self.addCleanup(lambda client=client: (client.kill(), client.wait()))
            self.assertEqual([client.wait(60) for client in started], [0] * len(clients))
            self.assertEqual(server.wait(), 0)
            return sorted(server.rounds()[0]["counted"])

    def ls(self, server: Server, authority: str, name: str) -> None:
        self.parley(f"ls {server.address} --tls-ca {authority} --tls-cert certs/{name}.pem "
                    f"--tls-key certs/{name}.key")

    def serve(self, folder: str, authority: str) -> Server:
        certs = self.cwd / "certs"
        server = Server(BIN, None, self.cwd / folder, "--tls-ca", self.cwd / authority,
                        "--tls-cert", certs / "localhost.pem", "--tls-key",
                        certs / "localhost.key", listen="localhost:0")
        self.addCleanup(server.__exit__)
        return server

    def test_a_new_authority_while_some_go_by_the_old_one(self) -> None:
        self.parley("certs init")
        self.parley("certs add localhost --role coordinator")
        self.parley("certs add ann --role researcher")
        shutil.copy(self.cwd / "certs/ca.pem", self.cwd / "old.pem")
        old = self.serve("old", "old.pem")
        self.ls(old, "old.pem", "ann")
        self.parley("certs renew ca")
        self.parley("certs renew ann")
        self.ls(old, "old.pem", "ann")
        self.ls(old, "certs/ca.pem", "ann")
        self.parley("certs renew localhost")
        self.ls(self.serve("new", "certs/ca.pem"), "old.pem", "ann")

    def test_what_openssl_made_is_taken_over(self) -> None:
        folder = self.cwd / "certs"
        folder.mkdir()
        make_certificates(folder, rsa=True)
        self.assertIn("--role", self.parley("certs renew localhost", code=1))
        self.parley("certs renew localhost --role coordinator")
        self.parley("certs add ann --role researcher")
        self.ls(self.serve("queue", "certs/ca.pem"), "certs/ca.pem", "ann")
        self.parley("certs revoke localhost")
        listed = [json.loads(line) for line in self.parley("certs list --json").splitlines()]
        self.assertEqual([(one["name"], one["role"], one["state"]) for one in listed],
                         [("ca", "authority", "valid"), ("ann", "researcher", "valid"),
                          ("localhost", "coordinator", "revoked")])

    def test_a_sites_key_never_leaves_it(self) -> None:
        page = Page("docs/by-hand.md")
        request = page.block("parley certs request").text.removeprefix("parley ")
        sign = page.block("parley certs sign").text.removeprefix("parley ")
        site = self.cwd / "site"
        site.mkdir()
        self.parley("certs init")
        self.parley("certs add localhost --role coordinator")
        said = self.parley(request, at="site")
        first = self.fingerprint("site/north.key")
        self.assertIn(first, said)
        self.assertIn(first, self.parley(request, at="site"))
        self.assertEqual((site / "north.key").stat().st_mode & 0o777, 0o600)
        self.openssl("req -in site/north.csr -verify -noout")
        shutil.copy(site / "north.csr", self.cwd)
        self.assertIn(first, self.parley(sign))
        self.parley("certs renew north")
        self.parley("certs kit north")
        self.assertEqual(self.listed("north"), ("valid", first, False))
        self.assertEqual(self.listed("localhost"),
                         ("valid", self.fingerprint("certs/localhost.key"), True))
        self.assertRegex(self.parley("certs list"), f"north .* site +{first}")
        for file in self.cwd.glob("certs/north.*"):
            self.assertNotIn("PRIVATE", file.read_text())
        self.openssl("pkey -in site/north.key -pubout -out public")
        files = "site/north.key north.csr certs/north.pem certs/north.kit public"
        self.assertEqual(self.parley(f"certs fingerprint {files}").splitlines(),
                         [f"{first}  {file}" for file in files.split()])
        self.assertIn("certs/north.key",
                      self.parley("--kit certs/north.kit --server localhost:1", code=1,
                                  program="parley-client"))
        shutil.copy(self.cwd / "certs/north.kit", site)
        self.assertEqual(self.train("--kit site/north.kit"), ["north"])

        self.parley("certs request north --key site/new.key")
        second = self.fingerprint("site/new.key")
        self.assertIn("--new-key", self.parley("certs sign north.csr", code=1))
        self.assertIn(second, self.parley(f"certs sign north.csr --new-key --fingerprint {first}",
                                          code=1))
        self.assertEqual(self.listed("north"), ("valid", first, False))
        self.parley(f"certs sign north.csr --new-key --fingerprint {second}")
        self.assertEqual(self.train("--kit certs/north.kit --tls-key site/new.key"), ["north"])
        self.parley("certs revoke north")
        self.assertIn("revoked", self.parley("certs sign north.csr", code=1))
        self.assertEqual(self.listed("north"), ("revoked", second, False))

    def test_requests_from_openssl(self) -> None:
        def request(name: str, key: str, subject: str = "") -> str:
            self.openssl(f"req -new -nodes -newkey {key} -keyout {name}.key -out {name}.csr "
                         f"-subj {subject or f'/O=Clinic/OU=operator/CN={name}'} "
                         "-addext subjectAltName=DNS:localhost -addext basicConstraints=CA:TRUE")
            return f"certs sign {name}.csr --address localhost:1"

        curve = "ec -pkeyopt ec_paramgen_curve:"
        self.parley("certs init")
        self.parley("certs add localhost --role coordinator --san hub.example")
        keys = {"ed": "ed25519", "p384": f"{curve}P-384", "p521": f"{curve}P-521",
                "rsa": "rsa:2048"}
        for name, key in keys.items():
            said = self.parley(request(name, key))
            self.assertIn(self.fingerprint(f"{name}.key"), said)
            text = self.openssl(f"x509 -in certs/{name}.pem -noout -text").decode()
            self.assertNotRegex(text, "localhost|CA:TRUE|Clinic|operator")
        self.assertEqual(self.train(*(f"--kit certs/{name}.kit --tls-key {name}.key"
                                      for name in keys)), list(keys))
        for key, subject, why in (
                ("rsa:1024", "", "1024 bits"), (f"{curve}secp256k1", "", "secp256k1"),
                (f"{curve}P-256 -pkeyopt ec_param_enc:explicit", "", "unnamed curve"),
                ("ed448", "", "unsupported"), ("ed25519", "/O=Clinic", "--name"),
                ("ed25519", "/CN=a/CN=b", "--name"), ("ed25519", r"/CN=..\/a", "--name"),
                ("ed25519", "/CN=ca", "reserved"), ("ed25519", "/CN=localhost", "coordinator"),
                ("ed25519", "/CN=HUB.example", "that host name"),
                ("ed25519", "/CN=localhost.", "that host name")):
            with self.subTest(why):
                self.assertIn(why, self.parley(request("wrong", key, subject), code=1))
        self.assertIn("pose as", self.parley("certs add peer --san hub.example", code=1))
        self.assertIn("pose as", self.parley("certs add RSA --role coordinator", code=1))
        self.assertIn("no certificate request", self.parley("certs sign wrong.key", code=1))
        self.parley("certs sign wrong.csr --name right")
        self.assertEqual(self.listed("right"), ("valid", self.fingerprint("wrong.key"), False))

    def test_no_private_key_is_overwritten(self) -> None:
        self.parley("certs init")
        self.parley("certs add north")
        self.parley("certs kit north --address localhost:1")
        key = (self.cwd / "certs/north.key").rename(self.cwd / "north.key").read_text()
        self.parley("certs renew north")
        self.parley("certs kit north")
        self.assertIn(key, (self.cwd / "certs/north.kit").read_text())
        self.assertIn("--out", self.parley("certs request north --out north.key", code=1))
        self.assertIn("--key", self.parley("certs request north --key certs/ca.pem", code=1))
        self.assertEqual((self.cwd / "north.key").read_text(), key)
        self.assertIn("--tls-key", self.parley("--kit certs/north.kit --tls-key north.key", code=2,
                                               program="parley-client"))

    def test_pinned_keys_require_a_certificate(self) -> None:
        (self.cwd / "site").write_text(Page("docs/privacy.md").block("# private-site").text)
        self.assertIn("requires a certificate", self.parley("--server localhost:1 --site-file site",
                                                            code=2, program="parley-client"))


if __name__ == "__main__":
    unittest.main()
