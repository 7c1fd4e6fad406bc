#!/usr/bin/python3
"""A client whose machine vanishes from the network. Needs root, for network
namespaces.

usage: vanished_test.py BIN_DIR
"""

import os
import pathlib
import shutil
import signal
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from folders import TestFolder  # noqa: E402
from waiting import wait_until  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
PATIENCE = 60  # seconds, for what takes a quarter of an hour where it goes wrong
# 80 MB, which the link carries in half a minute.
RUN = """
model { mlp { hidden: 20000 } }
data { train { mixture { rows: 20 features: 1000 classes: 2 } } partition { parts: 1 } }
local { sgd { batch_size: 20 epochs: 1 } step_size { initial: 0.1 } }
wire { inline_bytes: 0 }
stop { rounds: 3 }
"""


def ip(*words):
    subprocess.run(["ip", *words], check=True)


def why_not():
    if os.geteuid() != 0 or not shutil.which("ip") or not shutil.which("tc"):
        return "network namespaces need root, ip and tc"
    probe = subprocess.run(["ip", "netns", "exec", "nowhere", "true"], capture_output=True,
                           check=False)
    return "" if b"nowhere" in probe.stderr else "there can be no namespaces here"


class VanishedTest(unittest.TestCase):
    def setUp(self):
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.cwd = pathlib.Path(temp.name)
        (self.cwd / "q").write_text(RUN)

    def host(self, name, address):
        space = f"parley-{os.getpid()}-{name}"
        ip("netns", "add", space)
        self.addCleanup(ip, "netns", "del", space)
        return space, address

    def popen(self, space, *command, **options):
        process = subprocess.Popen(["ip", "netns", "exec", space, *command], cwd=self.cwd,
                                   **options)
        self.addCleanup(lambda: (process.kill(), process.wait()))
        return process

    def unsent(self, space):
        """Bytes that wait in the sockets of a host for their way out."""
        table = subprocess.run(["ip", "netns", "exec", space, "cat", "/proc/net/tcp"], check=True,
                               capture_output=True, text=True).stdout.splitlines()[1:]
        return sum(int(line.split()[4].partition(":")[0], 16) for line in table)

    @unittest.skipIf(why_not(), why_not())
    def test_a_client_that_vanishes_in_mid_download_holds_nothing_up(self):
        server, _ = here = self.host("server", "10.78.0.1")
        client, _ = there = self.host("client", "10.78.0.2")
        ip("-n", server, "link", "add", "wire", "type", "veth", "peer", "name", "wire", "netns",
           client)
        for space, address in (here, there):
            ip("-n", space, "addr", "add", f"{address}/24", "dev", "wire")
            ip("-n", space, "link", "set", "wire", "up")
        subprocess.run(["tc", "-n", server, "qdisc", "add", "dev", "wire", "root", "tbf", "rate",
                        "20mbit", "burst", "70000", "limit", "1000000"], check=True)
        ready, write = os.pipe()
        coordinator = self.popen(server, BIN / "parley-server", "--run-file", "q", "--dir", "run",
                                 "--listen", "10.78.0.1:0", "--insecure", "--ready-fd", str(write),
                                 pass_fds=[write])
        os.close(write)
        with os.fdopen(ready) as pipe:
            address = pipe.readline().strip()
        self.popen(client, BIN / "parley-client", "--server", address, "--insecure")
        wait_until(lambda: coordinator.poll() is not None or self.unsent(server) >= 100000,
                   "the download")
        self.assertIsNone(coordinator.poll())
        ip("-n", client, "link", "set", "wire", "down")
        wait_until(lambda: self.unsent(server) == 0, "the socket to close", seconds=PATIENCE)
        coordinator.send_signal(signal.SIGINT)
        self.assertEqual(coordinator.wait(PATIENCE), 3)


if __name__ == "__main__":
    unittest.main()
