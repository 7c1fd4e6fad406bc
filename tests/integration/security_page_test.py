#!/usr/bin/python3
"""What the pages on security have people type and write, as it stands there.

usage: security_page_test.py BIN_DIR
"""

from __future__ import annotations

import json
import os
import pathlib
import re
import ssl
import subprocess
import sys
import unittest
import urllib.error
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from folders import TestFolder  # noqa: E402
from machines import make_certificates  # noqa: E402
from manual import Page  # noqa: E402
from names import environment  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
SECURITY = Page("docs/security.md")
BY_HAND = Page("docs/by-hand.md")
SITE_ADMIN = Page("docs/site-admin.md")
COORDINATOR = "coordinator.example"
PATIENCE = 100  # seconds, for what takes one


class SecurityPageTest(unittest.TestCase):
    def setUp(self) -> None:
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.cwd = pathlib.Path(temp.name)
        make_certificates(BIN, self.cwd, COORDINATOR, ("robot-1", "robot-2"))
        self.env = environment(self.cwd, COORDINATOR, PATH=f"{BIN}:{os.environ['PATH']}")

    def sh(self, command: str) -> str:
        done = subprocess.run(["sh", "-ec", command], cwd=self.cwd, env=self.env, text=True,
                              capture_output=True, timeout=PATIENCE, check=False)
        self.assertEqual(done.returncode, 0, f"{command}\n{done.stdout}{done.stderr}")
        return done.stdout

    def test_certificates(self) -> None:
        commands = re.findall(r"\| `(parley certs .*?)` \|", BY_HAND.text)
        self.assertEqual(len(commands), 5)
        for command in commands:
            self.sh(command)
        listed = {one["name"]: one["state"]
                  for one in map(json.loads, self.sh("parley certs list --json").splitlines())}
        self.assertEqual((listed["robot-1"], listed["robot-2"]), ("revoked", "valid"))

    def test_a_queue_with_all_of_it(self) -> None:
        self.sh("parley certs add bob --role researcher")
        for page, name in ((SECURITY, "policy.textproto"), (SITE_ADMIN, "limits.textproto")):
            (self.cwd / name).write_text(page.block(f"# {name}").text)
        make_token, command = BY_HAND.block("(umask 077; openssl").commands()
        self.sh(make_token)
        self.assertIn("--listen 0.0.0.0:7070 --http 0.0.0.0:8080", command)
        command = command.replace(":7070", ":0").replace(":8080", ":0").replace("/data", ".")
        ready, write = os.pipe()
        with open(self.cwd / "log", "w") as log:
            server = subprocess.Popen(
                ["sh", "-c", f"exec {command.strip()} --policy policy.textproto --audit audit "
                 f"--tls-crl certs/crl.pem --ready-fd {write}"],
                cwd=self.cwd, env=self.env, stderr=log, pass_fds=[write])
        self.addCleanup(lambda: (server.kill(), server.wait()))
        os.close(write)
        with os.fdopen(ready) as pipe:
            port = pipe.readline().strip().rpartition(":")[2]
        self.assertTrue(port, (self.cwd / "log").read_text())
        tls = " ".join(f"--tls-{flag} certs/{file}" for flag, file in (
            ("ca", "ca.pem"), ("cert", "bob.pem"), ("key", "bob.key")))
        (self.cwd / "ours.textproto").write_text(
            "model { logistic {} features: 2 } cohort { min: 1 } stop { rounds: 2 }\n"
            "local { gd { steps: 1 } step_size { initial: 0.1 } }")
        self.sh(f"parley submit ours.textproto {COORDINATOR}:{port} {tls}")

        example = json.loads(SECURITY.block('{"time"').text)
        told = json.loads((self.cwd / "audit").read_text().splitlines()[0])
        self.assertEqual(set(told), set(example))
        self.assertEqual((told["event"], told["name"], told["run"]), ("submitted", "bob", "ours-1"))

        http = (self.cwd / "runs/http-address").read_text().strip().rpartition(":")[2]
        context = ssl.create_default_context(cafile=self.cwd / "certs/ca.pem")
        context.check_hostname = False  # it is the coordinator's, under localhost here
        request = urllib.request.Request(f"https://localhost:{http}/metrics")
        with self.assertRaises(urllib.error.HTTPError) as refused:
            urllib.request.urlopen(request, context=context, timeout=PATIENCE)
        self.assertEqual(refused.exception.code, 401)
        refused.exception.close()
        token = (self.cwd / "tokens").read_text().strip()
        request.add_header("Authorization", f"Bearer {token}")
        with urllib.request.urlopen(request, context=context, timeout=PATIENCE) as answer:
            self.assertIn("parley_certificate_end_seconds", answer.read().decode())

        with (self.cwd / "tokens").open("a") as tokens:
            tokens.write("user=/metrics only-for-prometheus\n")
        request.add_header("Authorization", "Bearer only-for-prometheus")
        with urllib.request.urlopen(request, context=context, timeout=PATIENCE) as answer:
            self.assertIn("parley_certificate_end_seconds", answer.read().decode())
        request.full_url = f"https://localhost:{http}/"
        with self.assertRaises(urllib.error.HTTPError) as refused:
            urllib.request.urlopen(request, context=context, timeout=PATIENCE)
        self.assertEqual(refused.exception.code, 403)
        refused.exception.close()

        (self.cwd / "mine.csv").write_text("a,b,ill\n" + "1,2,0\n2,1,1\n" * 20)
        self.sh(f"exec parley-client --kit certs/robot-1.kit --server {COORDINATOR}:{port} "
                "--site-file limits.textproto --data-root . --data csv:mine.csv,target=ill & "
                f"client=$!; trap 'kill $client' EXIT; "
                f"parley watch {COORDINATOR}:{port} --run ours-1 {tls}")


if __name__ == "__main__":
    unittest.main()
