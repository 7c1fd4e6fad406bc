#!/usr/bin/python3
"""Wrong usage of the programs, as it happens: one clear line, the documented
exit code, and no long silence.

usage: usage_test.py BIN_DIR
"""

import contextlib
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import unittest

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TOP / "tests" / "support"))
from certificates import make_certificates  # noqa: E402
from folders import TestFolder  # noqa: E402
from names import RefusingProxy, environment  # noqa: E402
from processes import Server  # noqa: E402

RUN = """
model { softmax {} }
data {
  train { mixture { rows: 300 features: 4 classes: 3 } }
  partition { parts: 2 iid {} }
}
local { sgd { batch_size: 20 epochs: 1 } step_size { initial: 0.1 } }
stop { rounds: 3 }
"""

# Command line, exit code, and the whole of what it says.
SAYS = [
    ("parley rnu q", 2, 'parley: unknown command "rnu"; did you mean run?\nSee parley --help.'),
    ("parley run", 2,
     "parley run: missing argument: FILE [-- CLIENT [ARG...]]\nSee parley run --help."),
    ("parley run q --clinets 3", 2,
     "parley run: unknown flag --clinets; did you mean --clients?\nSee parley run --help."),
    ("parley run q --clients", 2,
     "parley run: --clients needs a value: --clients N\nSee parley run --help."),
    ("parley run q --clients x", 2,
     'parley run: --clients: "x" is not a whole number\nSee parley run --help.'),
    ("parley run q --clients 0", 2, "--set data.partition.parts=0: data.partition.parts is 0: "
     "must be >= 1 and <= 1000000"),
    ("parley run q other", 2, "other was not found or is not executable; * client command"),
    ("parley run nowhere", 2, "nowhere: no such file"),
    ("parley run folder", 2, "folder: expected a run file, got a folder"),
    ("parley run a.csv", 2, "* a.csv is a table, * --target COLUMN\nSee *"),
    ("parley run open", 2, "open:2: unexpected end of file; is a } missing?"),
    ("parley run binary", 2, "binary: expected a run file *, got binary data"),
    ("parley run q --set stop.rouns=3", 2, "--set stop.rouns=3: Stop has no field rouns; did you "
     "mean rounds? It has rounds, accuracy, loss, wall_seconds, *"),
    ("parley run q --set stop.rounds", 2, "--set stop.rounds: expected field.path=value"),
    ("parley run q --dir full", 1, "full is not empty; * --dir*"),
    ("parley run q --dir q/run", 1, "cannot create the folder q: Not a directory"),
    ("parley simulate q --clients 400", 1,
     "data.partition.parts must be from 1 to 300 for 300 rows, got 400"),
    ("parley explain nowhere", 2, "nowhere: no such file"),
    ("parley ls nowhere", 1, "cannot read nowhere: No such file or directory"),
    ("parley watch nowhere", 1,
     "nowhere is neither a run folder nor HOST:PORT; see parley ls"),
    ("parley watch folder", 1, "there is no run in folder; see parley ls"),
    ("parley watch localhost:1", 1,
     "cannot reach the coordinator at localhost:1: Connection refused"),
    ("parley stop localhost:1", 1,
     "cannot reach the coordinator at localhost:1: Connection refused"),
    ("parley stop folder", 1, "there is no run in folder; see parley ls"),
    ("parley report folder", 1, "there is no run in folder; see parley ls"),
    ("parley replay nowhere", 1, "there is no run in nowhere; see parley ls"),
    ("parley report garbage", 1, "garbage/journal is damaged or not a journal: *"),
    ("parley report metrics", 1,
     "metrics/metrics.jsonl is damaged at line 1 (restore the file or delete that line): "
     "invalid JSON at byte 10"),
    ("parley model show folder", 1,
     "folder contains no model: found neither a checkpoint nor model.safetensors"),
    ("parley model show cut", 1, "cut/checkpoint-00000003: *"),
    ("parley model export done out.bin", 1, "out.bin: * must end in .safetensors or .npz"),
    ("parley model export done nowhere/m.npz", 1,
     "cannot write nowhere/m.npz in the folder nowhere: No such file or directory"),
    ("parley report done --out nowhere/r.html", 1,
     "cannot write nowhere/r.html in the folder nowhere: No such file or directory"),
    ("parley report done --tensorboard q/events", 1,
     "cannot write to the folder q/events: Not a directory"),
    ("parley topology ring --peers 4 --svg nowhere/r.svg", 1,
     "cannot write nowhere/r.svg in the folder nowhere: No such file or directory"),
    ("parley topology ring", 2, "parley topology: --peers N is missing: *\n"
     "See parley topology --help."),
    ("parley topology q.x", 2, "q.x: no such file"),
    ("parley-server", 2, "parley-server: --run-file FILE is missing (*--queue*)\n"
     "See parley-server --help."),
    ("parley-server --resume", 2, "parley-server: --dir DIR is missing: --resume *\n"
     "See parley-server --help."),
    ("parley-server --resume --dir folder", 2, "parley-server: folder/run.textproto: no such "
     "file\nSee parley-server --help."),
    ("parley-server --run-file q --http-token q", 2, "parley-server: --http-token requires --http\n"
     "See parley-server --help."),
    ("parley-client --server localhost:1 --tls-crl q", 2, "parley-client: --tls-crl requires "
     "--tls-ca or --kit\nSee parley-client --help."),
    ("parley-server --run-file q --listen here", 2,
     'parley-server: --listen: invalid address "here": '
     "expected HOST:PORT, [IPV6]:PORT or unix:PATH\nSee parley-server --help."),
    ("parley-server --run-file q --listen 127.0.0.1:99999", 2, 'parley-server: --listen: '
     'invalid address "127.0.0.1:99999": * 0 to 65535\nSee parley-server --help.'),
    ("parley-server --run-file q --dir new --listen 0.0.0.0:0", 1,
     "refusing unencrypted transport at "
     "0.0.0.0:0, which is not a loopback address; * --tls-ca, --tls-cert and --tls-key, "
     "* --insecure"),
    ("parley-server --run-file q --dir new --listen unix:/nowhere/socket", 1,
     "cannot listen on unix:/nowhere/socket: No such file or directory"),
    ("parley-server --run-file q --dir done --listen 127.0.0.1:0", 1,
     "done already contains a run: * --resume*"),
    ("parley-server --run-file q --dir new --tls-cert q", 1,
     "--tls-key is missing: --tls-cert and --tls-key must be used together"),
    ("parley-client", 2, "parley-client: --server HOST:PORT is missing: * --gossip FILE *\n"
     "See parley-client --help."),
    ("parley-client --server here", 2, 'parley-client: --server: invalid address "here": expected '
     "HOST:PORT, [IPV6]:PORT or unix:PATH\nSee parley-client --help."),
    ("parley-client --server a:1 --data a.csv", 2, "* csv:a.csv*\nSee parley-client --help."),
    ("parley-client --app folder", 2, "* --app requires --kit *\nSee parley-client --help."),
    ("parley-client --server a:1 --app folder", 2, "*folder has no pyproject.toml\nSee *"),
    ("parley-client --server a:1 --data idx:images", 2,
     'parley-client: --data: invalid data source '
     "\"idx:images\": expected one of libsvm:PATH[,zero_based=yes|no], idx:IMAGES,LABELS, "
     "csv:PATH[,target=COLUMN][,use=COLUMN]...[,ignore=COLUMN]..."
     "[,separator=comma|semicolon|tab|pipe]"
     "[,decimal_comma=yes|no][,header=yes|no|ROW][,skip_missing=yes]"
     "[,dates=day_first|month_first][,rename=OLD=NEW]...[,replace=COLUMN:OLD=NEW]..."
     "[,scale=COLUMN:FACTOR]...[,site=NAME][,type=COLUMN:TYPE]...[,missing=empty|na]"
     "[,encoding=NAME][,totals=yes|no][,confirm=COLUMN]..., "
     "table:PATH[,table=NAME][,OPTION of csv]..., cifar10:PATH[,PATH]..., "
     "text:PATH, arrays:PATH[,target=NAME], images:FOLDER[,skip_damaged=yes], "
     "or part:auto, part:NUMBER\n"
     "See parley-client --help."),
    ("parley-client --server a:1 --max-offline -1", 2,
     "parley-client: --max-offline must be > 0\nSee parley-client --help."),
    ("parley-client --server localhost:1 --save-model nowhere/m.safetensors", 1,
     "cannot write nowhere/m.safetensors in the folder nowhere: No such file or directory"),
    ("parley-client --server localhost:1 --state q", 1,
     "cannot create the folder q: Not a directory"),
    ("parley-client --server localhost:1 --tls-ca nowhere", 1,
     "--tls-ca nowhere: cannot be read: No such file or directory"),
    ("parley-client --server localhost:1 --tls-ca q", 1,
     "--tls-ca q: no PEM certificate found*"),
]

# Against a running coordinator, at ADDRESS and PORT, with the folder "busy".
SAYS_TO_SERVER = [
    ("parley-server --run-file q --dir new --listen ADDRESS", 1,
     "cannot listen on ADDRESS: Address already in use; use port 0 *"),
    ("parley-server --run-file q --dir busy --listen 127.0.0.1:0", 1,
     "another coordinator is running in busy (process * on *): * parley stop busy"),
    ("parley run q --dir busy", 1, "busy is not empty; * --dir*"),
    ("parley-client --server ADDRESS --data part:9", 1, "the coordinator at ADDRESS says: "
     "partition 9 does not exist: the run has 2 partitions, 0 to 1"),
    ("parley-client --server ADDRESS --data libsvm:nowhere --name a", 1,
     "joined run q at ADDRESS as a, term 1\n"
     "--data libsvm:nowhere: nowhere: No such file or directory"),
    ("parley watch localhost:PORT --tls-ca ca.pem", 1, "gRPC: *\ncannot reach the coordinator at "
     "localhost:PORT: the server does not use TLS; *"),
]

# Against one with TLS that wants certificates.
SAYS_TO_TLS = [
    ("parley watch localhost:PORT", 1, "cannot reach the coordinator at localhost:PORT: the server "
     "closed the connection immediately; * (--tls-ca) * (--tls-cert)"),
    ("parley watch localhost:PORT --tls-ca other.pem", 1, "cannot reach the coordinator at "
     "localhost:PORT: * not signed by an authority in --tls-ca; its issuer is \"CN=ca\""),
    ("parley watch 127.0.0.1:PORT --tls-ca ca.pem", 1, "cannot reach the coordinator at "
     "127.0.0.1:PORT: * certificate is for localhost, not for 127.0.0.1; *"),
    ("parley-client --server localhost:PORT --tls-ca other.pem --max-offline 1", 1,
     "no connection to localhost:PORT: * not signed by an authority in --tls-ca; its issuer is "
     "\"CN=ca\"; retrying in *\ncould not reach a coordinator at localhost:PORT for "
     "1.0 s: * not signed by an authority in --tls-ca; its issuer is \"CN=ca\""),
    ("parley-client --server localhost:PORT --tls-ca ca.pem --tls-cert localhost.pem "
     "--tls-key localhost.key --name other", 1, "the coordinator at localhost:PORT says: the "
     "certificate is for 'localhost', not for 'other': register under the certificate's name"),
]

# In a company whose proxy knows neither of these names; no_proxy lists the first.
SAYS_BEHIND_A_PROXY = [
    ("parley stop a.example:PORT --run x --insecure", 1,
     'this coordinator has no run "x"; * parley ls *'),
    ("parley stop robot-1.local:PORT --run x --insecure", 1,
     'this coordinator has no run "x"; * parley ls *'),
    ("parley ls robot-2.local:PORT --insecure", 1,
     "cannot reach the coordinator at robot-2.local:PORT: "
     "cannot look up robot-2.local:PORT: Name or service not known; the proxy in https_proxy "
     "is not used *; set grpc_proxy *"),
    ("parley ls b.example:PORT --insecure", 1, "*cannot reach the coordinator at b.example:PORT: "
     "HTTP proxy returned response code 403; * https_proxy; add b.example to no_proxy *"),
    ("parley-client --server b.example:PORT --insecure --max-offline 1", 1,
     "*no connection to b.example:PORT: HTTP proxy returned response code 403; * https_proxy; "
     "add b.example to no_proxy *; retrying *\n"
     "could not reach a coordinator at b.example:PORT for 1.0 s: *"),
]


class UsageTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.stack = contextlib.ExitStack()
        cls.addClassCleanup(cls.stack.close)
        cls.cwd = pathlib.Path(cls.stack.enter_context(TestFolder()))
        for name, content in {"q": RUN, "open": "model {\n", "full/file": "x",
                              "folder/note": "x"}.items():
            (cls.cwd / name).parent.mkdir(exist_ok=True)
            (cls.cwd / name).write_text(content)
        (cls.cwd / "own").write_text("model { logistic {} } cohort { min: 2 } stop { rounds: 1 } "
                                     "local { gd {} step_size { initial: 1 } }")
        (cls.cwd / "binary").write_bytes(bytes(range(256)))
        subprocess.run([BIN / "parley", "run", "q", "--dir", "done"], cwd=cls.cwd, check=True,
                       stdout=subprocess.DEVNULL)
        for copy in ("garbage", "metrics", "cut"):
            shutil.copytree(cls.cwd / "done", cls.cwd / copy)
        (cls.cwd / "garbage" / "journal").write_bytes(b"no journal")
        (cls.cwd / "metrics" / "metrics.jsonl").write_text('{"round": x\n')
        (cls.cwd / "cut" / "model.safetensors").unlink()
        for path in (cls.cwd / "cut").glob("checkpoint-*"):
            os.truncate(path, path.stat().st_size - 1)

    def serve(self, folder, *flags):
        server = Server(BIN, self.cwd / "q", self.cwd / folder, "--log",
                        self.cwd / f"{folder}.log", *flags)
        self.addCleanup(server.__exit__)
        return server

    def check(self, table, address="", env=None):
        port = address.rpartition(":")[2]

        def fill(text):
            return text.replace("ADDRESS", address).replace("PORT", port) if address else text

        for command, code, want in table:
            with self.subTest(command):
                words = fill(command).split()
                done = subprocess.run([BIN / words[0], *words[1:]], cwd=self.cwd, text=True,
                                      capture_output=True, timeout=60, stdin=subprocess.DEVNULL, env=env)
                # Without the times of log lines.
                said = re.sub(r"^\d{4}-\d\d-\d\d [\d:.]+ [IWE] ", "", done.stderr, flags=re.M)
                pattern = re.escape(fill(want)).replace(r"\*", ".*")
                self.assertRegex(said, f"\\A{pattern}\n\\Z")
                self.assertEqual((done.returncode, done.stdout), (code, ""))

    def test_alone(self):
        self.check(SAYS)

    def test_a_role_has_two_names(self):
        def call(line, code=0):
            words = line.split()
            done = subprocess.run([BIN / words[0], *words[1:]], cwd=self.cwd, text=True, timeout=60,
                                  stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
            self.assertEqual(done.returncode, code, done.stdout)
            return done.stdout

        call("parley certs init --valid 9d")
        for old, new in (("client", "site"), ("researcher", "analyst")):
            self.assertIn(f": {new}, ", call(f"parley certs add {old} --role {old} --valid 2d"))
            call(f"parley certs add {new} --role {new} --valid 2d")
            self.assertIn(f": {new}, ", call(f"parley certs renew {old} --role {new}"))
            self.assertRegex(call("parley certs list"), f"\n{old} +{new} ")
            self.assertEqual(call("parley certs list --json").count(f'"role":"{old}"'), 2)
        call("parley certs kit site --address a.example:1")
        self.assertIn("a.example:1", (self.cwd / "certs/site.kit").read_text())

    def test_with_a_coordinator(self):
        make_certificates(self.cwd)
        self.check(SAYS_TO_SERVER, self.serve("busy").address)

    def test_with_tls(self):
        make_certificates(self.cwd)
        server = self.serve("tls", "--tls-ca", self.cwd / "ca.pem", "--tls-cert",
                            self.cwd / "localhost.pem", "--tls-key", self.cwd / "localhost.key")
        self.check(SAYS_TO_TLS, server.address)

    def test_names_and_proxies(self):
        with RefusingProxy() as proxy:
            self.check(SAYS_BEHIND_A_PROXY, self.serve("named").address, environment(
                self.cwd, "a.example", "b.example", "robot-1.local", https_proxy=proxy.url,
                no_proxy="localhost,a.example"))

    def test_a_client_without_a_coordinator_says_so_and_ctrl_c_ends_it(self):
        client = subprocess.Popen([BIN / "parley-client", "--server", "localhost:1"],
                                  stderr=subprocess.PIPE, text=True)
        self.addCleanup(lambda: (client.kill(), client.wait(), client.stderr.close()))
        self.assertIn("no connection to localhost:1: Connection refused", client.stderr.readline())
        # The next word comes ten seconds later, however often it tries.
        self.assertIn("waiting for the coordinator at localhost:1: Connection refused (10.",
                      client.stderr.readline())
        client.send_signal(signal.SIGINT)
        self.assertEqual(client.wait(30), 0)


if __name__ == "__main__":
    unittest.main()
