#!/usr/bin/python3
"""wire.overlap between processes, and `parley explain --link`.

usage: slow_links_test.py BIN_DIR
"""

import json
import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from guards import GuardTest  # noqa: E402
from processes import rounds_of  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
RUN = """model { mlp { hidden: 20 } }
data { train { mixture { rows: 300 features: 30 } } partition { parts: 3 } held_out: 0.2 }
local { sgd { steps: 5 } step_size { initial: 0.1 } } stop { rounds: 40 }
"""
# At 8 Mb/s, the 1,448,000 bytes of this model take 1.5 s with their TCP headers.
CUSTOM = """model { custom { name: "m" spec { dtype: FLOAT32
  tensors { name: "w" shape: 362000 merge: MEAN } } } }
local { gd {} step_size { initial: 1 } } start { zeros {} } cohort { min: 4 } stop { rounds: 10 }
"""


class SlowLinksTest(GuardTest):
    bin = BIN

    def test_overlap_gives_the_simulators_bits_even_if_all_are_killed(self):
        self.write("run.textproto", RUN.replace("rounds: 40", "rounds: 300") +
                   "wire { overlap: true compress { ratio: 4 } } cohort { too_few: WAIT }")
        self.check_call("parley simulate run.textproto --dir simulated")

        def start(flags):
            server, address = self.serve(f"{flags} --run-file run.textproto --dir run "
                                         "--listen 127.0.0.1:0")
            return [server, *(
                self.start(f"{part}.log", f"parley-client --server {address} --data part:{part} "
                                          f"--name client-000{part + 1} --state state{part}")
                for part in range(3))]

        processes = start("")
        self.wait_until(lambda: len(rounds_of(self.cwd / "run")) > 12)
        for process in processes:
            self.kill(process)
        start("--resume")
        self.wait_until((self.cwd / "run/model.safetensors").exists)
        self.assertEqual(rounds_of(self.cwd / "run")[-1]["model_hash"],
                         rounds_of(self.cwd / "simulated")[-1]["model_hash"])

    def test_a_queue_gives_the_simulators_bits(self):
        _, address = self.serve("--queue --dir runs --listen 127.0.0.1:0")
        for part in range(3):
            self.start(f"{part}.log", f"parley-client --server {address} --data part:{part} "
                                      f"--name client-000{part + 1} --state state{part}")
        for number, settings in enumerate([
                "wire { overlap: true compress { ratio: 4 } }",
                "personal { ditto {} } aggregation { yogi { step_size: 0.01 } }",
                "wire { overlap: true } aggregation { geometric_median {} }"], 1):
            self.write("run.textproto", RUN + settings)
            self.check_call(f"parley simulate run.textproto --dir simulated{number}")
            self.check_call("parley submit run.textproto runs --watch")
            self.assertEqual(rounds_of(self.cwd / f"runs/run-{number}")[-1]["model_hash"],
                             rounds_of(self.cwd / f"simulated{number}")[-1]["model_hash"])

    def explain(self, text, flags):
        self.write("run.textproto", text)
        done = self.call(f"parley explain run.textproto --json {flags}")
        self.assertEqual(done.returncode, 0, done.stdout)
        return json.loads(done.stdout)["link"]

    def test_a_prediction_counts_bytes_round_trips_and_turns(self):
        small = CUSTOM.replace("362000", "3620")
        for text, seconds in [
                (CUSTOM, 2 + 2 * 1.5 + 3 * 0.1),
                (CUSTOM + "limits { transfers: 2 }", 2 + 2 * 1.5 + 3 * 0.1 + (0.1 + 1.5)),
                (CUSTOM + "wire { up: ENCODING_BFLOAT16 }", 2 + 1.5 + 0.75 + 3 * 0.1),
                (CUSTOM + "wire { overlap: true }", 2 * 1.5 + 3 * 0.1),
                (CUSTOM + "aggregation { scaffold {} }", 2 + 4 * 1.5 + 3 * 0.1),
                (CUSTOM + "evaluation { held_out: true every: 2 }", 5.3 + (1.5 + 2 * 0.1) / 2),
                (CUSTOM + "aggregation { fed_buff { size: 2 } }", 5.3 / 2),
                (small, 2 + 2 * 0.015 + 0.1),
                (small + "wire { overlap: true }", 2),
                (small + "privacy { secure_sum {} }", 2 + 2 * 0.015 + 2 * 0.1)]:
            with self.subTest(text):
                link = self.explain(text, "--link 8Mb/s,100ms --training 2")
                self.assertAlmostEqual(link["round_seconds"], seconds)

    def test_only_settings_that_help_and_are_allowed_are_suggested(self):
        for more, flags, settings in [
                ("", "8Mb/s,100ms --training 2",
                 ["wire { compress {} }", "wire { overlap: true }"]),
                ("", "8Mb/s,100ms --training 200", []),
                ("limits { transfers: 1 }", "8Mb/s,100ms --training 0",
                 ["wire { compress {} }", "limits { transfers: 4 }"]),
                ("privacy { secure_sum {} }", "8Mb/s,100ms --training 2",
                 ["wire { compress { direction: DOWN } }"])]:
            with self.subTest(more + flags):
                link = self.explain(CUSTOM + more, f"--link {flags}")
                self.assertEqual(list(link["suggestions"]), settings)

    def test_training_is_timed_and_the_output_is_still_a_run_file(self):
        self.assertGreater(self.explain(RUN, "--link 1Mb/s,1s")["computing_seconds"], 0)
        text = self.call("parley explain run.textproto --link 1Mb/s,1s").stdout
        self.assertIn("time per round", text)
        self.assertIn("More local steps", text)
        self.write("again.textproto", text)
        self.check_call("parley explain again.textproto")

    def test_what_cannot_be_predicted_is_refused(self):
        self.write("custom.textproto", CUSTOM)
        self.write("survey.textproto", "model { softmax {} } data { prepare { auto {} } } "
                   "local { gd {} step_size { initial: 1 } } cohort { min: 2 } stop { rounds: 1 }")
        for words, error in [
                ("custom.textproto --link 20Mb/s,40ms", "with --training"),
                ("custom.textproto --training 1", "--training requires --link"),
                ("custom.textproto --link 20Mb/s,40ms --training -1", "must be from 0"),
                ("survey.textproto --link 20Mb/s,40ms", "needs the size of the run's model"),
                *((f"custom.textproto --link {link}", "such as 20Mb/s,40ms")
                  for link in ("20Mb/s", "20MB/s,40ms", "40ms,20Mb/s", ",", "1Gb/s,1s,1s")),
                *((f"custom.textproto --link {link}", "the rate must be from")
                  for link in ("0Mb/s,1ms", "nanMb/s,1ms", "1Mb/s,-1ms", "1Mb/s,infs"))]:
            with self.subTest(words):
                done = self.call(f"parley explain {words}")
                self.assertNotEqual(done.returncode, 0)
                self.assertIn(error, done.stdout)


if __name__ == "__main__":
    unittest.main()
