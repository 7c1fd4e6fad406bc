"""A client that trains with user-defined functions on dicts of numpy arrays."""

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
            raise ValueError(f"the argument features lists the run-file options that this client "
                             f"implements, but {path!r} is not a field of the run file; "
                             "expected a path such as 'local.clip_norm'")
        message = message.fields_by_name[name].message_type


class Client:
    """A client that trains and evaluates a model with your own functions.

    Each function is called as function(parameters, task). `parameters` is a dict of numpy
    arrays by tensor name, which the function may modify. The arrays have the dtypes of the
    run's initial parameters, or else the run's precision (float32 by default).

    If a function raises before it has ever succeeded, run() raises that exception. Later
    exceptions fail only the current task and are reported to the coordinator.

    Example:
        Least squares, with one gradient step per round:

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
        """Create a client. It does not connect until run() is called.

        Args:
            train: Function that trains the model and returns an Update. If None, the client
                receives no training tasks.
            evaluate: Function that evaluates the model and returns an Evaluation. If None,
                the client receives no evaluation tasks.
            name: Client name, of letters, digits, dots, dashes and underscores. Use the same
                name after a restart. Default: the host name with a random suffix.
            labels: Key-value pairs by which a run can select clients (cohort.label).
            parameters: This client's initial model. If given, its tensor names and shapes are
                checked against the run's before the first task. It also initializes the LOCAL
                tensors, which never leave the client and otherwise start from zeros.
            part: (index, count) of this client among clients that share a data set. The
                functions receive it as task.part and task.parts.
            data: This client's data, which the functions receive as task.rows. Either a
                string in the format of `parley-client --data`, such as
                "csv:mine.csv,target=outcome", or a DataFrame. Requires the `parley` program.
            target: Name of the target column, if `data` is a DataFrame.
            features: The run-file options that the functions implement, such as
                "local.clip_norm". A coordinator admits a client to a run with such an
                option only if the client lists it.
            check: Function that is called with the run's configuration before the first task,
                on another thread. It raises ValueError to refuse the run.

        Raises:
            ValueError: If neither function is given, or an argument is invalid.
        """
        if train is None and evaluate is None:
            raise ValueError("a client needs a function: pass train, evaluate or both")
        self.name = _new_name() if name is None else name
        if not re.fullmatch(r"[A-Za-z0-9._-]{1,128}", self.name):
            raise ValueError(f"invalid client name {self.name[:128]!r}: expected 1 to 128 "
                             "letters, digits, dots, dashes or underscores")
        if not 0 <= part[0] < part[1]:
            raise ValueError(f"part is {part}; it must be (index, count) with 0 <= index < count")
        if data is None and target is not None:
            raise ValueError("the argument target requires the argument data")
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
        """The initial parameters that were passed to the constructor, or None."""
        return self._bench.initial

    def run(self, server: Union[str, Sequence[str]], *, tls: Tls | None = None,
            insecure: bool = False, max_offline: SupportsFloat = math.inf,
            max_model_bytes: SupportsInt | None = None, retries: int | None = None) -> None:
        """Connect to a coordinator and process its tasks until the run ends.

        If the coordinator has a queue, the client serves one run after another until stop()
        or Ctrl-C, and skips with a warning any run whose model it cannot train.

        The functions are called on the calling thread. If the connection breaks, the client
        reconnects and resumes an interrupted upload. On Ctrl-C it notifies the coordinator
        and raises KeyboardInterrupt.

        Args:
            server: Coordinator address as "host:port", or a list of addresses to try in turn.
            tls: TLS files. Required for other machines, unless `insecure` is true.
            insecure: Allow unencrypted connections to other machines.
            max_offline: Seconds without a connection after which to give up. Default: no
                limit, or 600 if the coordinator was shut down by SIGTERM.
            max_model_bytes: Refuse runs with a larger model. Default: a quarter of the
                memory that this process may use, or 4 GiB if that is unknown (Windows).
            retries: Number of consecutive function failures to tolerate before the exception
                is raised. Default: 0 until the function has succeeded once, then no limit.

        Raises:
            Refused: If the client is incompatible with the run, or the coordinator rejects it.
            Unreachable: If no coordinator responds for `max_offline` seconds.
            OSError, ValueError: If an address or a TLS file is invalid.
        """
        servers = [server] if isinstance(server, str) else list(server)
        if not servers:
            raise ValueError("the argument server must contain at least one coordinator address")
        if max_model_bytes is None:
            max_model_bytes = usable_memory() // 4
        for address in servers:
            check_address(address, tls, insecure)
        session = Session(self._bench, self._hello, servers, tls, float(max_offline),
                          int(max_model_bytes), retries)
        try:
            with self._lock:
                if self._session is not None:
                    raise RuntimeError("this client is already running")
                self._session = session
            session.run()
        finally:
            with self._lock:
                if self._session is session:
                    self._session = None

    def stop(self) -> None:
        """Leave the run and make run() return. May be called from any thread.

        run() returns once the current function call has ended. To end it early, the function
        can test task.cancelled or call task.check().
        """
        with self._lock:
            if self._session is not None:
                self._session.stop("the client was stopped")
