"""Finds out whether a ServerApp that has returned has achieved anything."""

from __future__ import annotations

import collections
from collections.abc import Mapping
from typing import Any

from flwr.common import Message

from .codec import encode_content
from .strategies import StrategyCall


class RunFailed(RuntimeError):
    """Its text may be shown to all sites."""


class Progress:
    """Follows a run's messages and its strategy's calls.

    Attributes:
        failed: The number of errors that the app has got in place of replies, by node.
    """

    def __init__(self) -> None:
        self.failed: collections.Counter[int] = collections.Counter()
        self._pulled = 0
        self._sent: collections.Counter[str] = collections.Counter()  # by category
        self._answered: collections.Counter[str] = collections.Counter()
        self._aggregations: dict[bool, list[bool]] = {}  # their success, by whether they train
        self._has_model = False  # The strategy has returned one.
        self._models: set[int] = set()  # the hashes of up to two that were sent until then

    def add_message(self, message: Any) -> None:
        self._sent[category_of(message)] += 1
        if not self._has_model and len(self._models) < 2:
            self._models.add(hash((*encode_content(message.content)[1:],)))

    def add_reply(self, reply: Any) -> None:
        self._pulled += 1
        self.failed.update([reply.metadata.src_node_id] * reply.has_error())
        self._answered[category_of(reply)] += reply.has_content()

    def add_call(self, call: StrategyCall, result: Any) -> None:
        if call.name == "configure_fit" and result:  # Flower's SecAgg+ may halt before the end.
            self._aggregations.setdefault(True, [])
        if not call.name.startswith("aggregate") or not (lists := call.find(list)):
            return
        errors = sum(map(len, lists[1:])) if call.is_older else sum(
            isinstance(reply, Message) and reply.has_error() for reply in lists[0])
        replies = sum(map(len, lists)) - errors
        if replies or errors:
            # A strategy of the app may keep its models itself, and return none.
            has_result = not call.trains or isinstance(result, tuple) and result[0] is not None
            self._has_model |= call.trains and has_result
            self._aggregations.setdefault(call.trains, []).append(
                bool(replies) and (has_result or not errors and _may_keep_models(call)))

    def verdict(self, names: Mapping[int, str]) -> list[str]:
        """Returns the warnings for a run that has ended, or raises RunFailed."""
        sent, rounds = sum(self._sent.values()), self._aggregations.get(True)
        kinds = ["train"] if self._sent["train"] else self._sent.keys() - {"get_parameters"}
        if not any(self._answered[kind] for kind in kinds):
            raise RunFailed("the model has not been trained, because " + (
                f"no node has replied to a {' or '.join(sorted(kinds))} message in time and "
                "without an error" if kinds else "the ServerApp has asked no node"))
        if not any(self._aggregations.get(bool(self._sent["train"]), [True])):
            raise RunFailed("the model has not been trained, because the strategy had too few "
                            "usable replies in every round")
        warnings = []
        if rounds and not self._has_model and len(self._models) < 2:
            if len(rounds) > 1 and self._models != {hash(())}:
                raise RunFailed("the model has not been trained, because the strategy has returned "
                                "none, and has sent the same arrays in every round")
            warnings.append("The strategy has returned no model.")
        if self.failed:
            most = ", ".join(f"{count} at {names.get(node, node)}"
                             for node, count in self.failed.most_common(10))
            warnings.append(f"{sum(self.failed.values())} of {sent} messages got an error instead "
                            f"of a reply: {most}.")
        if late := sent - self._pulled:
            warnings.append(f"The ServerApp has not waited for {late} of {sent} replies.")
        if rounds and not all(rounds):
            warnings.append(f"{rounds.count(False)} of {len(rounds)} rounds of training gave no "
                            "new model.")
        return warnings


def category_of(message: Any) -> str:
    return str(message.metadata.message_type.partition(".")[0])


def _may_keep_models(call: StrategyCall) -> bool:
    return not str(getattr(call.method, "__module__", "")).startswith("flwr.")
