"""parley.torch.Site: the hook that turns an optimizer's steps into rounds."""

from __future__ import annotations

import atexit
import contextlib
import functools
import logging
import math
import os
import sys
import time
from collections.abc import Collection, Iterator
from typing import Any, NamedTuple

import torch

from .. import _proto
from .._dial import Path, Refused
from .._job import DivergenceError
from .._torch_state import listed
from .._wire import Array, Spec
from .connection import Connection
from .meter import Meter
from .parts import own_part, part_in
from .ranks import Ranks
from .result import ResultGuard
from .schedule import Schedule, seek
from .snapshot import Snapshot, has_stepped
from .weights import Weights

_log = logging.getLogger("parley")
_opened: list[Connection] = []  # by part(), for the next Site
_sites: set[Site] = set()  # those that have joined a run and are not closed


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
        finished: Whether the run has finished.
        idle_seconds: The time that the loop has spent synchronizing and waiting since it began.

    Example:
        site = parley.torch.Site(model, optimizer, kit="north/member.kit")
        for batch in loader:
            ...
            optimizer.step()
    """

    def __init__(self, model: torch.nn.Module, optimizer: torch.optim.Optimizer,
                 scheduler: Any = None, *, with_frozen: bool = False, **options: Any) -> None:
        """Join a run.

        Args:
            model: The module whose trainable parameters and buffers are synchronized.
            optimizer: The optimizer whose steps are counted. It keeps its state across rounds.
            scheduler: A learning-rate scheduler that you step after each optimizer step, or a
                list of them. It follows the run's position after a restart or a missed round.
            with_frozen: Also synchronize the frozen parameters, so that you can unfreeze them.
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
        self._weights = Weights(model, self._ranks, with_frozen)
        self._schedules = [
            one if isinstance(one, Schedule) else Schedule(one, ranks=self._ranks.size)
            for one in (scheduler if isinstance(scheduler, (list, tuple)) else [scheduler])
            if one is not None]
        if path := os.environ.get("PARLEY_WRITE_START"):  # `parley run` only needs the model.
            self._weights.save(path)
            sys.exit(0)
        self._part: tuple[int, int] | None = None
        self.config: Any = None
        self.finished = False
        self.idle_seconds = 0.0
        self._round = _Round(0, 0, 0, None)
        self._checkpoints: Collection[int] = ()  # the rounds that a gossip run may go back to
        self._taken = 0  # steps in this round
        self._sent_at: int | None = None  # the step after which its update was sent
        self._own_steps = 0
        self._meter = Meter()
        self._round_weights: list[float] = []  # those behind the next update
        self._stepping = self._warned = False
        self._connection: Any = None  # only at the first rank
        self._pid = os.getpid()
        self._hooks = [optimizer.register_step_pre_hook(self._before_step),
                       optimizer.register_step_post_hook(self._after_step)]
        self._guard = ResultGuard(self._weights.model, optimizer)
        atexit.register(self._at_exit)
        with self._leaving_on_error():
            self._ranks.on_rank_zero(lambda: self._connect(options))
            self._receive()
            self._weights.adopt(self._spec)
            if self.step == 0 and has_stepped(optimizer):
                _log.warning("the optimizer has taken steps, but the run is at its start, so "
                             "start.file has replaced the weights of any checkpoint")
            self._snapshot = Snapshot(optimizer, self._ranks, self._folder)
            if self._folder and not self.finished:
                self._snapshot.restore(self._round.number - 1, self._checkpoints)
            self._seek(self.step)
        if self.step > 0 and scheduler is None and not self.finished:
            _log.warning("this site joins at step %d; if its learning rate has a schedule, compute "
                         "it from site.step, or pass the scheduler to Site", self.step)
        self._first_positions = [one.position for one in self._schedules]
        self._meter, self._resumed_at = Meter(), time.monotonic()
        _sites.add(self)

    def _connect(self, options: dict[str, Any]) -> None:
        if not _opened:
            options.setdefault("max_model_bytes", max(8 * self._weights.elements, 1 << 30))
            self._connection = Connection(self._weights.check, options)
            return
        connection = self._connection = _opened.pop()
        if others := [name for name in options if options[name] != connection.options.get(name)]:
            raise ValueError("parley.torch.part() has connected this site already, so pass these "
                             f"options to it too: {listed(others)}")
        connection.check = self._weights.check
        try:
            connection.check(connection.begin.config, Spec.from_proto(connection.begin.spec))
        except ValueError as error:
            self._disconnect(str(error))
            raise Refused(str(error)) from None

    @functools.cached_property
    def part(self) -> int:
        """This site's part of a shared corpus, from 0; see parley.torch.part."""
        self._part = _or_whole(self._part)
        return self._part[0]

    @functools.cached_property
    def parts(self) -> int:
        """The number of parts, which is 1 if this site is to use all its data."""
        self._part = _or_whole(self._part)
        return self._part[1]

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

    def record(self, *, tokens: Any = None, loss: Any = None, validation_loss: Any = None) -> None:
        """Count one batch of this rank, before its optimizer step. All may be tensors.

        Args:
            tokens: The batch's number of tokens. Required if loop.weight is TOKENS.
            loss: Its loss, before any scaling. The run reports the mean of each round.
            validation_loss: The result of an evaluation, which goes with the next update.
        """
        self._meter.add(tokens=tokens, loss=loss, validation_loss=validation_loss)

    def check_steps(self, remaining: float) -> None:
        """Compare the number of steps that your loop has left with what the run needs.

        Raises:
            ValueError: If the loop would end before the run's last round. The site then leaves.
        """
        needed = self.total_steps - self.step
        if self.finished or remaining >= needed:
            return
        text = (f"this loop has {remaining:.0f} steps left, but the run needs {needed} more to "
                f"reach loop.steps × stop.rounds = {self.total_steps}")
        may_end_early = len(self.config.stop.ListFields()) > 1
        if not may_end_early and remaining <= max(needed - self.config.loop.steps, 0):
            self._disconnect(text)
            self._leave()
            raise ValueError(f"{text}; train for more steps or epochs, lower stop.rounds, or check "
                             "that the script has not resumed from another run's checkpoint")
        _log.warning("%s", text if may_end_early else f"{text}, so its last round is shorter")

    def close(self) -> None:
        """Leave the run, and detach from the optimizer. The end of a with statement calls it.

        If the loop has ended within the last round, that round is completed first.
        """
        self._complete()
        self._leave()

    def _complete(self) -> None:
        with self._leaving_on_error():
            if self._hooks and not self.finished and self._taken > 0 \
                    and self._round.number == self.config.stop.rounds:
                if self._sent_at is None:
                    self._send()
                self._receive()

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
        # Python sets sys.last_value after an error.
        if self.finished or self._ranks.size > 1 or hasattr(sys, "last_value"):
            return self._leave()
        self.close()
        if self.finished:
            _log.warning("the loop ended within the last round, so a model that it saved is not "
                         "the run's result; call site.close() first")

    def _leave(self) -> None:
        atexit.unregister(self._at_exit)
        _sites.discard(self)
        while self._hooks:
            self._hooks.pop().remove()
        if changed := self._guard.release():
            _log.warning("the script has changed %s since the run finished, so a model that it "
                         "saved after that is not the run's result", listed(changed))
        if self._connection is not None and self._round.number:
            _log.warning("this site leaves the run at step %d of %d, so its model is not the "
                         "run's result", self.step, self.total_steps)
            self._disconnect(f"its loop ended at step {self.step} of {self.total_steps}")
        self._disconnect()

    def _disconnect(self, reason: str = "its loop has ended") -> None:
        connection, self._connection = self._connection, None
        if connection is not None:
            connection.close(reason)

    def _before_step(self, *_: object) -> None:
        self._stepping = not self.finished
        if self._stepping:
            with self._leaving_on_error():
                self._weights.check_still_frozen()
                if self._own_steps == 2 and any(
                        one.period == 1 and one.position == first
                        for one, first in zip(self._schedules, self._first_positions)):
                    raise ValueError("the scheduler does not step after each optimizer step, so "
                                     "it cannot follow the run; do not pass it to Site")
            return
        for schedule in self._schedules:
            schedule.hold()
        if not self._warned and self._own_steps > 0:
            self._warned = True
            _log.warning("the run has finished, so further steps change no parameter; end the "
                         "loop if site.finished is true, or call site.close() to train on alone")

    def _after_step(self, *_: object) -> None:
        if not self._stepping:  # The hooks run twice if a step calls that of its base class.
            return
        self._stepping = False
        begin = time.monotonic()
        self._taken += 1
        self._own_steps += 1
        self._meter.steps += 1
        self._meter.busy_seconds += begin - self._resumed_at
        expected = self.step
        with self._leaving_on_error():
            self._advance()
            if self.step != expected:
                self._first_positions = []
                self._seek(max(self.step - 1, 0))  # The loop steps its scheduler next.
        self._resumed_at = time.monotonic()
        self.idle_seconds += self._resumed_at - begin

    def _seek(self, step: int) -> None:
        if not self.finished:
            seek(self._schedules, step)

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
        steps, (tokens, metrics) = self._meter.steps, self._meter.read(self._ranks)
        if self._round.number > 1 and "idle_share" not in metrics:
            metrics.pop("tokens_per_second", None)  # The other sites' figures include a wait.
        self._meter = Meter(has_waited=True)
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
                metrics=metrics)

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
        if assigned := part_in(begin):
            if self._part not in (None, assigned):
                raise RuntimeError("another site has taken this site's part; restart the script")
            self._part = assigned
        if task_bytes is None:
            self._weights.load_file(self._spec, self._connection and self._connection.final_model)
            self.finished = True
            self._guard.hold(knows_optimizers=self._own_steps > 1)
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
            self._meter = Meter()
            self._round_weights.clear()
        self._taken, self._sent_at = 0, None


def _or_whole(assigned: tuple[int, int] | None) -> tuple[int, int]:
    if assigned is None:
        _log.warning("the run assigns no parts, so this site is part 0 of 1. If the sites share a "
                     "corpus, set loop.parts; if this one has its own data, set PARLEY_PARTS=1")
    return assigned or (0, 1)


def part(**options: Any) -> tuple[int, int]:
    """Return this site's part of a shared corpus and the number of parts.

    They are PARLEY_PART and PARLEY_PARTS if those are set, as under `parley run`, or else those of
    the open Site. Without one, this joins the next run with `loop`, whose coordinator assigns one
    of loop.parts. The next Site or callback uses that connection, so pass the same options to
    both. Under torch.distributed, call it in every rank.

    Example:
        part, parts = parley.torch.part()
        dataset = dataset.shard(parts, part)
    """
    def join() -> tuple[int, int] | None:
        if not _opened:
            connection = Connection(lambda *_: None, {"max_model_bytes": 1 << 40, **options})
            connection.join()
            _opened.append(connection)
        return part_in(_opened[0].begin)

    if own := own_part():
        return own
    for site in _sites:
        return site.part, site.parts
    ranks = Ranks()
    if ranks.size < int(os.environ.get("WORLD_SIZE", 1)):
        raise RuntimeError("call parley.torch.part() after torch.distributed is initialized, as "
                           "it is after TrainingArguments and in Lightning's setup()")
    return _or_whole(ranks.on_rank_zero(join))


def save(model: torch.nn.Module, path: Path, *, with_frozen: bool = False) -> None:
    """Write the tensors that a Site synchronizes to a .safetensors file, for a run's start.file.

    `with_frozen` is as for Site. Under torch.distributed, call it in every rank.
    """
    Weights(model, Ranks(), with_frozen).save(path)
