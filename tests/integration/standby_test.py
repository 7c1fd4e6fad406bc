#!/usr/bin/python3
"""Coordinators that share a folder, and take over from each other.

usage: standby_test.py BIN_DIR
"""

import json
import os
import pathlib
import signal
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from lease_server import LeaseServer  # noqa: E402
from ports import reserve_port  # noqa: E402
from preload import preloading  # noqa: E402
from processes import Server, rounds_of  # noqa: E402
from site_case import SiteCase  # noqa: E402
from waiting import suspend, wait_for_text, wait_until  # noqa: E402

SiteCase.bin = pathlib.Path(sys.argv.pop(1)).resolve()
ROUNDS = 60
RUN = f"""
model {{ mlp {{ hidden: 8 }} }} name: "shared"
data {{ train {{ mixture {{ rows: 150 features: 6 classes: 3 }} }} partition {{ parts: 3 }}
       held_out: 0.2 }}
local {{ sgd {{ batch_size: 20 steps: 2 }} step_size {{ initial: 0.05 }} }}
cohort {{ too_few: WAIT }} limits {{ lease_seconds: 0.9 }} stop {{ rounds: {ROUNDS} }}
"""
SECURE = RUN + "privacy { secure_sum {} }"
ENDLESS = ("--set", "stop.rounds=1000000")
SAVED = "rename=checkpoint-"


def sending(phase):
    """Matches the TaskId of that phase of a round. Protobuf leaves out a phase of 0."""
    return "sendmsg=" + (f"\x20{chr(phase)}" if phase else "") + "\x2a\x05site2"


# Where each coordinator in turn is interrupted (see stop_at.cc). After its first checkpoint, the
# keys of a round's sums are exchanged ahead.
PHASES = {
    "keys": [sending(0)],
    "shares": [sending(1)],
    "start": ["write=journal"],
    "training": [SAVED, sending(3), "write=metrics", sending(0)],
    "sealing": [SAVED, "rename=secure-sum-train"],
    "unmasking": [SAVED, sending(1)],
    "evaluation": [SAVED, sending(2)],
    "unmasking the evaluation": [SAVED, sending(3)],
    "commit": [SAVED, "rename=secure-sum-evaluate", "write=journal"],
    "metrics": [SAVED, "write=metrics"],
    "checkpoint": [SAVED, SAVED],
    "pruning": [SAVED, "remove=checkpoint-"],
    "end": ["rename=model.safetensors"],
}


def stop_at(steps, how):
    return {**preloading(SiteCase.bin / "stop-at.so"), "STOP_AT": ",".join(steps),
            "STOP_SIGNAL": str(int(how))}


class StandbyTest(SiteCase):
    def setUp(self):
        super().setUp()
        self.addresses = [f"127.0.0.1:{reserve_port()}" for _ in range(2)]
        self.shared = self.folder / "shared"
        self.leases = None
        self.started = 0

    def use_leases(self):
        self.leases = LeaseServer(self.folder)
        self.addCleanup(self.leases.server_close)
        self.addCleanup(self.leases.shutdown)

    def coordinator(self, *flags, seconds=600, **environment):
        """Starts the next coordinator, at the address of the last but one."""
        self.started += 1
        name = f"coordinator{self.started}"
        if self.leases:
            flags += tuple(self.leases.flags(name, seconds))
            environment |= self.leases.environment
        process = subprocess.Popen(
            [self.bin / "parley-server", "--standby", "--dir", "shared", "--log", f"{name}.log",
             "--listen", self.addresses[self.started % 2], *flags],
            cwd=self.folder, env=os.environ | environment)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        process.name, process.log = name, self.folder / f"{name}.log"
        return process

    def sites(self, addresses, state="state"):
        return [self.start(self.bin / "parley-client", *(f"--server={one}" for one in addresses),
                           f"--name=site{i}", f"--data=part:{i}", f"--state={state}{i}",
                           f"--log={state}{i}.log") for i in range(3)]

    def leader_and_standby(self, *flags, **options):
        leader = self.coordinator(*flags, **options)
        wait_for_text(leader.log, "is listening")
        standby = self.coordinator(*flags, **options)
        wait_for_text(standby.log, "standing by for")
        return leader, standby

    def await_rounds(self, folder):
        rounds = len(rounds_of(folder)) + 15  # More than a resumed run repeats.
        wait_until(lambda: len(rounds_of(folder)) > rounds, "rounds", logs=self.folder)

    def snapshot(self):
        return {path: path.read_bytes() for path in self.shared.rglob("*") if path.is_file()}

    def interrupt_each(self, text, phases):
        """Runs to the end, with a takeover in each of the phases."""
        flags = ("--run-file", self.write("run.textproto", text))
        sites = self.sites(self.addresses)
        deposed = None
        for phase in phases:
            leader = self.coordinator(*flags, **stop_at(PHASES[phase], signal.SIGSTOP))
            stop = wait_until(lambda: os.waitid(os.P_PID, leader.pid, os.WSTOPPED | os.WEXITED
                                                | os.WNOWAIT | os.WNOHANG), phase, logs=self.folder)
            self.assertEqual(stop.si_status, signal.SIGSTOP, f"{phase}: {leader.log.read_text()}")
            self.wake(deposed)
            self.leases.give_to("", unknown_to=leader.name)
            deposed = leader
        self.assertEqual(self.coordinator(*flags).wait(200), 0)
        self.wake(deposed)
        self.assertEqual([site.wait(100) for site in sites], [0, 0, 0])
        self.assertEqual([one["round"] for one in rounds_of(self.shared)],
                         list(range(1, ROUNDS + 1)))

    def wake(self, deposed):
        """Its successor is paused or gone, and its Lease says that it still leads."""
        if deposed is None:
            return
        before = self.snapshot()
        deposed.send_signal(signal.SIGCONT)
        self.assertEqual(deposed.wait(100), 1)
        self.assertIn("another one has taken over", deposed.log.read_text())
        self.assertEqual(self.snapshot(), before)

    def opened_sums(self, state):
        data = next((self.folder / state).glob("sums-*")).read_bytes()
        return sorted(data[at:at + 88] for at in range(0, len(data), 88))

    def assert_as_undisturbed(self):
        with Server(self.bin, self.folder / "run.textproto", self.folder / "calm") as server:
            sites = self.sites([server.address], "calm")
            self.assertEqual([server.wait()] + [site.wait(100) for site in sites], [0] * 4)
        for key in ("model_hash", "held_out"):
            self.assertEqual([one[key] for one in rounds_of(self.shared)],
                             [one[key] for one in server.rounds()])
        self.assertEqual((self.shared / "model.safetensors").read_bytes(),
                         (server.folder / "model.safetensors").read_bytes())
        for i in range(3):
            self.assertEqual(self.opened_sums(f"state{i}"), self.opened_sums(f"calm{i}"))
        self.assertIn("bit for bit", self.parley("replay", "shared"))

    def test_a_leader_is_paused_in_every_phase(self):
        self.use_leases()
        self.interrupt_each(SECURE, PHASES)
        self.assert_as_undisturbed()

    def test_each_round_is_charged_once(self):
        self.use_leases()
        self.interrupt_each(
            RUN + "privacy { secure_sum {} dp { epsilon: 3 } } evaluation { every: 1 }",
            ["training", "sealing", "unmasking", "evaluation", "commit", "checkpoint"])
        # The plan has no update to spare, so a second charge would have ended the run early.
        self.assertAlmostEqual(rounds_of(self.shared)[-1]["epsilon"], 3, delta=0.02)
        self.assertEqual(json.loads((self.shared / "status.json").read_text())["reason"],
                         "all rounds are done")

    def test_a_queue_goes_on_with_its_standby(self):
        self.use_leases()
        leader, standby = self.leader_and_standby("--queue")
        self.sites(self.addresses)
        self.write("run.textproto", RUN)
        first = self.parley("submit", "run.textproto", "shared", *ENDLESS).strip()
        second = self.parley("submit", "run.textproto", "shared").strip()
        self.await_rounds(self.shared / first)
        suspend(leader)
        self.leases.give_to("", unknown_to=leader.name)
        wait_for_text(standby.log, "is starting")
        self.await_rounds(self.shared / first)
        leader.send_signal(signal.SIGCONT)
        self.assertEqual(leader.wait(100), 1)
        # The tools find the successor, although it does not have the folder's own lock.
        self.parley("stop", f"shared/{first}")
        self.parley("watch", "shared", "--run", second)
        self.parley("rm", "shared", "--run", first)
        self.assertFalse((self.shared / first).exists())
        standby.terminate()
        self.assertEqual(standby.wait(100), 0)
        self.assertEqual(self.leases.holder(), "")

    def test_a_standby_resumes_a_suspended_run_but_not_a_stopped_one(self):
        flags = ("--run-file", self.write("run.textproto", RUN), *ENDLESS)
        leader, standby = self.leader_and_standby(*flags)
        self.sites(self.addresses)
        self.await_rounds(self.shared)
        leader.terminate()
        self.assertEqual(leader.wait(100), 3)
        self.await_rounds(self.shared)
        third = self.coordinator(*flags)
        wait_for_text(third.log, "standing by for")
        self.parley("stop", "shared")
        self.assertEqual([standby.wait(100), third.wait(100)], [3, 0])
        self.assertNotIn("leading in", third.log.read_text())

    def test_a_standby_waits_for_a_plain_coordinator_and_keeps_its_guards(self):
        self.shared.mkdir()
        self.use_leases()
        self.leases.failure = 500
        standby = self.coordinator("--queue")
        wait_for_text(standby.log, "status 500")
        with Server(self.bin, None, self.shared, "--data-root", self.folder) as plain:
            self.leases.failure = 0
            wait_for_text(standby.log, f"standing by for process {plain.process.pid}")
        self.assertEqual(standby.wait(100), 1)
        self.assertIn("had --data-root", standby.log.read_text())

    def test_a_lease_expires_and_is_lost(self):
        self.use_leases()
        first = self.coordinator("--queue")
        wait_for_text(first.log, "is listening")
        first.kill()
        with self.leases.lock:
            self.leases.lease["spec"]["leaseDurationSeconds"] = 1
        second = self.coordinator("--queue", seconds=6)
        wait_for_text(second.log, "is listening")
        self.assertIn("standing by for", second.log.read_text())
        self.assertEqual(self.leases.lease["spec"]["leaseTransitions"], 1)
        self.leases.give_to("somebody")
        self.assertEqual(second.wait(100), 1)

        self.leases.give_to("")
        third = self.coordinator("--queue", seconds=3)
        wait_for_text(third.log, "leading in")
        self.leases.failure = 403
        fourth = self.coordinator("--queue")
        wait_for_text(fourth.log, "status 403")
        self.assertEqual(third.wait(100), 1)
        self.assertIn("no longer leads", third.log.read_text())
        self.leases.give_to("")
        self.leases.failure = 0
        wait_for_text(fourth.log, "is listening")

    def test_a_leader_exits_while_its_renewal_hangs(self):
        self.use_leases()
        # The renewal hangs when it logs the failure.
        leader = self.coordinator("--queue", seconds=3, **stop_at(["write=.log"] * 3, 0))
        wait_for_text(leader.log, "is listening")
        self.leases.failure = 500
        self.assertEqual(leader.wait(100), 1)
        self.assertIn("could not renew", leader.log.read_text())

    def test_a_leader_exits_if_one_thread_hangs(self):
        self.write("run.textproto", RUN)
        leaders = {}
        for i, step in enumerate(("write=lock", SAVED, "write=audit", "rename=sites.jsonl")):
            home = self.folder / str(i)
            home.mkdir()
            leases, address = LeaseServer(home), f"127.0.0.1:{reserve_port()}"
            self.addCleanup(leases.server_close)
            self.addCleanup(leases.shutdown)
            variables = stop_at([step], 0) | leases.environment
            leaders[home / "log"] = self.start(
                "env", *map("=".join, variables.items()), self.bin / "parley-server", "--standby",
                "--run-file=run.textproto", *ENDLESS, f"--dir={i}/run", f"--log={i}/log",
                f"--audit={i}/audit", f"--listen={address}", *leases.flags("leader", 3),
                *(["--set=data.partition.parts=4"] if step != SAVED else []))
            self.sites([address], f"{i}/state")
        for log, leader in leaders.items():
            self.assertEqual(leader.wait(100), 1)
            self.assertIn("has hung", log.read_text())

    def test_a_paused_leader_loses_its_ports(self):
        self.use_leases()
        self.addresses[1] = self.addresses[0]
        leader, standby = self.leader_and_standby("--queue", f"--http=127.0.0.1:{reserve_port()}")
        suspend(leader)
        self.leases.give_to("")
        wait_for_text(standby.log, "live at")
        self.assertEqual(leader.wait(100), -signal.SIGKILL)

    def test_an_open_file_on_nfs_does_not_prevent_a_takeover(self):
        terms = self.shared / ".terms"
        (terms / "1").mkdir(parents=True)
        for name in ("1", ".nfs0001", "2"):
            (terms / "1" / name).touch()
        leader = self.coordinator("--queue", **stop_at([], 0))
        wait_for_text(leader.log, "is listening")
        self.assertEqual(list(terms.glob("1*/*")), [terms / "1.deleted/.nfs0001"])
        leader.kill()
        wait_for_text(self.coordinator("--queue").log, "is listening")
        self.assertEqual(list(terms.glob("1*")), [])

    def commands_wait_for_the_standby(self, interrupt):
        self.use_leases()
        for words in ("init", "add 127.0.0.1 --role=coordinator", "add ann --role=researcher",
                      "kit ann --address={} --address={}".format(*self.addresses)):
            self.parley("certs", *words.split())
        leader, _ = self.leader_and_standby(
            "--queue", "--tls-ca=certs/ca.pem", "--tls-cert=certs/127.0.0.1.pem",
            "--tls-key=certs/127.0.0.1.key")
        kit = "--kit=certs/ann.kit"
        self.write("run", RUN)
        for _ in range(5):
            self.parley("submit", "run", kit)
        for run in ("shared-4", "shared-5"):
            self.parley("stop", kit, "--run", run)
            wait_until((self.shared / run / "status.json").exists)
        wait_until((self.shared / "shared-1/log").exists)
        interrupt(leader)
        commands = []
        for line in (f"ls {kit}", f"sites {kit}", f"logs {kit} --run=shared-1", f"submit run {kit}",
                     f"stop {kit} --run=shared-2", f"rm {kit} --run=shared-4", "sites shared",
                     "submit run shared", "stop shared/shared-3", "rm shared --run=shared-5"):
            log = self.folder / f"command{len(commands)}.log"
            commands.append((log, self.start("sh", "-c", f'exec "$0" {line} 2>{log.name}',
                                             self.bin / "parley")))
        for log, _ in commands:
            wait_for_text(log, "for a standby")
        self.leases.give_to("")
        for log, command in commands:
            self.assertEqual(command.wait(100), 0, log.read_text())
        self.assertEqual(sorted(run.name for run in self.shared.glob("shared-*")),
                         [f"shared-{i}" for i in (1, 2, 3, 6, 7)])

    def test_commands_outlast_a_killed_leader(self):
        self.commands_wait_for_the_standby(lambda leader: (leader.kill(), leader.wait()))

    def test_commands_outlast_a_paused_leader(self):
        self.commands_wait_for_the_standby(suspend)

    def test_wrong_flags_are_refused(self):
        for words, reason in (("--standby --queue", "--dir"),
                              ("--standby --dir x", "--queue or --run"),
                              ("--queue --lease x", "requires --standby"),
                              ("--standby --queue --dir x --lease a/b", "lower-case"),
                              ("--queue --dir x --lease-seconds 5", "requires --standby")):
            self.assertIn(reason, self.parley(*words.split(), program="parley-server", code=2))


if __name__ == "__main__":
    unittest.main()
