"""The clients of parley.run(), and the coordinator that they work for."""

from __future__ import annotations

import dataclasses
import pathlib
import threading
from collections import Counter
from collections.abc import Callable, Sequence
from concurrent import futures
from contextlib import AbstractContextManager, nullcontext
from functools import partial
from typing import Any, Union

from ._adapter import Adapter
from ._client import Client
from ._coordinator_process import CoordinatorProcess
from ._dial import Dismissed, Refused, Unreachable
from ._job import Cancelled, Evaluate, Task, Train
from ._seeds import Stream, adds_noise, derive, seeded, streams_in
from ._wire import Parameters
from ._workers import Worker

Learner = Union[Train, Client]
Function = Callable[[Parameters, Task], Any]


class Unsuitable(Refused, ValueError):
    """A client and the run file that were passed to parley.run() are incompatible."""


@dataclasses.dataclass(frozen=True)
class Member:
    name: str
    functions: dict[str, Function]  # "train", "evaluate", "private"
    given: Client  # has all other settings
    part: tuple[int, int]

    def client(self, check: Callable[[Any], None],
               wrap: Callable[[Function], Function] = lambda function: function,
               turn: AbstractContextManager[Any] | None = None) -> Client:
        """Returns a client that calls its functions through `wrap`, and also applies `check`.
        Its own check, which may look at a model that others use, runs within `turn`."""
        def check_both(config: Any) -> None:
            if bench.check is not None:
                with turn or nullcontext():
                    bench.check(config)
            check(config)

        bench = self.given._bench
        functions: dict[str, Any] = {kind: wrap(f) for kind, f in self.functions.items()}
        private = functions.pop("private", None)
        client = Client(**functions, name=self.name, labels=self.given._labels,
                        parameters=bench.initial, part=self.part, data=bench.data,
                        features=self.given._features, check=check_both)
        client._bench = dataclasses.replace(client._bench, select=bench.select, private=private)
        return client


def members_of(train: Learner | Sequence[Learner] | None, evaluate: Evaluate | None,
               count: int, reproducible: bool | None) -> list[Member]:
    """Raises ValueError if the clients' parameters do not mean the same, or names clash."""
    if train is None:
        return []
    shared = not isinstance(train, Sequence)
    learners: Any = [train] * count if shared else train
    clients = [one if isinstance(one, Client) else Client(one, evaluate) for one in learners]
    _check_layouts(clients)
    functions = [{name: f for name, f in (("train", client._bench.train),
                                          ("evaluate", evaluate or client._bench.evaluate),
                                          ("private", None if evaluate else client._bench.private))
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
        secret = (not reproducible if reproducible is not None
                  else client.adds_noise if isinstance(client, Adapter)
                  else adds_noise(*functions[i].values(), entries=100))
        members.append(Member(
            name, {kind: f if kind == "private"  # It seeds itself.
                   else partial(_call_seeded, f, kind, common, secret)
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


def _call_seeded(function: Function, kind: str, streams: Sequence[Stream], secret: bool,
                 parameters: Parameters, task: Task) -> Any:
    with seeded(derive(task.secret_seed if secret else task.seed, kind), streams):
        return function(parameters, dataclasses.replace(task, _secretly=secret))


def _preload(members: Sequence[Member]) -> None:
    """Imports what the clients need before they are forked, but only if all of them ask for it:
    an import that queries the GPU would keep another client from using it."""
    preloads = [member.given.preload for member in members
                if isinstance(member.given, Adapter) and member.given.preload is not None]
    if len(preloads) == len(members):
        for preload in set(preloads):
            preload()


def run_members(members: Sequence[Member], coordinator: CoordinatorProcess, folder: pathlib.Path,
                *, simulate: bool, retries: int, gossips: bool, check: Callable[[Any], None],
                tick: Callable[[], None]) -> None:
    """Runs the clients until the coordinator has ended. Raises the exception of a client's
    function, or Unsuitable if a client or `check` refuses the run file."""
    workers: list[Worker | _Thread] = []
    refusal, late = None, []
    turn, ended = threading.Lock(), threading.Event()
    as_job = partial(_call_as_job, coordinator, turn, ended)
    try:
        if not simulate:
            _preload(members)
        for member in members:
            client = (member.client(check, lambda f: partial(as_job, f), turn)
                      if simulate else member.client(check))
            work = partial(client.run, coordinator.address, retries=retries, native=True,
                           state=folder / "clients" / member.name, flags=["--no-results"],
                           save_model=folder / "model.safetensors" if gossips else None)
            workers.append(_Thread(work, client.stop) if simulate
                           else Worker(member.name, work, client.stop))
        while coordinator.step():
            tick()
            if all([worker.poll() for worker in workers]) and (folder / "status.json").exists():
                coordinator.interrupt()  # It would wait for further clients to tell of the end.
    except Refused as refused:
        # If the client only repeats that the run has ended, status.json has the full reason.
        if not ((folder / "status.json").exists() and isinstance(refused, Dismissed)):
            refusal = refused
    finally:
        coordinator.interrupt()  # First, so that the run ends as a stopped one.
        for worker in workers:
            worker.stop()
        ended.set()
        for worker in workers:
            try:
                worker.join()
            except (Refused, Unreachable, Cancelled):
                pass
            except Exception as error:
                late.append(error)
    if late:  # The coordinator or another client can be faster to report the consequence.
        raise late[0]
    if refusal is not None:
        raise Unsuitable(str(refusal))


class _Thread:
    """Like a Worker, in this process."""

    def __init__(self, work: Callable[[], None], stop: Callable[[], None]) -> None:
        self.stop = stop
        self._result: futures.Future[None] = futures.Future()
        threading.Thread(target=_settle, args=(self._result, work), daemon=True).start()

    def poll(self) -> bool:
        return self._result.done() and self._result.result() is None

    def join(self) -> None:
        while not futures.wait([self._result], timeout=0.1).done:
            self.stop()  # Again, in case the client had not started yet.
        self._result.result()


def _settle(result: futures.Future[Any], work: Callable[[], Any]) -> None:
    try:
        result.set_result(work())
    except Exception as error:
        result.set_exception(error)
    except BaseException:  # Ctrl-C, which belongs to this thread
        result.set_exception(Cancelled("the run was interrupted"))
        raise


def _call_as_job(coordinator: CoordinatorProcess, turn: AbstractContextManager[Any],
                 ended: threading.Event, function: Function, parameters: Parameters,
                 task: Task) -> Any:
    """Has the thread that called parley.run call the function, unless that thread has `ended`."""
    result: futures.Future[Any] = futures.Future()

    def job() -> None:
        if result.set_running_or_notify_cancel():
            with turn:
                _settle(result, partial(function, parameters, task))

    coordinator.jobs.put(job)
    while not futures.wait([result], timeout=0.1).done:
        if task.cancelled and result.cancel():
            task.check()
        if ended.is_set() and result.cancel():  # A gossip peer would wait to finish its round.
            raise Cancelled("the run was interrupted")
    return result.result()
