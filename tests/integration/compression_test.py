#!/usr/bin/python3
"""wire.compress between processes.

usage: compression_test.py BIN_DIR PROTO_DIR
"""

import json
import pathlib
import sys
import unittest

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "support"))
import rogue_test  # noqa: E402
from guards import GuardTest  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
PROTO = str(pathlib.Path(sys.argv.pop(1)).resolve())
MODEL_BYTES = 4 * 2010
RUN = """model { softmax {} }
data { train { mixture { rows: 120 features: 200 classes: 10 } } partition { parts: 3 }
       held_out: 0.2 }
local { gd { steps: 2 } step_size { initial: 0.1 } } aggregation { momentum { momentum: 0.5 } }
evaluation { every: 4 } checkpoints { every: 5 } cohort { too_few: WAIT }
wire { compress { ratio: 20 } } stop { rounds: 60 }
"""
NAMES = ["client-0001", "client-0002", "client-0003"]


class CompressionTest(GuardTest):
    bin = BIN

    def setUp(self):
        super().setUp()
        self.write("run.textproto", RUN)

    def rounds(self, run):
        path = self.cwd / run / "metrics.jsonl"
        lines = path.read_text().splitlines(keepends=True) if path.exists() else []
        return [json.loads(line) for line in lines if line.endswith("\n")]

    def finished(self, run):
        self.wait_until((self.cwd / run / "status.json").exists)
        self.assertIn("finished", self.read(f"{run}/status.json").lower())
        return self.rounds(run)

    def simulated_hash(self):
        self.check_call("parley simulate run.textproto --dir simulated")
        return self.rounds("simulated")[-1]["model_hash"]

    def client(self, address, part, flags=""):
        name = NAMES[part]
        return self.start(f"{name}.log", f"parley-client --server {address} --name {name} "
                                         f"--data part:{part} {flags}")

    def test_messages_and_transfers_give_the_simulator_s_model(self):
        expected = self.simulated_hash()
        for limit in [0, 1000, 524288]:
            self.check_call(f"parley run run.textproto --dir {limit} "
                            f"--set wire.inline_bytes={limit}")
            rounds = self.finished(str(limit))
            self.assertEqual(rounds[-1]["model_hash"], expected)
            for one in rounds:
                self.assertLess(one["bytes_up"], 3 * MODEL_BYTES / 19)
                self.assertLess(one["bytes_down"], 2 * 3 * MODEL_BYTES / 19)

    def test_a_queue_with_a_capped_client_gives_the_simulator_s_model(self):
        self.write("capped.site", "max_megabits_per_second: 100 max_update_bytes: 1000")
        _, address = self.serve("--queue --dir runs --listen 127.0.0.1:0")
        for part in range(3):
            self.client(address, part, "--site-file capped.site" if part == 0 else "")
        self.check_call("parley submit run.textproto runs")
        self.assertEqual(self.finished("runs/run-1")[-1]["model_hash"], self.simulated_hash())

    def test_killed_processes_resume_to_the_same_model(self):
        self.write("run.textproto", RUN.replace("rounds: 60", "rounds: 300"))
        flags = "--run-file run.textproto --dir run --listen"
        server, address = self.serve(f"{flags} 127.0.0.1:0")
        clients = [self.client(address, part, f"--state state{part}") for part in range(3)]
        self.wait_until(lambda: len(self.rounds("run")) > 7)
        self.kill(clients[0])
        clients[0] = self.client(address, 0, "--state state0")
        after = len(self.rounds("run"))
        self.wait_until(lambda: len(self.rounds("run")) > min(after + 7, 299))
        self.kill(server)
        self.serve(f"--resume {flags} {address}")
        self.assertEqual(self.finished("run")[-1]["model_hash"], self.simulated_hash())
        self.assertLessEqual(len(list(self.cwd.glob("state0/state-*/residual-*"))), 4)

    def test_a_client_without_a_state_folder_loses_only_its_residual(self):
        self.write("run.textproto", RUN.replace("rounds: 60", "rounds: 100000"))
        server, address = self.serve("--run-file run.textproto --dir run --listen 127.0.0.1:0")
        clients = [self.client(address, part) for part in range(3)]
        # By then the changes since the start exceed half of the model.
        self.wait_until(lambda: len(self.rounds("run")) > 15)
        self.kill(clients[0])
        self.client(address, 0)
        self.wait_until(lambda: "'residual'" in self.read(f"{NAMES[0]}.log"))
        after = len(self.rounds("run"))
        self.wait_until(lambda: len(self.rounds("run")) > after + 3)
        server.terminate()
        server.wait()
        whole = [one for one in self.rounds("run")[1:] if one["bytes_down"] >= MODEL_BYTES]
        self.assertEqual(len(whole), 1)
        self.check_call("parley replay run")

    def test_malformed_updates_are_refused(self):
        rogue_test.make_stubs(PROTO, str(self.cwd))
        sys.path.insert(0, str(self.cwd))
        rogue_test.import_stubs()
        _, address = self.serve("--run-file run.textproto --dir run --listen 127.0.0.1:0")
        for part in [1, 2]:
            self.client(address, part)
        garbage = b"\xff" * 100
        deeds = [
            ("must be compressed", dict(coded=False), b""),
            ("is empty", dict(bytes=0), b""),
            ("the maximum is", dict(bytes=1 << 40), b""),
            ("elements", dict(bytes=100, elements=1 << 40), b""),
            ("cannot be decoded", dict(bytes=100), garbage),
        ]
        for incarnation, (reason, fields, data) in enumerate(deeds, 1):
            with rogue_test.Rogue(address, NAMES[0]) as rogue:
                task = rogue.join(incarnation=incarnation, wants_part=True, part=0,
                                  features=["inline", "wire.compress", "measures", "names"])
                update = rogue.update(task, chunks=[rogue_test.chunk(data)] if data else [])
                for name, value in {"coded": True, **fields}.items():
                    setattr(update.payloads[0], name, value)
                rogue.send(update_ready=update)
                verdict = rogue.expect("verdict")
                self.assertFalse(verdict.accepted)
                self.assertIn(reason, verdict.reason)
                rogue.leave()
        self.client(address, 0)
        self.assertEqual(self.finished("run")[-1]["model_hash"], self.simulated_hash())


if __name__ == "__main__":
    unittest.main()
