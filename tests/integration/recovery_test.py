#!/usr/bin/python3
"""Processes that are killed in mid-round, and come back.

usage: recovery_test.py BIN_DIR
Whatever happens, the run must end with the model of an undisturbed one.
"""
import contextlib
import json
import pathlib
import signal
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from folders import TestFolder  # noqa: E402
from processes import rounds_of  # noqa: E402
from waiting import suspend, wait_for_text, wait_until  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
PATIENCE = 300  # seconds, for what takes a few
RUN = """
model { mlp { hidden: 200 } }
data {
  train { mixture { rows: 4000 features: 50 classes: 10 } }
  partition { parts: 3 dirichlet { alpha: 0.5 min_rows: 50 } }
}
local { sgd { batch_size: 50 epochs: 1 } step_size { initial: 0.05 } momentum: 0.5 }
aggregation { fed_avg {} momentum {} }
checkpoints { every: 3 }
stop { rounds: 200 }
"""
# The steps of a round depend on the losses of the one before.
NORMALISED = """
model { logistic { bias: false } }
data {
  train { separable { rows: 24 features: 8 margin: 4 } }
  partition { parts: 3 dirichlet { alpha: 0.3 } }
}
local { gd { steps: 4 } step_size { initial: 3 loss_normalised {} } }
aggregation { uniform {} }
precision: FLOAT64
checkpoints { every: 3 }
stop { rounds: 300 }
"""
# Of personal-client: half of the model never leaves it.
PERSONAL = """
model { custom { name: "personal" spec {
  tensors { name: "shared" shape: 2 }
  tensors { name: "own" shape: 2 merge: LOCAL }
} } }
cohort { min: 3 }
start { zeros {} }
stop { rounds: 300 }
"""


class RecoveryTest(unittest.TestCase):
    def setUp(self):
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.folder = pathlib.Path(temp.name)
        (self.folder / "run.textproto").write_text(RUN)
        self.stack = contextlib.ExitStack()
        self.addCleanup(self.stack.close)

    def start(self, *command):
        process = subprocess.Popen(command)
        self.stack.callback(lambda: (process.kill(), process.wait()))
        return process

    # A socket file stays the server's; a port may be another's meanwhile.
    def server(self, name, *flags):
        return self.start(BIN / "parley-server", "--run-file", self.folder / "run.textproto",
                          "--dir", self.folder / name, "--log", self.folder / f"{name}.log",
                          "--listen", f"unix:{self.folder}/{name}.socket", *flags)

    def personal_client(self, run, number):
        return self.start(BIN / "personal-client", "--server", f"unix:{self.folder}/{run}.socket",
                          "--name", f"client-{number}", "--state", self.folder / f"{run}-state",
                          "--log", self.folder / f"{run}-client-{number}.log")

    def client(self, run, part, log=None, data=None):
        return self.start(BIN / "parley-client", "--server", f"unix:{self.folder}/{run}.socket",
                          "--name", f"client-{part}", "--data", data or f"part:{part}",
                          "--log", self.folder / f"{run}-{log or f'client-{part}'}.log")

    def await_log(self, name, text):
        wait_for_text(self.folder / f"{name}.log", text, PATIENCE)

    def metrics(self, run):
        return rounds_of(self.folder / run)

    def await_rounds(self, run, process, rounds):
        wait_until(lambda: process.poll() is not None or len(self.metrics(run)) >= rounds,
                   f"{rounds} rounds", seconds=PATIENCE, logs=self.folder)
        self.assertGreaterEqual(len(self.metrics(run)), rounds, "the server ended")

    def stop_in_mid_round(self, run, server, client, rounds_in_all=200):
        """Leaves a round that cannot end without the client."""
        self.await_rounds(run, server, 5)
        suspend(client)
        rounds = len(self.metrics(run))
        self.assertLess(rounds, rounds_in_all - 10, "the run was too fast to be disturbed")

    def hashes(self, run):
        """By round; a round that was run again must have the same one."""
        found = {}
        for report in self.metrics(run):
            self.assertEqual(len(report["counted"]), 3, report)
            self.assertEqual(found.setdefault(report["round"], report["model_hash"]),
                             report["model_hash"], report)
        return found

    def finish(self, server, clients):
        self.assertEqual([p.wait(PATIENCE) for p in [server, *clients]], [0] * 4)

    def test_clients_come_back_to_a_coordinator_that_is_restarted(self):
        server = self.server("plain")
        self.finish(server, [self.client("plain", part) for part in range(3)])

        server = self.server("restarted")
        clients = [self.client("restarted", part) for part in range(3)]
        self.stop_in_mid_round("restarted", server, clients[1])
        server.send_signal(signal.SIGTERM)
        self.assertEqual(server.wait(PATIENCE), 3)
        status = json.loads((self.folder / "restarted" / "status.json").read_text())
        self.assertEqual(status["state"], "stopped")
        clients[1].send_signal(signal.SIGCONT)
        self.finish(self.server("restarted", "--resume"), clients)
        self.assertEqual(self.hashes("restarted"), self.hashes("plain"))

        server = self.server("stopped")
        clients = [self.client("stopped", part) for part in range(3)]
        self.await_rounds("stopped", server, 1)
        server.send_signal(signal.SIGINT)
        self.assertEqual([p.wait(PATIENCE) for p in [server, *clients]], [3, 1, 1, 1])

    def test_a_second_client_of_a_name_waits_until_the_first_is_gone(self):
        server = self.server("plain")
        self.finish(server, [self.client("plain", part) for part in range(3)])

        server = self.server("twins")
        clients = [self.client("twins", part) for part in range(3)]
        self.stop_in_mid_round("twins", server, clients[1])
        twin = self.client("twins", 1, log="twin")
        self.await_log("twins-twin", "another process is connected as 'client-1'")
        clients[1].kill()
        clients[1] = twin
        self.finish(server, clients)
        self.assertEqual(self.hashes("twins"), self.hashes("plain"))
        self.await_log("twins", "client-1 reconnected after a restart")

    def test_a_resumed_coordinator_gives_the_clients_their_parts_back(self):
        server, clients = self.server("parts"), []
        for i in range(3):
            clients.append(self.client("parts", i, data="part:auto"))
            self.await_log("parts-client-" + str(i), f"term 1, partition {i} of 3")
        self.stop_in_mid_round("parts", server, clients[1])
        for client in clients:
            suspend(client)
        server.kill()
        server.wait()
        server = self.server("parts", "--resume")
        for i in reversed(range(3)):
            clients[i].send_signal(signal.SIGCONT)
            self.await_log("parts-client-" + str(i), f"term 2, partition {i} of 3")
        self.finish(server, clients)

    def test_a_client_that_missed_the_end_hears_of_it_from_a_resumed_coordinator(self):
        server = self.server("plain", "--set", "stop.rounds=3")
        self.finish(server, [self.client("plain", part) for part in range(3)])
        late = self.client("plain", 1, log="late")
        self.await_log("plain-late", "no connection")
        server = self.server("plain", "--set", "stop.rounds=3", "--resume")
        self.assertEqual(late.wait(PATIENCE), 0)
        self.assertIsNone(server.poll(), "others may ask")
        server.send_signal(signal.SIGTERM)
        self.assertEqual(server.wait(PATIENCE), 0)

    def test_what_a_round_leaves_to_the_next_outlives_the_coordinator(self):
        (self.folder / "run.textproto").write_text(NORMALISED)
        server = self.server("plain")
        self.finish(server, [self.client("plain", part) for part in range(3)])
        want = self.hashes("plain")
        self.assertEqual(len(want), 300)
        self.assertLess(self.metrics("plain")[-1]["metrics"]["log_loss"], -800)

        server = self.server("served_twice")
        clients = [self.client("served_twice", part) for part in range(3)]
        self.stop_in_mid_round("served_twice", server, clients[1], 300)
        server.kill()
        server.wait()
        clients[1].send_signal(signal.SIGCONT)
        self.finish(self.server("served_twice", "--resume"), clients)
        self.assertEqual(self.hashes("served_twice"), want)

    def test_local_tensors_outlive_killed_clients(self):
        (self.folder / "run.textproto").write_text(PERSONAL)
        server = self.server("plain")
        self.finish(server, [self.personal_client("plain", i) for i in range(3)])
        want = self.hashes("plain")
        self.assertEqual(len(want), 300)

        server = self.server("killed")
        clients = [self.personal_client("killed", i) for i in range(3)]
        for kill in range(8):
            victim = kill % 3
            self.await_rounds("killed", server, 20 * (kill + 1))
            clients[victim].kill()
            clients[victim].wait()
            clients[victim] = self.personal_client("killed", victim)
        self.assertLess(len(self.metrics("killed")), 300, "too fast to be disturbed")
        self.finish(server, clients)
        self.assertEqual(self.hashes("killed"), want)

        def own(run):  # the file has the run's id in its name and its head
            files = sorted((self.folder / f"{run}-state").glob("local-*"))
            return [file.read_bytes()[24:] for file in files]

        self.assertEqual(len(own("plain")), 3)
        self.assertEqual(own("killed"), own("plain"))
        self.assertEqual(len(set(own("plain"))), 3)  # to each its own


if __name__ == "__main__":
    unittest.main()
