"""Finds the Python state and the tensors that a PyTorch model or loss can reach."""

from __future__ import annotations

import argparse
import collections
import dis
import functools
import logging
import os
import sys
import types
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

import torch

_LONGEST = 10_000  # A longer list or dict is taken for data, and is not searched.
_COLLECTIONS = (dict, list, set, collections.deque)
_OPEN_CLASSES = (torch.nn.Module, torch.optim.Optimizer, types.SimpleNamespace, argparse.Namespace)
_TABLES = ("_modules", "_parameters", "_buffers")  # Their entries are a module's attributes.


class Variables(NamedTuple):
    """Some globals of a Python module, or some attributes of an object."""

    table: dict[str, Any]
    names: frozenset[str]


def contents(holder: Any) -> dict[Any, Any] | None:
    """Returns a copy of what a mutable container holds, or None for any other value."""
    if isinstance(holder, Variables):
        return {name: holder.table[name] for name in sorted(holder.names) if name in holder.table}
    if isinstance(holder, types.CellType):
        try:
            return {None: holder.cell_contents}
        except ValueError:  # The variable has no value yet.
            return {}
    if isinstance(holder, type):
        return dict(vars(holder)) if _is_users(holder) else None
    if isinstance(holder, _COLLECTIONS) and len(holder) <= _LONGEST:
        return dict(holder.items() if isinstance(holder, dict) else enumerate(holder))
    return None


def reachable(roots: Mapping[str, Any], skipped: Any = None) -> Iterator[tuple[str, Any]]:
    """Yields each value that `roots` lead to, with a name for messages.

    The search follows attributes, containers, closures, hooks, and the globals and classes of the
    user's own code. It does not enter `skipped`. Of other objects of libraries, such as loggers,
    it sees only the attributes that are numbers.
    """
    seen = {id(skipped): skipped}
    queue = collections.deque(roots.items())
    while queue:
        name, value = queue.popleft()
        if id(value) not in seen:
            seen[id(value)] = value
            yield name, value
            queue.extend(_neighbours(name, value))


def entry_name(name: str, holder: Any, key: Any) -> str:
    """Returns the name of an entry in a container that `reachable` has named."""
    if isinstance(holder, Variables):
        return f"{name}.{key}".lstrip(".")
    if key is None or key in _TABLES:
        return name
    return f"{name}.{key}" if isinstance(key, str) else f"{name}[{key!r:.20}]"


def hook_tables(tensor: torch.Tensor) -> tuple[Any, Any]:
    """Returns the dicts of the two kinds of gradient hooks. Each is None until it is needed."""
    return tensor._backward_hooks, tensor._post_accumulate_grad_hooks


def _neighbours(name: str, value: Any) -> Iterator[tuple[str, Any]]:
    if (entries := contents(value)) is not None:
        yield from ((entry_name(name, value, key), one) for key, one in entries.items())
    if isinstance(value, (Variables, types.ModuleType)):
        return
    if isinstance(value, type):
        yield from ((base.__name__, base) for base in value.__bases__)
    elif isinstance(value, tuple):
        yield from ((f"{name}[{i}]", one) for i, one in enumerate(value[:_LONGEST]))
    elif isinstance(value, torch.Tensor):
        yield from ((f"{name}'s hooks", hooks) for hooks in hook_tables(value))
    elif isinstance(value, functools.partial):
        yield from ((name, one) for one in (value.func, value.args, value.keywords))
    elif isinstance(value, types.MethodType):
        yield from ((name, value.__self__), (name, value.__func__))
    elif isinstance(value, (staticmethod, classmethod, property)):
        yield name, value.fget if isinstance(value, property) else value.__func__
    elif isinstance(value, types.FunctionType):
        yield from zip(value.__code__.co_freevars, value.__closure__ or ())
        yield from ((value.__name__, one)
                    for one in (vars(value), value.__defaults__, value.__kwdefaults__))
        if not _is_library(value.__code__.co_filename):
            yield from (("", variables) for variables in _globals_of(value))
    elif (isinstance(value, _OPEN_CLASSES) or _is_users(type(value))
          or callable(value) and not str(type(value).__module__).startswith("torch._")):
        yield from ((name, getattr(value, "__dict__", None)), (type(value).__name__, type(value)))
    elif isinstance(table := getattr(value, "__dict__", None), dict):
        yield name, Variables(table, frozenset(key for key, one in table.items()
                                               if isinstance(one, (int, float))))


def _globals_of(function: types.FunctionType) -> Iterator[Variables]:
    codes = [function.__code__]
    for code in codes:
        codes += [one for one in code.co_consts if isinstance(one, types.CodeType)]
    names = frozenset(instruction.argval for code in codes
                      for instruction in dis.get_instructions(code)
                      if instruction.opname.endswith("_GLOBAL"))
    yield Variables(function.__globals__, names)
    for value in map(function.__globals__.get, sorted(names)):
        if isinstance(value, types.ModuleType) and _is_users(value):
            yield Variables(vars(value), frozenset(n for code in codes for n in code.co_names))


def _is_users(value: type | types.ModuleType) -> bool:
    name = value.__module__ if isinstance(value, type) else value.__name__
    if name == "__main__" or name not in sys.modules:  # As in a file that runpy has run.
        return True
    path = vars(sys.modules[name]).get("__file__")
    return bool(path) and not _is_library(str(path))


def _is_library(path: str) -> bool:
    folders = tuple(os.path.dirname(file) + os.sep for file in (os.__file__, __file__))
    return (path.startswith((*folders, "<frozen")) or "site-packages" in path
            or "dist-packages" in path)


def nodes_of(error: torch.Tensor) -> set[Any]:
    """Returns the nodes of autograd that error.backward() would run."""
    queue, nodes = [error.grad_fn], set()
    for node in queue:
        if node is not None and node not in nodes:
            nodes.add(node)
            queue += [following for following, _ in node.next_functions]
    return nodes


def leaves_of(error: torch.Tensor) -> set[int]:
    """Returns the ids of the tensors to which error.backward() would give a gradient."""
    return {id(node.variable) for node in nodes_of(error)
            if type(node).__name__ == "AccumulateGrad"}


def check_loss_parameters(model: torch.nn.Module, loss: Any, error: torch.Tensor) -> None:
    """Raises ValueError if the loss computed `error` from trainable tensors of its own. Only warns
    of those that are evidently meant to stay fixed."""
    others = leaves_of(error) - set(map(id, model.parameters()))
    for name, value in reachable({"loss": loss}, skipped=model) if others else ():
        if id(value) in others:
            raise ValueError(
                f"the loss has the trainable tensor {name}, but only the model's parameters are "
                "trained and averaged. To train it, make it a parameter of the model too, with "
                "model.add_module or model.register_parameter. To keep it fixed, call "
                "requires_grad_(False) on it or on its module")
        if isinstance(value, torch.nn.Module) and _is_reference(value, model, loss):
            if fixed := others.intersection(map(id, value.parameters())):
                others -= fixed
                _warn_of_fixed(name)


def _is_reference(module: torch.nn.Module, model: torch.nn.Module, loss: Any) -> bool:
    """Returns true for a copy of the model, and for a teacher that was put in evaluation mode."""
    def shapes(one: torch.nn.Module) -> list[Any]:
        return [(name, p.shape) for name, p in one.named_parameters()]
    return module is not loss and (not module.training and getattr(loss, "training", True)
                                   or shapes(module) == shapes(model))


@functools.cache  # Once is enough.
def _warn_of_fixed(name: str) -> None:
    logging.getLogger("parley").warning(
        "the loss uses the module %s, whose parameters stay fixed because they are not the "
        "model's; call requires_grad_(False) on it to confirm that", name)
