"""A Flower app's folder, and how a run file names the app."""

from __future__ import annotations

import hashlib
import json
import os
import pathlib
import pkgutil
import sys
from collections.abc import Mapping
from typing import Any

from flwr import common

from .internals import (flatten_dict, get_metadata_from_config, get_project_config,
                        parse_config_args, set_sender, toml)

SERVER_NODE_ID = 1  # as in Flower

_DEFAULT_NODES = 2  # as in Flower's simulation
_VERSION, _RUN_CONFIG = "flower.version", "flower.run_config"  # keys of model.custom.params


class Project:
    """The pyproject.toml of an app. Raises OSError or ValueError if it is missing or invalid.

    Attributes:
        name: "PUBLISHER/NAME".
        is_vouched_for: Whether the app says that the mean is enough for its strategy.
    """

    def __init__(self, folder: str) -> None:
        self.folder = pathlib.Path(folder).absolute()
        config = get_project_config(self.folder)
        self.name, self.version = get_metadata_from_config(config)
        flower = config["tool"]["flwr"]
        self._components = flower["app"]["components"]
        self._defaults = flatten_dict(flower["app"].get("config"))
        if not {"serverapp", "clientapp"} <= self._components.keys():
            raise ValueError(f"{self.folder}/pyproject.toml must name a serverapp and a clientapp")
        self._federations = flower.get("federations", {})
        own = config["tool"].get("parley", {})
        if own not in ({}, {"mean-is-enough": True}, {"mean-is-enough": False}):
            raise ValueError(f"[tool.parley] in {self.folder}/pyproject.toml may only have "
                             "`mean-is-enough = true`")
        self.is_vouched_for = any(own.values())

    @property
    def offer(self) -> str:
        """The name by which sites offer the app."""
        return f"@{self.name}=={self.version}"

    def default_nodes(self) -> tuple[int, str]:
        """Returns the number of nodes that `flwr run` would simulate, and what sets it."""
        path = pathlib.Path(os.environ.get("FLWR_HOME") or pathlib.Path.home() / ".flwr",
                            "config.toml")
        # Flower moves the app's federations to that file, and they then replace its default.
        source, links = "the app's pyproject.toml", self._federations
        try:
            if "default" not in links and path.is_file():
                source, links = str(path), toml.loads(path.read_text()).get("superlink", {})
            nodes = links.get(links.get("default"), {}).get("options", {}).get("num-supernodes")
            return (_DEFAULT_NODES, "Flower's default") if nodes is None else (int(nodes), source)
        except (AttributeError, TypeError, ValueError) as error:
            raise ValueError(f"cannot read num-supernodes in {source}: {error}") from None

    def load(self, component: str) -> Any:
        """Imports and returns the "serverapp" or the "clientapp"."""
        if str(self.folder) not in sys.path:
            sys.path.insert(0, str(self.folder))
        return pkgutil.resolve_name(self._components[component])

    def run_config(self, changes: Mapping[str, Any]) -> dict[str, Any]:
        """Returns the run config. Raises ValueError if the app lacks a key of `changes`."""
        if unknown := sorted(changes.keys() - self._defaults.keys()):
            raise ValueError(f"the run config sets {', '.join(unknown)}, but the app's "
                             f"[tool.flwr.app.config] has only: {', '.join(self._defaults)}")
        return {**self._defaults, **changes}

    def describe(self, run_config: Mapping[str, Any]) -> dict[str, Any]:
        """Returns the run file's model.custom."""
        return {"name": self.name,
                "params": {_VERSION: self.version, _RUN_CONFIG: json.dumps(run_config)}}

    def run_config_of(self, config: Any) -> dict[str, Any]:
        """Returns the run config in a run file. Raises ValueError if it is for another app."""
        app = config.model.custom
        if (app.name, app.params.get(_VERSION)) != (self.name, self.version):
            raise ValueError(
                f"this site has the Flower app {self.name} {self.version}, but the run is for "
                f"{app.name or 'a built-in model'} {app.params.get(_VERSION, '')}".rstrip())
        changes = json.loads(app.params.get(_RUN_CONFIG, "{}"))
        if not isinstance(changes, dict):
            raise ValueError("the run config from the coordinator is not a JSON object")
        return self.run_config(flatten_dict(changes))


def parse_config(*texts: str) -> dict[str, Any]:
    if stray := [text for text in texts if "=" not in text and not text.endswith(".toml")]:
        raise ValueError(f"expected KEY=VALUE pairs or a .toml file, but got {stray[0]!r}")
    try:
        return dict(parse_config_args(list(texts)))
    except Exception as error:  # Flower raises those of its command-line library.
        raise ValueError(f"cannot read {' '.join(texts)}: {error}") from None


def node_id(client: str) -> int:
    """Returns the node ID of a client's name, which is the same in every run."""
    return int.from_bytes(hashlib.sha256(client.encode()).digest()[:8], "big") >> 1 | 2


def enter_context(run_id: int, node: int, node_config: Mapping[str, Any],
                  run_config: Mapping[str, Any], state: Any = None) -> Any:
    """Returns a Context, and makes its node the sender of new messages in this process."""
    set_sender(run_id, node)
    return common.Context(run_id=run_id, node_id=node, node_config=dict(node_config),
                          state=state or common.RecordDict(), run_config=dict(run_config))
