"""A test case with a coordinator, a site, and real proxies between them, all on loopback."""

from __future__ import annotations

import os
import re
import shlex
import socket
import subprocess
import textwrap

from guards import PATIENCE, GuardTest, tls_flags
from names import environment
from ports import reserve_port

HOST = "coordinator.example"
NGINX_FOLDERS = " ".join(f"{kind}_temp_path temp;"
                         for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))


class SiteTest(GuardTest):
    """`HOST` resolves to loopback, and certs/ has its certificate and a kit for north."""

    def setUp(self) -> None:
        super().setUp()
        self.env = {name: value for name, value in environment(self.cwd, HOST).items()
                    if not name.lower().endswith("_proxy") and name != "PARLEY_ONNXRUNTIME"}
        for words in ("init", f"add {HOST} --role coordinator", "add north",
                      f"kit north --address {HOST}:1"):
            self.check_call(f"parley certs {words}")
        self.proxies = 0

    def queue(self, flags: str = tls_flags(HOST)) -> int:
        """Starts a coordinator without a run, and returns its port."""
        address = self.serve(f"--queue --listen 127.0.0.1:0 --dir runs {flags}")[1]
        return int(address.rpartition(":")[2])

    def check(self, flags: str, *prefix: str, **variables: str) -> dict[str, str]:
        """Runs --check, and returns each check's result, finding and remedy in one line."""
        done = subprocess.run(
            [*prefix, str(self.bin / "parley-client"), "--check", *shlex.split(flags)],
            cwd=self.cwd, env=self.env | variables, text=True, capture_output=True,
            timeout=PATIENCE, check=False)
        self.output = done.stdout + done.stderr
        lines = re.findall(r"^  (\S.{7}) (.{12}) (.*)(?:\n +remedy: +(.*))?", done.stdout, re.M)
        self.assertTrue(lines, self.output)
        for result, _, _, remedy in lines:
            self.assertEqual(bool(remedy), result.strip() in ("FAILED", "warning"), self.output)
        self.assertEqual(done.returncode, int("FAILED" in done.stdout), self.output)
        return {check.strip(): f"{result.strip()}: {finding} => {remedy}"
                for result, check, finding, remedy in lines}

    def assert_fails(self, results: dict[str, str], check: str, pattern: str) -> None:
        """Asserts that this check fails, and no other."""
        failed = [name for name, line in results.items() if line.startswith("FAILED")]
        self.assertEqual(failed, [check], self.output)
        self.assertRegex(results[check], pattern)

    def assert_passes(self, results: dict[str, str]) -> None:
        self.assertNotIn("FAILED", self.output)
        self.assertRegex(results["upload"], "^ok: 16 MiB", self.output)
        self.assertRegex(results["download"], "^ok: 2 MiB", self.output)

    def proxy(self, program: str, settings: str, backend: int) -> int:
        """Starts nginx or haproxy with settings in the manual's form, and returns its port."""
        port = reserve_port()
        settings = textwrap.dedent(settings).replace(":7070", f":{backend}")
        settings = re.sub(r"(listen |bind ):?443\b", rf"\g<1>127.0.0.1:{port}", settings)
        settings = settings.replace("/etc/parley", str(self.cwd / "certs"))
        self.proxies += 1
        name = f"{program}{self.proxies}"
        if program == "nginx":
            if not settings.startswith("stream"):
                settings = f"http {{ access_log off; {NGINX_FOLDERS} {settings} }}"
            settings = ("load_module /usr/lib/nginx/modules/ngx_stream_module.so; daemon off; "
                        f"master_process off; pid {name}.pid; events {{}} {settings}")
        self.write(f"{name}.conf", settings + "\n")
        flags = ["-p", str(self.cwd), "-e", "stderr", "-c"] if program == "nginx" else ["-db", "-f"]
        with open(self.cwd / f"{name}.log", "w") as log:
            process = subprocess.Popen([os.path.join("/usr/sbin", program), *flags, f"{name}.conf"],
                                       cwd=self.cwd, stdout=log, stderr=log)
        self.addCleanup(self.kill, process)
        self.last_proxy = process

        def listens() -> bool:
            self.assertIsNone(process.poll(), self.read(f"{name}.log"))
            with socket.socket() as client:
                return client.connect_ex(("127.0.0.1", port)) == 0

        self.wait_until(listens)
        return port

    def plain_nginx(self, backend: int, extra: str = "") -> int:
        """Starts nginx for gRPC without TLS, with its defaults apart from `extra`."""
        return self.proxy("nginx", f"server {{ listen 443 http2; {extra} "
                          "location / { grpc_pass grpc://127.0.0.1:7070; } }", backend)
