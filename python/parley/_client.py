"""A client of one's own: functions on dicts of numpy arrays."""

from __future__ import annotations

import math
import re
import secrets
import socket
import threading
from collections.abc import Callable, Mapping, Sequence
from typing import Any, SupportsFloat, SupportsInt, Union

from . import _proto
from ._dial import Tls, check_address
from ._job import Evaluate, Train, Workbench
from ._memory import usable_memory
from ._own_data import OwnData
from ._session import DATA_FEATURES, Session, register
from ._version import VERSION
from ._wire import encodings


def _new_name() -> str:
    host = re.sub(r"[^A-Za-z0-9._-]", "", socket.gethostname())[:64]
    return f"{host or 'client'}-{secrets.token_hex(4)}"


def _check_feature(path: str) -> None:
    message = _proto.RunConfig.DESCRIPTOR
    for name in path.split("."):
        if message is None or name not in message.fields_by_name or "." not in path:
            raise ValueError(f"features has {path!r}, which is not a field of the run file, such "
                             "as 'local.clip_norm'")
        message = message.fields_by_name[name].message_type


class Client:
    """Trains and evaluates when a coordinator asks.

    The functions get the model as a dict of numpy arrays, by the names of the
    run's model, of the types that its start has (else of its precision, float32
    by default), which are theirs to change, and a Task. What a function raises
    before it has ever worked ends run(). Later it costs this client the task,
    not the run: the coordinator is told why.

    Example: least squares by one gradient step a round.

        def train(parameters, task):
            w = parameters["weight"]
            error = x @ w - t
            w -= 0.1 * x.T @ error / len(t)
            return parley.Update(parameters, examples=len(t),
                                 metrics={"loss": (error ** 2).mean() / 2})

        parley.Client(train, name="site-1").run("localhost:7070")
    """

    def __init__(self, train: Train | None = None, evaluate: Evaluate | None = None, *,
                 name: str | None = None, labels: Mapping[str, str] | None = None,
                 parameters: Mapping[str, Any] | None = None,
                 part: tuple[int, int] = (0, 1), data: Any = None,
                 target: str | None = None, features: Sequence[str] = (),
                 check: Callable[[Any], None] | None = None) -> None:
        """
        train, evaluate: a client is asked only for what it can do.
        name: stays the same from start to start; letters, digits, dots, dashes
            and underscores. Default: the host's name and a few random letters.
        labels: tell the coordinator something about this client.
        parameters: this client's own model. Names and shapes are then compared
            with the run's before the first task, and its LOCAL tensors, which
            never travel, start from here; else from zeros.
        part: which of how many clients this is, as task.part and task.parts.
        data: rows of this client's own, as task.rows: a text as --data of
            parley-client takes it, such as "csv:mine.csv,target=outcome", or a
            DataFrame with `target`. Parley's programs read them.
        features: the run-file options that the functions implement, such as
            "local.clip_norm". A coordinator admits a client to a run with such an
            option only if the client lists it.
        check: is called with each run's task.config before its first task, on
            another thread. It raises ValueError to refuse the run.
        ValueError: there is no function, or an argument is invalid.
        """
        if train is None and evaluate is None:
            raise ValueError("a client needs train, evaluate or both")
        self.name = _new_name() if name is None else name
        if not re.fullmatch(r"[A-Za-z0-9._-]{1,128}", self.name):
            raise ValueError(f"{self.name[:128]!r} is no client name: 1 to 128 letters, digits, "
                             "dots, dashes and underscores")
        if not 0 <= part[0] < part[1]:
            raise ValueError(f"part is {part}; it must be (i, n) with 0 <= i < n")
        if data is None and target is not None:
            raise ValueError("target is given without data")
        for feature in features:
            _check_feature(feature)
        self._given_name, self._features = name, tuple(features)
        kinds = [_proto.TRAIN] * (train is not None) + [_proto.EVALUATE] * (evaluate is not None)
        own = data if data is None or isinstance(data, OwnData) else OwnData(data, target)
        self._hello = register(self.name, labels or {}, kinds, encodings(),
                               f"parley for Python {VERSION}",
                               [*features, *(DATA_FEATURES if own else ())])
        self._bench = Workbench(train, evaluate, parameters, part=part, data=own, check=check)
        self._lock = threading.Lock()
        self._session: Session | None = None

    @property
    def parameters(self) -> Mapping[str, Any] | None:
        """As they were given: what a run may start from."""
        return self._bench.initial

    def run(self, server: Union[str, Sequence[str]], *, tls: Tls | None = None,
            insecure: bool = False, max_offline: SupportsFloat = math.inf,
            max_model_bytes: SupportsInt | None = None, retries: int | None = None) -> None:
        """Works for the coordinator until its run is over; where it has a queue of
        runs, for one after another, until stop() or Ctrl-C.

        server: "host:port", or several: the first that answers counts.
        tls: needed beyond this machine, unless `insecure`.
        max_offline: seconds without a coordinator after which to give up.
            Default: never; 600 after one that was ended by SIGTERM.
        max_model_bytes: joins no run with a larger model. Default: a quarter of
            the memory that it may use; 4 GiB where Python cannot tell it (Windows).
        retries: when a function raises, leaves it to the coordinator to ask again,
            so many times in a row; then raises what the function did. Default:
            none before the function has worked once, any number afterwards.

        The functions are called on the caller's thread. A lost connection is
        made again, and an upload goes on where it stopped. Ctrl-C takes leave
        of the coordinator, then raises KeyboardInterrupt as ever.

        A run of a queue whose model does not fit is left, with a warning.

        Refused: the coordinator and this client do not fit, or it was sent
        away. Unreachable: no coordinator for max_offline. OSError, ValueError:
        the addresses or certificates are wrong.
        """
        servers = [server] if isinstance(server, str) else list(server)
        if not servers:
            raise ValueError("no coordinator's address is given")
        if max_model_bytes is None:
            max_model_bytes = usable_memory() // 4
        for address in servers:
            check_address(address, tls, insecure)
        session = Session(self._bench, self._hello, servers, tls, float(max_offline),
                          int(max_model_bytes), retries)
        try:
            with self._lock:
                if self._session is not None:
                    raise RuntimeError("this client is running already")
                self._session = session
            session.run()
        finally:
            with self._lock:
                if self._session is session:
                    self._session = None

    def stop(self) -> None:
        """Lets run() take leave and return, from any thread; once the function
        under way has returned (task.cancelled tells it, task.check() ends it)."""
        with self._lock:
            if self._session is not None:
                self._session.stop("the client was stopped")
