"""Gives the app's own strategy replies that all hold the means of a secure sum."""

from __future__ import annotations

import collections
import contextlib
import functools
import math
import os
import sys
import threading
import traceback
from collections.abc import Callable, Iterable, Iterator
from typing import Any, NoReturn

import numpy as np
from flwr import common
from flwr.server import ClientManager

from . import codec, internals
from .grid import ParleyGrid
from .held_reply import HIDDEN_KEY
from .host import UsageError, say
from .made_up import Group
from .means import Means, Terms
from .outline import Field, Outline, Question, Weighting, join, layout_of, split, summed
from .progress import RunFailed
from .rehearsal import Undecided
from .strategies import StrategyCall
from .strategy_check import StrategyCheck
from .verdict import NeedsSingleReplies

MIN_NODES = 3  # of a secure sum

_MAX_UNSUMMED_ROUNDS = 3
_MAX_ERROR = 1e-3  # of an imprecise array; a larger one ends the run


class _Sealed(common.RecordDict):  # type: ignore[misc]
    """Stands for a reply's content, or for its FitRes or EvaluateRes, while its site holds it."""

    status = common.Status(common.Code.OK, "Success")

    def __init__(self, node: int, outline: Outline, refuse: Callable[[str], NoReturn]) -> None:
        object.__setattr__(self, "sealed", (node, outline, refuse))

    def __getattribute__(self, name: str) -> Any:
        if name not in ("sealed", "status", "__class__"):
            frame = next(frame for frame, _ in traceback.walk_stack(sys._getframe(1))
                         if not frame.f_globals["__name__"].startswith(("flwr.", "collections")))
            self.sealed[2]("the ServerApp reads a node's reply outside its strategy's aggregation, "
                           f"in {frame.f_code.co_filename}:{frame.f_lineno}")
        return object.__getattribute__(self, name)

    def __repr__(self) -> str:
        return "<a reply that its site holds for a secure sum>"


class SecureGrid(ParleyGrid):
    """Run the ServerApp within watching(). Nodes reply with outlines, and their numbers are summed
    when the app passes those replies to its strategy. A refusal raises UsageError.

    `initial_model` returns the reply to a message that asks a node for its parameters.
    """

    def __init__(self, run: Any, min_nodes: int, initial_model: Callable[[Any], Any],
                 vouched: bool = False) -> None:
        super().__init__(run, min_nodes)
        self._initial_model = initial_model
        self._refusal: UsageError | None = None
        self._check = StrategyCheck(vouched, self.warn)
        self._instructions: dict[int, tuple[Any, Any]] = {}  # the latest, and its content, by node
        self._timeout = math.inf
        self._seen: dict[int, None] = {}  # every node so far
        self._unsummed_rounds = 0  # in a row, in which training replies were not summed
        os.register_at_fork(after_in_child=self._become_copy)

    def _become_copy(self) -> None:
        # The thread that holds the lock no longer exists, and a lost node would never return.
        self._changed = threading.Condition()
        setattr(self, "get_node_ids", lambda: list(self._seen))

    @contextlib.contextmanager
    def watching(self) -> Iterator[None]:
        say("every reply will hold the means over the nodes, and so will anything that the app "
            "logs or saves for single nodes")
        with super().watching(), internals.results_read_by(
                lambda read, content: content if isinstance(content, _Sealed) else read(content)):
            try:
                yield
            finally:
                self._check_refusal()  # The app may have caught it.

    def push_messages(self, messages: Iterable[Any]) -> list[str]:
        self._check_refusal()
        messages = list(messages)
        for message in messages:
            type_ = message.metadata.message_type
            if (type_.partition(".")[0] not in ("train", "evaluate")
                    or message.metadata.dst_node_id not in self._instructions):
                self._refuse(f"the ServerApp sends a {type_} message that is not from a strategy, "
                             "so it would read single replies")
        return super().push_messages(messages)

    def pull_messages(self, *ids: Any, **named: Any) -> list[Any]:
        return [self._seal(reply) for reply in super().pull_messages(*ids, **named)]

    def send_and_receive(self, messages: Iterable[Any], *,
                         timeout: float | None = None) -> list[Any]:
        messages, self._timeout = list(messages), timeout or math.inf
        if self.sent or [one.metadata.message_type for one in messages] != ["get_parameters"]:
            return super().send_and_receive(messages, timeout=timeout)
        say("the initial model comes from the coordinator's copy of the ClientApp, because a "
            "site's would not be in a sum")
        try:
            return [self._initial_model(messages[0])]
        except Exception as error:
            self._refuse(f"the strategy has no initial_parameters, and the ClientApp raises "
                         f"{type(error).__name__} at the coordinator ({error}); give the strategy "
                         "initial_parameters")

    def _seal(self, reply: Any) -> Any:
        if reply.has_content():
            try:
                outline = Outline.from_content(reply.content)
            except ValueError as error:
                return common.Message(error=common.Error(internals.ErrorCode.UNKNOWN, str(error)),
                                      metadata=reply.metadata)
            reply.content = _Sealed(reply.metadata.src_node_id, outline, self._refuse)
        return reply

    def _handle(self, call: StrategyCall) -> Any:
        self._check_refusal()
        title = call.title.replace(".configure", ".aggregate")
        try:
            return (self._aggregate if call.name.startswith("aggregate") else self._plan)(call)
        except NeedsSingleReplies as why:
            self._refuse(f"the mean is not enough for {title}: {why}")
        except Undecided as why:
            self._refuse(
                f"Parley cannot check whether the mean is enough for {title}: {why}. If you know "
                "that it gives the same result if every reply holds the weighted means, vouch "
                "with `mean-is-enough = true` under [tool.parley] in the app's pyproject.toml")

    def _plan(self, call: StrategyCall) -> list[Any]:
        instructions = list(super()._handle(call) or ())
        self._seen.update(dict.fromkeys(self.get_node_ids()))
        equal = collections.defaultdict(list)
        for instruction, (_, content) in zip(instructions, call.messages(instructions)):
            equal[(*codec.encode_content(content),)].append(instruction)
        if len(equal) == 1 and not call.trains:
            instructions += self._more_evaluators(call, instructions)
        elif fewest := [len(same) for same in equal.values() if len(same) < MIN_NODES]:
            self._refuse(f"{call.title} sends a message to only {fewest[0]} of the nodes, but a "
                         f"secure sum needs {MIN_NODES} that get the same arrays and config")
        messages = call.messages(instructions)
        self._instructions.update({node: (instruction, content) for instruction, (node, content)
                                   in zip(instructions, messages)})
        if call.trains and instructions:
            self._check.before_training(call, {node: self._instructions[node][0]
                                               for node, _ in messages}, messages[0][1])
        return instructions

    def _more_evaluators(self, call: StrategyCall, instructions: list[Any]) -> list[Any]:
        if len(instructions) >= MIN_NODES:
            return []
        self.warn(f"{MIN_NODES} nodes evaluate instead of {len(instructions)}, because a secure "
                  "sum needs as many.")
        first, asked = instructions[0], dict(call.messages(instructions))
        others = [node for node in self.get_node_ids() if node not in asked]
        others = others[:MIN_NODES - len(instructions)]
        if call.is_older:
            return [(proxy, first[1]) for proxy in call.find(ClientManager)[0].all().values()
                    if proxy.node_id in others]
        return [self.create_message(first.content, first.metadata.message_type, node,
                                    first.metadata.group_id) for node in others]

    def _aggregate(self, call: StrategyCall) -> Any:
        replies, *failures = call.find(list) or [[]]
        sealed = [reply[1] if call.is_older else reply.content if reply.has_content() else None
                  for reply in replies]
        outlines = dict(one.sealed[:2] for one in sealed if isinstance(one, _Sealed))
        if not outlines:
            return super()._handle(call)
        errors = list(failures[0]) if call.is_older else [
            reply for reply in replies if reply.has_error()]

        def with_replies(given: list[Any]) -> StrategyCall:
            return call.replace(list, *([given, errors] if call.is_older else [given + errors]))

        diverged = self._find_diverged(outlines)
        groups = self._group({node: one for node, one in outlines.items() if node not in diverged})
        groups = [group for group in groups if len(group.instructions) >= MIN_NODES]
        means: dict[int, Any] = {}
        why = dict.fromkeys(outlines, f"fewer than {MIN_NODES} nodes have replied") | diverged
        check: contextlib.AbstractContextManager[None] = contextlib.nullcontext()
        if groups:
            step = self._check.before_sum(with_replies([]), groups)
            if (errors and call.trains and not getattr(call.strategy, "accept_failures", True)
                    and not self._check.gives_model(step)):
                # A sum would bind the unchanged model to these nodes.
                return super()._handle(with_replies([]))
            for group in groups:
                reason = "the node was lost during the secure sum"
                try:
                    means.update(self._sum(group, outlines, step.weighting))
                except ConnectionError as error:
                    reason = str(error)
                why.update(dict.fromkeys(group.instructions, reason))
            step.groups = [group for group in groups if group.means]
            check = self._check.after_sum(step)
        for content in means.values():
            self.report("train" if call.trains else "evaluate", content)
        lost = [node for node in outlines if node not in means]
        for reason in sorted({why[node] for node in lost}):
            self.warn(f"{call.title} gets failures in place of replies that are in no secure sum: "
                      f"{reason}.")
        self._progress.failed.update(lost)
        if call.trains:
            self._unsummed_rounds = 0 if means else self._unsummed_rounds + 1
            if groups and self._unsummed_rounds >= _MAX_UNSUMMED_ROUNDS:
                raise RunFailed(f"the model has not changed for {self._unsummed_rounds} rounds, "
                                f"because no secure sum could be opened: {why[lost[0]]}")
        errors += [RuntimeError(why[node]) if call.is_older else common.Message(
            common.Error(internals.ErrorCode.UNKNOWN, why[node]),
            reply_to=self._instructions[node][0]) for node in lost]
        with check:
            return super()._handle(with_replies([
                call.reply(self._instructions[node][0], means[node])
                for node in outlines if node in means]))

    def _find_diverged(self, outlines: dict[int, Outline]) -> dict[int, str]:
        """Returns the reason for each node that has infinities which are no common mask."""
        diverged = {}
        for node, outline in outlines.items():
            for name, places in outline.places.items():
                others = [one.places for one in outlines.values() if one.message == outline.message]
                if min(places, default=0) >= 0:
                    continue
                lists = [one.get(name) or [0] for one in others]
                if any(min(one) >= 0 for one in lists):
                    diverged[node] = f"{name} is infinite in a way that other nodes do not share"
                elif 2 * lists.count(places) <= len(lists):
                    diverged[node] = (f"the infinite or large values of {name} differ from those "
                                      "of most nodes")
        return diverged

    def _group(self, outlines: dict[int, Outline]) -> list[Group]:
        equal = collections.defaultdict(list)
        for node, outline in outlines.items():
            arrays = [field for field in outline.fields if field.is_array]
            if raw := [field.name for field in arrays if not summed([field])]:
                raise NeedsSingleReplies(f"{raw[0]} is not an array of numbers")
            equal[outline.message, layout_of(arrays)].append(node)
        groups = []
        for (message, _), nodes in equal.items():
            if len(nodes) < MIN_NODES and [key[0] for key in equal].count(message) > 1:
                raise NeedsSingleReplies(f"fewer than {MIN_NODES} nodes return arrays with the "
                                         "same keys and shapes")
            types = collections.defaultdict(list)
            for field in (field for node in nodes for field in outlines[node].fields):
                types[field.place].append(field.type)
            fields = []
            for field in outlines[nodes[0]].fields:
                if len(types[field.place]) < len(nodes):  # Its record is kept.
                    field = Field(field.record, field.kind, "", "empty", ())
                elif len(set(types[field.place])) > 1 and summed([field]):
                    field = field._replace(type=np.result_type(*set(types[field.place])).name)
                fields.append(field)
            for (_, _, key, unsummed, _), found in types.items():
                if key == HIDDEN_KEY:
                    self.warn("An entry of the replies is left out. Its name seems to hold data, "
                              "so the sites have sent neither that nor its value.")
                elif key and len(found) < len(nodes):  # The name may say something about a site.
                    self.warn("Entries that only some nodes have are left out. Their values were "
                              "not sent, but their names have reached the coordinator in the clear"
                              + (f", such as {key}." if key.replace("-", "_").isidentifier()
                                 else "."))
                elif key and unsummed:
                    self.warn(f"The values of the replies' entry {key} were not sent, because they "
                              "are not numbers.")
            unsent = {field.place: field for node in nodes for field in outlines[node].fields
                      if field.key and (field.type == "bytes"
                                        or len(types[field.place]) < len(nodes))}
            groups.append(Group({node: self._instructions[node][0] for node in nodes}, fields,
                                split(self._instructions[nodes[0]][1])[1], [*unsent.values()]))
        return groups

    def _sum(self, group: Group, outlines: dict[int, Outline],
             weighting: Weighting) -> dict[int, Any]:
        """Sets the group's means, and returns the content for each node that is in the sum."""
        fields, own = summed(group.fields), [outlines[node] for node in group.instructions]
        without = {field.name for outline in own for field in summed(outline.fields)}
        places = {name: first for name, first in own[0].places.items()
                  if all(one.places.get(name) == first for one in own)}
        question = Question(own[0].model, own[0].message, layout_of(fields),
                            sorted(without - {field.name for field in fields}), self.sent,
                            weighting, places)
        terms = Terms(fields, weighting, places)
        counted, total, unit = self.secure_sum(group.instructions, question.encode(), terms.scalars,
                                               terms.elements, self._timeout)
        means = terms.means(total, len(counted), unit)
        self._check_means(group, means)
        group.means = means.values
        # All contents share the bytes of the arrays.
        shared = join([one for one in group.fields if one.kind == "arrays"], means.values, str)
        rest = [field for field in group.fields if field.kind != "arrays"]
        return {node: common.RecordDict({
            **{name: common.ArrayRecord(dict(record)) for name, record in shared.items()},
            **join(rest, values, functools.partial(self._check.text, node))})
            for node, values in zip(counted, means.stand_ins)}

    def _check_means(self, group: Group, means: Means) -> None:
        if means.imprecise:
            names = sorted(means.imprecise)
            text = (f"the secure sum has lost digits of {', '.join(names[:5])}"
                    + f" and {len(names) - 5} more arrays" * (len(names) > 5)
                    + ", as it also holds far larger numbers")
            error = max(means.imprecise.values())
            if error > _MAX_ERROR:
                self._refuse(text)
            self.warn(f"T{text[1:]}. The error may be 1e{math.ceil(math.log10(error))}.")
        for field in summed(group.fields):
            if np.isfinite(means.values[field.name]).all():
                continue
            if not field.is_array:
                self.warn(f"The metric {field.key} is NaN or infinite at one or more nodes, and "
                          "therefore in every reply. A mean that would skip those nodes is lost.")
            elif all(np.isfinite(array).all() for array in group.sent.values()):
                self.warn(f"{field.name} has become infinite at all nodes.")

    def _refuse(self, why: str) -> NoReturn:
        self._refusal = self._refusal or UsageError(
            f"this app cannot run with a secure sum, because {why}. Without --secure-sum, it runs "
            "as in Flower")
        raise self._refusal

    def _check_refusal(self) -> None:
        if self._refusal is not None:
            raise self._refusal
