"""Use an unchanged Flower client or ClientApp as a client."""

from __future__ import annotations

import functools
import logging
import multiprocessing
import os
import pathlib
import pkgutil
import re
import sys
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any, Union

import flwr.client
import numpy as np
from flwr import common

from . import _proto
from ._adapter import Adapter, refuse_unsupported, require_measures
from ._client import Client
from ._dial import Path
from ._flower.internals import flatten_dict, get_project_config, mods_of
from ._flower_app import KEY_ARGUMENTS, App, read_arrays
from ._flower_config import overrides
from ._fork_safety import prevents_fork
from ._job import Evaluation, Task, Update
from ._seeds import derive
from ._types import cast
from ._wire import Array, Parameters
from ._workers import Worker

Config = Union[Mapping[str, Any], Callable[[int], Mapping[str, Any]], None]

_STATE = "flower.state"  # the key of context.state in task.state
# These mods clip an update, and expect the server to add noise.
_CLIPPING = ("fixedclipping_mod", "adaptiveclipping_mod")

# The name of the client that is using a Flower client object, by process and object id.
_users: dict[tuple[int, int], str] = {}

_log = logging.getLogger("parley")


def client(app: Any, *, parameters: Any = None, config: Config = None,
           evaluate_config: Config = None, run_config: Mapping[str, Any] | Path | None = None,
           node_config: Mapping[str, Any] | None = None, **options: Any) -> Client:
    """Create a client that trains and evaluates with Flower client code.

    The run file's model.custom.params and round_values are added to `config`,
    `evaluate_config` and `run_config`, and replace entries of the same name. The configs also
    get the round's number, as "server-round" in the Message API and "server_round" otherwise.

    Args:
        app: A NumPyClient, a Client, a client_fn, a ClientApp, or the folder of a Flower app,
            whose pyproject.toml then provides the ClientApp and the run config.
        parameters: The initial model, as a list of arrays, a dict of arrays, a state_dict or
            an ArrayRecord. A NumPyClient receives the arrays in this order. Default: the
            result of get_parameters, which is called only if the run needs an initial model.
        config: The config for training: a dict, or a function of the round's number that
            returns one, like on_fit_config_fn.
        evaluate_config: The same for evaluation.
        run_config: context.run_config, as a dict or as the path of an app's pyproject.toml.
            If `app` is a folder, a dict overrides entries, like `flwr run --run-config`.
        node_config: Entries of context.node_config. By default, "partition-id" and
            "num-partitions" are task.part and task.parts.
        **options: Further arguments for parley.Client, such as name and part. For the Message
            API, also arrayrecord_key, configrecord_key and weighted_by_key, as for FedAvg.

    Returns:
        A parley.Client.

    Raises:
        TypeError, ValueError: If the app is not supported, or an argument is invalid.
        FileNotFoundError: If there is no pyproject.toml at a given path.

    Example:
        parley.flower.client(FlowerClient()).run(kit="north.kit")
    """
    if isinstance(app, (str, os.PathLike)):
        app, run_config = _load_app(app, run_config)
    elif isinstance(run_config, (str, os.PathLike)):
        run_config = _read_project(run_config)[2]
    instance = app if isinstance(app, (flwr.client.NumPyClient, flwr.client.Client)) else None
    if instance is not None and (run_config or node_config):
        raise ValueError("run_config and node_config are for a client_fn or a ClientApp; a client "
                         "object has no Context")
    for name, value in (("config", config), ("evaluate_config", evaluate_config)):
        if not (value is None or isinstance(value, Mapping) or callable(value)):
            raise TypeError(f"{name} must be a dict or a function of the round's number, not "
                            f"{type(value).__name__}")
    keys = {name: options.pop(name) for name in KEY_ARGUMENTS if name in options}
    app = _client_app(app)
    adds_noise = any(kind.__name__ == "LocalDpMod"
                     for mod in mods_of(app) for kind in type(mod).__mro__)
    site = _Site(App.of(app, keys), instance,
                 None if parameters is None else _named(parameters),
                 {"train": config, "evaluate": evaluate_config},
                 flatten_dict(dict(run_config or {})), dict(node_config or {}),
                 None if adds_noise else next((mod.__name__ for mod in mods_of(app)
                                               if getattr(mod, "__name__", "") in _CLIPPING), None))
    # An app creates its objects during a task, so only the import shows that it uses Opacus.
    return _FlowerClient(site, options, adds_noise or "opacus" in sys.modules)


def to_list(parameters: Mapping[str, Any]) -> list[Array]:
    """Return parameters, such as run.parameters, as the list that a NumPyClient takes.

    Tensors named "0", "1", ... or "arr_0", "arr_1", ... are ordered by their numbers. Other
    tensors keep the order of the dict.
    """
    return [parameters[name] for name in _by_number(parameters) or parameters]


class _FlowerClient(Adapter):
    """A client that asks for its initial model only when that is needed, as Flower does."""

    def __init__(self, site: _Site, options: Mapping[str, Any], adds_noise: bool) -> None:
        trains, evaluates = site.handles("train"), site.handles("evaluate")
        if not (trains or evaluates):
            raise ValueError("the Flower client can neither train nor evaluate: it needs fit or "
                             "evaluate, or @app.train() or @app.evaluate() without an action name")
        train: Any = site.train if trains else None
        super().__init__(train, site.evaluate if evaluates else None, options,
                         parameters=site.given, check=site.check,
                         select=None if site.given is None else site.select,
                         adds_noise=adds_noise, exclusive=site.instance)
        self._initial_model = functools.cache(
            functools.partial(site.initial, *options.get("part", (0, 1))))

    @property
    def parameters(self) -> Mapping[str, Any] | None:
        """The initial model: the argument `parameters`, or else get_parameters(), or None."""
        return self._initial_model()


class _Site:
    """Turns tasks into a Flower app's arrays, config and context.

    Several clients may share one instance: whatever belongs to a client is in its tasks.
    """

    def __init__(self, app: App, instance: Any, given: Parameters | None,
                 configs: Mapping[str, Config], run_config: Mapping[str, Any],
                 node_config: Mapping[str, Any], clipping_mod: str | None) -> None:
        self._clipping_mod = clipping_mod  # the name of a mod that expects central noise
        self.given = given  # the user's initial model
        self._app, self.instance = app, instance
        self._configs, self._run_config, self._node_config = configs, run_config, node_config
        self._reported: tuple[str, ...] = ()

    def handles(self, kind: str) -> bool:
        if self.instance is None:
            return self._app.handles(kind)
        method = "fit" if kind == "train" else kind
        return (getattr(type(self.instance.to_client()), method)
                is not getattr(flwr.client.Client, method))

    def initial(self, part: int, parts: int) -> Parameters | None:
        if self.given is not None or not self._app.takes_list:
            return self.given
        ask = functools.partial(self._app.initial,
                                self._context(0, "", part, parts, {}, common.RecordDict()))
        # The number of clients is not known yet. A client_fn may cache data that it divided
        # by num-partitions, or initialize CUDA, and the clients must not inherit either.
        forks = self.instance is None and sys.platform == "linux" and not prevents_fork()
        return _forked(ask) if forks else ask()

    def select(self, names: Collection[str]) -> Parameters:
        assert self.given is not None
        ours, theirs = _by_number(self.given), _by_number(names)
        if theirs and len(theirs) == len(ours):
            return dict(zip(theirs, to_list(self.given)))
        return self.given

    def check(self, config: Any) -> None:
        if self._clipping_mod and not config.privacy.HasField("dp"):
            raise ValueError(f"the ClientApp uses {self._clipping_mod}, which leaves the noise to "
                             "Flower's strategy, so this run would add none; set privacy.dp with "
                             "unit: CLIENT, or run the whole app with `parley run APP`")
        refuse_unsupported(config, "parley.flower.client",
                           ["local", "aggregation.scaffold", "aggregation.fed_nova",
                            "data.held_out", "data.images"],
                           [value.name for value in config.round_values])
        _users.pop((os.getpid(), id(self.instance)), None)
        self._report_copies(config)
        if self.given is not None:
            return
        model = config.model.custom
        if _proto.LOCAL in [*(rule.rule for rule in model.merge),
                            *(tensor.merge for tensor in model.spec.tensors)]:
            raise ValueError("the run has LOCAL tensors, which start from each client's own "
                             "values; pass parameters=... to parley.flower.client")
        if (self._app.takes_list and config.start.file.endswith(".safetensors")
                and not _by_number([tensor.name for tensor in model.spec.tensors])):
            raise ValueError("the Flower client takes a list of arrays, but start.file is a "
                             ".safetensors file, which does not keep the order of a model's "
                             "tensors; use an .npz file, or pass the model's state_dict to "
                             "parley.flower.client as parameters=...")

    def train(self, parameters: Parameters, task: Task) -> Update:
        names = self._names(parameters)
        update: Update = self._call("train", parameters, task)
        return Update({names.get(key, key): values for key, values in update.parameters.items()},
                      update.examples, update.metrics)

    def evaluate(self, parameters: Parameters, task: Task) -> Evaluation:
        evaluation: Evaluation = self._call("evaluate", parameters, task)
        if evaluation.examples:
            require_measures(task.config, evaluation.metrics)
        return evaluation

    def _report_copies(self, config: Any) -> None:
        copied = tuple(tensor.name for tensor in config.model.custom.spec.tensors
                       if tensor.merge == _proto.COPY)
        if copied and copied != self._reported:
            self._reported = copied
            _log.warning("the arrays %s%s are taken from the first client, and rounded if they "
                         "start as integers, whereas Flower averages them; to average them, make "
                         "them floats in the initial model", ", ".join(copied[:3]),
                         f" and {len(copied) - 3} more" if len(copied) > 3 else "")

    def _names(self, parameters: Parameters) -> dict[str, str]:
        """Returns the names of the run's tensors by Flower's keys, in the client's order."""
        if numbered := _by_number(parameters):
            return {str(i): name for i, name in enumerate(numbered)}
        return {name: name for name in self.given or parameters}

    def _call(self, kind: str, parameters: Parameters, task: Task) -> Any:
        self._refuse_sharing(task)
        arrays = {key: parameters[name] for key, name in self._names(parameters).items()}
        for key, own in (self.given or {}).items():
            if key in arrays and arrays[key].dtype != own.dtype:
                arrays[key] = cast(arrays[key], own.dtype)
        configs = {name: dict(given(task.round) if callable(given) else given or {})
                   for name, given in self._configs.items() if name == kind or not callable(given)}
        own_values = {key: value for entries in (self._run_config, *configs.values())
                      for key, value in entries.items()}
        from_run = overrides(task, {**own_values, **configs[kind]})
        config = {self._app.round_key: task.round, **configs[kind], **from_run}
        context = self._context(derive(task.config.name, task.config.seed), task.client, task.part,
                                task.parts, from_run, task.state.get(_STATE) or common.RecordDict())
        try:
            result = getattr(self._app, kind)(arrays, config, context, task.round)
        except KeyError as error:
            _log.warning(
                "the Flower client did not find the key %s. Its config has %s, and its run_config "
                "has %s; to add an entry that your ServerApp sent, pass %s=... to "
                "parley.flower.client", error, list(config), list(context.run_config),
                "config" if kind == "train" else "evaluate_config")
            raise
        task.state[_STATE] = context.state
        return result

    def _context(self, run_id: int, name: str, part: int, parts: int,
                 from_run: Mapping[str, Any], state: Any) -> Any:
        return common.Context(
            run_id=run_id, node_id=derive(name), state=state,
            node_config={"partition-id": part, "num-partitions": parts, **self._node_config},
            run_config={**self._run_config, **from_run})

    def _refuse_sharing(self, task: Task) -> None:
        if task.parts > 1 and {"partition-id", "num-partitions"} & self._node_config.keys():
            raise ValueError("node_config sets the partition, but this client is also part "
                             f"{task.part} of {task.parts}; remove partition-id and "
                             "num-partitions from node_config")
        if self.instance is not None and (
                task.parts > 1
                or _users.setdefault((os.getpid(), id(self.instance)), task.client)
                != task.client):
            raise ValueError("several clients cannot share one Flower client object, since they "
                             "would have the same data and state; pass a client_fn that reads "
                             'context.node_config["partition-id"], or give parley.run a list '
                             "of clients, each with its own object")


def _client_app(app: Any) -> Any:
    if isinstance(app, flwr.client.ClientApp):
        return app
    if isinstance(app, (flwr.client.NumPyClient, flwr.client.Client)):
        return flwr.client.ClientApp(lambda context: app.to_client())
    if callable(app) and not isinstance(app, (type, flwr.server.ServerApp)):
        return flwr.client.ClientApp(app)
    given = f"the class {app.__name__}" if isinstance(app, type) else type(app).__name__
    raise TypeError("expected a Flower NumPyClient or Client object, a client_fn, a ClientApp or "
                    f"the folder of a Flower app, but got {given}")


def _read_project(path: Path) -> tuple[pathlib.Path, dict[str, Any], dict[str, Any]]:
    """Returns an app's folder, its components and its run config."""
    folder = pathlib.Path(path).absolute()
    if folder.name == "pyproject.toml":
        folder = folder.parent
    app = get_project_config(folder)["tool"]["flwr"]["app"]
    return folder, app["components"], flatten_dict(app.get("config"))


def _load_app(path: Path, changes: Any) -> tuple[Any, dict[str, Any]]:
    """Imports the ClientApp of an app's folder, and returns it with its run config."""
    folder, components, run_config = _read_project(path)
    if not isinstance(changes or {}, Mapping):
        raise TypeError("with an app's folder, run_config must be a dict of entries to override")
    changes = flatten_dict(dict(changes or {}))
    if unknown := sorted(changes.keys() - run_config.keys()):
        raise ValueError(f"run_config sets {unknown}, but [tool.flwr.app.config] in "
                         f"{folder / 'pyproject.toml'} has only {sorted(run_config)}")
    if "clientapp" not in components:
        raise ValueError(f"{folder / 'pyproject.toml'} does not name a clientapp")
    if str(folder) not in sys.path:
        sys.path.insert(0, str(folder))
    return pkgutil.resolve_name(components["clientapp"]), {**run_config, **changes}


def _named(parameters: Any) -> Parameters:
    """Returns a copy of an initial model. Lists get the keys that Flower gives them."""
    if isinstance(parameters, common.Parameters):
        parameters = common.parameters_to_ndarrays(parameters)
    elif isinstance(parameters, common.ArrayRecord):
        return read_arrays(parameters)
    if isinstance(parameters, Sequence) and not isinstance(parameters, (str, bytes)):
        parameters = {str(i): values for i, values in enumerate(parameters)}
    if not isinstance(parameters, Mapping):
        raise TypeError("parameters must be a list or a dict of arrays, or an ArrayRecord, not "
                        f"{type(parameters).__name__}")
    return {name: np.array(values.detach().cpu().numpy() if hasattr(values, "detach") else values)
            for name, values in parameters.items()}


def _by_number(names: Collection[str]) -> list[str]:
    """Returns the names in order if they number the items of a list, and otherwise []."""
    numbered = {int(match[1]): name for name in names
                if (match := re.fullmatch(r"(?:arr_)?([0-9]+)", name))}
    complete = sorted(numbered) == list(range(len(names)))
    return [numbered[i] for i in range(len(names))] if complete else []


def _forked(get_parameters: Callable[[], Parameters | None]) -> Parameters | None:
    """Returns or raises what the function does in a temporary process."""
    receiver, sender = multiprocessing.Pipe(duplex=False)
    with receiver, sender:
        worker = Worker("get_parameters()", lambda: sender.send(get_parameters()), lambda: None)
        try:
            while not receiver.poll(0.05):
                worker.poll()
            sender.close()  # so that recv() fails if the process dies
            parameters: Parameters | None = receiver.recv()
            return parameters
        except Exception:
            _log.warning("the client_fn failed to provide the initial model in a temporary "
                         "process; pass parameters=... to parley.flower.client to skip that call")
            raise
        finally:
            worker.stop()
            worker.join()
