"""The nodes of a run on this machine.

A few worker processes host all nodes, and each calls the ClientApp for one node at a time. They
are new interpreters, because a fork is not safe after JAX, TensorFlow or CUDA has been used.
"""

from __future__ import annotations

import contextlib
import json
import logging
import os
import pathlib
import queue
import subprocess
import sys
import threading
import traceback
from collections.abc import Callable, Mapping, Sequence
from concurrent import futures
from typing import Any

from .._dial import Dismissed, Refused
from .node import Node
from .project import Project, node_id

_START = ("import json, sys; sys.path[:] = json.loads(sys.argv.pop()); "
          "from parley._flower.local_nodes import work; work()")
_GRACE = 10  # seconds for a worker's exit handlers


class LocalNodes:
    """Starts the workers, which import the app while the coordinator starts. Use it in a with
    statement, which ends them. They also end if this process does."""

    def __init__(self, project: Project, node_configs: Sequence[Mapping[str, Any]],
                 workers: int | None) -> None:
        # `parley run` counts the usable cores, within any CPU quota.
        cores, count = int(os.environ.get("PARLEY_CORES", 1)), len(node_configs)
        workers = min(workers or cores, count)
        nodes = [(f"node-{i:0{len(str(count - 1))}}",
                  {"partition-id": i, "num-partitions": count, **node_config})
                 for i, node_config in enumerate(node_configs)]
        self.configs = {node_id(name): config for name, config in nodes}  # by node
        # In their own sessions, so that Ctrl-C reaches this process only.
        self._workers = [subprocess.Popen(
            [sys.executable, "-c", _START, json.dumps(sys.path)], stdin=subprocess.PIPE,
            env={"OMP_NUM_THREADS": str(max(1, cores // workers)), **os.environ},
            start_new_session=True) for _ in range(workers)]
        for i, worker in enumerate(self._workers):
            _send(worker, [str(project.folder), nodes[i::workers]])

    def connect(self, address: str, folder: pathlib.Path) -> None:
        for worker in self._workers:
            _send(worker, [address, str(folder)])

    def check(self) -> None:
        """Raises RuntimeError if a worker has failed."""
        for worker in self._workers:
            if code := worker.poll():
                raise RuntimeError("a process of the ClientApp " + (
                    f"was killed by signal {-code}; if memory is short, lower --workers"
                    if code < 0 else f"exited with code {code}"))

    def __enter__(self) -> LocalNodes:
        return self

    def __exit__(self, *_: object) -> None:
        for worker in self._workers:
            assert worker.stdin is not None
            with contextlib.suppress(BrokenPipeError):
                worker.stdin.close()
        for worker in self._workers:
            with contextlib.suppress(subprocess.TimeoutExpired):
                worker.wait(_GRACE)
            worker.kill()
            worker.wait()


def _send(worker: subprocess.Popen[bytes], value: object) -> None:
    assert worker.stdin is not None
    with contextlib.suppress(BrokenPipeError):  # check() reports it
        worker.stdin.write(json.dumps(value).encode() + b"\n")
        worker.stdin.flush()


def work() -> None:
    """The main function of a worker. The ClientApp runs on its main thread."""
    logging.getLogger("parley").setLevel(logging.WARNING)
    with open(os.devnull) as nothing:  # The app must not read what the parent sends.
        parent = open(os.dup(0), "rb", buffering=0)
        os.dup2(nothing.fileno(), 0)
    jobs: queue.SimpleQueue[Callable[[], None] | None] = queue.SimpleQueue()
    idle = threading.Event()

    def invoke(function: Callable[[], Any]) -> Any:
        result: futures.Future[Any] = futures.Future()

        def job() -> None:
            try:
                result.set_result(function())
            except Exception as error:
                result.set_exception(error)

        jobs.put(job)
        return result.result()

    def follow_parent() -> None:
        parent.read()
        if not idle.is_set():
            _exit(0)
        jobs.put(None)

    folder, settings = json.loads(parent.readline())
    project = Project(folder)
    nodes = [Node(project, node_config, name, invoke) for name, node_config in settings]
    if not (line := parent.readline()):
        return
    for node in nodes:
        threading.Thread(target=_serve, args=(node, *json.loads(line)), daemon=True).start()
    idle.set()
    threading.Thread(target=follow_parent, daemon=True).start()
    while (job := jobs.get()) is not None:
        idle.clear()
        job()
        idle.set()


def _serve(node: Node, address: str, folder: str) -> None:
    try:
        node.run(address, native=True, state=pathlib.Path(folder, "clients", node.name),
                 flags=["--no-results"])
    except Dismissed:
        pass  # The coordinator reports it.
    except Refused as refused:
        print(f"{node.name}: {refused}", file=sys.stderr)
        _exit(1)
    except Exception:
        traceback.print_exc()
        _exit(1)


def _exit(code: int) -> None:
    sys.stdout.flush()
    sys.stderr.flush()
    os._exit(code)
