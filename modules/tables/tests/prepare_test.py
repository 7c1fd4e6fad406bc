#!/usr/bin/python3
"""docker/prepare.sh, without Docker. OpenSSL judges the certificates.

usage: prepare_test.py BIN_DIR
"""

from __future__ import annotations

import os
import pathlib
import shutil
import subprocess
import sys
import unittest

TOP = pathlib.Path(__file__).resolve().parents[3]
sys.path.insert(0, str(TOP / "tests/support"))
from folders import TestFolder  # noqa: E402
from waiting import wait_for_text  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
RELEASED = TOP / "tests/released/0.2.0/docker/prepare.sh"
DAY = 86400


class PrepareTest(unittest.TestCase):
    def setUp(self):
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.folder = pathlib.Path(temp.name)
        self.certificates = self.folder / "certificates"

    def call(self, *words, code=0, **variables):
        done = subprocess.run(words, cwd=self.folder, text=True, timeout=120, check=False,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              env={"PATH": f"{BIN}:{os.environ['PATH']}", **variables})
        self.assertEqual(done.returncode, code, done.stdout)
        return done.stdout

    def prepare(self, *words, **options):
        return self.call("sh", TOP / "docker/prepare.sh", *words, **options)

    def verify(self, holder, *flags, by="certificates/coordinator", code=0):
        certificate = f"{holder}/cert.pem"
        return self.call("openssl", "verify", "-CAfile", f"{by}/ca.pem", "-untrusted", certificate,
                         *flags, certificate, code=code)

    def verify_with_list(self, holder, *flags, code=0):
        return self.verify(holder, "-crl_check_all", "-CRLfile", "certificates/coordinator/crl.pem",
                           *flags, code=code)

    def lasts(self, holder, days, code=0):
        self.call("openssl", "x509", "-checkend", str(days * DAY), "-in", f"{holder}/cert.pem",
                  code=code)

    def files(self, pattern="**/*"):
        return {path: path.read_bytes() for path in self.certificates.glob(pattern)
                if path.is_file() and path.name != "lock"}

    def test_new_folder(self):
        names = ("coordinator,localhost,a.example 10.1.2.3 *.b.example", "site-1")
        variables = {"NAMES": "a.example 10.1.2.3", "LISTEN": "0.0.0.0:7171", "FOLDERS": "config"}
        self.prepare(*names, **variables)
        for flags in (("-verify_ip", "10.1.2.3"), ("-verify_hostname", "x.b.example")):
            self.verify_with_list("certificates/coordinator", "-x509_strict", *flags)
        self.verify_with_list("certificates/site-1", "-x509_strict", "-purpose", "sslclient")
        self.lasts("certificates/site-1", 364)
        self.lasts("certificates/site-1", 366, code=1)
        self.assertIn("\nserver a.example:7171\n",
                      (self.certificates / "site-1/site-1.kit").read_text())
        for secret in ("site-1/site-1.kit", "site-1/key.pem", "coordinator/tokens"):
            self.assertEqual((self.certificates / secret).stat().st_mode & 0o777, 0o600)

        (self.folder / "config/policy.textproto").write_text("edited")
        before = self.files()
        self.prepare(*names, **variables)
        self.assertEqual(self.files(), before)
        self.assertEqual((self.folder / "config/policy.textproto").read_text(), "edited")

        keys = self.files("*/key.pem")
        self.prepare("coordinator,c.example")
        self.verify("certificates/coordinator", "-verify_hostname", "c.example")
        self.assertEqual(self.files("*/key.pem"), keys)
        for name in ("../x", "authority", ".."):
            self.assertIn(name, self.prepare(name, code=2))

    def test_renewal_reaches_the_folder_and_the_kit(self):
        self.prepare("site-1")
        # What is issued for one second expires soon.
        self.prepare("--certs", "renew", "site-1", "--reuse-key", "--valid", "1s")
        keys = self.files("*/key.pem")
        certificate = self.certificates / "site-1/cert.pem"
        before = certificate.read_text()
        for _ in range(100):
            self.prepare()
            if certificate.read_text() != before:
                break
        self.assertNotEqual(certificate.read_text(), before)
        kit = (self.certificates / "site-1/site-1.kit").read_text()
        self.assertIn(certificate.read_text(), kit)
        self.assertEqual(self.files("*/key.pem"), keys)

    def test_upgrade_from_0_2(self):
        self.call("sh", RELEASED, "coordinator,localhost,a.example", "site-1", "site-2")
        for name in ("site-1", "site-2"):
            shutil.copytree(self.certificates / name, self.folder / name)  # handed out
        self.verify("site-1", "-x509_strict", code=2)
        keys = self.files("*/key.pem")
        authority_key = keys.pop(self.certificates / "authority/key.pem")

        self.prepare("coordinator,localhost,a.example")
        self.assertEqual(self.files("*/key.pem"), keys)
        self.assertIn(authority_key, (self.certificates / "authority/ca.key").read_bytes())
        for name in ("coordinator", "site-1"):
            self.verify_with_list(f"certificates/{name}", "-x509_strict")
            self.lasts(f"certificates/{name}", 366, code=1)
        # The coordinator accepts the site's old files, and the site accepts its new ones.
        self.verify_with_list("site-1")
        self.verify("certificates/coordinator", "-verify_hostname", "a.example", by="site-1")

        self.prepare("--certs", "revoke", "site-1")
        for holder in ("site-1", "certificates/site-1"):
            self.assertIn("revoked", self.verify_with_list(holder, code=2))
        self.verify_with_list("site-2")

    def test_revoked_name_stays_revoked_until_it_is_added(self):
        self.prepare("coordinator", "site-1")
        key = (self.certificates / "site-1/key.pem").read_bytes()
        self.prepare("--certs", "revoke", "site-1")
        self.assertIn("revoked", self.prepare("site-1"))
        self.verify_with_list("certificates/site-1", code=2)
        self.prepare("--certs", "add", "site-1")
        self.verify_with_list("certificates/site-1")
        self.assertNotEqual((self.certificates / "site-1/key.pem").read_bytes(), key)
        self.assertEqual(list(self.files("authority/replaced/*").values()), [key])

        (self.certificates / "authority/crl.pem").unlink()
        self.assertIn("crl.pem", self.prepare("--certs", "revoke", "site-1", code=1))

    def test_a_running_coordinator_confirms_a_revocation(self):
        self.prepare("coordinator", "site-1")
        files = ("ca", "cert", "key", "crl")
        server = subprocess.Popen(
            [BIN / "parley-server", "--queue", "--dir", "runs", "--listen", "localhost:0",
             "--authority", "certificates/authority",
             *(f"--tls-{name}=certificates/coordinator/{name}.pem" for name in files)],
            cwd=self.folder)
        self.addCleanup(lambda: (server.kill(), server.wait()))
        wait_for_text(self.folder / "runs/address", ":")
        self.assertIn("the running coordinator has confirmed it",
                      self.prepare("--certs", "revoke", "site-1"))

    def test_coordinator_keeps_its_hosts_with_a_new_key(self):
        self.prepare("coordinator,hub.example")
        self.prepare("--certs", "revoke", "coordinator")
        self.prepare("--certs", "add", "coordinator", "--role", "coordinator")
        self.prepare("coordinator,hub.example")
        self.verify("certificates/coordinator", "-verify_hostname", "hub.example")

    def test_key_that_stays_at_the_site(self):
        self.prepare("coordinator")
        self.call("parley", "certs", "request", "north")
        self.prepare("--certs", "sign", "north.csr")
        self.assertEqual({path.name for path in self.files("north/*")},
                         {"ca.pem", "cert.pem", "crl.pem", "north.kit"})
        self.assertIn("key separate", (self.certificates / "north/north.kit").read_text())
        # The requester chooses the name, which must not lead out of the folder.
        self.call("parley", "certs", "request", "..", "--out", "dots.csr")
        self.assertIn("no folder", self.prepare("--certs", "sign", "dots.csr"))
        self.assertEqual(list(self.folder.glob("*.pem")), [])

    def test_authority_on_another_machine(self):
        self.prepare("coordinator")
        shutil.rmtree(self.certificates / "authority")
        before = self.files()
        self.assertIn("nothing is renewed", self.prepare("coordinator"))
        self.assertIn("ca.key", self.prepare("site-1", code=1))
        self.assertIn("ca.key", self.prepare("--certs", "revoke", "coordinator", code=1))
        self.assertEqual(self.files(), before)

    def test_certificate_from_another_authority_is_kept(self):
        self.prepare("site-1")
        self.call("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=site-1",
                  "-keyout", "certificates/site-1/key.pem", "-out", "certificates/site-1/cert.pem")
        before = self.files()
        self.assertIn("another authority", self.prepare("site-1,new.example"))
        self.assertEqual(self.files(), before)


if __name__ == "__main__":
    unittest.main()
