"""The clients of parley.run(): their names, their parts of the data and their seeds."""

from __future__ import annotations

import dataclasses
from collections import Counter
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, Union

from ._adapter import Adapter
from ._client import Client
from ._job import Evaluate, Task, Train
from ._seeds import Stream, adds_noise, derive, seeded, streams_in
from ._wire import Parameters

Learner = Union[Train, Client]
Function = Callable[[Parameters, Task], Any]


@dataclasses.dataclass(frozen=True)
class Member:
    name: str
    functions: dict[str, Function]  # "train", "evaluate", "private"
    given: Client  # has all other settings
    part: tuple[int, int]


def members_of(train: Learner | Sequence[Learner] | None, evaluate: Evaluate | None,
               count: int, reproducible: bool | None) -> list[Member]:
    """Raises ValueError if the clients' parameters do not mean the same, or names clash."""
    if train is None:
        return []
    learners = train if isinstance(train, Sequence) else [train]
    parts_each = 1 if isinstance(train, Sequence) else count
    clients = [one if isinstance(one, Client) else Client(one, evaluate) for one in learners]
    _check_layouts(clients)
    _check_exclusive(clients)
    functions = [{name: f for name, f in (("train", client._bench.train),
                                          ("evaluate", evaluate or client._bench.evaluate),
                                          ("private", None if evaluate else client._bench.private))
                  if f is not None} for client in clients]
    # The numbers of a generator that several clients use would depend on their order.
    streams = [streams_in(*own.values()) for own in functions]
    users = Counter(key for own in streams for key in own)
    names = Counter(client._given_name for client in clients)
    digits = len(str(len(clients) * parts_each))
    members: list[Member] = []
    for i, client in enumerate(clients):
        common = [stream for key, stream in streams[i].items() if users[key] * parts_each > 1]
        secret = (not reproducible if reproducible is not None
                  else client.adds_noise if isinstance(client, Adapter)
                  else adds_noise(*functions[i].values(), entries=100))
        seeded_functions = dict(functions[i])  # The function "private" seeds itself.
        for kind in seeded_functions.keys() - {"private"}:
            function = functions[i][kind]
            seeds_itself = (isinstance(client, Adapter) and client.seeds_itself
                            and function is not evaluate and not common)
            seeded_functions[kind] = (partial(_call, function, secret) if seeds_itself
                                      else partial(_call_seeded, function, kind, common, secret))
        part, parts = client._bench.part
        for k in range(parts_each):
            name = client._given_name
            if name is None or names[name] * parts_each > 1:
                name = f"{name or 'client'}-{len(members) + 1:0{digits}}"
            members.append(Member(name, seeded_functions, client,
                                  (part + parts * k, parts * parts_each)))
    if len({member.name for member in members}) < len(members):
        raise ValueError(f"two clients have the same name: {[member.name for member in members]}")
    return members


def _check_exclusive(clients: Sequence[Client]) -> None:
    owned = [id(client.exclusive) for client in clients
             if isinstance(client, Adapter) and client.exclusive is not None]
    if len(set(owned)) < len(owned):
        raise ValueError("several clients cannot share one Flower client object, since they would "
                         "have the same data and state; give each client its own object")


def _check_layouts(clients: Sequence[Client]) -> None:
    first: dict[str, Any] = {}
    for client in clients:
        for key, value in client.layout.items() if isinstance(client, Adapter) else ():
            if first.setdefault(key, value) != value:
                raise ValueError(f"the clients' {key} differ: {first[key]} and {value}; all "
                                 f"must have the same {key}, in the same order")


def _call_seeded(function: Function, kind: str, streams: Sequence[Stream], secret: bool,
                 parameters: Parameters, task: Task) -> Any:
    with seeded(derive(task.secret_seed if secret else task.seed, kind), streams):
        return _call(function, secret, parameters, task)


def _call(function: Function, secret: bool, parameters: Parameters, task: Task) -> Any:
    return function(parameters, dataclasses.replace(task, _secretly=secret))
