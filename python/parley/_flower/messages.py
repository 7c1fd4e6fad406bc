"""Runs a ServerApp as Flower would: the app's own code sends and combines all messages."""

from __future__ import annotations

import contextlib
import dataclasses
import secrets
import signal
import threading
from typing import Any

from .._strategy import CoordinatorFunctions
from .grid import ParleyGrid, Run, RunNotRunningException
from .host import Host, say
from .own_round import intercept_strategies, refusal_of
from .project import SERVER_NODE_ID, enter_context


def run_with_messages(host: Host) -> None:
    """Raises the ServerApp's exception, or those of Host."""
    say("the ServerApp runs its own rounds, over messages that are opaque to Parley")
    run = dataclasses.replace(Run.create_empty(secrets.randbits(63)), fab_id=host.project.name,
                              fab_version=host.project.version,
                              override_config=dict(host.run_config))
    context = enter_context(run.run_id, SERVER_NODE_ID, {}, host.run_config)
    grid = ParleyGrid(run, host.clients)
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

    def offer(start: Any, strategy: Any, *arguments: Any, **named: Any) -> Any:
        if not refusal_of(strategy):
            say(f"{type(strategy).__name__} can also use Parley's own round, which offers "
                "--secure-sum, --compress and --resume")
        return start(strategy, *arguments, **named)

    app = host.project.load("serverapp")
    with host.coordinate({**host.run_file(), "messages": {}}, CoordinatorFunctions(),
                         receive=grid.receive) as process:
        follower = threading.Thread(target=follow, daemon=True)
        follower.start()
        signal.signal(signal.SIGINT, interrupt)
        try:
            grid.wait_for_nodes()
            with intercept_strategies(offer):
                app(grid, context)
            grid.finish()
        except RunNotRunningException:
            pass  # The run folder or `failures` has the reason.
        except BaseException as error:
            if not isinstance(error, KeyboardInterrupt):
                # The exception's text may quote one site's reply, so the others do not get it.
                grid.finish(failure=f"the ServerApp raised {type(error).__name__}")
            raise
        finally:
            grid.close()
            follower.join()
        if failures:
            raise failures[0]
    if grid.failed:
        say(f"warning: {grid.failed} of {grid.sent} messages got an error instead of a reply")
