"""A client that trains with user-defined functions on dicts of numpy arrays."""

from __future__ import annotations

import contextlib
import copy
import functools
import logging
import math
import os
import re
import secrets
import socket
import threading
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Protocol, SupportsFloat, SupportsInt, Union

from . import _proto
from ._dial import Path, Tls, check_address
from ._job import FINAL_LOSS, Evaluate, Train, Workbench
from ._kit import Kit
from ._memory import usable_memory
from ._native import NativeSession
from ._own_data import OwnData
from ._programs import find
from ._version import VERSION
from ._wire import encodings

# Parley's programs survey the rows of a client with data, and hold some out.
_DATA_FEATURES = ("survey", "data.held_out_by_column", "data.held_out_by_class", "data.prepare",
                  "data.prepare.codes")
_ROWS_FEATURE = "privacy.dp.rows"
_NATIVE_ONLY_FEATURES = ("aggregation.scaffold", _ROWS_FEATURE, FINAL_LOSS)


class _Session(Protocol):
    def run(self) -> None: ...
    def stop(self, reason: str) -> None: ...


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


def _find_program(native: bool | None, needed_by: Sequence[str]) -> str | None:
    """Returns the path of parley-client, or None to use the pure-Python client."""
    try:
        if native is not False:
            return find("parley-client")
    except FileNotFoundError as error:
        if native or needed_by:
            raise FileNotFoundError(f"the argument {'native' if native else needed_by[0]} requires "
                                    f"the native client: {error}") from None
        logging.getLogger("parley").info("using the pure-Python client: %s", error)
    if needed_by:
        raise ValueError(f"the argument {needed_by[0]} requires the native client, but native is "
                         "False")
    return None


def _host_and_port(address: str) -> str:
    """Also accepts gRPC's spellings such as "dns:///host:port", and "host", whose port is 443."""
    address = re.sub(r"^(dns|ipv4|ipv6):(///)?(?!\d+$)", "", address)
    return address if ":" in address.rpartition("]")[2] else f"{address}:443"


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
                name after a restart. Default: the name in run()'s kit or state folder, or else
                the host name with a random suffix.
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
            check: Function that is called with the run's configuration before the first task.
                It raises ValueError to refuse the run.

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
        self._labels = dict(labels or {})
        own = data if data is None or isinstance(data, OwnData) else OwnData(data, target)
        self._bench = Workbench(train, evaluate, parameters, part=part, data=own, check=check)
        self._lock = threading.RLock()  # A signal handler may call stop().
        self._session: _Session | None = None

    @property
    def parameters(self) -> Mapping[str, Any] | None:
        """The initial parameters that were passed to the constructor, or None."""
        return self._bench.initial

    def run(self, server: Union[str, Sequence[str], None] = None, *, tls: Tls | None = None,
            insecure: bool = False, max_offline: SupportsFloat = math.inf,
            max_model_bytes: SupportsInt | None = None, retries: int | None = None,
            kit: Path | None = None, site: Path | None = None, state: Path | None = None,
            save_model: Path | None = None, flags: Sequence[Path] = (),
            native: bool | None = None) -> None:
        """Connect to a coordinator and process its tasks until the run ends.

        If Parley's programs are installed, a parley-client process does everything but call the
        functions. Otherwise a pure-Python client is used, which does not support gossip,
        SCAFFOLD or the arguments from `site` to `flags`.

        If the coordinator has a queue, the client serves one run after another until stop()
        or Ctrl-C, and skips with a warning any run whose model it cannot train.

        The functions are called on the calling thread. If the connection breaks, the client
        reconnects and resumes an interrupted upload. On Ctrl-C it notifies the coordinator
        and raises KeyboardInterrupt.

        Args:
            server: Coordinator address as "host:port", or a list of addresses to try in turn.
                Default: the addresses in `kit`.
            tls: TLS files. Required for other machines, unless `insecure` is true.
            insecure: Allow unencrypted connections to other machines.
            max_offline: Seconds without a connection after which to give up. Default: no
                limit, or 600 if the coordinator was shut down by SIGTERM.
            max_model_bytes: Refuse runs with a larger model. Default: a quarter of the
                memory that this process may use, or 4 GiB if that is unknown (Windows).
            retries: Number of consecutive function failures to tolerate before the exception
                is raised. Default: 0 until the function has succeeded once, then no limit.
            kit: Credentials file from `parley certs kit`, in place of `tls`. If NAME.kit has no
                private key, the key is read from NAME.key beside it.
            site: File of limits on what runs may do here, as for `parley-client --site-file`.
            state: Folder that keeps this client's name, LOCAL tensors, control variates and
                task.state across restarts.
            save_model: The .safetensors file for the run's final model, which
                parley.load_parameters reads.
            flags: Further arguments for parley-client, such as ["--tls-crl", "crl.pem"].
            native: True requires parley-client, and False selects the pure-Python client.

        Raises:
            Refused: If the client is incompatible with the run, or the coordinator rejects it.
            Unreachable: If no coordinator responds for `max_offline` seconds.
            OSError, ValueError: If an argument or a file that it names is invalid.
            RuntimeError: If parley-client is of another version, or its process dies.
        """
        servers = [server] if isinstance(server, str) else list(server or ())
        if not (servers or kit or flags):
            raise ValueError("the argument server must contain at least one coordinator address")
        if isinstance(flags, str):
            raise TypeError(f"flags must be a list of words, such as {flags.split()}")
        if not (kit or flags):
            for address in servers:
                check_address(address, tls, insecure)
        files: dict[str, Any] = {"kit": kit, "site": site, "state": state,
                                 "save_model": save_model}
        program = _find_program(native, [name for name, value in {**files, "flags": flags}.items()
                                         if value and name != "kit"])
        session: _Session
        if program is None:
            from ._session import Session
            limit = usable_memory() // 4 if max_model_bytes is None else int(max_model_bytes)
            keys: Tls | Kit | None = tls
            hello = copy.copy(self._hello)
            if kit:
                if tls is not None:
                    raise ValueError("kit cannot be combined with tls: the kit already contains "
                                     "those files")
                keys = Kit(kit)
                hello.name = self._given_name or keys.name or self.name
                servers = servers or keys.servers
                if not servers:
                    raise ValueError(f"{kit} has no coordinator address; pass the argument server")
            self._announce(compared=False)
            session = Session(self._bench, hello, servers, keys, float(max_offline), limit, retries)
        else:
            values: dict[str, Any] = {**files, "insecure": "true" if insecure else None}
            if tls is not None:
                tls._read()  # for its errors
                values.update(tls_ca=tls.ca, tls_cert=tls.cert, tls_key=tls.key)
            if float(max_offline) < math.inf:
                values["max_offline"] = max(float(max_offline), 0.001)
            if max_model_bytes is not None:
                values["max_model_bytes"] = int(max_model_bytes)
            # As in `parley join`, a member checks its coordinator against the revocations.
            if kit and os.path.basename(kit) == "member.kit" and not any(
                    os.fspath(flag).startswith("--tls-crl") for flag in flags):
                revoked = os.fspath(kit).removesuffix(".kit") + ".crl"
                values["tls_crl"] = revoked if os.path.exists(revoked) else None
            values["name"] = self._given_name if kit or state or flags else self.name
            # Peers that have a list of each other have no coordinator.
            same = self._announce(compared=not any(os.fspath(flag).startswith("--gossip")
                                                   for flag in flags))
            words = [program, *(f"--server={_host_and_port(address)}" for address in servers),
                     *self._flags(values), *(f"--bridge-feature={one}" for one in same),
                     *(os.fspath(flag) for flag in flags)]
            session = self._native_session(words, retries)
        try:
            with self._lock:
                if self._session is not None:
                    raise RuntimeError("this client is already running")
                self._session = session
            with self._running():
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

    def _announce(self, compared: bool) -> list[str]:
        """Prepares for run(). If a coordinator will have `compared` them, returns the fingerprints
        of what all clients must have in common, as server/registry/registry.h describes."""
        return []

    def _running(self) -> contextlib.AbstractContextManager[None]:
        """Encloses the calls of the functions in run()."""
        return contextlib.nullcontext()

    def _native_session(self, words: Sequence[str], retries: int | None) -> NativeSession:
        return NativeSession(self._bench, words, retries)

    def _all_features(self) -> list[str]:
        return [*self._features, *(_DATA_FEATURES if self._bench.data else ()),
                *([_ROWS_FEATURE] if self._bench.private else ()),
                *([FINAL_LOSS] if self._bench.has_final_loss else ())]

    def _flags(self, values: Mapping[str, Any]) -> list[str]:
        """Returns parley-client's flags for this client and for the `values` that are not None."""
        bench = self._bench
        pairs = [*(("site_file" if name == "site" else name, value)
                   for name, value in values.items()),
                 ("data", bench.data.word if bench.data else None),
                 ("evaluate_only", None if bench.train else "true"),
                 ("bridge_train_only", None if bench.evaluate else "true"),
                 *(("label", f"{key}={value}") for key, value in self._labels.items()),
                 *(("bridge_feature", feature) for feature in self._all_features())]
        return [f"--{name.replace('_', '-')}="
                f"{os.fspath(value) if isinstance(value, os.PathLike) else value}"
                for name, value in pairs if value is not None]

    @functools.cached_property
    def _hello(self) -> Any:
        """The pure-Python client's Register message."""
        from ._session import register
        kinds = [kind for kind, function in ((_proto.TRAIN, self._bench.train),
                                             (_proto.EVALUATE, self._bench.evaluate)) if function]
        features = [name for name in self._all_features() if name not in _NATIVE_ONLY_FEATURES]
        return register(self.name, self._labels, kinds, encodings(),
                        f"parley for Python {VERSION}", features)
