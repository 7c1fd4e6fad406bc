#!/usr/bin/python3
"""Checks that the run-file reference is current and states the program's ranges and defaults.

usage: reference_test.py BIN_DIR
"""

from __future__ import annotations

import collections
import functools
import json
import math
import pathlib
import re
import subprocess
import sys
import tempfile
import unittest
from collections.abc import Iterator
from typing import Any

import numpy as np
from google.protobuf import descriptor_pb2, message_factory, text_format  # type: ignore[import]

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "docs"))
from make_reference import PAGE, TOP, join, load_schema, page, paths_of  # noqa: E402
from _schema import Field  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
SCHEMA = load_schema()
# The path of each message, as on the page.
BLOCKS = {paths[0]: SCHEMA.messages[name] for name, paths in paths_of(SCHEMA).items()}

DATA = TOP / "examples/data"
VALID = """model { logistic {} } data { train { mixture { rows: 40 features: 4 } } }
           local { gd {} step_size { initial: 0.1 } } stop { rounds: 1 }"""
TEXT = f'model {{ softmax {{}} }} data {{ train {{ text {{ path: "{TOP}/LICENSE" }} }} }}'
RING = "gossip { topology { ring {} } }"
# What to add to VALID for a block whose path starts with the key, so that the run stays valid.
NEEDS = {
    "model.cnn": """model { cnn { conv { channels: 1 } channels: 1 height: 4 width: 4 } }
                    data { train { mixture { features: 16 } } }""",
    "model.embedding_mlp": TEXT,
    "data.train.text": TEXT,
    "data.train.separable": "data { train { separable { rows: 40 features: 4 } } }",
    "data.train.regression": """model { linear_regression {} }
                                data { train { regression { rows: 40 features: 4 } } }""",
    "data.train.arrays": 'data { train { arrays { path: "rows.npz" } } }',
    "data.partition.dirichlet": "data { partition { dirichlet { alpha: 1 } } }",
    "data.prepare": f"""data {{ train {{ csv {{ path: "{DATA}/hospitals.csv" target: "outcome" }} }}
                                prepare {{ auto {{}} }} }}""",
    "data.prepare.column.number": 'data { prepare { column { name: "age" } } }',
    "data.prepare.column.text": 'data { prepare { column { name: "hospital" } } }',
    "local.exact_prox": "model { logistic { loss: EXPONENTIAL bias: false } } precision: FLOAT64",
    "local.step_size.step_decay": "local { step_size { step_decay { at_rounds: 1 } } }",
    "aggregation.krum": "aggregation { krum { faulty: 1 } }",
    "aggregation.fed_buff": "aggregation { fed_buff { size: 1 } }",
    "privacy.dp": "privacy { dp { epsilon: 1 } }",
    "round_values": 'round_values { name: "mine" }',
    "diagnostics.direction_gap": "model { logistic { bias: false } } precision: FLOAT64",
    "diagnostics.average_direction": "gossip {} data { test { mixture { rows: 9 features: 4 } } }",
    "gossip.d_sgd.adaptive_consensus": "local { step_size { over_rounds {} } }",
    "gossip.choco": RING,
    "gossip.decent_lam": RING,
    "loop": '''loop { steps: 1 } cohort { min: 1 }
               model { custom { spec { tensors { name: "w" } } } }''',
    "gossip.clipped_gossip": RING,
    "faults": "faults { clients: 1 flip_signs {} }",
}
# The program checks these blocks only if they have such a sibling.
SIBLINGS = {"data.partition": "train {}", "model.custom.merge": 'spec { tensors { name: "w" } }'}
# These defaults are applied at the point of use, so `parley explain` does not print them.
NOT_FILLED_IN = {"data.train.csv.header", "evaluation.measures", "limits.unfit_seconds",
                 "data.train.regression.true_models"}


def number(text: str) -> int | float:
    """Parses "0.5", "1e9" or "2^31-1"."""
    if found := re.fullmatch(r"2\^(\d+)(-1)?", text):
        return (1 << int(found[1])) + int(found[2] or 0)
    return float(text)


def limits_of(field: Field) -> list[tuple[int | float, int | float]]:
    """Returns (last valid value, first invalid value) for both ends of the stated range."""
    text = field.bounds.replace("..", " <= x <= ")
    text = {"any number": "-inf < x < inf", "> 0": "0 < x < inf", ">= 0": "0 <= x < inf",
            "<= 1": "-inf < x <= 1"}.get(text, text)
    found = re.fullmatch(r"(\S+) (<=?) x (<=?) (\S+)", text)
    assert found, f"{field.name} needs a range in its option, got '{field.spec}'"
    limits: list[tuple[int | float, int | float]] = []
    for bound, sign, outward in ((number(found[1]), found[2], -1), (number(found[4]), found[3], 1)):
        beyond = math.nextafter(bound, outward * math.inf)
        if field.type == "int":  # The program compares doubles.
            limits.append((int(bound), math.ceil(beyond) if outward > 0 else math.floor(beyond)))
        elif sign == "<=":
            limits.append((bound, beyond))
        else:
            limits.append((math.nextafter(bound, -outward * math.inf), bound))
    return limits


def nested(path: str, text: str) -> str:
    """Returns a run file that has `text` in the block at `path`."""
    while path:
        path, _, name = path.rpartition(".")
        text = f"{name} {{ {text} }} {SIBLINGS.get(join(path, name), '')}"
    return text


def block_at(run: Any, path: str) -> Any:
    """Returns the block at `path` of a RunConfig, adding it if it is missing."""
    block = run
    for name in path.split(".") if path else []:
        block = getattr(block, name)
        if hasattr(block, "add"):
            block = block[0] if block else block.add()
        block.SetInParent()
    return block


def fields() -> Iterator[tuple[str, Field]]:
    return ((path, field) for path, block in BLOCKS.items() for field in block.fields)


class ReferenceTest(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)

    def explain(self, text: str) -> subprocess.CompletedProcess[str]:
        (self.folder / "run.textproto").write_text(text)
        return subprocess.run([str(BIN / "parley"), "explain", "run.textproto"], cwd=self.folder,
                              capture_output=True, text=True, timeout=60, check=False)

    def errors(self, path: str, text: str) -> dict[str, set[str]]:
        """Returns the errors in a run file of one block, by field path and without numbers."""
        errors = collections.defaultdict(set)
        for line in self.explain(nested(path, text)).stderr.splitlines():
            line = re.sub(r"\[\d+\]", "", line)
            if found := re.search(r"run\.textproto(?::\d+)?: ([\w.]+)(.*)", line):
                errors[found[1]].add(re.sub(r"-?(\d[\d.e+-]*|\binf\b)", "", found[2]))
        return errors

    def test_the_page_is_up_to_date(self) -> None:
        self.assertTrue(PAGE.read_text(encoding="utf-8") == page(SCHEMA),
                        f"{PAGE.name} is stale: run docs/make_reference.py")

    def test_everything_has_a_description(self) -> None:
        texts = {join(path, field.name): field.description for path, field in fields()}
        texts |= {block.name: block.doc for block in BLOCKS.values()}
        self.assertEqual([name for name, text in texts.items() if not text.endswith(".")], [],
                         "write a sentence above each in run.proto, "
                         "then run docs/make_reference.py")

    def test_ranges_are_those_of_the_program(self) -> None:
        groups = collections.defaultdict(list)  # fields that one file can set together
        for path, field in fields():
            # These ranges are those of their types, which the parser enforces.
            if field.type in ("int", "float") and field.name not in ("seed", "id"):
                alone = any(field.name in oneof.fields for oneof in BLOCKS[path].oneofs)
                groups[path, field.name if alone else ""].append(field)
        for (path, _), group in groups.items():
            for end in (0, 1):
                inside, outside = (self.errors(path, " ".join(
                    f"{field.name}: {limits_of(field)[end][side]}" for field in group))
                    for side in (0, 1))
                for field in group:
                    name = join(path, field.name)
                    with self.subTest(name):
                        self.assertTrue(outside[name] - inside[name],
                                        f"the program disagrees with '{field.spec}' in run.proto")

    def test_required_fields_are_those_of_the_program(self) -> None:
        for path, block in BLOCKS.items():
            required = [f.name for f in block.fields if f.unset == "required"]
            errors = self.errors(path, "") if required else {}
            for name in (join(path, name) for name in required):
                with self.subTest(name):
                    self.assertTrue(any(f"{at}.".startswith(f"{name}.") for at in errors), errors)

    def test_defaults_are_those_of_the_program(self) -> None:
        files = descriptor_pb2.FileDescriptorSet.FromString(subprocess.check_output(
            ["protoc", "--include_imports", "-o/dev/stdout", "parley/v1/run.proto"],
            cwd=TOP / "proto"))
        run_config = message_factory.GetMessages(files.file)["parley.v1.RunConfig"]
        np.savez(self.folder / "rows.npz", x=np.eye(40), y=np.arange(40) % 2)

        @functools.cache
        def filled_in(path: str) -> Any:
            run = text_format.Parse(VALID, run_config())
            for start, text in NEEDS.items():
                if path.startswith(start):
                    text_format.Merge(text, run)
            block_at(run, path)
            if run.HasField("loop"):
                run.ClearField("local")
                run.ClearField("data")
            if run.local.HasField("exact_prox") or run.local.HasField("lbfgs"):
                run.local.ClearField("step_size")
            if run.model.HasField("trees"):
                run.ClearField("local")
            done = self.explain(str(run))
            self.assertEqual(done.returncode, 0, f"extend NEEDS in this test: {done.stderr}")
            return block_at(text_format.Parse(done.stdout, run_config()), path)

        for path, field in fields():
            name, stated = join(path, field.name), field.unset
            if "default" not in stated or name in NOT_FILLED_IN:
                continue
            described = block_at(run_config(), path).DESCRIPTOR.fields_by_name[field.name]
            word = stated.removeprefix("default ")
            if word in ("0", "false") and not described.containing_oneof:
                continue  # Without `optional`, a field can have no other default.
            with self.subTest(name):
                hint = f"the program disagrees with '{field.spec}' in run.proto"
                value = getattr(filled_in(path), field.name)
                if stated == "the default":
                    self.assertTrue(filled_in(path).HasField(field.name), hint)
                elif field.kind == "enum":
                    self.assertEqual(value, SCHEMA.enums[field.type].values[word], hint)
                elif field.type in ("int", "float"):
                    self.assertEqual(value, number(word), hint)
                else:
                    self.assertEqual(json.dumps(value), word, hint)


if __name__ == "__main__":
    unittest.main()
