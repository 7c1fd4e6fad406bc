#!/usr/bin/python3
"""parley-client --check, with each failure provoked for real.

usage: check_test.py BIN_DIR
"""

from __future__ import annotations

import base64
import contextlib
import os
import pathlib
import select
import socket
import socketserver
import subprocess
import sys
import threading
import unittest

import grpc

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from guards import tls_flags  # noqa: E402
from manual import Page  # noqa: E402
from ports import reserve_port  # noqa: E402
from proxies import HOST, SiteTest  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
ROWS = "age,ward,outcome\n" + "".join(f"{40 + i},w{i % 2},{i % 2}\n" for i in range(20))


def site(port: int) -> str:
    return f"--kit certs/north.kit --server {HOST}:{port}"


class Tunnel(socketserver.BaseRequestHandler):
    """An HTTP proxy with a password. It forwards each CONNECT to that port of loopback."""

    def handle(self) -> None:
        client, request = self.request, self.request.recv(4096)
        with contextlib.suppress(ConnectionError):
            if base64.b64encode(b"user:p@ss") not in request:
                return client.sendall(b"HTTP/1.1 407 Who are you\r\n\r\n")
            with socket.socket() as server:
                if server.connect_ex(("127.0.0.1", int(request.split()[1].split(b":")[1]))):
                    return client.sendall(b"HTTP/1.1 503 Unavailable\r\n\r\n")
                client.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
                while data := (end := select.select([client, server], [], [])[0][0]).recv(1 << 16):
                    (server if end is client else client).sendall(data)


class CheckTest(SiteTest):
    bin = BIN

    def test_the_manuals_command_passes_and_leaves_no_trace(self) -> None:
        self.write("policy", 'rule { name: "north" role: CLIENT }')
        self.write("north.csv", ROWS)
        port = self.queue(f"{tls_flags(HOST)} --policy policy --audit audit.log")
        self.check_call(f"parley certs kit north --address {HOST}:{port} --out north.kit")
        page = Page("docs/by-hand.md")
        (command,) = next(b for b in page.blocks if "--check" in b.text).commands()
        files = set(self.cwd.rglob("*"))
        results = self.check(command.removeprefix("parley-client").replace("--check", ""))
        self.assert_passes(results)
        sample = Page("server/host/README.md").block("This site").text
        self.assertEqual(list(results), [line[11:23].strip() for line in sample.splitlines()
                                         if line.startswith("  ") and line[2] != " "])
        self.assertIn("20 rows", results["data"])
        self.assertIn("data.prepare", results["data"])
        self.assertIn(HOST, results["TLS"])
        self.assertIn("north", results["access"])
        self.assertEqual(set(self.cwd.rglob("*")), files)
        for text in (self.read("server.log"), self.read("audit.log"),
                     self.call("parley sites runs").stdout):
            self.assertNotIn("north", text)

    def test_local_faults_do_not_hide_each_other(self) -> None:
        self.write("site", "max_parameters: many\n")
        self.write("north.csv", ROWS + "1,2\n")
        self.write("file", "")
        results = self.check(f"{site(self.queue())} --site-file site --state file/state "
                             "--log no/log "
                             "--data csv:north.csv,target=outcome --onnxruntime none.so")
        for check, fact in {"site file": "site:1", "data": "22", "state": "file",
                            "output": "no/log", "ONNX Runtime": "none.so.*pip install"}.items():
            self.assertRegex(results[check], f"^FAILED.*{fact}")
        self.assertRegex(results["upload"], "^ok")

    def test_data_approvals_and_ledger(self) -> None:
        flags = site(self.queue())
        self.write("north.csv", ROWS)
        for data, fact in (("csv:gone.csv,target=outcome", "gone.csv"),
                           ("csv:north.csv,target=died", "died")):
            self.assert_fails(self.check(f"{flags} --data {data}"), "data", fact)
        self.assertRegex(self.check(flags)["data"], "^not run")
        self.write("site", 'approval { folder: "north.csv/approvals" }')
        self.assert_fails(self.check(f"{flags} --site-file site"), "site file",
                          "north.csv.*approvals")
        self.write("site", 'max_epsilon: 8 approval { folder: "approvals" }')
        self.assert_passes(self.check(f"{flags} --site-file site"))
        self.assertEqual([*self.cwd.glob("approvals"), *self.cwd.glob("site.*")], [])
        self.write("site.ledger", "This is no ledger. " * 10)
        self.assert_fails(self.check(f"{flags} --site-file site"), "site file", "site.ledger")

    def test_onnx_runtime_is_required_only_if_it_is_asked_for(self) -> None:
        flags = site(self.queue())
        self.assertRegex(self.check(flags)["ONNX Runtime"], "^ok: not installed")
        self.write("site", 'models: ["mlp"]')
        self.assertRegex(self.check(f"{flags} --site-file site")["ONNX Runtime"],
                         "^ok: not installed")
        self.write("site", 'models: ["exported"]')
        self.assert_fails(self.check(f"{flags} --site-file site"), "ONNX Runtime", "pip install")
        library = os.environ["PARLEY_ONNXRUNTIME"]
        results = self.check(f"{flags} --site-file site --onnxruntime {library}")
        self.assertRegex(results["ONNX Runtime"], r"^ok: 1\.\d+.*libonnxruntime")

    def test_name_and_connection(self) -> None:
        # A label of this length is refused without asking any name server.
        results = self.check(f"--kit certs/north.kit --server {'x' * 64}.invalid:1")
        self.assert_fails(results, "name", r"x\.invalid.*DNS")
        self.assertRegex(results["upload"], "^not run: the name check failed")
        self.assert_fails(self.check(site(reserve_port())), "connection", "refused.*--listen")
        self.assert_fails(self.check("--server unix:none"), "connection", "socket")
        self.check(f"{site(reserve_port())} --server {HOST}:{self.queue()}")
        self.assertRegex(self.output, r"(?s)FAILED +connection.*\nCoordinator.*ok +upload")

    def test_http_proxy(self) -> None:
        port = self.queue(f"{tls_flags(HOST)} --tls-crl certs/crl.pem --authority certs")
        down = f"http://user:secret@127.0.0.1:{reserve_port()}"
        self.assert_fails(self.check(site(port), https_proxy=down), "proxy", "refused.*https_proxy")
        self.assertNotIn("secret", self.output)
        self.assert_passes(self.check(site(port), https_proxy=down, no_proxy="example"))
        with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Tunnel) as proxy:
            threading.Thread(target=proxy.serve_forever, daemon=True).start()
            where = f"127.0.0.1:{proxy.server_address[1]}"
            self.assert_fails(self.check(site(port), https_proxy=f"http://{where}"), "connection",
                              "407.*password")
            url = f"http://user:p%40ss@{where}/"
            self.assert_fails(self.check(site(reserve_port()), https_proxy=url), "connection",
                              "503.*running")
            self.assert_passes(self.check(site(port), https_proxy=url))
            line = self.call(f"parley invite south --dir certs --address {HOST}:{port}").stdout
            for through, code in ((down, 1), (url, 0)):
                joined = subprocess.run([BIN / "parley", "join", line.split()[0], "--no-start"],
                                        cwd=self.cwd, env=self.env | {"https_proxy": through},
                                        capture_output=True, text=True, check=False)
                self.assertEqual(joined.returncode, code, joined)
                self.assertEqual("https_proxy" in joined.stderr, code == 1, joined)
            proxy.shutdown()
        # HAProxy as a forward proxy that allows nothing.
        closed = self.proxy("haproxy", "listen out\n mode http\n bind :443\n http-request deny", 0)
        self.assert_fails(self.check(site(port), https_proxy=f"http://127.0.0.1:{closed}"),
                          "connection", "403.*allow CONNECT")

    def test_tls(self) -> None:
        port = self.queue()
        self.assert_fails(self.check(f"--kit certs/north.kit --server 127.0.0.1:{port}"), "TLS",
                          f"is for {HOST}, not for 127.0.0.1")
        self.check_call("parley certs init --dir other")
        self.check_call("parley certs add north --dir other")
        for flags, fact in (
                ("--tls-ca other/ca.pem", "not signed by"),
                ("--tls-ca certs/ca.pem", "client certificate"),
                ("--tls-ca certs/ca.pem --tls-cert other/north.pem --tls-key other/north.key",
                 "client certificate"),
                ("--insecure", "require TLS"),
                ("", "--kit")):
            self.assert_fails(self.check(f"--server {HOST}:{port} {flags}"), "TLS", fact)
        self.check_call(f"parley certs revoke {HOST}")
        self.assert_fails(self.check(f"{site(port)} --tls-crl certs/crl.pem"), "TLS", "revoked")

    def test_tls_to_a_coordinator_without_it(self) -> None:
        self.assert_fails(self.check(site(self.queue(""))), "TLS", "does not use TLS")

    def test_clock_and_expiry(self) -> None:
        self.check_call(f"parley certs renew {HOST} --valid 2d")
        flags = site(self.queue())

        def at(offset: str) -> dict[str, str]:
            return self.check(flags, "faketime", "-f", offset, FAKETIME_DONT_FAKE_MONOTONIC="1")

        self.assert_passes(at("+2m"))
        self.assert_fails(at("+1h"), "clock", "(59m5.s|1h) ahead.*ntp")
        self.assert_fails(at("+3d"), "TLS", "has expired.*clock")
        for offset, fact in (("+20y", "has expired"), ("-3d", "not valid before")):
            results = at(offset)
            self.assert_fails(results, "certificate", f"{fact}.*clock")
            self.assertRegex(results["TLS"], "^not run")

    def test_access(self) -> None:
        for words in ("add south west", "revoke west"):
            self.check_call(f"parley certs {words}")
        self.write("policy", 'rule { name: ["north", "west"] role: CLIENT } '
                             'rule { name: "south" role: RESEARCHER }')
        port = self.queue(f"{tls_flags(HOST)} --policy policy --tls-crl certs/crl.pem "
                          "--audit audit.log")
        for flags, fact in ((f"{tls_flags('south')} --name south", "role CLIENT.*--policy"),
                            (f"{tls_flags('west')} --name west", "revoked.*new kit"),
                            (f"{tls_flags('north')} --name east", "east.*--name north"),
                            (tls_flags("north"), "generated name.*--name north")):
            results = self.check(f"--server {HOST}:{port} {flags}")
            self.assert_fails(results, "access", fact)
            self.assertRegex(results["clock"], "^ok")
            self.assertRegex(results["upload"], "^not run")
        self.assertEqual([entry["name"] for entry in self.audited("refused")], ["south", "west"])

    def test_probes_are_bounded_and_only_for_clients(self) -> None:
        self.check_call("parley certs add south")
        self.write("policy", 'rule { name: "north" role: CLIENT }')
        port = self.queue(f"{tls_flags(HOST)} --policy policy")
        chunk = b"\x7a\x80\x80\x40" + bytes(1 << 20)  # Chunk.data with 1 MiB.
        probe = {"metadata": [("parley-probe", "1")], "timeout": 100}
        for name, chunks, code in (("north", [chunk] * 17, grpc.StatusCode.INVALID_ARGUMENT),
                                   ("north", [b""] * 3, grpc.StatusCode.INVALID_ARGUMENT),
                                   ("north", [b"\xff"], grpc.StatusCode.INVALID_ARGUMENT),
                                   ("south", [chunk], grpc.StatusCode.PERMISSION_DENIED)):
            keys = grpc.ssl_channel_credentials(*((self.cwd / "certs" / file).read_bytes()
                                                  for file in ("ca.pem", f"{name}.key",
                                                               f"{name}.pem")))
            with grpc.secure_channel(f"127.0.0.1:{port}", keys,
                                     [("grpc.ssl_target_name_override", HOST),
                                      ("grpc.enable_http_proxy", 0)]) as channel:
                with self.assertRaises(grpc.RpcError) as raised:
                    channel.stream_unary("/parley.v1.Coordinator/Upload")(iter(chunks), **probe)
                self.assertEqual(raised.exception.code(), code)
                if name == "south":
                    download = channel.unary_stream("/parley.v1.Coordinator/Download")(b"", **probe)
                    self.assertEqual(download.code(), code)

    def test_reverse_proxies(self) -> None:
        port = self.queue("")
        unlimited = "client_max_body_size 0;"
        for backend, extra, check, fact in (
                (port, "", "upload", "HTTP 413.*client_max_body_size"),
                (port, "client_max_body_size 10m;", "upload", "HTTP 413"),
                (port, unlimited + "location ~ /Download { return 403; }", "download", "HTTP 403"),
                (port, "location ~ /Session { return 404; }", "coordinator", "HTTP 404.*paths"),
                (reserve_port(), "", "coordinator", "HTTP 502.*running")):
            self.assert_fails(self.check(f"--server 127.0.0.1:{self.plain_nginx(backend, extra)}"),
                              check, fact)

    def test_gossip_without_a_coordinator_is_refused(self) -> None:
        done = self.call("parley-client --check --gossip run.textproto")
        self.assertEqual(done.returncode, 2)
        self.assertRegex(done.stdout, "--check.*--gossip")


if __name__ == "__main__":
    unittest.main(verbosity=2)
