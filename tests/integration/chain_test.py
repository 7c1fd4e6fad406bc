#!/usr/bin/python3
"""Parley's verdicts on certificate chains, against those of `openssl verify -crl_check_all`.

usage: chain_test.py BIN_DIR
"""

import http.client
import itertools
import pathlib
import ssl
import subprocess
import sys
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from guards import ENDLESS_RUN, PATIENCE, GuardTest  # noqa: E402
from ports import reserve_port  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
DAY = 86400
CONFIG = """
[ca]
default_ca = all
[all]
database = index
serial = serial
new_certs_dir = .
default_md = sha256
policy = any
[any]
commonName = optional
organizationName = optional
[authority]
basicConstraints = critical,CA:TRUE
keyUsage = keyCertSign,cRLSign
[leaf]
subjectAltName = DNS:localhost,IP:127.0.0.1
[a]
subjectAltName = DNS:a,IP:127.0.0.1
[b]
subjectAltName = DNS:b,IP:127.0.0.1
[nameless]
basicConstraints = CA:FALSE
[keyid]
authorityKeyIdentifier = keyid
[req]
distinguished_name = any
string_mask = default
"""
OK, REVOKED, NO_LIST = "OK", "certificate revoked", "unable to get certificate CRL"
EXPIRED = "certificate has expired"
# --tls-ca, what the peer shows, --tls-crl, OpenSSL's verdict, and whether Parley accepts.
AGREEMENTS = [(*row, row[3] == OK) for row in (
    ("root", "site", "root", OK),
    ("root", "site", "root-site", REVOKED),
    ("root", "site", "printable-site", REVOKED),
    ("root", "site", "root-root", REVOKED),
    ("root", "deep mid", "root mid", OK),
    ("root mid", "deep", "root mid", OK),
    ("root", "deep mid", "root-mid mid", REVOKED),
    ("root mid", "deep", "root-mid mid", REVOKED),
    ("mid root", "deep mid", "mid root-mid", REVOKED),
    ("root mid", "deep", "root mid-deep", REVOKED),
    ("root", "site mid", "root-mid", OK),
    ("root", "site", "stale", "CRL has expired"),
    ("root", "site", "early", "CRL is not yet valid"),
    ("root mid", "deep", "stale mid", "CRL has expired"),
    ("root", "site", "stale root", OK),
    ("root", "site", "forged", "CRL signature failure"),
    ("root", "site", "twin", NO_LIST),
    ("root", "site", "own", NO_LIST),
    ("root twin", "twin_site", "root-site twin", OK),
    ("root twin", "site", "twin root-site", REVOKED),
    ("root twin", "site", "root twin-twin_site", OK),
    ("root", "old_site", "root", EXPIRED),
    ("root old_mid", "under_old_mid", "root old_mid", EXPIRED),
    ("old_root orphan", "under_orphan", "old_root orphan", EXPIRED),
    ("root", "twin_site", "root", "unable to get local issuer"),
    ("mid", "deep", "mid-deep", "unable to get issuer"),
    ("mid", "deep", "root-mid mid", "unable to get issuer"),
    ("root", "deep mid", "root-mid", NO_LIST),
)]
# Those that common/certs/README.md lists.
DIFFERENCES = [
    ("root", "deep mid", "root", NO_LIST, True),
    ("root", "deep mid", "mid", NO_LIST, True),
    ("root own", "site", "own", NO_LIST, True),
    ("mid", "deep", "mid", "unable to get issuer", True),
    ("site", "site", "root", "unable to get local issuer", True),
    ("root", "site", "earlier-site root", OK, False),
]
LINKED = "round 1"  # in the log of a peer that has mixed with its neighbour
OWN = "--tls-cert own_leaf.pem --tls-key own_leaf.key"


def date(offset):
    return time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + offset))


class ChainTest(GuardTest):
    bin = BIN

    def setUp(self):
        super().setUp()
        self.write("ca.cnf", CONFIG)
        self.serials = itertools.count(0x10)
        for name in ("root", "own"):
            self.issue(name, name, "authority")
        self.issue("own_leaf", "own")
        self.issue("mid", "root", "authority")
        self.make_list("root", "root")

    def openssl(self, line, check=True):
        done = subprocess.run(["openssl", *line.split()], cwd=self.cwd, text=True, check=False,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.assertFalse(check and done.returncode, done.stdout)
        return done.stdout

    def issue(self, name, by, kind="leaf", end=DAY, subject=None, serial=None):
        self.write("index", "")
        self.write("serial", f"{serial or next(self.serials):02x}\n")
        self.openssl(f"req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout {name}.key "
                     f"-subj {subject or '/CN=' + name} -out request")
        signer = "-selfsign" if by == name else f"-cert {by}.pem"
        self.openssl(f"ca -batch -notext -config ca.cnf {signer} -keyfile {by}.key -in request "
                     f"-extensions {kind} -startdate {date(-9 * DAY)} -enddate {date(end)} "
                     f"-out {name}.pem")

    def make_list(self, name, by, revoked=None, begin=-DAY, end=DAY, key_id=True):
        self.write("index", "")
        ca = f"ca -config ca.cnf -cert {by}.pem -keyfile {by}.key"
        if revoked:
            self.openssl(f"{ca} -revoke {revoked}.pem")
        self.openssl(f"{ca} -gencrl -crl_lastupdate {date(begin)} -crl_nextupdate {date(end)} "
                     f"{'-crlexts keyid' if key_id else ''} -out {name}.crl")

    def join(self, file, names, ending):
        self.write(file, "".join(self.read(f"{name}.{ending}") for name in names.split()))

    def make_table_files(self):
        # The twin has the root's name and issues the same serial number.
        self.issue("twin", "twin", "authority", subject="/CN=root")
        self.issue("site", "root", serial=1)
        self.issue("twin_site", "twin", serial=1)
        self.issue("deep", "mid")
        self.issue("old_site", "root", end=-DAY)
        self.issue("old_mid", "root", "authority", end=-DAY)
        self.issue("under_old_mid", "old_mid")
        self.issue("old_root", "old_root", "authority", end=-DAY)
        self.issue("orphan", "old_root", "authority")
        self.issue("under_orphan", "orphan")
        # The root again, with its name as a PrintableString.
        self.write("printable.key", self.read("root.key"))
        self.openssl("req -x509 -config ca.cnf -key root.key -subj /CN=root -out printable.pem")
        self.make_list("printable-site", "printable", "site", key_id=False)
        for name in ("mid twin own old_mid old_root orphan root-site root-root root-mid mid-deep "
                     "twin-twin_site").split():
            self.make_list(name, *name.split("-"))
        self.make_list("stale", "root", begin=-3 * DAY, end=-2 * DAY)
        self.make_list("early", "root", begin=DAY, end=2 * DAY)
        self.make_list("earlier-site", "root", "site", begin=-2 * DAY)
        self.make_list("forged", "twin", key_id=False)

    def set_files(self, authorities, shown, lists):
        self.join("trusted", authorities, "pem")
        self.join("shown", shown, "pem")
        self.join("key", shown.split()[0], "key")
        self.join("lists", lists, "crl")

    def live_view_accepts(self):
        context = ssl.create_default_context(cafile=self.cwd / "own.pem")
        context.load_cert_chain(self.cwd / "shown", self.cwd / "key")
        port = int(self.read("checks/http-address").rpartition(":")[2])
        view = http.client.HTTPSConnection("localhost", port, context=context)
        try:
            view.request("GET", "/api/runs")
            return view.getresponse().status == 200
        except OSError:
            return False
        finally:
            view.close()

    def test_verdicts(self):
        self.make_table_files()
        self.set_files("root", "site", "root")
        queue = "--queue --listen localhost:0"
        checking, showing = "--tls-ca trusted --tls-crl lists", "--tls-cert shown --tls-key key"
        _, shows = self.serve(f"{queue} --dir shows {showing}", "shows.log")
        self.write("policy", 'rule { name: "*" role: VIEWER }')
        _, checks = self.serve(
            f"{queue} --dir checks {checking} {OWN} --http 0.0.0.0:0 --policy policy")
        for authorities, shown, lists, verdict, accepts in AGREEMENTS + DIFFERENCES:
            with self.subTest(authorities=authorities, shown=shown, lists=lists):
                self.set_files(authorities, shown, lists)
                self.assertIn(verdict, self.openssl(
                    "verify -no-CApath -no-CAstore -CAfile trusted -untrusted shown -CRLfile lists "
                    "-crl_check_all shown", check=False))
                for line in (f"{checks} --tls-ca own.pem {showing}", f"{shows} {checking}"):
                    done = self.call(f"parley ls {line}")
                    self.assertEqual(done.returncode == 0, accepts, f"{line}\n{done.stdout}")
                    if verdict == REVOKED:
                        self.assertIn("was revoked on", done.stdout)
                self.assertEqual(self.live_view_accepts(), accepts)
        self.assertIn('no revocation list from "CN=mid"', self.read("server.log"))

        self.issue("nameless", "root", "nameless", subject="/O=Clinic")
        self.make_list("root-nameless", "root", "nameless")
        self.set_files("root", "nameless", "root-nameless")
        self.assertIn("was revoked on",
                      self.call(f"parley ls {checks} --tls-ca own.pem {showing}").stdout)

    def test_stale_list_suspends_a_client_until_it_is_renewed(self):
        self.issue("a", "root", "a")
        self.make_list("stale", "root", begin=-3 * DAY, end=-2 * DAY)
        self.set_files("root", "a", "root")
        _, address = self.serve("--run-file run.textproto --listen localhost:0 --audit audit.log "
                                f"--tls-ca trusted --tls-crl lists {OWN}")
        self.start("a.log", f"parley-client --server {address} --name a --tls-ca own.pem "
                            "--tls-cert shown --tls-key key")
        self.wait_until(lambda: self.audited("joined"))
        self.join("lists", "stale", "crl")
        self.wait_until(lambda: self.audited("ended", "CRL has expired")
                        and self.audited("refused", "CRL has expired"))
        self.join("lists", "root", "crl")
        self.wait_until(lambda: len(self.audited("joined")) == 2)

    def test_open_calls_to_a_revoked_coordinator_end(self):
        self.issue("deep", "mid")
        self.make_list("root-mid", "root", "mid")
        self.set_files("root mid", "deep", "root")
        _, address = self.serve("--run-file run.textproto --listen localhost:0 --tls-cert shown "
                                "--tls-key key")
        checking = "--tls-ca trusted --tls-crl lists"
        self.start("client.log", f"parley-client --server {address} --name a {checking}")
        watch = self.start("watch.log", f"parley watch {address} --json {checking}")
        self.wait_until(lambda: "joined" in self.read("client.log") and self.read("watch.log"))
        self.join("lists", "root-mid", "crl")
        self.assertEqual(watch.wait(PATIENCE), 1)
        self.assertIn("authority's certificate was revoked", self.read("watch.log"))
        self.wait_until(lambda: "authority's certificate was revoked" in self.read("client.log"))

    def start_peers(self, checker, other, issuer):
        """Only `checker` can find fault with the other peer, whose issuer only it knows."""
        self.issue(checker, "own", checker)
        self.issue(other, issuer, other)
        self.join("trusted", f"root {issuer}", "pem")
        self.join("lists", "root", "crl")
        self.write("run.textproto", ENDLESS_RUN + "gossip { topology { ring {} } }")
        self.write("peers", "".join(
            f'peers {{ name: "{name}" address: "127.0.0.1:{reserve_port()}" }}\n' for name in "ab"))
        trust = {checker: "--tls-ca trusted --tls-crl lists", other: "--tls-ca own.pem"}
        return [self.start(f"{name}.log",
                           f"parley-client --gossip run.textproto --peers-file peers "
                           f"--name {name} --dir {name}{next(self.serials)} --data part:{part} "
                           f"--tls-cert {name}.pem --tls-key {name}.key {trust[name]}")
                for part, name in enumerate("ab")]

    def test_gossip_links_end_in_both_directions(self):
        self.make_list("root-mid", "root", "mid")
        for checker, other in ("ab", "ba"):
            def says(text):
                return text in self.read(f"{checker}.log")

            with self.subTest(checker=checker, fault="revoked"):
                peers = self.start_peers(checker, other, "mid")
                self.wait_until(lambda: says(LINKED))
                self.join("lists", "root-mid", "crl")
                self.wait_until(
                    lambda: says("is not trusted: the issuing authority's certificate was rev"))
            for peer in peers:
                self.kill(peer)
            with self.subTest(checker=checker, fault="expired"):
                # On a busy machine the authority may expire before the link is up.
                for lifetime in (3, 10, 60):
                    self.issue("brief", "root", "authority", end=lifetime)
                    end = time.time() + lifetime
                    peers = self.start_peers(checker, other, "brief")
                    self.wait_until(lambda: says(LINKED) or time.time() > end)
                    if says(LINKED):
                        break
                    for peer in peers:
                        self.kill(peer)
                self.wait_until(
                    lambda: says("is not trusted: the issuing authority's certificate has exp"))
            for peer in peers:
                self.kill(peer)


if __name__ == "__main__":
    unittest.main()
