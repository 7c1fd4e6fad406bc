"""parley.torch.Site: the hook that turns an optimizer's steps into rounds."""

from __future__ import annotations

import atexit
import collections
import contextlib
import logging
import math
import os
import sys
import time
from collections.abc import Collection, Iterator
from typing import Any, NamedTuple

import torch

from .. import _proto
from .._dial import Path
from .._job import DivergenceError
from .._wire import Array, Spec
from .connection import Connection
from .ranks import Ranks
from .snapshot import Snapshot, has_stepped
from .weights import Weights

_log = logging.getLogger("parley")


class _Round(NamedTuple):
    number: int
    begin: int  # the elements that it sends
    end: int
    model_hash: int | None  # None in a gossip run


class Site:
    """Synchronizes your own training loop with those of other sites.

    Create it just before the loop, after loading any checkpoint. It joins a run with `loop`,
    waits for the run's model, and loads it. From then on, optimizer.step() ends a round after
    every loop.steps calls. When the run finishes, the model has its result, and further steps
    change no parameter. Under torch.distributed, create it in every rank: together they are one
    site. See docs/language-models.md.

    Attributes:
        config: The run file with all defaults filled in.
        part, parts: This site's index and the number of sites under `parley run`, or else 0, 1.
        finished: Whether the run has finished.
        idle_seconds: The time that the loop has spent synchronizing and waiting since it began.

    Example:
        site = parley.torch.Site(model, optimizer, kit="north/member.kit")
        for batch in loader:
            ...
            optimizer.step()
    """

    def __init__(self, model: torch.nn.Module, optimizer: torch.optim.Optimizer,
                 **options: Any) -> None:
        """Join a run.

        Args:
            model: The module whose trainable parameters and buffers are synchronized.
            optimizer: The optimizer whose steps are counted. It keeps its state across rounds.
            **options: `name` and `labels` of parley.Client, and the arguments of its run().
                The defaults of server, kit, site, state, name, save_model and max_offline are
                the environment variables PARLEY_SERVER, PARLEY_KIT and so on.

        Raises:
            ValueError: If an argument is invalid.
            Refused, Unreachable: As Client.run does. optimizer.step() raises RuntimeError if the
                run fails or is stopped later, unless gossip peers have computed their average.
        """
        # Accelerate and Lightning wrap the optimizer that takes the steps.
        while isinstance(inner := getattr(optimizer, "optimizer", None), torch.optim.Optimizer):
            optimizer = inner
        if set(model.parameters()).isdisjoint(
                p for group in optimizer.param_groups for p in group["params"]):
            raise ValueError("the optimizer has none of the model's parameters; one that trains "
                             "its own copies, as DeepSpeed does, would undo each round")
        self._optimizer, self._ranks = optimizer, Ranks()
        self._weights = Weights(model, self._ranks)
        if path := os.environ.get("PARLEY_WRITE_START"):  # `parley run` only needs the model.
            self._weights.save(path)
            sys.exit(0)
        self.part = int(os.environ.get("PARLEY_PART", 0))
        self.parts = int(os.environ.get("PARLEY_PARTS", 1))
        self.config: Any = None
        self.finished = False
        self.idle_seconds = 0.0
        self._round = _Round(0, 0, 0, None)
        self._checkpoints: Collection[int] = ()  # the rounds that a gossip run may go back to
        self._taken = 0  # steps in this round
        self._sent_at: int | None = None  # the step after which its update was sent
        self._counts: collections.defaultdict[str, Any] = collections.defaultdict(int)
        self._round_weights: list[float] = []  # those behind the next update
        self._stepping = self._warned = False
        self._connection: Any = None  # only at the first rank
        self._pid = os.getpid()
        self._hooks = [optimizer.register_step_pre_hook(self._before_step),
                       optimizer.register_step_post_hook(self._after_step)]
        atexit.register(self._at_exit)
        with self._leaving_on_error():
            options.setdefault("max_model_bytes", max(8 * self._weights.elements, 1 << 30))
            self._ranks.on_rank_zero(
                lambda: setattr(self, "_connection", Connection(self._weights.check, options)))
            self._receive()
            if self.step == 0 and has_stepped(optimizer):
                _log.warning("the optimizer has taken steps, but the run is at its start, so "
                             "start.file has replaced the weights of any checkpoint")
            self._snapshot = Snapshot(optimizer, self._ranks, self._folder)
            if self._folder:
                self._snapshot.restore(self._round.number - 1, self._checkpoints)

    @property
    def step(self) -> int:
        """The number of steps that the run has taken. A site that joins late starts above 0."""
        if self.finished:
            return self.total_steps
        return int((self._round.number - 1) * self.config.loop.steps + self._taken)

    @property
    def total_steps(self) -> int:
        """The number of steps in the whole run."""
        return int(self.config.stop.rounds * self.config.loop.steps)

    @property
    def counts_tokens(self) -> bool:
        """Whether the run weights updates by their tokens."""
        return bool(self.config.loop.weight == self.config.loop.TOKENS)

    def record(self, *, tokens: Any = None, loss: Any = None) -> None:
        """Count one batch of this rank, before its optimizer step. Both may be tensors.

        Args:
            tokens: The batch's number of tokens. Required if loop.weight is TOKENS.
            loss: Its loss. The run reports the mean of each round.
        """
        for name, value in (("tokens", tokens), ("loss", loss)):
            if value is not None:
                self._counts[name] += value.detach().float() if torch.is_tensor(value) else value
        self._counts["losses"] += loss is not None

    def close(self) -> None:
        """Leave the run, and detach from the optimizer. The end of a with statement calls it.

        If the loop has ended within the last round, that round is completed first.
        """
        with self._leaving_on_error():
            if self._hooks and not self.finished and self._taken > 0 \
                    and self._round.number == self.config.stop.rounds:
                if self._sent_at is None:
                    self._send()
                self._receive()
        self._leave()

    def __enter__(self) -> Site:
        return self

    def __exit__(self, _: object, error: BaseException | None, __: object) -> None:
        self.close() if error is None else self._leave()

    @contextlib.contextmanager
    def _leaving_on_error(self) -> Iterator[None]:
        try:
            yield
        except BaseException:
            self._leave()
            raise

    def _at_exit(self) -> None:
        if os.getpid() != self._pid:  # a forked process, such as a loader's worker
            return
        if self._ranks.size > 1 or hasattr(sys, "last_value"):  # Python sets it after an error.
            return self._leave()
        self.close()
        if self.finished:
            _log.warning("the loop ended within the last round, so a model that it saved is not "
                         "the run's result; call site.close() first")

    def _leave(self) -> None:
        atexit.unregister(self._at_exit)
        while self._hooks:
            self._hooks.pop().remove()
        if self._connection is not None and self._round.number:
            _log.warning("this site leaves the run at step %d of %d, so its model is not the "
                         "run's result", self.step, self.total_steps)
            self._disconnect(f"its loop ended at step {self.step} of {self.total_steps}")
        self._disconnect()

    def _disconnect(self, reason: str = "its loop has ended") -> None:
        connection, self._connection = self._connection, None
        if connection is not None:
            connection.close(reason)

    def _before_step(self, _: object, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        self._stepping = not self.finished
        if self._stepping:
            return None
        if not self._warned:
            self._warned = True
            _log.warning("the run has finished, so further steps change no parameter; end the "
                         "loop if site.finished is true, or call site.close() to train on alone")
        # Optimizers skip the parameters that have no gradient.
        closure = args[1] if len(args) > 1 else kwargs.get("closure")
        loss = closure and closure()
        self._optimizer.zero_grad(set_to_none=True)
        return closure and (args[:1], {**kwargs, "closure": lambda: loss})

    def _after_step(self, *_: object) -> None:
        if not self._stepping:  # The hooks run twice if a step calls that of its base class.
            return
        self._stepping = False
        begin = time.monotonic()
        self._taken += 1
        self._counts["steps"] += 1
        with self._leaving_on_error():
            self._advance()
        self.idle_seconds += time.monotonic() - begin

    def _advance(self) -> None:
        loop = self.config.loop
        cancelled, overdue = self._ranks.on_rank_zero(self._poll)
        if cancelled:
            self._receive()
            overdue = False
        if self.finished or self._taken == 0:
            return
        if self._sent_at is None and (overdue or self._taken >= loop.steps - loop.delay):
            if self._checkpoints and self._is_checkpoint():
                self._save(required=True)  # First, so that the peer's checkpoint never lacks it.
            self._send()
            overdue = False
        if self._sent_at is not None and (overdue or self._taken >= self._sent_at + loop.delay):
            self._save(required=self._is_checkpoint())
            self._receive()
            if self.finished and self._checkpoints:  # A run that ends early resumes from here.
                self._save(required=True)

    def _is_checkpoint(self) -> bool:
        return self._round.number in (self.config.stop.rounds, *self._checkpoints)

    def _save(self, required: bool) -> None:
        if self._folder:
            self._snapshot.maybe_save(self._round.number, self._checkpoints, required)

    def _poll(self) -> tuple[bool, bool]:
        """Returns whether the round has been cancelled, and whether loop.max_seconds is over."""
        loop, call = self.config.loop, self._connection.call
        if call is not None:
            call.progress(min(self._taken / (loop.steps - loop.delay), 1))
        return (call is not None and call.cancelled.is_set(),
                0 < loop.max_seconds <= self._connection.waited())

    def _block(self, index: int) -> Array | None:
        block: Array | None = self._connection and self._connection.block(index)
        return block

    def _send(self) -> None:
        steps = self._counts["steps"]
        tokens, loss, losses = map(sum, zip(*self._ranks.gather(
            [float(self._counts[name]) for name in ("tokens", "loss", "losses")])))
        self._counts.clear()
        if self.counts_tokens and not 0 < tokens < math.inf:
            raise ValueError(f"loop.weight is TOKENS, but this round has {tokens:g} tokens; call "
                             "site.record(tokens=...) for each batch")
        self._round_weights.append(tokens if self.counts_tokens else steps)
        del self._round_weights[:-self.config.loop.fragments]
        self._weights.store(self._spec, self._block(0), self._round.begin, self._round.end,
                            self._block(0 if self._round.model_hash is None else 1))
        self._sent_at = self._taken
        if self._connection is not None:
            self._connection.answer(
                examples=sum(self._round_weights), local_steps=min(steps, self.config.loop.steps),
                metrics={"loss": loss / losses} if losses and math.isfinite(loss) else {})

    def _next_task(self) -> tuple[bytes | None, bytes]:
        task = self._connection.receive()
        return (None if task is None else task.SerializeToString(),
                self._connection.begin.SerializeToString())

    def _receive(self) -> None:
        """Waits for the next round or the run's end, and takes its model."""
        task_bytes, begin_bytes = self._ranks.on_rank_zero(self._next_task)
        begin = _proto.BridgeBegin.FromString(begin_bytes)
        self.config, self._spec = begin.config, Spec.from_proto(begin.spec)
        self._folder: str = begin.state_folder
        if task_bytes is None:
            self._weights.load_file(self._spec, self._connection and self._connection.final_model)
            self.finished = True
            atexit.unregister(self._at_exit)
            return self._disconnect()
        task, last, sent = _proto.BridgeTask.FromString(task_bytes), self._round, self._sent_at
        self._checkpoints = set(task.keep_state_rounds) if self.config.HasField("gossip") else ()
        part = task.fragment
        self._round = (_Round(task.round, part.begin, part.end, part.model_hash)
                       if task.HasField("fragment")
                       else _Round(task.round, 0, self._spec.elements, None))
        if self._round == last and sent is None and task.HasField("fragment"):
            return  # A restarted coordinator asks for the round that is under way.
        if sent is not None and task.round == last.number + 1:
            self._weights.load(self._spec, self._block(0), last.begin, last.end,
                               self.config.loop.keep)
        else:
            if last.number:
                if not self._weights.are_finite():
                    raise DivergenceError("training diverged: the model contains NaN or infinite "
                                          "values; try a smaller step size")
                _log.warning("this site was in round %d, and continues with the run's model in "
                             "round %d", last.number, task.round)
            self._weights.load(self._spec, self._block(0), 0, self._spec.elements, 0)
            self._counts.clear()
            self._round_weights.clear()
        self._taken, self._sent_at = 0, None


def save(model: torch.nn.Module, path: Path) -> None:
    """Write the tensors that a Site synchronizes to a .safetensors file, for a run's start.file.

    Under torch.distributed, call it in every rank.
    """
    Weights(model, Ranks()).save(path)
