#!/usr/bin/python3
"""Round programs between processes, on the sites' own data.

usage: programs_test.py BIN_DIR
"""

import json
import pathlib
import random
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from guards import GuardTest  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
RUN = """model { softmax {} } data { prepare { auto {} } }
local { gd { steps: 3 } step_size { initial: 0.1 } } """
SITES = ["a", "b", "c"]


class ProgramsTest(GuardTest):
    bin = BIN

    def setUp(self):
        super().setUp()
        for site in SITES:
            rng = random.Random(site)
            self.write(f"{site}.csv", "age,outcome\n" + "".join(
                f"{rng.uniform(40, 70)},{['ill', 'well', 'rare-' + site][i % 3]}\n"
                for i in range(90)))

    def client(self, address, site, flags=""):
        return self.start(f"{site}.log", f"parley-client --server {address} --name {site} "
                                         f"--data csv:{site}.csv,target=outcome,confirm=outcome "
                                         f"{flags}")

    def rounds(self, run):
        path = self.cwd / run / "metrics.jsonl"
        lines = path.read_text().splitlines(keepends=True) if path.exists() else []
        return [json.loads(line) for line in lines if line.endswith("\n")]

    def finished(self, run):
        self.wait_until((self.cwd / run / "status.json").exists)
        self.assertIn("finished", self.read(f"{run}/status.json").lower())
        return self.rounds(run)

    def queue(self, flags=None):
        _, address = self.serve("--queue --dir runs --listen 127.0.0.1:0")
        for site in SITES:
            self.client(address, site, (flags or {}).get(site, ""))
            self.wait_until(lambda: "no task yet" in self.read(f"{site}.log"))
        return address

    def submit(self, name, text):
        self.write(f"{name}.textproto", text)
        self.check_call(f"parley submit {name}.textproto runs")
        return f"runs/{name}-1"

    def test_every_connected_site_is_surveyed_and_a_run_only_evaluates(self):
        self.queue()
        run = self.submit("train", RUN + "cohort { min: 2 } stop { rounds: 2 }")
        self.assertEqual(sorted(self.finished(run)[0]["counted"]), SITES)
        self.assertEqual(self.read(f"{run}/run.textproto").count("rare-"), 3)
        check = self.submit("check", "model { softmax {} } cohort { min: 3 } "
                                     f"evaluation {{ only: true }} start {{ run: '{run}' }}")
        (only,) = self.finished(check)
        self.assertEqual([one["examples"] for one in only["evaluations"]], [90] * 3)
        self.assertEqual(only["model_hash"], self.rounds(run)[-1]["model_hash"])

    def test_a_refusal_is_shown_and_does_not_block_the_queue(self):
        self.write("a.site", 'models: ["softmax"]')
        address = self.queue({"a": "--site-file a.site"})
        rest = "cohort { min: 3 } stop { rounds: 2 }"
        self.submit("refused", RUN.replace("softmax {}", "mlp { hidden: 4 }") + rest)
        self.finished(self.submit("fits", RUN + rest))
        self.wait_until(lambda: "a: the run's model is mlp, which is not allowed"
                        in self.call(f"parley ls {address}").stdout)

    def test_a_temporary_failure_is_retried(self):
        address = self.queue()
        (self.cwd / "b.csv").rename(self.cwd / "away")
        run = self.submit("run", RUN + "cohort { min: 3 } stop { rounds: 1 }")
        self.wait_until(lambda: "b: " in self.call(f"parley ls {address}").stdout)
        (self.cwd / "away").rename(self.cwd / "b.csv")
        self.assertEqual(sorted(self.finished(run)[0]["counted"]), SITES)

    def test_a_client_only_evaluates(self):
        self.write("c.csv", self.read("a.csv"))
        self.queue({"c": "--evaluate-only"})
        last = self.finished(self.submit("run", RUN + "cohort { min: 3 } stop { rounds: 2 }"))[-1]
        self.assertEqual(sorted(last["counted"]), ["a", "b"])
        self.assertEqual([(one["client"], one["examples"]) for one in last["evaluations"]],
                         [("c", 90)])

    def test_scaffold_survives_killed_clients_and_a_killed_coordinator(self):
        self.write("run.textproto", RUN + "aggregation { scaffold {} } stop { rounds: 150 } "
                                          "cohort { min: 3 too_few: WAIT }")

        def run(folder, kill):
            flags = f"--run-file run.textproto --dir {folder} --listen"
            server, address = self.serve(f"{flags} 127.0.0.1:0")
            clients = [self.client(address, site, f"--state {folder}-{site}") for site in SITES]
            if kill:
                self.wait_until(lambda: len(self.rounds(folder)) > 14)
                for process in [server, *clients]:
                    self.kill(process)
                server, address = self.serve(f"--resume {flags} 127.0.0.1:0")
                for site in SITES:
                    self.client(address, site, f"--state {folder}-{site}")
            return self.finished(folder)[-1]["model_hash"]

        self.assertEqual(run("calm", False), run("killed", True))
        self.assertNotIn("restart from zero", self.read("killed/log"))
        self.assertLessEqual(len(list(self.cwd.glob("killed-a/state-*/*"))), 4)

    def test_scaffold_restarts_its_control_variates_if_one_is_damaged(self):
        self.write("run.textproto", RUN + "aggregation { scaffold {} } stop { rounds: 100000 } "
                                          "cohort { min: 2 too_few: WAIT }")
        _, address = self.serve("--run-file run.textproto --dir run --listen 127.0.0.1:0")
        self.client(address, "b")
        client = self.client(address, "a", "--state kept")
        self.wait_until(lambda: len(self.rounds("run")) > 3)
        self.kill(client)
        for path in self.cwd.glob("kept/state-*/*"):
            path.write_bytes(path.read_bytes()[:-1] + b"\x7f")
        self.client(address, "a", "--state kept")
        self.wait_until(lambda: "a has lost its SCAFFOLD" in self.read("run/log"))
        after = len(self.rounds("run"))
        self.wait_until(lambda: len(self.rounds("run")) > after + 5)
        self.assertIn("is damaged", self.read("a.log"))
        self.assertEqual(self.read("run/log").count("restart from zero"), 1)

    def test_fed_buff_replays_bit_for_bit(self):
        self.write("run.textproto", """model { softmax {} } stop { rounds: 60 }
            data { train { mixture { rows: 400 features: 30 } } partition { parts: 4 }
                   held_out: 0.2 }
            local { sgd { steps: 5 } step_size { initial: 0.1 } } wire { inline_bytes: 0 }
            aggregation { fed_buff { size: 2 } } evaluation { every: 7 }""")
        self.check_call("parley run run.textproto --dir run")
        self.assertEqual({len(one["counted"]) for one in self.finished("run")}, {2})
        self.check_call("parley replay run")


if __name__ == "__main__":
    unittest.main()
