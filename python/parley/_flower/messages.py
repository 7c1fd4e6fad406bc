"""Runs a ServerApp as Flower would: the app's own code sends and combines all messages."""

from __future__ import annotations

import contextlib
import dataclasses
import secrets
import signal
import threading
from collections.abc import Callable, Mapping
from typing import Any

from .._strategy import CoordinatorFunctions
from .grid import ParleyGrid
from .host import Host, UsageError, say
from .internals import Run, RunNotRunningException, set_sender
from .progress import RunFailed
from .project import SERVER_NODE_ID, Project, enter_context
from .secure_grid import SecureGrid


def make_grid(project: Project, run_config: Mapping[str, Any], min_nodes: int, secure_sum: bool,
              node_configs: Mapping[int, Any]) -> ParleyGrid:
    """`node_configs` has those of the local nodes."""
    say("the ServerApp runs its own rounds, " + (
        "and its strategy gets the means of a secure sum" if secure_sum
        else "over messages that are opaque to Parley"))
    run = dataclasses.replace(Run.create_empty(secrets.randbits(63)), fab_id=project.name,
                              fab_version=project.version, override_config=dict(run_config))
    set_sender(run.run_id, SERVER_NODE_ID)

    def reply_here(message: Any) -> Any:
        node = message.metadata.dst_node_id
        config = node_configs.get(node, {"partition-id": 0,
                                         "num-partitions": len(grid.get_node_ids())})
        try:
            return project.load("clientapp")(message,
                                             enter_context(run.run_id, node, config, run_config))
        finally:
            set_sender(run.run_id, SERVER_NODE_ID)

    grid = (SecureGrid(run, min_nodes, reply_here, project.is_vouched_for) if secure_sum
            else ParleyGrid(run, min_nodes))
    return grid


def run_server_app(app: Callable[[Any, Any], None], grid: ParleyGrid) -> None:
    """Runs the app, and ends the coordinator's run. Raises the app's exception."""
    try:
        grid.wait_for_nodes()
        with grid.watching():
            app(grid, enter_context(grid.run.run_id, SERVER_NODE_ID, {}, grid.run.override_config))
        grid.finish()
    except RunNotRunningException:
        pass  # The coordinator knows the reason.
    except BaseException as error:
        # Other texts may quote one site's reply, so the other sites do not get them.
        if isinstance(error, (UsageError, RunFailed)):
            reason = str(error) if isinstance(error, RunFailed) else (
                "the app cannot run with a secure sum; `parley logs` shows why")
            grid.warnings.append(reason)  # The caller prints the error.
            grid.finish(failure=reason)
        elif not isinstance(error, KeyboardInterrupt):
            grid.finish(failure=f"the ServerApp raised {type(error).__name__}")
        raise
    finally:
        grid.close()


def run_with_messages(host: Host, secure_sum: bool) -> None:
    """Raises the ServerApp's exception, or those of Host."""
    grid = make_grid(host.project, host.run_config, host.clients, secure_sum,
                     host.nodes.configs if host.nodes else {})
    host.shown = grid.warnings
    settings: dict[str, Any] = {"privacy": {"secure_sum": {}}} if secure_sum else {}
    failures: list[Exception] = []

    def follow() -> None:
        try:
            host.follow(process, grid.poll)
        except Exception as error:
            failures.append(error)
            grid.finish(failure=str(error))
            with contextlib.suppress(RuntimeError):  # It is the first failure again.
                while process.step():
                    grid.poll()
        grid.close()

    def interrupt(number: int, frame: Any) -> None:
        process.interrupt()
        grid.close()  # The app may wait for threads that wait for replies.
        signal.default_int_handler(number, frame)

    app = host.project.load("serverapp")
    with host.coordinate({**host.run_file(), "messages": {}, **settings}, CoordinatorFunctions(),
                         receive=grid.receive) as process:
        follower = threading.Thread(target=follow, daemon=True)
        follower.start()
        signal.signal(signal.SIGINT, interrupt)
        try:
            run_server_app(app, grid)
        finally:
            follower.join()
        if failures:
            raise failures[0]
