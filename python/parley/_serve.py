"""parley.serve(): a coordinator for remote clients, with functions in this process."""

from __future__ import annotations

import logging
import os
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from ._adapter import Adapter, default_start
from ._client import Client
from ._command import warn
from ._dial import Path, Tls
from ._launch import BestBy, Launch
from ._run_file import RunFile
from ._runs import Run
from ._strategy import Aggregate, CoordinatorFunctions, EvaluateCentral


def serve(run: RunFile | None = None, *, start: Mapping[str, Any] | Client | None = None,
          clients: int | None = None, rounds: int | None = None, listen: str | None = None,
          tls: Tls | None = None, insecure: bool = False, flags: Sequence[Path] = (),
          sets: Mapping[str, object] | None = None, folder: Path | None = None,
          progress: bool = True, gossip: str | bool | None = None,
          aggregate: Aggregate | None = None,
          evaluate_central: EvaluateCentral | None = None, patience: int | None = None,
          best_by: BestBy | None = None, resume: bool = False,
          on_listening: Callable[[str], object] | None = None) -> Run:
    """Coordinate one run for clients on other machines, and return when it ends.

    The functions are called on this thread, and their exceptions are re-raised here. After an
    exception, Ctrl-C or a crash, the same call with resume=True continues the run.

    Args:
        run: The run file, as for parley.run.
        start: Initial parameters, or a Client like the remote ones. A Client's functions are not
            called; it provides the parameters, and clients evaluate if it does.
        clients: Number of clients to wait for. Default: from the run file.
        listen: Address as "host:port". Default: 127.0.0.1:7070, or that of the resumed run.
        tls: The authority that signed the clients' certificates, and the coordinator's
            certificate and key. Required for other machines, unless `insecure` is true.
        insecure: Allow unencrypted connections from other machines.
        flags: Further arguments for parley-server, such as ["--policy", "policy.textproto"].
        on_listening: Function that is called with the address once clients can connect.
        rounds, sets, folder, progress, gossip, aggregate, evaluate_central, patience, best_by,
            resume: As for parley.run.

    Returns:
        A Run. In a gossip run, the model stays with the peers (see Client.run's save_model),
        if the run turns gossip.send_result off.

    Raises:
        ValueError: If the run file or an argument is invalid.
        RuntimeError: If the run fails, or the coordinator cannot start.
        FileNotFoundError: If Parley's programs are not installed.
    """
    launch = Launch(run, sets, CoordinatorFunctions(aggregate, evaluate_central), rounds=rounds,
                    gossip=gossip, patience=patience, best_by=best_by, resume=resume)
    client = start if isinstance(start, Client) else None
    parameters = launch.asked.start(default_start([start])) if isinstance(start, Client) else start
    for name, value in (("start", parameters), ("clients", clients), ("rounds", rounds)):
        if run is None and value is None:
            raise TypeError(f"{name} is missing; pass it as an argument, or pass a run file")
    if isinstance(flags, str):
        raise TypeError(f"flags must be a list of words, such as {flags.split()}")
    values: dict[str, Path | None] = {"listen": listen, "insecure": "true" if insecure else None}
    if tls is not None:
        values.update({"tls-ca": tls.ca, "tls-cert": tls.cert, "tls-key": tls.key})
    words = [f"--{name}={os.fspath(value)}" for name, value in values.items() if value is not None]
    words += [os.fspath(flag) for flag in flags]
    with launch.running(folder, progress) as (path, shown):
        evaluates = client is not None and client._bench.evaluate is not None
        own = launch.own_model(path, parameters, clients, evaluates, [client] if client else [])
        if isinstance(client, Adapter):
            own |= launch.layout_sets(path, client)
        with launch.coordinator(path, words, own) as coordinator, \
                launch.deferring_interrupt(coordinator.interrupt):
            logging.getLogger("parley").info("listening on %s", coordinator.address)
            if on_listening is not None:
                on_listening(coordinator.address)
            while coordinator.step():
                shown.update()
    ended = launch.result(path, client)
    for warning in ended.warnings:
        warn(warning)
    return ended
