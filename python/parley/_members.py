"""The clients of parley.run(), and the coordinator that they work for."""

from __future__ import annotations

import contextlib
import os
import pathlib
import queue
import threading
from collections import Counter
from collections.abc import Callable, Sequence
from concurrent import futures
from dataclasses import dataclass
from functools import partial
from typing import Any, Union

from ._adapter import Adapter
from ._client import Client
from ._dial import Refused
from ._job import Evaluate, Task, Train
from ._programs import Program
from ._queues import take
from ._seeds import Stream, derive, seeded, streams_in
from ._wire import Parameters
from ._workers import ClientTraceback, Functions, Worker

Learner = Union[Train, Client]
Call = Callable[[str, Parameters, Task], Any]  # of the function with this name
Calls = queue.SimpleQueue[Callable[[], None]]

TICK = 0.05  # seconds between looks at the coordinator


class Unsuitable(Refused, ValueError):
    """A client and the run file that were passed to parley.run() are incompatible."""


@dataclass(frozen=True)
class Member:
    name: str
    functions: Functions  # "train", "evaluate"
    given: Client  # has all other settings
    part: tuple[int, int]

    def client(self, call: Call, check: Callable[[Any], None]) -> Client:
        """Has `call` do the work."""
        def function(name: str) -> Any:
            return partial(call, name) if name in self.functions else None

        def check_both(config: Any) -> None:
            if bench.check is not None:
                bench.check(config)
            check(config)

        bench = self.given._bench
        return Client(function("train"), function("evaluate"), name=self.name,
                      labels=self.given._hello.labels, parameters=bench.initial, part=self.part,
                      data=bench.data, features=self.given._features, check=check_both)


def members_of(train: Learner | Sequence[Learner] | None, evaluate: Evaluate | None,
               count: int) -> list[Member]:
    """Raises ValueError if the clients' parameters do not mean the same, or names clash."""
    if train is None:
        return []
    shared = not isinstance(train, Sequence)
    learners: Any = [train] * count if shared else train
    clients = [one if isinstance(one, Client) else Client(one, evaluate) for one in learners]
    _check_layouts(clients)
    functions = [{name: f for name, f in (("train", client._bench.train),
                                          ("evaluate", evaluate or client._bench.evaluate))
                  if f is not None} for client in clients]
    # A generator that several clients use would give each forked copy the same numbers.
    streams = [streams_in(*own.values()) for own in functions]
    users = Counter(key for own in streams for key in own)
    names = Counter(client._given_name for client in clients)
    members = []
    for i, client in enumerate(clients):
        name = client._given_name
        if name is None or names[name] > 1:
            name = f"{name or 'client'}-{i + 1:0{len(str(len(clients)))}}"
        common = [stream for key, stream in streams[i].items() if users[key] > 1]
        part, parts = client._bench.part
        members.append(Member(
            name, {kind: partial(_call_seeded, f, kind, common)
                   for kind, f in functions[i].items()},
            client, (part + parts * i, parts * count) if shared else (part, parts)))
    if len({member.name for member in members}) < len(members):
        raise ValueError(f"two clients have the same name: {[member.name for member in members]}")
    return members


def _check_layouts(clients: Sequence[Client]) -> None:
    first: dict[str, Any] = {}
    for client in clients:
        for key, value in client.layout.items() if isinstance(client, Adapter) else ():
            if first.setdefault(key, value) != value:
                raise ValueError(f"the clients' {key} differ: {first[key]} and {value}; all "
                                 f"must have the same {key}, in the same order")


def _call_seeded(function: Callable[[Parameters, Task], Any], kind: str,
                 streams: Sequence[Stream], parameters: Parameters, task: Task) -> Any:
    with seeded(derive(task.seed, kind), streams):
        return function(parameters, task)


def run_members(members: Sequence[Member], coordinator: Sequence[str], log: pathlib.Path,
                simulate: bool, retries: int, check: Callable[[Any], None],
                tick: Callable[[], None]) -> None:
    """Until the coordinator has ended. Raises what a client's function did, or
    ValueError if the coordinator, a client or `check` refuses the run file."""
    calls: Calls = queue.SimpleQueue()
    with contextlib.ExitStack() as stack:
        clients = []
        for member in members:
            if simulate:
                clients.append(member.client(partial(_call_here, member.functions, calls), check))
            else:
                worker = Worker(member.name, member.functions, member.given._bench.data)
                stack.callback(worker.stop)
                clients.append(member.client(worker.call, check))
        ready, write = os.pipe()
        with open(ready) as pipe, open(log, "w") as out:
            program = stack.enter_context(Program(
                [*coordinator, "--listen", "127.0.0.1:0", "--ready-fd", str(write)],
                stdout=out, stderr=out, pass_fds=[write]))
            os.close(write)
            address = pipe.readline().strip()
        if not address:
            code, said = program.process.wait(), log.read_text(errors="replace").strip()
            raise ValueError(said) if code == 2 else RuntimeError(said)
        _work(program, clients, address, retries, calls, tick)


def _work(program: Program, clients: Sequence[Client], address: str, retries: int, calls: Calls,
          tick: Callable[[], None]) -> None:
    failures: list[Exception] = []

    def join(client: Client) -> None:
        try:
            client.run(address, retries=retries)
        except Exception as error:
            failures.append(error)

    for client in clients:
        threading.Thread(target=join, args=(client,), daemon=True).start()
    try:
        while program.process.poll() is None and not failures:
            tick()
            with contextlib.suppress(queue.Empty):
                take(calls, TICK)()
    finally:
        program.interrupt()
        for client in clients:
            client.stop()
    program.process.wait()
    if failures:
        failure = failures[0]
        if isinstance(failure, Refused):
            raise Unsuitable(str(failure)) from None
        if isinstance(failure.__cause__, ClientTraceback):  # which tells where it was
            failure = failure.with_traceback(None)
        raise failure


def _call_here(functions: Functions, calls: Calls, name: str, parameters: Parameters,
               task: Task) -> Any:
    """Leaves it to the thread that takes the calls."""
    result: futures.Future[Any] = futures.Future()

    def work() -> None:
        try:
            task.check()
            result.set_result(functions[name](parameters, task))
        except Exception as error:
            result.set_exception(error)

    calls.put(work)
    while not futures.wait([result], timeout=0.2).done:
        task.check()
    return result.result()
