#!/usr/bin/python3
"""Parley connects only to addresses that the user gave, and stores no device id.

The test runs in namespaces of its own, with loopback as the only interface and its own
socket as the name server, so nothing can leave the machine even if it fails.
"""

import fcntl
import os
import pathlib
import shutil
import socket
import struct
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from folders import TestFolder  # noqa: E402
from processes import Server, rounds_of  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
MODELS = pathlib.Path(__file__).resolve().parents[1] / "exported"
UNSHARE = ["unshare", "--map-root-user", "--net", "--mount"]
RUN = """
model { exported { path: "numbers.onnx" } }
data { test { csv { path: "rows.csv" target: "y" } } }
local { gd { steps: 1 } step_size { initial: 0.1 } }
cohort { min: 1 } stop { rounds: 2 }
"""
# Starts ONNX Runtime as the exporter does or, without PyTorch, through its C interface.
PYTHON = """
import ctypes as c, importlib.util, sys
import parley
assert parley.load_run("run").metrics.latest("loss") > 0
if all(map(importlib.util.find_spec, ("torch", "onnx", "onnxruntime"))):
    import parley.export
library = c.CDLL(sys.argv[1])
library.OrtGetApiBase.restype = c.POINTER(c.c_void_p)
api = c.CFUNCTYPE(c.POINTER(c.c_void_p), c.c_uint32)(library.OrtGetApiBase()[0])(14)
create_env = c.CFUNCTYPE(c.c_void_p, c.c_int, c.c_char_p, c.c_void_p)(api[3])
assert create_env(3, b"test", c.byref(c.c_void_p())) is None
"""


def libraries():
    folder = pathlib.Path(os.environ.get("PARLEY_ONNXRUNTIME", "/none"))
    return sorted(folder.glob("libonnxruntime.so*"))


def isolate(folder):
    """Brings loopback up, and returns the socket that receives every name lookup."""
    with socket.socket() as control:  # SIOCSIFFLAGS with IFF_UP | IFF_RUNNING
        fcntl.ioctl(control, 0x8914, struct.pack("16sH22x", b"lo", 0x41))
    for name, text in {"resolv.conf": "nameserver 127.0.0.1\noptions timeout:1 attempts:1\n",
                       "nsswitch.conf": "hosts: files dns\n"}.items():
        (folder / name).write_text(text)
        subprocess.run(["mount", "--bind", folder / name, f"/etc/{name}"], check=True)
    if os.path.isdir("/run/nscd"):  # Its socket leads out of the namespace.
        subprocess.run(["mount", "-t", "tmpfs", "none", "/run/nscd"], check=True)
    names = socket.socket(type=socket.SOCK_DGRAM)
    names.bind(("127.0.0.1", 53))
    names.setblocking(False)
    return names


def failed_attempts():
    """Returns the namespace's counts of packets to anything but a listening local port."""
    lines = [line.split() for line in pathlib.Path("/proc/net/snmp").read_text().splitlines()]
    counts = {name: value for names, values in zip(lines[::2], lines[1::2])
              for name, value in zip(names, values)}
    return {name: int(counts[name]) for name in ("OutNoRoutes", "AttemptFails", "NoPorts")}


@unittest.skipUnless(libraries(), "there is no ONNX Runtime in PARLEY_ONNXRUNTIME")
class OutboundTest(unittest.TestCase):
    def test_no_telemetry_and_no_other_address(self):
        if subprocess.run([*UNSHARE, "true"]).returncode != 0:
            self.skipTest("network namespaces are not available")
        with_folder = TestFolder()
        self.addCleanup(with_folder.cleanup)
        folder = pathlib.Path(with_folder.name)
        (folder / "home").mkdir()
        # ONNX Runtime also stays quiet if it sees variables such as CI, so none is passed on.
        environment = {name: os.environ[name] for name in ("PATH", "PYTHONPATH",
                       "PARLEY_ONNXRUNTIME") if name in os.environ}
        environment |= {"HOME": str(folder / "home"), "ORT_DISABLE_TELEMETRY": "0"}
        subprocess.run([*UNSHARE, sys.executable, "-B", os.path.abspath(__file__), BIN, "--inside"],
                       cwd=folder, env=environment, check=True)
        self.assertEqual(len(rounds_of(folder / "run")), 2)
        self.assertEqual([path for path in (folder / "home").rglob("*") if path.is_file()], [])


def inside():
    folder = pathlib.Path.cwd()
    names = isolate(folder)
    shutil.copy(MODELS / "numbers.onnx", folder)
    (folder / "rows.csv").write_text("a,b,c,y\n1,2,3,1\n2,3,5,0\n")
    (folder / "run.textproto").write_text(RUN)
    with Server(BIN, "run.textproto", "run") as server:
        subprocess.run([BIN / "parley-client", "--server", server.address, "--data",
                        "csv:rows.csv,target=y"], check=True)
        assert server.wait() == 0
    subprocess.run([BIN / "parley", "predict", "run", "rows.csv"], check=True)
    subprocess.run([sys.executable, "-B", "-c", PYTHON, libraries()[0]], check=True)
    try:
        sys.exit(f"a name was looked up: {names.recv(512)!r}")
    except BlockingIOError:
        pass
    assert not any(failed_attempts().values()), failed_attempts()


if __name__ == "__main__":
    inside() if sys.argv[1:] == ["--inside"] else unittest.main()
