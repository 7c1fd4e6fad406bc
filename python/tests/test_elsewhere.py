"""The client on systems that lack what Linux has."""

import subprocess
import sys

from test_client import CUSTOM

# What Python's documentation gives as "Availability: Unix" and a client could use.
WITHOUT = """
import os, signal, socket, subprocess, sys
import google.protobuf, grpc, numpy, xxhash  # which know what they are on
for module, names in ((os, "fork forkpty getpgid killpg register_at_fork setsid sysconf uname "
                           "wait3 wait4 WNOHANG geteuid getuid getloadavg sched_getaffinity"),
                      (signal, "SIGKILL SIGHUP SIGALRM SIGCHLD pthread_sigmask sigwait"),
                      (socket, "AF_UNIX socketpair")):
    for name in names.split():
        if hasattr(module, name):
            delattr(module, name)
for name in ("fcntl", "grp", "pwd", "resource", "termios"):
    sys.modules[name] = None
import parley
parley.Client(lambda old, task: parley.Update({name: x + 1 for name, x in old.items()}, 1),
              name="p1").run(sys.argv[1])
try:
    parley.run(lambda parameters, task: None, start={"w": 1}, rounds=1)
except FileNotFoundError as error:
    print(error)
"""


def test_a_client_needs_nothing_that_windows_and_macos_lack(serve, tmp_path):
    server = serve(CUSTOM, "--set", "cohort.min=1")
    done = subprocess.run([sys.executable, "-c", WITHOUT, server.address], capture_output=True,
                          text=True, timeout=90, cwd=tmp_path,
                          env={"PARLEY_BIN": str(tmp_path), "PYTHONPATH": ":".join(sys.path)})
    assert (done.returncode, done.stderr) == (0, "")
    assert "programs require Linux" in done.stdout
    assert server.wait() == 0
