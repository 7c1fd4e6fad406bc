#!/usr/bin/python3
"""Runs through real nginx and HAProxy: with the settings of docs/proxies.md, and with bad ones.

usage: proxy_test.py BIN_DIR
"""

from __future__ import annotations

import pathlib
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "browser"))
from chromium import Chromium, require_chromium  # noqa: E402
from cut_line import CutLine  # noqa: E402
from guards import PATIENCE, tls_flags  # noqa: E402
from manual import Page  # noqa: E402
from ports import reserve_port  # noqa: E402
from proxies import HOST, SiteTest  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
BLOCKS = [block for block in Page("docs/proxies.md").blocks if "by" in block.marks]
# 4 MB of parameters.
RUN = """
model { mlp { hidden: 1000 } }
data { train { mixture { rows: 24 features: 1000 classes: 2 } } partition { parts: 2 } }
local { gd { steps: 1 } step_size { initial: 0.001 } }
limits { lease_seconds: 60 }
stop { rounds: 2 }
"""


class ProxyTest(SiteTest):
    bin = BIN

    def coordinator(self, flags: str = "") -> int:
        self.write("run.textproto", RUN)
        self.server, address = self.serve("--run-file run.textproto --dir run "
                                          "--listen 127.0.0.1:0 "
                                          f"{flags}")
        return int(address.rpartition(":")[2])

    def join(self, log: str, flags: str) -> subprocess.Popen[bytes]:
        with open(self.cwd / log, "w") as file:
            client = subprocess.Popen([BIN / "parley-client", *flags.split()], cwd=self.cwd,
                                      env=self.env, stderr=file)
        self.addCleanup(self.kill, client)
        return client

    def assert_finishes_with_the_simulators_model(self) -> None:
        self.wait_until(lambda: self.server.poll() is not None)
        self.assertEqual(self.server.returncode, 0, self.read("server.log"))
        self.check_call("parley simulate run.textproto --dir simulated")
        self.assertEqual(*((self.cwd / folder / "model.safetensors").read_bytes()
                           for folder in ("run", "simulated")))

    def run_through(self, blocks: list, backend: int) -> tuple[list[dict[str, str]], list[int]]:
        """Runs one client through nginx and one through HAProxy. Returns their checks and ports."""
        self.assertEqual([block.language for block in blocks], ["nginx", "haproxy"])
        self.check_call("parley certs add south")
        ports = [self.proxy(block.language, block.text, backend) for block in blocks]
        flags = [f"--server {HOST}:{port} {tls_flags(name)} --name {name} --data part:{part}"
                 for part, (name, port) in enumerate(zip(("north", "south"), ports))]
        checks = []
        for line in flags:
            checks.append(self.check(line))
            self.assert_passes(checks[-1])
        clients = [self.join(f"client{i}.log", line) for i, line in enumerate(flags)]
        self.assert_finishes_with_the_simulators_model()
        for i, client in enumerate(clients):
            self.assertEqual(client.wait(PATIENCE), 0, self.read(f"client{i}.log"))
            self.assertNotIn("retrying", self.read(f"client{i}.log"))
        return checks, ports

    def test_invitations_work_if_tls_passes_through(self) -> None:
        backend = self.queue(f"{tls_flags(HOST)} --tls-crl certs/crl.pem --authority certs")
        for block in BLOCKS[:2]:
            port = self.proxy(block.language, block.text, backend)
            line = self.call(f"parley invite {block.language} --dir certs --address {HOST}:{port}")
            subprocess.run([BIN / "parley", "join", line.stdout.split()[0], "--no-start"],
                           cwd=self.cwd, env=self.env, timeout=PATIENCE, check=True)

    def test_passing_tls_through_keeps_certificates_and_direct_connections(self) -> None:
        checks, _ = self.run_through(BLOCKS[:2], self.coordinator(tls_flags(HOST)))
        for i, name in enumerate(("north", "south")):
            self.assertRegex(checks[i]["access"], f"^ok.*{name}")
            self.assertNotIn("no direct connection", self.read(f"client{i}.log"))

    def test_terminating_tls_hides_certificates_and_blocks_administration(self) -> None:
        self.write("certs/coordinator.bundle",
                   self.read(f"certs/{HOST}.pem") + self.read(f"certs/{HOST}.key"))
        checks, ports = self.run_through(BLOCKS[2:4], self.coordinator())
        for results, port in zip(checks, ports):
            self.assertRegex(results["access"], "^warning.*does not see the certificate")
            stopped = subprocess.run(
                [BIN / "parley", "stop", f"{HOST}:{port}", *tls_flags("north").split()],
                cwd=self.cwd, env=self.env, text=True, capture_output=True, timeout=PATIENCE)
            self.assertIn("HTTP 403", stopped.stderr)
            self.check(f"--server {HOST}:{port} --tls-ca certs/ca.pem")
            self.assertIn("FAILED", self.output)

    def test_gossip_is_relayed_unreadably_through_proxies_that_terminate_tls(self) -> None:
        self.write("certs/coordinator.bundle",
                   self.read(f"certs/{HOST}.pem") + self.read(f"certs/{HOST}.key"))
        self.check_call("parley certs add south")
        self.write("ring.textproto", RUN.replace("hidden: 1000", "hidden: 50")
                   + "gossip { send_result: false }")
        server, address = self.serve("--run-file ring.textproto --dir run --listen 127.0.0.1:0")
        # This line carries all that the coordinator gets, without the outer encryption.
        line = self.enterContext(CutLine(int(address.rpartition(":")[2])))
        for part, (name, block) in enumerate(zip(("north", "south"), BLOCKS[2:4])):
            port = self.proxy(block.language, block.text, line.port)
            self.join(f"{name}.log", f"--server {HOST}:{port} {tls_flags(name)} --name {name} "
                      f"--data part:{part} --peer-address 127.0.0.1:{reserve_port()} "
                      f"--save-model {name}.safetensors")
        self.assertEqual(server.wait(PATIENCE), 0, self.read("north.log"))
        self.assertIn("relayed 1 link", self.read("run/status.json"))
        model = (self.cwd / "north.safetensors").read_bytes()
        self.assertGreater(len(line.first_bytes), 6 * 200_000)
        self.assertEqual([at for at in range(10_000, 200_000, 1000)
                          if model[at:at + 16] in line.first_bytes], [])

    def test_the_pages_work_under_a_sub_path(self) -> None:
        require_chromium()
        backend = self.queue("--http 127.0.0.1:0")
        self.check_call("parley submit run.textproto runs")
        self.write("site", "approval {}")
        self.start("north.log", f"parley-client --server 127.0.0.1:{backend} --data part:0 "
                                "--site-file site --state north --http 127.0.0.1:0")
        self.wait_until((self.cwd / "north/page-link").exists)
        site, token = self.read("north/page-link").strip().split("/#")
        locations = BLOCKS[4].text.replace("127.0.0.1:8080", self.read("runs/http-address").strip())
        locations += BLOCKS[5].text.replace("http://127.0.0.1:8081", site)
        port = self.proxy("nginx", f"server {{ listen 443; {locations} }}", backend)
        with Chromium(self.cwd / "home") as browser:
            page = browser.open(f"http://127.0.0.1:{port}/parley?check")
            link = "document.querySelector('a[href^=\"/parley/run/run-1\"]')"
            page.wait_for(link)
            run = browser.open(page.evaluate(f"{link}.href"))
            run.wait_for("JSON.parse(document.documentElement.dataset.live).state")
            run.wait_for("document.querySelector('header a').pathname === '/parley/'")

            own = browser.open(f"http://127.0.0.1:{port}/site/#{token}")
            own.wait_for("document.querySelector('.request button')")
            own.evaluate("""document.querySelector('.request button').click();
                document.getElementById('by').value = 'Ann';
                document.getElementById('confirm').click()""")
            own.wait_for("!document.querySelector('.request')")
            self.assertEqual(own.evaluate("location.pathname"), "/site/")
            self.assertEqual(page.errors + run.errors + own.errors, [])

    def test_a_refusal_is_shown_at_the_coordinator_until_it_is_repaired(self) -> None:
        backend = self.coordinator()
        limited = self.plain_nginx(backend)
        self.join("south.log", f"--server 127.0.0.1:{backend} --name south --data part:1")
        self.join("north.log", f"--server 127.0.0.1:{limited} --server 127.0.0.1:{backend} "
                               "--name north --data part:0")
        reason = "upload refused: a proxy answered with HTTP 413"
        self.wait_until(lambda: reason in self.call("parley sites run").stdout)
        self.wait_until(lambda: f"north: the client failed: {reason}" in self.read("run/log"))
        self.assertIn(reason, Page("docs/proxies.md").block("the client failed").text)
        self.kill(self.last_proxy)  # The client turns to its second address.
        self.assert_finishes_with_the_simulators_model()

    def test_a_session_that_a_proxy_cuts_is_explained_and_resumed(self) -> None:
        port = self.plain_nginx(self.coordinator(), "client_max_body_size 0; grpc_read_timeout 1s;")
        self.join("client0.log", f"--server 127.0.0.1:{port} --data part:0")
        self.wait_until(lambda: "by a proxy; raise its timeouts" in self.read("client0.log"))
        self.wait_until(lambda: self.read("client0.log").count("joined run") > 1)

    def test_a_limit_above_one_chunk_only_slows_a_run_down(self) -> None:
        port = self.plain_nginx(self.coordinator(), "client_max_body_size 2m;")
        for part in range(2):
            self.join(f"client{part}.log", f"--server 127.0.0.1:{port} --data part:{part}")
        self.assert_finishes_with_the_simulators_model()
        self.assertIn("too large", self.read("nginx1.log"))
        self.assertNotIn("different Parley version", self.read("client0.log"))
        self.assertNotIn("the client failed", self.read("server.log"))


if __name__ == "__main__":
    unittest.main(verbosity=2)
