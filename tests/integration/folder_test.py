#!/usr/bin/python3
"""On the coordinator's machine a run's folder is all that its owner needs.

usage: folder_test.py BIN_DIR
"""

import os
import pathlib
import re
import shlex
import stat
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from certificates import make_certificates  # noqa: E402
from folders import TestFolder  # noqa: E402
from processes import Server  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
# Does not end by itself within the test's time.
RUN = """
model { softmax {} }
data { train { mixture { rows: 60 features: 4 classes: 3 } } partition { parts: 1 } }
local { sgd { batch_size: 20 epochs: 1 } step_size { initial: 0.1 } }
checkpoints { every: 1 }
stop { rounds: 1000000 }
"""
# A socket's path has 107 bytes at most, and gRPC takes no blanks in it.
FOLDER = "a long name " + "x" * 120


class FolderTest(unittest.TestCase):
    def setUp(self):
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.cwd = pathlib.Path(temp.name)
        (self.cwd / "q").write_text(RUN)

    def popen(self, *command, **options):
        process = subprocess.Popen(command, cwd=self.cwd, text=True, **options)
        self.addCleanup(lambda: (process.kill(), process.wait()))
        return process

    def parley(self, *words, code=0):
        done = subprocess.run([BIN / "parley", *words], cwd=self.cwd, capture_output=True,
                              text=True, timeout=60, check=False)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def await_round(self, after):
        """The number of one that comes later."""
        watch = self.popen(BIN / "parley", "watch", FOLDER, stdout=subprocess.PIPE)
        with watch.stdout as lines:
            told = (re.match(r"round (\d+)/", line) for line in lines)
            found = next(int(match[1]) for match in told if match and int(match[1]) > after)
            watch.kill()
        return found

    def test_it_is_enough_to_watch_resume_and_stop_a_run_with_tls(self):
        make_certificates(self.cwd)
        tls = ["--tls-ca", "ca.pem", "--tls-cert", "localhost.pem", "--tls-key", "localhost.key"]
        os.chdir(self.cwd)  # relative paths, as people type them
        self.addCleanup(os.chdir, "/")
        with Server(BIN, "q", FOLDER, *tls, listen="localhost:0") as server:
            client = self.popen(BIN / "parley-client", "--server", server.address, "--name",
                                "localhost", *tls)
            self.await_round(after=0)
            mode = os.stat(self.cwd / FOLDER / "admin.socket").st_mode
            self.assertEqual(stat.S_IMODE(mode), 0o600)
        said = self.parley("watch", FOLDER, code=1)
        command = shlex.split(re.search("parley-server --resume --dir .*", said)[0])
        ready, write = os.pipe()
        resumed = self.popen(BIN / command[0], *command[1:], "--ready-fd", str(write),
                             pass_fds=[write])
        os.close(write)
        with os.fdopen(ready) as pipe:
            self.assertEqual(pipe.readline().strip(), server.address)
        # Which takes the client.
        self.await_round(after=self.await_round(after=0))
        self.parley("stop", FOLDER)
        self.assertEqual(resumed.wait(60), 3)
        client.wait(60)
        self.assertFalse((self.cwd / FOLDER / "admin.socket").exists())

    def test_a_queue_is_found_by_its_folder_and_by_those_of_its_runs(self):
        # Beyond loopback no address can be dialled without a word about TLS.
        flags = ["--insecure", "--http", "127.0.0.1:0"]
        with Server(BIN, None, self.cwd / "runs", *flags, listen="0.0.0.0:0") as server:
            self.assertEqual(self.parley("submit", "q", "runs"), "q-1\n")
            self.assertIn("q-1", self.parley("ls", server.address, "--insecure"))
            self.parley("stop", "runs/q-1")
            self.parley("watch", "runs/q-1", code=3)
        said = self.parley("watch", "runs", code=1)
        self.assertIn(f"parley-server --queue --dir runs --listen {server.address} --http "
                      "127.0.0.1:0 --insecure\n", said)


if __name__ == "__main__":
    unittest.main()
