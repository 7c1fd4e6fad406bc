#!/usr/bin/python3
"""Runs the commands of every page of the manual.

usage: walkthrough_test.py BIN_DIR
"""

from __future__ import annotations

import contextlib
import json
import pathlib
import random
import re
import subprocess
import sys
import unittest
from collections.abc import Iterator

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from folders import TestFolder  # noqa: E402
from machines import write_csv  # noqa: E402
from manual import TOP, Block, Page, pages  # noqa: E402
from processes import rounds_of  # noqa: E402
from reader import Reader  # noqa: E402
from waiting import wait_until  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
README, GOSSIP, UNCERTAINTY = "README.md", "docs/first-gossip.md", "docs/uncertainty.md"
PRIVACY, STUDY, BY_HAND = "docs/privacy.md", "docs/hospital-study.md", "docs/by-hand.md"
QUEUE = "docs/queue.md"


class WalkthroughTest(unittest.TestCase):
    def follow(self, page: Page) -> pathlib.Path:
        with self.reading(page) as (folder, _):
            return folder

    @contextlib.contextmanager
    def reading(self, page: Page) -> Iterator[tuple[pathlib.Path, Reader]]:
        """Follows the page, and keeps its consortium running."""
        folder = pathlib.Path(self.enterContext(TestFolder()))
        for name in ("north.csv", "south.csv", "west.csv"):
            write_csv(folder / name, random.Random(name))
        with Reader(BIN, folder, page) as reader:
            reader.follow()
            yield folder, reader

    def assert_one_model(self, folder: pathlib.Path, *names: str) -> None:
        paths = [folder / f"{name}.safetensors" for name in names]
        wait_until(lambda: all(path.exists() for path in paths), "the models")
        files = [path.read_bytes() for path in paths]
        models = {data[8 + int.from_bytes(data[:8], "little"):] for data in files}  # No header.
        self.assertEqual(len(models), 1)

    def assert_gossip_learns(self, run: pathlib.Path, last: int) -> None:
        rounds = rounds_of(run)
        self.assertEqual([r["round"] for r in rounds], list(range(1, last + 1)))
        self.assertEqual(sum(r["metrics"]["lost_edges"] for r in rounds), 0)
        self.assertLess(rounds[199]["train_loss"], rounds[0]["train_loss"] / 2)

    def test_the_readme_prints_what_it_shows(self) -> None:
        page = Page(README)
        with TestFolder() as folder, Reader(BIN, pathlib.Path(folder), page) as reader:
            command, ending, _ = page.block("$ parley demo").text.splitlines()
            self.assertIn(ending, reader.run(command.removeprefix("$ ")))
            make, train, *shown = page.block("$ python3 examples/made_up").text.splitlines()
            reader.run(make.removeprefix("$ "))
            self.assertIn("\n".join(shown), reader.run(train.removeprefix("$ ")))

    def test_the_operator_trains_by_hand_with_a_coordinator_and_with_a_list(self) -> None:
        folder = self.follow(Page(BY_HAND))
        last = rounds_of(folder / "runs/ours")[-1]
        self.assertEqual(sorted(last["counted"]), ["north", "south"])
        self.assertGreater(last["held_out"]["accuracy"], 0.85)
        for peer in ("a", "b"):
            self.assert_gossip_learns(folder / "runs" / peer, 201)
        self.assert_one_model(folder, "runs/a/model", "runs/b/model")

    def test_the_operator_trains_with_a_third_site_and_a_secure_sum(self) -> None:
        page = Page(BY_HAND)
        run, clients = page.block("# ours.textproto"), page.block("parley-client")
        run.text = re.sub(r"cohort \{.*", "cohort { min: 3 } privacy { secure_sum {} }", run.text)
        certs = page.block("parley certs init")
        certs.text = certs.text.replace("north south", "north south west")
        clients.text += clients.text.splitlines()[-1].replace("south", "west")
        page.blocks = [certs, run, page.block("parley-server --run-file"), clients]
        last = rounds_of(self.follow(page) / "runs/ours")[-1]
        self.assertEqual(sorted(last["counted"]), ["north", "south", "west"])
        self.assertGreater(last["held_out"]["accuracy"], 0.85)
        self.assertEqual(last["evaluations"], [])

    def test_the_study_across_hospitals_finds_the_true_hazard_ratios(self) -> None:
        page = Page(STUDY)
        python, r = (page.block(start).text for start in ("import parley", "library(parley)"))
        page.blocks.append(Block("", "sh", {}, f"""
{sys.executable} -c '{python}' > python.txt
R CMD INSTALL --library=. --no-docs --no-byte-compile --no-test-load {TOP}/r/parley
echo '{r}' | R_LIBS=. Rscript - > r.txt"""))
        folder = self.follow(page)
        runs = folder / "hub/runs"
        for run, title, truths in (("fit-1", "Cox regression", (0.6, 1.04, 1.8)),
                                   ("fit-2", "Logistic regression", (1, 1, 1.08, 3))):
            summary = [BIN / "parley", "summary", runs / run]
            printed = subprocess.check_output(summary, text=True)
            for part in page.block(title).text.split("...\n"):
                self.assertIn(part, printed)
            # Seven intervals are checked, so each has to be wider than usual.
            wide = subprocess.check_output([*summary, "--json", "--level", "0.99"])
            terms = json.loads(wide)["terms"]
            for term, truth in zip(terms[-len(truths):], truths, strict=True):
                self.assertTrue(term["ratio_low"] < truth < term["ratio_high"], term)
        for file in ("python.txt", "r.txt"):
            self.assertAlmostEqual(float((folder / file).read_text().split()[-1]),
                                   terms[-1]["coefficient"], places=5)
        for site in ("north", "south", "east", "west"):
            self.assertEqual(sorted(path.suffix for path in (folder / site).glob("approvals/*")),
                             [".approved", ".by"])
        for run in ("describe-1", "fit-3"):
            self.assertTrue((runs / run / "report.html").exists())

    def test_a_drafted_plan_has_the_roles_of_a_tried_description(self) -> None:
        with TestFolder() as folder, Reader(BIN, pathlib.Path(folder), Page(STUDY)) as reader:
            reader.run("python3 examples/made_up_patients.py; "
                       "parley describe north.csv south.csv --target died --time months --dir a")
            self.assertIn('outcomes: "died"\ntimes: "months"\ncovariates: "age"',
                          reader.run("parley study plan a"))

    def test_the_tutorials_follow_one_another(self) -> None:
        first = Page("docs/consortium.md")
        del first.blocks[first.blocks.index(first.block("parley pin")):]
        with TestFolder() as name, Reader(BIN, pathlib.Path(name), first) as reader:
            reader.run("python3 examples/made_up_patients.py")
            reader.follow(by="consortium_test.py")
            self.gossip_and_resume(pathlib.Path(name), reader)
            reader.follow(page=Page(QUEUE))
            self.train_privately_until_a_budget_is_spent(pathlib.Path(name), reader)

    def gossip_and_resume(self, folder: pathlib.Path, reader: Reader) -> None:
        page = Page(GOSSIP)
        reader.follow(page=page)
        ring, fast = (rounds_of(folder / "runs" / run)[-1] for run in ("ring", "fast"))
        self.assertLess(fast["metrics"]["consensus"], ring["metrics"]["consensus"])
        rounds = rounds_of(folder / "hub/runs/ring-1")
        self.assertEqual([len(r["counted"]) for r in rounds], [4] * 200)
        self.assertLess(rounds[-1]["train_loss"], rounds[0]["train_loss"])
        self.assert_one_model(folder, "north/results/ring-1", "south/results/ring-1", "ring")

        long = folder / "hub/runs/long-1"
        submit, stop, resume = page.block("parley submit ring.textproto --name").commands()
        stopped = 0
        for start in (submit, resume):
            reader.run(start)
            wait_until(lambda stopped=stopped: len(rounds_of(long)) > stopped, "a further round")
            reader.run(stop)
            wait_until(lambda: re.search(r"long-1 +stopped", reader.run("parley ls")), "the stop")
            stopped = len(rounds_of(long))

    def train_privately_until_a_budget_is_spent(self, folder: pathlib.Path, reader: Reader) -> None:
        page = Page(PRIVACY)
        reader.follow(page=page)
        last = rounds_of(folder / "hub/runs/private-1")[-1]
        self.assertEqual((last["round"], len(last["counted"])), (20, 4))
        self.assertTrue(2.9 < last["epsilon"] <= 3)
        reader.run("parley submit private.textproto")
        wait_until(lambda: "budget" in reader.run("parley ls"), "the refusal")
        receipt = reader.run(page.block("parley privacy ledger").text)
        self.assertRegex(receipt, r"(?is)refused.*budget")

    def test_the_mean_of_the_last_ensemble_is_the_model_of_the_run(self) -> None:
        folder = self.follow(Page(UNCERTAINTY))
        command = [str(BIN / "parley"), "evaluate", "runs/ensemble", "south.csv", "--json"]
        alone, early, late = (
            json.loads(subprocess.check_output(command + flags.split(), cwd=folder))
            for flags in ("", "--ensemble=before_decay", "--ensemble=end"))
        self.assertEqual((early["rounds"], late["rounds"], late["peers"]), ([20], [30], 4))
        self.assertAlmostEqual(late["mean_model"]["nll"], alone["loss"], places=5)
        self.assertLess(late["ensemble"]["disagreement"], early["ensemble"]["disagreement"])

    def test_the_commands_of_all_other_pages_succeed(self) -> None:
        for page in pages():
            if page.name not in (README, GOSSIP, UNCERTAINTY, PRIVACY, STUDY, BY_HAND, QUEUE):
                with self.subTest(page.name):
                    self.follow(page)

    def test_a_wrong_command_is_noticed(self) -> None:
        for right, wrong in (("certs init", "certs innit"), ("--tls-key", "--tls-kye"),
                             ("--kit north", "--kit nroth")):
            page = Page(BY_HAND)
            for block in page.blocks:
                block.text = block.text.replace(right, wrong)
            with self.assertRaisesRegex(AssertionError, "exit code [12]"):
                self.follow(page)


if __name__ == "__main__":
    unittest.main()
