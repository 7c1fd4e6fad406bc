#!/usr/bin/python3
"""Compares the manual with the tree: links, pictures, flags, run-file fields and checklists.

usage: pages_test.py BIN_DIR
"""

from __future__ import annotations

import contextlib
import functools
import hashlib
import os
import pathlib
import re
import subprocess
import sys
import unittest
import urllib.parse
from typing import Any
from unittest import mock

from google.protobuf import descriptor_pb2, message_factory, text_format  # type: ignore[import]

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "docs"))
import make_commands  # noqa: E402
from manual import TOP, Page, pages  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
PAGES = pages()
# Only `parley run APP --help` has this flag.
HIDDEN_FLAGS = ("--own-round",)
# What messages name that is neither Parley's flag nor a field: other programs' flags, and files.
FOREIGN_NAMES = ("--format", "--logdir", "--partition", "--tls", "cohort.csv", "limits.ledger",
                 "model.npz", "model.safetensors", "start.safetensors", "study.csv")
# Where a checklist has to be complete. Studies only use what the checklists add.
SOURCES = ("proto/parley/v1/run.proto", "common/**/*", "server/**/*", "client/**/*",
           "modules/**/*", "tools/**/*")
STUDIES = TOP / "modules/papers/study"
# Files that use a checklist's example, and need not know of another one like it.
USERS = {"[Aa]nchored": {"common/features/rules/diagnostics_rules.cc"},
         "train_loss": {"server/round/round_flow.cc", "common/report/loop_figures.cc",
                        "server/rendezvous/gossip_figures.cc", "common/report/divergence_watch.cc",
                        "common/report/page/gossip.js",
                        "tools/cli/local/simulate_command.cc", "common/report/run_warnings.cc",
                        "common/report/run_warnings.h",
                        "server/rendezvous/machine/membership_keeper.cc",
                        "server/rendezvous/gossip_judge.cc"},
         "EmbeddingMlp|embedding_mlp": {"common/setup/earlier_model.cc",
                                        "common/setup/probe_data.cc",
                                        "common/features/rules/image_rules.cc"},
         "[Cc]ifar10": {"common/setup/facts.cc"},
         "AdamW|adam_w": {"client/sdk/trainer.h", "common/features/rules/personal_rules.cc",
                          "common/features/rules/ineffective_settings.cc",
                          "common/costs/explain_privacy.cc", "client/sdk/dp_sgd.cc",
                          "common/setup/stored_run.cc", "client/session/config_trainer.cc",
                          "common/features/rules/strategy_rules.cc", "common/features/personal.cc",
                          "common/setup/start.cc", "client/sdk/shared_moments_method.h",
                          "client/sdk/builtin_trainer.h", "common/config/training_defaults.cc",
                          "common/features/descriptors/data_features.cc"},
         "[Ss]caffold": {"common/config/training_defaults.cc",
                         "common/features/descriptors/local_features.cc",
                         "common/features/descriptors/round_features.cc",
                         "common/features/rules/ineffective_settings.cc",
                         "client/sdk/dp_sgd.cc"},
         # privacy.dp has a clip_norm of its own.
         "clip_norm": {str(path.relative_to(TOP)) for pattern in (
             "*/privacy/*", "*/*/dp_*", "*/*/clipped_sum.*", "*/*/*_privacy.cc",
             "modules/tables/*/dp_*", "modules/tables/*/survey*",
             "common/features/rules/privacy_rules.cc", "common/setup/load.cc",
             "modules/trees/rules/tree_options.cc", "modules/trees/model/settings.h",
             "modules/trees/model/random_grower.cc", "modules/trees/model/tree_site.cc",
             "client/program/bridge_dp_sgd.cc")
             for path in TOP.glob(pattern)},
         "brier": {"common/report/run_warnings.cc", "common/report/round_ranking.cc",
                   "modules/statistics/validation/validator.cc",
                   "modules/statistics/validation/validation_result.cc",
                   "modules/statistics/cli/cross_validation.cc"}}


@functools.cache
def all_markdown() -> list[Page]:
    """Returns every Markdown file, except in hidden folders, output and virtual environments."""
    found = []
    for name, folders, files in os.walk(TOP):
        folder = pathlib.Path(name)
        output = ("build", "runs", "studies") if folder == TOP else ("build",)
        folders[:] = [child for child in folders if child not in output and child[0] != "."
                      and not (folder / child / "pyvenv.cfg").exists()]
        found += [Page(folder / file) for file in files if file.endswith(".md")]
    return found


def product_files(pattern: str) -> list[pathlib.Path]:
    """Returns the files that match, without the modules' tests."""
    return [path for path in TOP.glob(pattern)
            if path.is_file() and "tests" not in path.relative_to(TOP).parts]


def sentences_of(path: pathlib.Path) -> list[str]:
    """Returns the string literals of a C++ file that have a space, with adjacent ones joined."""
    literal = r'"((?:\\.|[^"\\\n])*)"'
    runs = re.finditer(rf"//.*|'(?:\\.|[^'\\])'|((?:{literal}\s*)+)", path.read_text())
    texts = ("".join(re.findall(literal, run[1] or "")) for run in runs)
    return [text.replace("\\n", " ") for text in texts if " " in text]


def flower_app_flags() -> list[str]:
    """Returns the flags of `parley run APP`, whose help needs flwr, and those that it passes on."""
    source = (TOP / "python/parley/_flower/command.py").read_text()
    return re.findall(r'"(--[\w-]+)"', source) + re.findall(
        r"^  (--[\w-]+)", help_of("parley-server") + help_of("parley-client"), re.M)


def links_of(page: Page) -> list[tuple[pathlib.Path, str]]:
    """The file and anchor of each link within the repository."""
    urls = [urllib.parse.urlsplit(urllib.parse.unquote(link)) for link in page.links]
    return [((page.path.parent / url.path).resolve() if url.path else page.path, url.fragment)
            for url in urls if not url.scheme]


@functools.cache
def help_of(program: str, *words: str) -> str:
    return subprocess.run([str(BIN / program), *words, "--help"], check=True, text=True,
                          stdout=subprocess.PIPE).stdout


@functools.cache
def messages() -> Any:
    """The classes of run.proto by their full names."""
    described = subprocess.check_output(
        ["protoc", "--include_imports", "-o/dev/stdout", "parley/v1/run.proto"], cwd=TOP / "proto")
    return message_factory.GetMessages(descriptor_pb2.FileDescriptorSet.FromString(described).file)


class PagesTest(unittest.TestCase):
    def test_links_and_anchors_exist(self) -> None:
        known = {page.path: page for page in all_markdown()}
        for page in known.values():
            for file, anchor in links_of(page):
                with self.subTest(page.name):
                    self.assertTrue(file.exists(), file)
                    if anchor:
                        self.assertIn(anchor, (known.get(file) or Page(file)).anchors, file)

    def test_the_index_lists_every_page(self) -> None:
        index = Page("docs/README.md")
        linked = {file for file, _ in links_of(index)}
        self.assertEqual(set(TOP.glob("docs/*.md")) - linked - {index.path}, set())

    def test_the_navigation_of_the_site_lists_every_page_once(self) -> None:
        navigation = (TOP / "mkdocs.yml").read_text().partition("\nnav:\n")[2]
        self.assertCountEqual(re.findall(r"(\S+\.md)$", navigation, re.M),
                              [path.name for path in TOP.glob("docs/*.md")])

    def test_only_one_page_connects_sites_by_hand(self) -> None:
        by_hand = re.compile(r"parley-server|parley-client|parley certs (init|add|kit)\b")
        self.assertEqual({page.name for page in PAGES for block in page.blocks
                          if block.language == "sh" and any(map(by_hand.match, block.commands()))},
                         {"docs/by-hand.md"})

    def test_the_command_reference_is_current_on_any_machine(self) -> None:
        # Help that names the number of cores or the user's folders would differ here.
        cores = os.sched_getaffinity(0)
        self.addCleanup(os.sched_setaffinity, 0, cores)
        os.sched_setaffinity(0, {min(cores)})
        with contextlib.chdir("/"), mock.patch.dict(os.environ, HOME="/nobody", clear=True):
            current = make_commands.page(BIN)
        self.assertEqual(make_commands.PAGE.read_text(encoding="utf-8").splitlines(),
                         current.splitlines(), "run docs/make_commands.py")

    def test_pictures_are_used_and_up_to_date(self) -> None:
        linked = {file for page in PAGES for file, _ in links_of(page)}
        self.assertEqual({*TOP.glob("docs/**/*.png"), *TOP.glob("docs/**/*.svg")} - linked, set())
        for source in TOP.glob("docs/pictures/*.dot"):
            self.assertIn(hashlib.sha256(source.read_bytes()).hexdigest(),
                          source.with_suffix(".svg").read_text().splitlines()[-1],
                          f"{source.name} has changed: run docs/pictures/draw")

    def test_every_block_is_run_or_says_why_not(self) -> None:
        tests = {path.name: path for folder in ("tests/*", "modules/*/tests", "python/tests")
                 for path in TOP.glob(f"{folder}/*.py")}
        for page in PAGES:
            for block in page.blocks:
                with self.subTest(block.place):
                    self.assertLessEqual(set(block.marks), {"by", "skip", "with"})
                    self.assertTrue(all(block.marks.values()), "a mark needs a value")
                    for test in re.findall(r"\w+\.py", " ".join(block.marks.values())):
                        self.assertIn(test, tests.keys())
                    if "by" in block.marks:
                        self.assertTrue(page.path.name in tests[block.marks["by"]].read_text(),
                                        "that test does not read this page")
                    elif "skip" not in block.marks:
                        self.assertIn(block.language,
                                      ("sh", "textproto", "text", "json", "yaml", "ini"))

    def test_commands_and_flags_exist(self) -> None:
        for page in PAGES:
            commands = [c for b in page.blocks if b.language == "sh" for c in b.commands()]
            for part in (p for c in commands + page.spans for p in re.split(r" (?:&&|\||--) ", c)):
                called = re.match(r"(parley-(server|client)|parley( (certs|model|privacy|study))?"
                                  r" [a-z][a-z-]*)(?= |$)", part)
                if called:
                    with self.subTest(f"{page.name}: {part}"):
                        known = re.findall(r"^  (--[\w-]+)", help_of(*called[0].split()), re.M)
                        if re.match(r"parley run (APP|\S*[/_-]app)\b", part):
                            known = flower_app_flags()
                        self.assertEqual(set(re.findall(r" (--[\w-]+)", part)) - set(known), set())

    def test_messages_name_flags_commands_and_fields_that_exist(self) -> None:
        reference = make_commands.PAGE.read_text()
        known = {*re.findall(r"^  (--[\w-]+)", reference, re.M), *FOREIGN_NAMES, *HIDDEN_FLAGS,
                 "gossip.with_pinned_sites",  # It is in the site file.
                 *re.findall(r"^#+ (parley [\w -]+)", reference, re.M)}
        run = messages()["parley.v1.RunConfig"].DESCRIPTOR
        names = re.compile(rf"(?<![\w./-])(?:--[a-z][\w-]*\w(?![\w-])"
                           rf"|(?:{'|'.join(run.fields_by_name)})(?:\.[a-z_0-9]+)+)"
                           r"|(?<=`)parley(?: (?:certs|model|privacy|study))? [a-z][a-z-]*")

        def is_field(name: str) -> bool:
            block = run
            for part in name.split("."):
                if block is None or part not in block.fields_by_name:
                    return False
                block = block.fields_by_name[part].message_type
            return True

        named = {(name, path.name) for top in ("common", "server", "client", "modules", "tools")
                 for path in product_files(f"{top}/**/*.cc")
                 for text in sentences_of(path) for name in names.findall(text)}
        self.assertGreater(len(named), 500)
        self.assertEqual([(name, file) for name, file in sorted(named)
                          if name not in known and not is_field(name)], [])

    def test_pieces_of_run_files_parse(self) -> None:
        run = messages()["parley.v1.RunConfig"]
        begin = re.compile(rf"(#.*\n)*({'|'.join(run.DESCRIPTOR.fields_by_name)}) {{")
        pieces = [(page.name, text) for page in PAGES
                  for text in page.spans + [b.text for b in page.blocks] if begin.match(text)]
        self.assertGreater(len(pieces), 20)
        for name, text in pieces:
            with self.subTest(f"{name}: {text}"):
                text_format.Parse(text, run())

    def test_every_choice_in_a_run_file_is_described(self) -> None:
        for page, names in (
                ("docs/run-files.md", "Model Source Partition LocalAlgorithm StepSize Aggregation"),
                ("docs/gossip.md", "Gossip Topology")):
            # An `optional` field is a oneof of its own.
            choices = {field.name for name in names.split()
                       for oneof in messages()[f"parley.v1.{name}"].DESCRIPTOR.oneofs
                       for field in oneof.fields if len(oneof.fields) > 1}
            self.assertEqual(choices - set(Page(page).spans), set(), f"missing in {page}")

    def test_the_map_has_every_folder(self) -> None:
        folders = {file.parent for top in ("common", "server", "client", "tools")
                   for file in TOP.glob(f"{top}/*/CMakeLists.txt")}
        modules = {file.with_name("README.md") for file in TOP.glob("modules/*/CMakeLists.txt")}
        linked = {file for file, _ in links_of(Page("docs/design.md"))}
        self.assertEqual((folders | modules) - linked, set())

    def test_checklists_name_exactly_the_files_of_their_examples(self) -> None:
        sources = {str(path.relative_to(TOP)): path.read_text(errors="replace")
                   for pattern in SOURCES for path in product_files(pattern)
                   if STUDIES not in path.parents and path.suffix != ".md"}
        lists = re.findall(r"^Example: `git grep -E '(.*?)'`.*\n\n((?:.+\n)+)",
                           Page("CONTRIBUTING.md").text, re.M)
        self.assertGreaterEqual(len(lists), 9)
        for example, steps in lists:
            heads = " ".join(re.findall(r"^\d+\. (.*?): ", steps, re.M))
            listed = set(re.findall(r"\]\((.*?)\)", heads)) & sources.keys()
            found = {name for name, text in sources.items() if re.search(example, text)}
            with self.subTest(example):
                self.assertEqual(found - USERS.get(example, set()), listed,
                                 "update CONTRIBUTING.md, or USERS in this test")


if __name__ == "__main__":
    unittest.main()
