"""`parley run APP`: a whole Flower app on this machine, at a coordinator, or at a site."""

from __future__ import annotations

import argparse
import contextlib
import logging
import pathlib
import signal
import traceback
from collections.abc import Sequence
from typing import Any

from .._dial import Refused, Unreachable
from .._run_state import RunState
from .host import Host, UsageError, say
from .local_nodes import LocalNodes
from .messages import run_with_messages
from .node import Node
from .own_round import run_own_round
from .project import Project, parse_config
from .secure_grid import MIN_NODES

_FAILED, _USAGE, _STOPPED = 1, 2, 3  # the exit codes of `parley run`
_MAX_CLIENTS = 10000
_SITE_FLAGS = ("app", "kit", "server", "node_config")
_NOTES = """\
Other flags go to parley-server, such as --tls-cert, --http and --set.
For real sites, see `parley submit`.

examples:
  parley run ./app --clients 10 --run-config 'num-server-rounds=5 lr=0.1'
  parley run ./app --clients 10 --secure-sum
"""


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="parley run", usage="%(prog)s APP [flags]", allow_abbrev=False, epilog=_NOTES,
        formatter_class=argparse.RawDescriptionHelpFormatter,
        description="Runs the ServerApp and the ClientApp of the Flower app in the folder APP.")
    add = parser.add_argument
    add("app", help=argparse.SUPPRESS)
    add("-c", "--run-config", action="append", metavar="'KEY=VALUE ...'",
        help="override the app's run config, as for `flwr run`; may also name a .toml file")
    add("--clients", type=int, metavar="N",
        help="number of nodes (default on this machine: Flower's num-supernodes)")
    add("--node-config", action="append", metavar="'KEY=VALUE ...'",
        help="a node's config; give it once for all nodes or once for each")
    add("--workers", type=int, metavar="N",
        help="number of processes that run the local nodes (default: one per core)")
    add("--dir", type=pathlib.Path, metavar="DIR", help="run folder (default: runs/NAME-N)")
    add("--live", action="store_true", help="serve a live page on a free localhost port")
    add("--secure-sum", action="store_true", help="show the coordinator only sums of the replies")
    add = parser.add_argument_group("Parley's own round, in place of a stock strategy").add_argument
    add("--own-round", action="store_true", help="use it; the next two flags imply this")
    add("--compress", action="store_true", help="compress models and updates")
    add("--resume", action="store_true",
        help="continue the run in --dir or the last runs/NAME-N, or start it if there is none")
    add = parser.add_argument_group("across machines").add_argument
    add("--listen", metavar="HOST:PORT", help="run only the ServerApp, for --clients sites")
    # parley-client --app passes these.
    add("--kit", help=argparse.SUPPRESS)
    add("--server", action="append", help=argparse.SUPPRESS)
    return parser


def main(words: Sequence[str]) -> int:
    """Returns the exit code."""
    options, flags = _parser().parse_known_args(words)
    signal.signal(signal.SIGINT, signal.default_int_handler)  # A background job would ignore it.
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) is not signal.SIG_IGN:  # as under nohup
            signal.signal(number, lambda *_: signal.raise_signal(signal.SIGINT))
    try:
        try:
            project = Project(options.app)
            node_configs = [parse_config(text) for text in options.node_config or ()]
            run_config = project.run_config(parse_config(*options.run_config or ()))
        except (OSError, ValueError) as error:
            raise UsageError(error) from None
        if options.kit or options.server:
            return _run_site(project, options, node_configs, flags)
        return _run_server(project, options, run_config, node_configs, flags)
    except (UsageError, FileExistsError) as error:
        say(str(error))
        return _USAGE
    except KeyboardInterrupt:
        say("stopped")
        return _STOPPED
    except Exception as error:
        ours = [pathlib.Path(__file__).parents[1] in pathlib.Path(frame.filename).parents
                for frame in traceback.extract_tb(error.__traceback__)]
        if not (isinstance(error, (OSError, ValueError)) and all(ours)
                or isinstance(error, (RuntimeError, Refused, Unreachable)) and ours[-1]):
            traceback.print_exc()  # The app's author needs to see where.
            return _FAILED
        say(str(error))
        return _USAGE if isinstance(error, ValueError) else _FAILED


def _run_site(project: Project, options: argparse.Namespace, node_configs: Sequence[dict[str, Any]],
              flags: Sequence[str]) -> int:
    for name, value in vars(options).items():
        if value not in (None, False) and name not in _SITE_FLAGS:
            raise UsageError(f"--{name.replace('_', '-')} is for the coordinator, not for a site")
    handler = logging.StreamHandler()
    handler.setFormatter(logging.Formatter("%(asctime)s %(levelname).1s %(message)s"))
    log = logging.getLogger("parley")
    log.handlers, log.propagate = [handler], False
    log.setLevel(logging.INFO)
    node = Node(project, {key: value for config in node_configs for key, value in config.items()})
    node.run(options.server, kit=options.kit, flags=flags, native=True)
    return 0


def _run_server(project: Project, options: argparse.Namespace, run_config: dict[str, Any],
                node_configs: Sequence[dict[str, Any]], flags: Sequence[str]) -> int:
    if options.listen and (options.clients is None or node_configs or options.workers):
        raise UsageError("--listen needs --clients, the number of sites to wait for, and cannot "
                         "be combined with --node-config or --workers")
    clients = options.clients
    if clients is None and len(node_configs) > 1:
        clients = len(node_configs)
    elif clients is None:
        clients, source = project.default_nodes()
        say(f"the number of nodes is {clients}, from {source}; --clients changes it")
    if options.secure_sum and clients < MIN_NODES:
        raise UsageError(f"--secure-sum needs at least {MIN_NODES} nodes, but there are {clients}; "
                         "set --clients")
    for flag, count in (("--clients", clients), ("--workers", options.workers)):
        if count is not None and not 1 <= count <= _MAX_CLIENTS:
            raise UsageError(f"{flag} is {count}; it must be from 1 to {_MAX_CLIENTS}")
    if len(node_configs) not in (0, 1, clients):
        raise UsageError(f"--node-config is given {len(node_configs)} times for {clients} nodes")
    if len(node_configs) != clients:
        node_configs = [*(node_configs or [{}])] * clients
    flags = ["--listen", options.listen or "127.0.0.1:0", *flags,
             *["--own-user"] * (not options.listen), *["--http", "127.0.0.1:0"] * options.live]
    with contextlib.ExitStack() as stack:
        nodes = None if options.listen else stack.enter_context(
            LocalNodes(project, node_configs, options.workers))
        host = Host(project, run_config, clients, options.dir, options.resume, flags, nodes)
        if options.own_round or options.compress or options.resume:
            run_own_round(host, options.secure_sum, options.compress)
        else:
            run_with_messages(host, options.secure_sum)
    run = host.result
    assert run is not None
    say(f"run {run.name} {run.state.name.lower()} after {run.rounds} "
        f"round{'s' * (run.rounds != 1)}: {run.reason}; report: {run.folder / 'report.html'}")
    return 0 if run.state is RunState.FINISHED else _STOPPED
