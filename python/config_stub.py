"""Generates config.pyi, which describes parley.config to type checkers and editors."""

SCALARS = {"int": "SupportsIndex", "float": "SupportsFloat", "bool": "bool",
           "str": "str | PathLike[str]", "bytes": "bytes | str"}

HEADER = '''"""Run files in Python, with one class for each section."""
from collections.abc import Iterable, Mapping
from os import PathLike
from typing import Any, Literal, SupportsFloat, SupportsIndex

class Message:
    """A section of a run file."""

def text_of(run: Any) -> str: ...
def as_sets(sets: Mapping[str, object] | None) -> list[str]: ...
'''


def stub(schema):
    """Returns the text of config.pyi for a parley._schema.Schema."""
    lines = [HEADER]
    for name in sorted(schema.messages):
        if "." not in name:
            _write(schema, name, "", lines)
    return "\n".join(lines) + "\n"


def _write(schema, name, indent, lines):
    message = schema.messages[name]
    inner = indent + "    "
    lines += [f"{indent}class {name.rpartition('.')[2]}(Message):",
              *_doc(message.doc or name, inner)]
    for nested in sorted(schema.messages):
        if nested.rpartition(".")[0] == name:
            _write(schema, nested, inner, lines)
    for field in message.fields:
        lines += [f"{inner}{field.attribute}: {_read_type(schema, field)}",
                  *_doc(field.doc, inner)]
    words = "".join(f", {field.attribute}: {_given_type(schema, field)} = {field.default!r}"
                    for field in message.fields)
    lines += [f"{inner}def __init__(self{', *' if words else ''}{words}) -> None: ...", ""]


def _doc(text, indent):
    text = text.replace("\\", "\\\\").replace('"', "'").replace("\n", f"\n{indent}")
    return [f'{indent}"""{text}"""'] if text else []


def _read_type(schema, field):
    if field.kind == "map":
        return "dict[str, str]"
    kind = _literal(schema, field) if field.kind == "enum" else field.type
    if field.repeated:
        return f"list[{kind}]"
    return kind if field.kind == "message" or field.default is not None else f"{kind} | None"


def _given_type(schema, field):
    if field.kind == "map":
        return "Mapping[str, object] | None"
    if field.kind == "enum":
        kind = _literal(schema, field)
    elif field.kind == "message":
        kind = " | ".join([field.type, *(arm for arm, _ in schema.arms(field.type)),
                           "Mapping[str, Any]"])
    else:
        kind = SCALARS[field.type]
    return f"{kind} | Iterable[{kind}] | None" if field.repeated else f"{kind} | None"


def _literal(schema, field):
    return f"Literal[{', '.join(map(repr, schema.enums[field.type].values))}]"
