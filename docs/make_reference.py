#!/usr/bin/python3
"""Generates docs/run-file-reference.md from the comments of run.proto. Needs protoc."""

from __future__ import annotations

import dataclasses
import pathlib
import re
import subprocess
import sys

from google.protobuf import descriptor_pb2  # type: ignore[import]

TOP = pathlib.Path(__file__).resolve().parents[1]
sys.path.append(str(TOP / "python/parley"))  # The package itself has to be built first.
from _schema import ROOT, Field, Message, Schema  # noqa: E402

PAGE = TOP / "docs/run-file-reference.md"
INTRODUCTION = """\
<!-- Generated from proto/parley/v1/run.proto by docs/make_reference.py. Do not edit. -->

# Run-file reference

This page lists every field of a run file. [Run files](run-files.md) helps you choose among them,
and `parley explain FILE` prints a file with its defaults filled in.

- The field `local.sgd.batch_size` is written as `local { sgd { batch_size: 50 } }` in a file, and
  as `--set local.sgd.batch_size=50` on the command line.
- A block without settings is written with empty braces, as in `aggregation { median {} }`.
- For a list, repeat the field or use brackets: `hidden: [64, 32]`. Its range applies to each item.
- A range such as `1..64` includes both ends. NaN and infinity are never allowed.
- A dash means that the field is unset by default. "Required" applies if its block is present.
- Relative paths start at the run file's folder. Fields that end in `_seconds` or `_bytes` take a
  plain number in that unit.
- Each block type, such as `Sgd`, is also a class of Python's `parley.config`.
"""
TYPES = {"int": "integer", "float": "number", "bool": "boolean", "str": "string", "bytes": "string"}
# The comments of model.proto describe the protocol. These describe the same fields in a run file.
MODEL_PROTO = {
    "ParameterSpec": ("The tensors of a custom model.", {
        "dtype": "Type of the tensors, which must equal `precision`. Default: `precision`.",
        "tensors": "The model's tensors, in order."}),
    "TensorSpec": ("One tensor of a custom model.", {
        "name": "Unique name of the tensor.",
        "shape": "Size of each dimension; empty for a scalar.",
        "merge": "How the tensor is combined across clients; see `model.custom.merge.rule`. "
                 "Default: from `model.custom.merge`."}),
}


def load_schema() -> Schema:
    files = subprocess.check_output(
        ["protoc", "--include_imports", "--include_source_info", "-o/dev/stdout",
         "parley/v1/run.proto"], cwd=TOP / "proto")
    schema = Schema(descriptor_pb2.FileDescriptorSet.FromString(files))
    for name, (doc, texts) in MODEL_PROTO.items():
        message = schema.messages[name]
        fields = (dataclasses.replace(field, description=texts.get(field.name, ""))
                  for field in message.fields)
        schema.messages[name] = dataclasses.replace(message, doc=doc, fields=tuple(fields))
    return schema


def paths_of(schema: Schema) -> dict[str, list[str]]:
    """Returns the paths at which each message occurs, in the order of the page.

    Only the first occurrence of a message is searched for further messages.
    """
    paths: dict[str, list[str]] = {}

    def visit(name: str, path: str) -> None:
        paths.setdefault(name, []).append(path)
        for field in schema.messages[name].fields:
            if field.kind == "message" and len(paths[name]) == 1:
                visit(field.type, join(path, field.name))

    visit(ROOT, "")
    return paths


def join(path: str, name: str) -> str:
    return f"{path}.{name}" if path else name


def markdown(text: str) -> str:
    """Converts a comment to one line of Markdown that is safe in a table."""
    pieces = " ".join(text.split()).split("`")
    pieces[::2] = [re.sub(r"docs/([\w-]+\.md)", r"see [\1](\1)",
                          re.sub(r"([*<\[])", r"\\\1", piece)) for piece in pieces[::2]]
    return "`".join(pieces).replace("|", "\\|")


def link(text: str, path: str) -> str:
    return f"[{text}](#{path.replace('.', '')})"


def row(schema: Schema, paths: dict[str, list[str]], path: str, field: Field) -> str:
    text, _, default = markdown(field.description).partition(" Default: ")
    bounds, rest = field.bounds, field.unset
    if rest.startswith("default "):
        default = f"`{rest.removeprefix('default ')}`"
    default = default.removesuffix(".") or rest.replace("the default", "selected") or "–"
    if bounds not in ("", "any number"):
        bounds = f"`{bounds}`"
    if field.kind == "scalar":
        type_ = TYPES[field.type]
    elif field.kind == "map":
        type_ = "map of strings"
    elif field.kind == "enum":
        type_, enum = "enum", schema.enums[field.type]
        bounds = ", ".join(f"`{value}`" for value in enum.values)
        # Enums of model.proto have comments about the protocol; all others are nested.
        text += "".join(f" `{value}`: {markdown(doc)}." for value, doc in enum.docs.items()
                        if doc and "." in enum.name)
    elif schema.messages[field.type].fields:
        type_ = link(field.type, paths[field.type][0])
        if field.description == schema.messages[field.type].doc:  # Its section has the rest.
            text = re.split(r"(?<=\.) (?=[A-Z`])", text)[0]
    else:
        type_ = "`{}`"
    cells = (f"`{join(path, field.name)}`", type_ + " list" * field.repeated, default, bounds, text)
    return f"| {' | '.join(cells)} |"


def section(schema: Schema, paths: dict[str, list[str]], message: Message) -> list[str]:
    path, *others = paths[message.name]
    heading = f"{'###' if '.' in path else '##'} `{path}`" if path else "## Top level"
    notes = [markdown(message.doc)]
    if others:
        notes.append(f"The same fields apply to {' and '.join(f'`{at}`' for at in others)}.")
    for oneof in message.oneofs:
        *first, last = (f"`{name}`" for name in oneof.fields)
        notes.append(f"Set {'exactly' if oneof.required else 'at most'} one of "
                     f"{', '.join(first)} and {last}.")
    return [heading, "", *(line for note in notes for line in (note, "")),
            "| Field | Type | Default | Range | Description |", "|---|---|---|---|---|",
            *(row(schema, paths, path, field) for field in message.fields), ""]


def page(schema: Schema) -> str:
    paths = paths_of(schema)
    lines = [INTRODUCTION]
    for name in paths:
        if schema.messages[name].fields:
            lines += section(schema, paths, schema.messages[name])
    return "\n".join(lines)


if __name__ == "__main__":
    PAGE.write_text(page(load_schema()), encoding="utf-8")
