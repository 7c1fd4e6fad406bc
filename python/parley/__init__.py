"""Federated learning from Python: run it here, join it, watch it, read it.

    parley.run(train, start=parameters, clients=4, rounds=20)  trains on this machine
    parley.Client(train, evaluate).run("host:port")            takes part in a run
    parley.connect("host:port").watch()                        follows one
    parley.load_run("runs/mine-1").metrics.plot()              shows what it measured
    parley.load("runs/mine-1").predict(frame)                  asks a built-in model
    parley.config.RunConfig(...)                               is the run file as Python
    parley.sklearn.client(model, x, y), parley.torch.client(model, loss, loader)
    parley.export_model(model, loss, batch, "mine.onnx")       is PyTorch without Python

Log lines go to logging.getLogger("parley"): warnings, such as whom it waits
for, are seen by default; logging.basicConfig(level=logging.INFO) shows all.
"""

import os as _os
from typing import TYPE_CHECKING, Any

from . import config
from ._client import Client
from ._coordinator import ClientStatus, Coordinator, RunStatus, connect
from ._dial import Refused, Tls, Unreachable
from ._job import Cancelled, Evaluation, Task, Update
from ._local import run
from ._metrics import Metrics
from ._model import Model, load
from ._run_state import RunState
from ._runs import Run, load_run
from ._version import VERSION as __version__
from ._version import warn_of_namesake
from ._wire import Parameters

if TYPE_CHECKING:
    from . import sklearn as sklearn  # noqa: F401
    from . import torch as torch  # noqa: F401
    from .export import export_model as export_model  # noqa: F401

__all__ = ["Cancelled", "Client", "ClientStatus", "Coordinator", "Evaluation", "Metrics", "Model",
           "Parameters", "Refused", "Run", "RunState", "RunStatus", "Task", "Tls", "Unreachable",
           "Update", "__version__", "config", "connect", "load", "load_run",
           "run"]

# ONNX Runtime reads this when it is imported. Without it, it stores a device id and
# sends usage data to its vendor. None of the modules above imports it.
_os.environ["ORT_DISABLE_TELEMETRY"] = "1"

warn_of_namesake()


def __getattr__(name: str) -> Any:
    import importlib  # only now are the packages of these names needed
    if name == "export_model":
        return importlib.import_module(f"{__name__}.export").export_model
    if name in ("sklearn", "torch"):
        return importlib.import_module(f"{__name__}.{name}")
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


def __dir__() -> list[str]:
    return [*__all__, "export_model", "sklearn", "torch"]
