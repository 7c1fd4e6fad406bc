#!/usr/bin/python3
"""Gossip between members that cannot reach each other.

usage: gossip_relay_test.py BIN_DIR
"""

import pathlib
import random
import re
import signal
import socket
import sys
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from consortium import ConsortiumCase  # noqa: E402
from network import Network, why_not  # noqa: E402
from peers import name, status_of  # noqa: E402
from ports import reserve_port  # noqa: E402
from processes import rounds_of, throttled  # noqa: E402
from waiting import suspend, wait_until  # noqa: E402

RUN = """model {{ mlp {{ hidden: 20 }} }}
data {{ partition {{ parts: {peers} }} }}
local {{ sgd {{ batch_size: 20 steps: 10 }} step_size {{ initial: 0.05 }} }}
gossip {{ {gossip} edge_seconds: {edge} }}
limits {{ lease_seconds: {lease} }} stop {{ rounds: {rounds} }} {more}"""


class GossipRelayTest(ConsortiumCase):
    def setUp(self):
        super().setUp()
        self.inside = []  # The command that enters the host of the next program.
        self.peers, self.logs = {}, {}

    def words(self, command):
        return self.inside + super().words(command)

    def wait(self, condition, what):
        wait_until(condition, what, logs=self.folder)

    def wait_for_log(self, i, text):
        self.wait(lambda: text in self.logs[i].read_text(), text)

    def data(self, i):
        """Writes a site's rows, appends them to those of the simulator, and returns its flag."""
        draw = random.Random(i)
        rows = "".join(f"{draw.gauss(i, 1)},{draw.gauss(n % 2, 1)},{n % 2}\n" for n in range(100))
        (self.folder / f"{i}.csv").write_text("a,b,y\n" + rows)
        with open(self.folder / "all.csv", "a") as file:
            file.write(("" if i else "a,b,y\n") + rows)
        return f"--data csv:{i}.csv,target=y"

    def enrol(self, count):
        self.hub = self.serve()
        for i in range(count):
            self.call(f"parley join {self.invite(name(i))} {self.data(i)} --no-start")

    def join(self, i, rules="", port=None):
        """Starts a site at whose announced address no peer listens."""
        with open(self.folder / name(i) / "site.textproto", "a") as file:
            file.write(rules)
        self.peers[i] = self.site(
            f"parley join {name(i)} -- --peer-address 127.0.0.1:{port or reserve_port()}")
        self.logs[i] = self.log

    def submit(self, gossip="topology { ring {} }", rounds=8, edge=60, lease=60, more=""):
        (self.folder / "run.textproto").write_text(RUN.format(
            peers=len(self.peers), edge=edge, gossip=gossip, rounds=rounds, lease=lease, more=more))
        self.run_name = re.search(r"run-\d", self.call("parley submit run.textproto hub/runs"))[0]
        self.run_folder = self.folder / "hub/runs" / self.run_name

    def wait_for_rounds(self):
        count = len(rounds_of(self.run_folder))
        self.wait(lambda: len(rounds_of(self.run_folder)) > count + 2, "further rounds")

    def finish(self):
        """Requires the simulator's model, and returns the reason of the run's end."""
        self.call(f"parley watch hub/runs --run {self.run_name}")
        self.call(f"parley simulate run.textproto --dir {self.run_name} "
                  "--set data.train.csv.path=all.csv --set data.train.csv.target=y "
                  "--set data.partition.consecutive={}")
        self.assertEqual(rounds_of(self.run_folder)[-1]["model_hash"],
                         rounds_of(self.folder / self.run_name)[-1]["model_hash"])
        self.wait((self.run_folder / "report.html").exists, "the report")
        return status_of(self.run_folder)["reason"]

    def start_network(self, sites):
        if reason := why_not("nft"):
            self.skipTest(reason)
        self.network = self.enterContext(Network(self.bin, sites + 1, 0.0001, seconds=900))
        self.start_hub()

    def start_hub(self):
        self.inside = self.network.inside(0)
        self.hub = self.start(f"parley serve hub --address {self.network.address(0)}:7070",
                              "live at")

    def join_from(self, i, inside):
        self.inside = inside
        self.peers[i] = self.site(f"parley join {self.invite(name(i))} {self.data(i)}")
        self.logs[i] = self.log

    def test_sites_behind_nat_keep_their_bits_through_a_restart(self):
        self.start_network(4)
        for i in range(4):
            self.join_from(i, self.network.hide(i + 1, [1]))
        self.submit(rounds=400, edge=10)
        self.wait_for_rounds()
        self.hub.kill()
        killed = time.monotonic()
        for i in range(4):
            self.wait_for_log(i, "waits until the coordinator is back")
        self.wait(lambda: time.monotonic() > killed + 22, "an outage of two edge timeouts")
        self.start_hub()
        links = f"relayed 4 links ({name(0)} with {name(1)}, {name(0)} with {name(3)}"
        self.assertIn(links, self.finish())
        self.assertIn(links, (self.run_folder / "report.html").read_text())

    def test_a_link_becomes_direct_and_outlives_the_coordinator(self):
        self.start_network(2)
        for i in range(2):
            self.join_from(i, self.network.inside(i + 1))
        with self.network.without_route(1, 2):
            self.submit(rounds=3000)
            self.wait_for_rounds()
        with throttled([self.peers[0]]):
            for i in range(2):
                self.wait_for_log(i, "is direct now")
            suspend(self.hub)
        self.wait(lambda: any(self.folder.glob("client-*/**/run-1.safetensors")), "the average")
        self.hub.send_signal(signal.SIGCONT)
        self.assertIn("relayed 1 link", self.finish())

    def test_other_graphs_and_a_firewall_that_never_answers(self):
        self.enrol(3)
        silent = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        for i in range(3):
            self.join(i, port=silent.getsockname()[1])
        for gossip in ("", "exact_average {}"):
            self.submit(gossip)
            self.assertIn("relayed 3 links", self.finish())
        # A site that waits for the coordinator can still be stopped.
        self.submit(rounds=10**6, edge=2)
        self.wait_for_rounds()
        self.stop(self.hub)
        self.wait_for_log(0, "waits until the coordinator is back")
        self.stop(self.peers[0])

    def test_the_others_continue_without_a_dead_peer(self):
        self.enrol(4)
        for i in range(4):
            self.join(i)
        self.submit(rounds=10**6, edge=6, lease=6, more="cohort { min_to_continue: 3 }")
        self.wait_for_rounds()
        self.peers[1].kill()
        self.wait(lambda: len(rounds_of(self.run_folder)[-1]["asked"]) == 3, "a new peer list")
        self.wait_for_rounds()
        # The run ends while a site is leaving it.
        suspend(self.peers[2])
        self.peers[0].terminate()
        self.wait_for_log(0, "leaving the run")
        for _ in range(2):
            self.call("parley stop hub/runs")
        self.assertEqual(self.peers[0].wait(120), 0)

    def test_a_run_can_forbid_the_relay(self):
        self.enrol(2)
        for i in range(2):
            self.join(i)
        self.submit("direct_only: true", edge=2)
        self.wait_for_log(0, "no relay: the run has gossip.direct_only")

    def test_a_site_can_forbid_the_relay(self):
        self.enrol(2)
        self.join(0)
        self.join(1, "gossip { direct_only: true }")
        self.submit()
        self.wait_for_log(1, "no relay: this site's file has gossip.direct_only")
        self.wait_for_log(0, "cannot reach its neighbour")
        self.assertEqual(rounds_of(self.run_folder), [])

    def join_with_pins(self):
        self.enrol(3)
        for i in range(3):
            digest = self.call(f"parley pin {name(i)}").split("digest ")[1].split()[0]
            self.call(f"parley pin {name(i)} --digest {digest}")
            self.join(i, "gossip { with_pinned_sites: true }")

    def test_pinned_sites_gossip_only_with_each_other(self):
        self.join_with_pins()
        self.submit()
        self.finish()
        self.submit(rounds=10**6)
        self.wait_for_rounds()
        self.start(f"parley join {self.invite(name(3))} {self.data(3)}", "joined run")
        self.wait(lambda: "list the pinned sites" in (self.run_folder / "log").read_text(), "why")

    def test_a_key_that_is_not_the_pinned_one_gets_no_link(self):
        self.join_with_pins()
        # The middle peer dials one neighbour, and is dialled by the other.
        self.stop(self.peers[1])
        rules = self.folder / name(1) / "pins.textproto"
        rules.write_text(re.sub("sha256:.{8}", "sha256:00000000", rules.read_text()))
        self.join(1)
        self.submit()
        self.wait_for_log(1, f"nor {name(2)}")
        self.assertIn("its key is not pinned", self.logs[1].read_text())


if __name__ == "__main__":
    GossipRelayTest.bin = pathlib.Path(sys.argv.pop(1)).resolve()
    unittest.main()
