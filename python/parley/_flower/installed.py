"""The commands by which parley-server and parley-client use the apps that they have installed.

    name APP NODE_CONFIG         prints the name by which a site offers the app
    client APP NODE_CONFIG FD    answers one run's calls over the bridge FD
    resolve APPS CUSTOM          prints the model.custom for the submitted one, which is in base64
    server APPS RUN_FILE FD      runs the ServerApp
"""

from __future__ import annotations

import atexit
import base64
import contextlib
import json
import os
import pathlib
import queue
import signal
import socket
import sys
import threading
import time
import traceback
from collections.abc import Callable, Sequence


from .. import _proto
from .._bridge import Call, Channel
from .._runs import parse_stored_run
from .host import UsageError, say
from .internals import flatten_dict, get_metadata_from_config, toml
from .messages import make_grid, run_server_app
from .node import Node
from .progress import RunFailed
from .project import Project, parse_config
from .secure_grid import MIN_NODES

_EXIT_SECONDS = 10  # as in app_process.cc


def main(words: Sequence[str]) -> int:
    """Returns the exit code."""
    if words[0] in ("client", "server"):
        return (_client if words[0] == "client" else _server)(*words[1:])
    try:
        sys.stdout.buffer.write((_name if words[0] == "name" else _resolve)(*words[1:]))
    except (OSError, ValueError) as error:
        say(" ".join(str(error).split()))
        return 1
    return 0


def _name(folder: str, node_config: str) -> bytes:
    parse_config(*filter(None, [node_config]))
    return Project(folder).offer.encode()


def _resolve(apps: str, encoded: str) -> bytes:
    asked = _proto.Custom.FromString(base64.b64decode(encoded))
    params, changes = dict(asked.params), {}
    name, version = asked.name, params.pop("flower.version", None)
    if "flower.project" in params:
        try:
            copy = toml.loads(params.pop("flower.project"))
            name, version = get_metadata_from_config(copy)
            changes = flatten_dict(copy["tool"]["flwr"]["app"].get("config"))
        except (KeyError, TypeError, ValueError) as error:
            raise ValueError(f"this pyproject.toml is not a Flower app's: {error}") from None
    project = _find(apps, name, version)
    changes.update(flatten_dict(json.loads(params.pop("flower.run_config", "{}"))))
    changes.update(flatten_dict(toml.loads(params.pop("flower.changes_toml", ""))))
    if text := params.pop("flower.changes", ""):
        if any(word.endswith(".toml") for word in text.split()):  # Flower would open that file.
            raise ValueError("a .toml file must be the only --run-config")
        changes.update(parse_config(text))
    if params:
        raise ValueError(f"an app has no parameter {min(params)}; use --run-config")
    return bytes(_proto.Custom(**project.describe(project.run_config(changes))).SerializeToString())


def _find(apps: str, name: str, version: str | None) -> Project:
    projects, others = [], []
    for path in sorted(pathlib.Path(apps).glob("*/pyproject.toml")):
        try:
            projects.append(Project(str(path.parent)))
        except (OSError, ValueError) as error:
            others.append(f"an unusable one in {path.parent.name} ({error})")
    found = [one for one in projects if one.name == name and version in (None, one.version)]
    if len(found) == 1:
        return found[0]
    wanted = f"@{name}" + f"=={version}" * bool(version)
    raise ValueError(
        f"the coordinator has {'more than one' if found else 'no'} app {wanted}. Its operator "
        f"installs apps in {apps}, which has "
        + (", ".join([*(one.offer for one in projects), *others]) or "none"))


def _connect(descriptor: str, receive: Callable[[Call | None], None],
             is_busy: Callable[[], bool]) -> None:
    """If the program closes the bridge, this interrupts a busy app and ends the process."""
    def on_call(call: Call | None) -> None:
        receive(call)
        if call is None:
            if is_busy():
                os.kill(os.getpid(), signal.SIGINT)
            time.sleep(_EXIT_SECONDS)
            os.killpg(0, signal.SIGKILL)  # The program may have died.

    def end_children() -> None:
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        os.killpg(0, signal.SIGTERM)

    leader = os.getpid()
    atexit.register(lambda: end_children() if os.getpid() == leader else None)
    own = socket.socket(fileno=int(descriptor))
    own.set_inheritable(False)
    threading.Thread(target=Channel(own, on_call).read_requests, daemon=True).start()


def _client(folder: str, node_config: str, descriptor: str) -> int:
    calls: queue.SimpleQueue[Call | None] = queue.SimpleQueue()
    busy = True
    with contextlib.suppress(KeyboardInterrupt):
        _connect(descriptor, calls.put, lambda: busy)
        answer = Node(Project(folder), parse_config(*filter(None, [node_config]))).answerer()
        while (call := calls.get()) is not None:
            busy = True
            answer(call)
            busy = False
    return 0


def _server(apps: str, run_file: str, descriptor: str) -> int:
    config = parse_stored_run(pathlib.Path(run_file).read_text(encoding="utf-8"))
    project = _find(apps, config.model.custom.name, config.model.custom.params["flower.version"])
    secure_sum = config.privacy.HasField("secure_sum")
    grid = make_grid(project, project.run_config_of(config),
                     max(config.cohort.min, MIN_NODES * secure_sum), secure_sum, {})
    closed = threading.Event()

    def receive(call: Call | None) -> None:
        if call is not None:
            return grid.receive(call)
        closed.set()
        grid.close()

    try:
        _connect(descriptor, receive, lambda: not grid.is_finished)
        run_server_app(project.load("serverapp"), grid)
    except UsageError as error:
        say(str(error))
    except (RunFailed, KeyboardInterrupt):
        pass  # The coordinator has the reason.
    except BaseException as error:
        traceback.print_exc()
        if not grid.is_finished:
            grid.finish(failure=f"importing the ServerApp raised {type(error).__name__}")
    if grid.is_finished:
        closed.wait()  # The last step may not have been collected yet.
    return 0
