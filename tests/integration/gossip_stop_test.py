#!/usr/bin/python3
"""A confirmed stop holds, and a site that misses that of a gossip run gets the result later.

usage: gossip_stop_test.py BIN_DIR
"""

import json
import pathlib
import signal
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from consortium import ConsortiumCase  # noqa: E402
from waiting import wait_until  # noqa: E402

ConsortiumCase.bin = pathlib.Path(sys.argv.pop(1)).resolve()
SITES = ("north", "south", "west")
RUN = """model { logistic {} } data { outcome: "infection" columns: ["age", "weight"]
         prepare { auto {} } } local { sgd { steps: 1 } step_size { initial: 0.05 } }
         cohort { min: 3 } stop { rounds: 100000000 } gossip {}"""


def tensors_of(path):
    data = path.read_bytes()
    return data[8 + int.from_bytes(data[:8], "little"):]


class GossipStopTest(ConsortiumCase):
    def train(self, run=RUN):
        self.hub = self.serve()
        self.sites = {site: self.site(f"parley join {self.invite(site)} --data csv:{site}.csv "
                                      "-- --peer-listen 127.0.0.1:0") for site in SITES}
        (self.folder / "run.textproto").write_text(run)
        self.call("parley submit run.textproto hub --name s --set limits.lease_seconds=5")
        self.result = self.folder / "hub/runs/s-1"
        self.await_rounds(5)

    def count_rounds(self):
        metrics = self.result / "metrics.jsonl"
        return metrics.read_text().count("\n") if metrics.exists() else 0

    def await_rounds(self, rounds):
        wait_until(lambda: self.count_rounds() >= rounds, f"{rounds} rounds", logs=self.folder)

    def warnings(self):
        status = json.loads((self.result / "status.json").read_text())
        return [warning["code"] for warning in status.get("warnings", [])]

    def await_stop(self):
        wait_until((self.result / "status.json").exists, "the stop", logs=self.folder)
        self.assertEqual(json.loads((self.result / "status.json").read_text())["state"], "stopped")

    def assert_west_gets_the_result(self):
        copy = self.folder / "west/results/s-1.safetensors"
        wait_until(copy.exists, "west's copy", logs=self.folder)
        self.assertEqual(tensors_of(copy), tensors_of(self.result / "model.safetensors"))

    def test_a_site_that_missed_the_stop_fetches_the_result(self):
        self.train()
        self.sites["west"].kill()
        self.sites["west"].wait()
        self.call("parley stop hub --run s-1")
        self.await_stop()
        self.site("parley join west")
        self.assert_west_gets_the_result()

    def test_a_site_that_slept_through_the_stop_fetches_the_result(self):
        self.train()
        self.sites["west"].send_signal(signal.SIGSTOP)
        self.addCleanup(self.sites["west"].send_signal, signal.SIGCONT)
        self.call("parley stop hub --run s-1")
        self.await_stop()
        self.sites["west"].send_signal(signal.SIGCONT)
        self.assert_west_gets_the_result()

    def test_a_resumed_run_waits_for_the_site_that_missed_its_stop_and_repeats_those_rounds(self):
        self.train()
        self.sites["west"].kill()
        self.sites["west"].wait()
        self.call("parley stop hub --run s-1")
        self.await_stop()
        stopped = self.warnings()
        for awake in (False, True):
            if awake:
                self.site("parley join west")
            log = self.result / "log"
            old = len(log.read_text())
            self.call("parley submit --resume s-1 hub")
            sign = "with all 3 peers" if awake else "(2 present, at least 3 needed)"
            wait_until(lambda: sign in log.read_text()[old:], sign, logs=self.folder)
            self.call("parley stop hub --run s-1")
            self.await_stop()
            self.assertEqual(self.warnings(), [] if awake else stopped)

    def test_pairs_take_back_a_site_that_missed_their_stop(self):
        self.train(RUN.replace("gossip {}", "gossip { ad_psgd {} edge_seconds: 2 }"))
        self.sites["west"].kill()
        self.sites["west"].wait()
        self.call("parley stop hub --run s-1")
        self.await_stop()
        rounds = self.count_rounds()
        self.site("parley join west")
        self.call("parley submit --resume s-1 hub")
        self.await_rounds(rounds + 200)
        last = json.loads((self.result / "metrics.jsonl").read_text().splitlines()[rounds + 150])
        self.assertEqual(last["counted"], list(SITES))

    def test_a_site_that_missed_the_resumed_run_replaces_its_copy(self):
        self.train(RUN.replace("min: 3", "min: 3 min_to_continue: 2").replace(
            "gossip {}", "gossip { edge_seconds: 2 }"))
        self.call("parley stop hub --run s-1")
        self.await_stop()
        index = self.folder / "west/results/s-1.report.html"
        wait_until(index.exists, "west's report", logs=self.folder)
        self.stop(self.sites["west"])
        self.call("parley submit --resume s-1 hub")
        self.await_rounds(self.count_rounds() + 5)
        self.call("parley stop hub --run s-1")
        self.await_stop()
        self.site("parley join west")
        wait_until((self.folder / "west/results/replaced/1/s-1.safetensors").exists,
                   "the new model", logs=self.folder)
        self.assert_west_gets_the_result()

    def test_the_stop_of_a_federated_run_survives_a_crash_right_after_it(self):
        self.train(RUN.replace("gossip {}", ""))
        self.call("parley stop hub --run s-1")
        self.hub.kill()
        self.hub.wait()
        self.serve()
        self.await_stop()

    def crash_during_a_stop(self):
        for site in self.sites.values():  # They cannot complete the stop.
            site.send_signal(signal.SIGSTOP)
        self.call("parley stop hub --run s-1")
        wait_until(lambda: "the peers will stop" in (self.result / "log").read_text(),
                   "the request", logs=self.folder)
        for process in (*self.sites.values(), self.hub):
            process.kill()
            process.wait()
        self.serve()

    def test_a_stop_survives_a_restart_of_everything(self):
        self.train()
        self.crash_during_a_stop()
        for site in SITES:
            self.start(f"parley join {site}", "")
        self.await_stop()
        self.assert_west_gets_the_result()

    def test_one_site_does_not_train_alone_to_complete_a_stop(self):
        self.train(RUN.replace("gossip {}", "gossip { edge_seconds: 2 } checkpoints { every: 4 }"))
        self.await_rounds(30)
        self.crash_during_a_stop()
        self.start("parley join north", "")
        self.await_stop()
        self.assertNotIn("missed_rounds", self.warnings())
        self.assertTrue((self.result / "model.safetensors").exists())

    def test_a_stop_that_cannot_be_noted_is_not_confirmed(self):
        self.train()
        (self.result / "stop_requested/taken").mkdir(parents=True)
        self.assertIn("would resume it", self.call("parley stop hub --run s-1", code=1))
        self.await_stop()


if __name__ == "__main__":
    unittest.main()
