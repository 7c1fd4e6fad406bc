"""Everything that Parley uses of Flower beyond its public interface.

The names in _PARTS are attributes of this module, and are imported on first use.
"""

from __future__ import annotations

import contextlib
import functools
import pkgutil
import re
import sys
from collections.abc import Iterator
from typing import Any

OLDEST, NEWEST = "1.23", "1.47"  # the releases of Flower that whole apps are tested with

# Where each part is, from the newest release to the oldest.
_PARTS = {
    "serde": ["flwr.common.serde"],
    "serde_utils": ["flwr.common.serde_utils"],
    "message_pb2": ["flwr.proto.message_pb2"],
    "compat": ["flwr.compat.common.recorddict_compat", "flwr.common.recorddict_compat"],
    "ErrorCode": ["flwr.common.constant:ErrorCode"],
    "Run": ["flwr.supercore.run:Run", "flwr.common.typing:Run"],
    "RunNotRunningException": ["flwr.supercore.run:RunNotRunningException",
                               "flwr.common.typing:RunNotRunningException"],
    "aggregate_metricrecords": ["flwr.serverapp.strategy.strategy_utils:aggregate_metricrecords"],
    "toml": ["tomllib", "tomli"],  # Flower installs the second.
    **{name: [f"flwr.common.config:{name}"] for name in (
        "flatten_dict", "get_metadata_from_config", "get_project_config", "parse_config_args")},
}


def __getattr__(name: str) -> Any:
    if name not in _PARTS:
        raise AttributeError(name)
    for place in _PARTS[name]:
        with contextlib.suppress(ImportError, AttributeError):
            return globals().setdefault(name, pkgutil.resolve_name(place))
    raise ImportError(f"{_PARTS[name][0]} is missing")


def check() -> None:
    """Exits with the reason unless the installed Flower can run whole apps."""
    import flwr
    version = flwr.__version__
    advice = f"install one from {OLDEST} to {NEWEST}, as in `pip install 'flwr=={NEWEST}.*'`"
    if _release(version) < _release(OLDEST):
        _exit(f"Flower {version} is too old to run a whole app; {advice}")
    try:
        _try_all_parts()
    except (ImportError, AttributeError, TypeError) as error:
        _exit(f"Flower {version} has changed a part that Parley uses ({error}); {advice}")
    if _release(version) > _release(NEWEST):
        print(f"parley: warning: Flower {version} is newer than {NEWEST}, the last release that "
              "was tested", file=sys.stderr)


def _try_all_parts() -> None:
    from flwr import app, clientapp, serverapp
    for name in _PARTS:
        __getattr__(name)
    client = clientapp.ClientApp()
    mods_of(client), has_client_fn(client), functions_of(client), has_main(serverapp.ServerApp())
    set_sender(1, 1)
    metadata = app.Message(app.RecordDict(), 1, "query").metadata
    set_metadata(metadata, message_id="", run_id=1, src_node_id=1)
    with results_read_by(lambda _, content: content), strategies_without_polling():
        pass


def _release(version: str) -> list[int]:
    return [int(number) for number in re.findall("[0-9]+", version)[:2]]


def _exit(text: str) -> None:
    print(f"parley: {text}", file=sys.stderr)
    sys.exit(2)


def mods_of(client_app: Any) -> list[Any]:
    return list(client_app._mods)


def has_client_fn(client_app: Any) -> bool:
    return client_app._call is not None


def functions_of(client_app: Any) -> list[str]:
    """Returns the message types that the app has registered, such as "train.default"."""
    return list(client_app._registered_funcs)


def has_main(server_app: Any) -> bool:
    return server_app._main is not None


def detach(client_manager: Any) -> None:
    """Removes Flower's wrappers from a ClientManager in a forked process. They share a lock with
    the thread that updates its nodes."""
    for name in ("num_available", "all", "sample"):
        vars(client_manager).pop(name, None)
    client_manager.wait_for = lambda *_, **__: True  # No node can join the copy.


def set_metadata(metadata: Any, **fields: Any) -> None:
    """Sets fields that have no setter, as Flower's own grids do."""
    for name, value in fields.items():
        if f"_{name}" not in vars(metadata):
            raise AttributeError(f"Metadata has no _{name}")
        vars(metadata)[f"_{name}"] = value


def set_sender(run_id: int, node: int) -> None:
    """Makes a node the sender of new messages in this process."""
    with contextlib.suppress(ImportError):  # Older releases have no such global state.
        identity = pkgutil.resolve_name("flwr.supercore.task_identity:TaskIdentity")
        identity.task_id, identity.run_id, identity.node_id = 1, run_id, node


@contextlib.contextmanager
def strategies_without_polling() -> Iterator[None]:
    """Makes Strategy.start wait in the grid. Newer releases ask it for replies once a second."""
    module = pkgutil.resolve_name("flwr.serverapp.strategy.strategy")
    original = vars(module).get("send_and_receive")
    module.send_and_receive = (
        lambda grid, messages, timeout: grid.send_and_receive(messages, timeout=timeout))
    try:
        yield
    finally:
        module.send_and_receive = original


@contextlib.contextmanager
def results_read_by(function: Any) -> Iterator[None]:
    """Makes Flower's older servers get a FitRes or an EvaluateRes as function(read, content),
    where read(content) is what they would get otherwise."""
    compat = __getattr__("compat")
    originals = compat.recorddict_to_fitres, compat.recorddict_to_evaluateres
    reads = functools.partial(originals[0], keep_input=True), originals[1]
    compat.recorddict_to_fitres = lambda content, *_, **__: function(reads[0], content)
    compat.recorddict_to_evaluateres = lambda content: function(reads[1], content)
    try:
        yield
    finally:
        compat.recorddict_to_fitres, compat.recorddict_to_evaluateres = originals
