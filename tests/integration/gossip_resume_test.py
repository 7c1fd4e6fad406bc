#!/usr/bin/python3
"""A gossip run with real processes resumes, stops and delivers its result.

usage: gossip_resume_test.py BIN_DIR
"""

import pathlib
import shutil
import signal
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from consortium import ConsortiumCase  # noqa: E402
from peers import PeersTest, name, rounds_of, status_of  # noqa: E402
from processes import throttled  # noqa: E402
from waiting import wait_until  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
ROUNDS = 300
EVERY = "checkpoints { every: 10 } evaluation { every: 100 }"
TRACKING = "gradient_tracking {} topology { ring {} }"


def has_stable_checkpoint(folder):
    """A peer deletes the checkpoint of round 0 once all peers have a later one."""
    files = [file.name for file in folder.glob("**/checkpoint-*") if not file.suffix]
    return files and "checkpoint-0-0" not in files


class ConsortiumTest(ConsortiumCase):
    bin = BIN

    def test_power_cut_under_tls_ends_with_the_undisturbed_model(self):
        (self.folder / "ring.textproto").write_text(f"""
            model {{ logistic {{}} }} data {{ prepare {{ auto {{}} }} partition {{ parts: 3 }} }}
            local {{ sgd {{ batch_size: 32 steps: 20 }} step_size {{ initial: 0.05 }} }}
            gossip {{ {TRACKING} weights: ROWS send_result: true edge_seconds: 60 }}
            checkpoints {{ every: 10 }} stop {{ rounds: {ROUNDS} }}""")
        names = ("north", "south", "west")
        hub = self.serve()
        self.call(f"parley join {self.invite('alice --role analyst')}")
        sites = [self.site(f"parley join {self.invite(site)} --data csv:{site}.csv,target=died")
                 for site in names]
        self.call("parley submit ring.textproto --watch")
        shutil.rmtree(next((self.folder / "north").glob("**/gossip-north-*")))

        with throttled(sites):
            self.call("parley submit ring.textproto")
            wait_until(lambda: has_stable_checkpoint(self.folder / "north"), logs=self.folder)
            for process in (*sites, hub):
                process.kill()
        for process in (*sites, hub):
            process.wait()
        self.serve()
        hub_log = self.log
        for site in names:
            self.start(f"parley join {site}", "joined run")
        self.call("parley watch --run ring-2")
        self.assertRegex(hub_log.read_text(), r"resuming after round [1-9]\d* with all 3 peers")

        undisturbed, resumed = (rounds_of(next(self.folder.glob(f"hub/**/{run}")))[-1]
                                for run in ("ring-1", "ring-2"))
        self.assertEqual(resumed["round"], ROUNDS)
        self.assertEqual(resumed["model_hash"], undisturbed["model_hash"])
        # The analyst's model is the one that the sites have, with the report.
        results = self.folder / "south/results"
        wait_until((results / "ring-2.report.html").exists, logs=self.folder)
        # A warning about reports that the power cut has lost may come first.
        at_site, at_hub = (self.call(f"parley predict {model} west.csv").split("age,sex,")[1]
                           for model in (f"{results}/ring-2.safetensors", "--run ring-2"))
        self.assertIn(at_site, at_hub)

    def test_stopped_run_is_queued_again(self):
        (self.folder / "ring.textproto").write_text(f"""
            model {{ logistic {{}} }} data {{ prepare {{ auto {{}} }} partition {{ parts: 2 }} }}
            local {{ sgd {{ batch_size: 32 steps: 20 }} step_size {{ initial: 0.05 }} }}
            gossip {{ send_result: true edge_seconds: 60 }} stop {{ rounds: {10**6} }}""")
        self.serve()
        self.call(f"parley join {self.invite('alice --role analyst')}")
        sites = [self.site(f"parley join {self.invite(site)} --data csv:{site}.csv,target=died")
                 for site in ("north", "south")]
        self.call("parley submit ring.textproto")
        run = next(self.folder.glob("hub/**/ring-1"))
        self.assertIn("neither been stopped", self.call("parley submit --resume ring-1", code=1))
        reached = 0
        for again in (True, False):
            wait_until(lambda: len(rounds_of(run)) > reached, logs=self.folder)
            self.call("parley stop --run ring-1")
            self.call("parley watch --run ring-1", code=3)
            self.call(f"parley model export {again}.npz --run ring-1")
            reached = len(rounds_of(run))
            if again:
                stopped_after = reached
                self.call("parley submit --resume ring-1")
        self.assertEqual([line["round"] for line in rounds_of(run)], list(range(1, reached + 1)))
        self.assertTrue((run / "earlier-model.safetensors").exists())
        self.assertIn(f"resuming after round {stopped_after} with all 2 peers",
                      (self.folder / "1.log").read_text())

        # A run that is cut short keeps the model that it had.
        for site in sites:
            site.kill()
        self.call("parley submit --resume ring-1")
        wait_until(lambda: not (run / "model.safetensors").exists(), logs=self.folder)
        self.call("parley stop --run ring-1")
        self.assertIn("from before the run was resumed",
                      self.call("parley watch --run ring-1", code=3))
        self.call("parley model export kept.npz --run ring-1")

    def test_result_can_stay_at_the_sites(self):
        (self.folder / "ring.textproto").write_text("""
            model { logistic {} } data { prepare { auto {} } partition { parts: 2 } }
            local { gd {} step_size { initial: 0.1 } } gossip { send_result: false }
            stop { rounds: 3 }""")
        self.serve()
        self.call(f"parley join {self.invite('alice --role analyst')}")
        for site in ("north", "south"):
            self.site(f"parley join {self.invite(site)} --data csv:{site}.csv,target=died")
        self.call("parley submit ring.textproto --watch")
        self.assertIn("send_result",
                      self.call("parley model export model.npz --run ring-1", code=1))
        self.assertEqual(list(self.folder.glob("hub/**/*.safetensors")), [])


class ResumeTest(PeersTest):
    BIN = BIN

    def simulated(self, *words):
        self.parley("simulate", "run.textproto", "--dir", "simulated", *words)
        return self.tensors_in("simulated/model.safetensors")

    def start_until_checkpoint(self, peers):
        self.start_list(peers)
        with self.slowed(*range(peers)):
            self.wait_until(lambda: has_stable_checkpoint(self.folder_of(0)), "a checkpoint")
            for i in range(peers):
                self.peers[i].kill()
        for i in range(peers):
            self.peers[i].wait()

    def listed_models(self, peers):
        return {self.tensors_in(self.folder_of(i) / "model.safetensors") for i in range(peers)}

    def test_listed_peers_resume_after_a_power_cut_and_a_restart(self):
        self.write(4, gossip=TRACKING, rounds=ROUNDS, extra=EVERY)
        self.start_until_checkpoint(4)
        for i in range(4):
            self.start_listed(i)
        # One of them restarts again, while the others are running.
        with self.slowed(0, 1, 3):
            reached = len(rounds_of(self.folder_of(2)))
            self.wait_for_rounds(self.folder_of(2), reached + 15)
            self.kill(2)
        self.start_listed(2)
        self.ends_well(0, 1, 2, 3)
        self.assertEqual(self.listed_models(4), {self.simulated()})
        self.assertEqual([line["round"] for line in rounds_of(self.folder_of(1))],
                         list(range(1, ROUNDS + 2)))

        self.start_listed(0)
        self.assertEqual(self.ends(0), 1)
        self.assertIn("raise stop.rounds to continue it", self.log(0))
        self.write(4, gossip=TRACKING, rounds=ROUNDS + 5, extra=EVERY)
        for i in range(4):
            self.start_listed(i)
        self.ends_well(0, 1, 2, 3)
        shutil.rmtree(self.folder / "simulated")
        self.assertEqual(self.listed_models(4), {self.simulated()})

    def test_listed_peers_resume_if_one_has_a_later_checkpoint(self):
        self.write(3, gossip=TRACKING, rounds=ROUNDS, extra=EVERY)
        self.start_until_checkpoint(3)
        for i in range(3):
            shutil.copytree(self.folder_of(i), self.folder / f"before-{i}")
        before = len(rounds_of(self.folder_of(0)))
        for i in range(3):
            self.start_listed(i)
        with self.slowed(0, 1, 2):
            later = "checkpoints/checkpoint-1-*0"
            self.wait_until(lambda: len(rounds_of(self.folder_of(0))) > before
                            and any(self.folder_of(0).glob(later)), "a later checkpoint")
            for i in range(3):
                self.kill(i)
        # The power fails after the first peer has saved, and before the others have.
        for file in self.folder_of(0).glob(later):
            shutil.copy(file, self.folder / "before-0/checkpoints")
        for i in range(3):
            shutil.rmtree(self.folder_of(i))
            (self.folder / f"before-{i}").rename(self.folder_of(i))
            self.start_listed(i)
        self.ends_well(0, 1, 2)
        self.assertEqual(self.listed_models(3), {self.simulated()})

    def test_listed_peer_without_its_folder_cannot_track_gradients(self):
        self.write(3, gossip=TRACKING, rounds=ROUNDS, extra=EVERY)
        self.start_until_checkpoint(3)
        shutil.rmtree(self.folder_of(1))
        for i in range(3):
            self.start_listed(i)
        self.assertNotEqual(self.ends(1), 0)
        self.assertIn("would then converge to a wrong model", self.log(1))

    def test_listed_peer_without_its_folder_copies_a_model(self):
        self.write(3, gossip="topology { ring {} } weights: ROWS", rounds=ROUNDS, extra=EVERY)
        self.start_until_checkpoint(3)
        shutil.rmtree(self.folder_of(1))
        for i in range(3):
            self.start_listed(i)
        self.ends_well(0, 1, 2)
        self.assertEqual(len(self.listed_models(3)), 1)
        self.assertIn("continued from another peer's model", self.log(1))
        self.assertGreater(rounds_of(self.folder_of(1))[0]["round"], 10)
        self.assertNotIn("resuming after round 0", self.log(0))

    def test_listed_peer_waits_instead_of_training_alone(self):
        self.write(3, rounds=ROUNDS, extra=EVERY)
        self.start_list(3)
        with self.slowed(0, 1, 2):
            self.wait_for_rounds(self.folder_of(0), 3)
            for i in (1, 2):
                self.peers[i].terminate()
            self.ends_well(1, 2)
        self.wait_for_log(0, "until at least 2 peers are reachable")
        self.assertLess(len(rounds_of(self.folder_of(0))), ROUNDS)
        for i in (1, 2):
            self.start_listed(i)
        self.ends_well(0, 1, 2)
        self.assertEqual(self.listed_models(3), {self.simulated()})

    def test_ctrl_c_leaves_the_average_and_a_run_that_resumes(self):
        self.write(3, gossip="d_sgd { momentum: 0.5 } topology { ring {} }", rounds=10**6)
        with open(self.folder / "run.log", "w") as log:
            run = self.popen(BIN / "parley", "run", "run.textproto", "--dir", "run",
                             cwd=self.folder, stdout=log, stderr=log)
        self.wait_for_rounds(self.folder / "run", 3)
        run.send_signal(signal.SIGINT)
        self.wait_until(lambda: run.poll() is not None, "the end")
        status = status_of(self.folder / "run")
        self.assertEqual(status["state"], "stopped")
        last = rounds_of(self.folder / "run")[-1]["round"]
        self.assertEqual(self.tensors_in("run/model.safetensors"),
                         self.simulated("--set", f"stop.rounds={last}"))

        more = ("--set", f"stop.rounds={last + 7}")
        self.parley("run", "--resume", "run", *more)
        shutil.rmtree(self.folder / "simulated")
        self.assertEqual(self.tensors_in("run/model.safetensors"), self.simulated(*more))
        self.assertEqual([line["round"] for line in rounds_of(self.folder / "run")],
                         list(range(1, last + 8)))

    def test_time_limit_ends_ad_psgd_with_the_average(self):
        self.write(3, gossip="ad_psgd {} topology { ring {} }", rounds=10**8)
        self.parley("run", "run.textproto", "--dir", "run", "--set", "stop.wall_seconds=0.5")
        self.assertEqual(status_of(self.folder / "run")["reason"],
                         "the time limit stop.wall_seconds was reached")
        self.assertIn("test_set", rounds_of(self.folder / "run")[-1])
        self.assertTrue((self.folder / "run/model.safetensors").exists())
        last = rounds_of(self.folder / "run")[-1]["round"]
        self.assertLess(last, 10**8)
        self.parley("run", "--resume", "run", "--set", f"stop.rounds={last + 20}",
                    "--set", "stop.wall_seconds=0")
        self.assertEqual([line["round"] for line in rounds_of(self.folder / "run")],
                         list(range(1, last + 21)))

    def test_the_loss_with_weights_by_rows_is_that_of_the_pooled_rows(self):
        (self.folder / "rows.csv").write_text("x,y,site\n" + "1,1,a\n" * 30 + "1,5,b\n" * 10)
        (self.folder / "run.textproto").write_text("""
            model { linear_regression {} } stop { rounds: 1 }
            local { gd {} step_size { initial: 0.1 } }
            data { train { csv { path: "rows.csv" target: "y" ignore: "site" } }
                   partition { by_column { column: "site" } } }
            gossip { topology { ring {} } weights: ROWS }""")
        for command in ("run", "simulate"):
            self.parley(command, "run.textproto", "--dir", command)
            self.assertAlmostEqual(rounds_of(self.folder / command)[0]["train_loss"],
                                   (30 * 1 + 10 * 25) / 40 / 2, places=5)

    def test_rows_are_counted_again_on_resuming(self):
        def train(rounds, *counts):
            self.write(2, gossip="exact_average {} weights: ROWS", rounds=rounds, own_data=True)
            for i, count in enumerate(counts):
                self.start_listed(i, "--data", f"libsvm:{self.write_rows(f'{i}.txt', [i], count)}")
            self.ends_well(0, 1)

        self.list_peers(2)
        train(2, 100, 100)
        for i in range(2):
            shutil.copytree(self.folder_of(i), self.folder / f"before-{i}")
        train(3, 100, 20)
        self.assertIn("rows changed from 100 to 20 in round 3", self.log(1))
        # The first peer's rows are the same, so only their weight changes its step.
        added = rounds_of(self.folder_of(0))[2]["metrics"]["sum_added"]
        for i in range(2):
            shutil.rmtree(self.folder_of(i))
            (self.folder / f"before-{i}").rename(self.folder_of(i))
        train(3, 100, 100)
        self.assertNotEqual(rounds_of(self.folder_of(0))[2]["metrics"]["sum_added"], added)

    def test_patience_stops_processes_and_the_simulator_alike(self):
        self.write(4, rounds=500, extra="evaluation { every: 2 }")
        sets = ("--set", "stop.patience=2", "--set", "local.step_size.initial=0.3",
                "--set", "data.held_out=0.2")
        self.parley("run", "run.textproto", "--dir", "run", *sets)
        self.assertEqual(self.simulated(*sets), self.tensors_in("run/model.safetensors"))
        real, simulated = (status_of(self.folder / run) for run in ("run", "simulated"))
        self.assertIn("stop.patience was reached", real["reason"])
        for key in ("reason", "round", "loss", "accuracy"):
            self.assertEqual(real[key], simulated[key], key)
        lines = rounds_of(self.folder / "run")
        for line, other in zip(lines, rounds_of(self.folder / "simulated"), strict=True):
            for key in ("test_set", "held_out", "peers", "edges", "bytes_up"):
                self.assertEqual(line.get(key), other.get(key), (line["round"], key))
            for key in ("metrics", "seconds"):
                self.assertEqual(sorted(line[key]), sorted(other[key]))

        # Evaluating the average has not changed the training.
        best = min((line for line in lines if "test_set" in line),
                   key=lambda line: line["test_set"]["loss"])["round"]
        self.assertEqual(best, real["round"] - 4)
        self.assertEqual(self.tensors_in("run/best.safetensors"),
                         self.tensors_in("simulated/best.safetensors"))
        rows = self.write_rows("rows.txt", range(5))
        for run in ("run", "simulated"):
            self.parley("evaluate", run, f"libsvm:{rows}", "--best")
        shutil.rmtree(self.folder / "simulated")
        self.assertEqual(self.tensors_in("run/best.safetensors"),
                         self.simulated(*sets[2:], "--set", f"stop.rounds={best}"))

    def test_run_pauses_below_half_of_its_peers(self):
        run_file = self.write(3, rounds=ROUNDS)
        with self.serve(run_file, self.folder / "run") as server:
            self.join_all(3, server.address)
            with self.slowed(0, 1, 2):
                self.wait_for_rounds(self.folder / "run", 3)
                for i in (1, 2):
                    self.peers[i].terminate()
                self.ends_well(1, 2)
            self.wait_for_rendezvous("only 1 of the 2 peers that the run needs remain")
            self.wait_for_log(0, "pausing before round")
            self.join(2, server.address)
            self.ends_well(0, 2)
            self.assertEqual(server.wait(), 0)
        self.assertRegex(status_of(self.folder / "run")["reason"],
                         f"{name(1)} left.*; {name(2)} restarted in round .* another peer's model")
        alone = [line for line in rounds_of(self.folder / "run") if len(line["counted"]) == 1]
        self.assertLess(len(alone), 10)


if __name__ == "__main__":
    unittest.main(verbosity=2)
