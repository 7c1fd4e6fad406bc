#!/usr/bin/python3
"""Records what a release's clients and coordinator say to each other.

usage: record.py BIN_DIR FOLDER

BIN_DIR has the release's parley-server and parley-client. FOLDER, such as
tests/released/0.1.0/conversations, gets of each run here its run file, NAME.textproto, and
NAME.txt, whose form is that of tests/support/conversations.py. Add the folder to
tests/integration/conversation_test.py, which says it all again to the programs of today.
Run record_runs.py first, which writes the sites' CSV files beside FOLDER.
"""

from __future__ import annotations

import itertools
import os
import pathlib
import subprocess
import sys
import threading
from collections.abc import Iterator
from typing import Any

import grpc

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from conversations import (  # noqa: E402
    Conversation, Line, Service, data_of, dial, hash_model, passes, speaker)
from folders import TestFolder  # noqa: E402
from processes import Server  # noqa: E402

TRAINING = """model { softmax {} }
data {
  train { mixture { rows: 60 features: 4 classes: 3 } }
  partition { parts: 2 }
  held_out: 0.2
}
local { sgd { batch_size: 10 epochs: 1 } step_size { initial: 0.1 } }
aggregation { momentum {} }
stop { rounds: 3 }
"""
GOSSIP = """model { softmax {} }
data { train { mixture { rows: 60 features: 4 classes: 3 } } partition { parts: 2 } }
local { sgd { batch_size: 10 epochs: 1 } step_size { initial: 0.1 } }
gossip { topology { ring {} } }
stop { rounds: 3 }
"""
OWN_DATA = """data { prepare { auto {} } columns: ["age", "smoker", "ward"] held_out: 0.3 }
cohort { min: 2 } stop { rounds: 2 }
"""
RUNS = {
    # Numbers within the messages, and by transfers of their own.
    "inline": TRAINING,
    "transfers": TRAINING + "wire { inline_bytes: 0 }\n",
    "gossip": GOSSIP,
    # Options that require features. Releases after 0.1 have this run.
    "options": TRAINING.replace("local { ", "local { adam_w {} clip_norm: 0.5 class_weight: "
                                "BALANCED ").replace("0.2\n", "0.2 held_out_by_class: true\n"),
    # Releases after 0.2 have these runs.
    "scaffold": TRAINING.replace("momentum {}", "scaffold {}"),
    "compressed": TRAINING.replace("softmax {}", "mlp { hidden: 16 }")
    + "wire { compress { ratio: 4 } }\n",
    "overlap": TRAINING.replace("momentum {}", "plain {}") + "wire { overlap: true }\n",
    "fit": """model { linear_regression {} } local { newton {} }
data { train { regression { rows: 60 features: 3 } } partition { parts: 2 } }
""",
    # Releases after 0.3 have these runs.
    "final_model": TRAINING.replace("parts: 2", "parts: 1"),
    "own_data": OWN_DATA + "model { logistic {} } local { gd {} step_size { initial: 1 } }\n",
    "trees": OWN_DATA + "model { trees { depth: 2 bins: 4 } }\n",
    "formula": """model { logistic {} } local { newton {} } cohort { min: 2 }
data { formula: "sick ~ smoker + I(discharged - admitted)" where: "age > 40" }
""",
}


class Relay:
    """Passes all on to a coordinator, or from one peer to the other, and keeps it."""

    def __init__(self, coordinator: str) -> None:
        self._coordinator = coordinator
        self._mutex = threading.Lock()
        self._peers: dict[str, str] = {}  # where they listen
        self.address = ""
        self.lines: list[Line] = []

    def _keep(self, line: Line) -> None:
        if not passes(line.message):
            with self._mutex:
                self.lines.append(line)

    def answer(self, call: str, first: Any, more: Iterator[Any]) -> Iterator[Any]:
        who = speaker(first)
        to = self._coordinator
        if call == "Exchange":
            (to,) = (address for name, address in self._peers.items() if name != who)

        def said() -> Iterator[Any]:
            try:
                for message in itertools.chain([first], more):
                    if call == "Session" and message.register.peer_address:
                        self._peers[who] = message.register.peer_address
                        message.register.peer_address = self.address
                    self._keep(Line(who, call, ">", message))
                    yield message
            except grpc.RpcError:
                pass  # hung up
            self._keep(Line(who, call, ">", None))

        with grpc.insecure_channel(to) as channel:
            for message in dial(channel, call, said()):
                self._keep(Line(who, call, "<", message))
                yield message
        self._keep(Line(who, call, "<", None))


def record(bin_dir: str, folder: pathlib.Path, name: str) -> None:
    run_file = folder / f"{name}.textproto"
    run_file.write_text(RUNS[name])
    with TestFolder() as temp, Server(bin_dir, str(run_file), f"{temp}/run") as server:
        relay = Relay(server.address)
        with Service(relay.answer) as service:
            relay.address = service.address
            saves = name in ("gossip", "final_model")
            clients = [subprocess.Popen(
                [f"{bin_dir}/parley-client", "--server", service.address,
                 "--name", f"client-{i + 1:04}", "--data", data_of(run_file, i),
                 *(["--save-model", f"{temp}/{i}.safetensors"] if saves else [])])
                for i in range(1 if name == "final_model" else 2)]
            codes = [client.wait() for client in clients] + [server.wait()]
        if any(codes):
            sys.exit(f"{name}: exit codes {codes}")
        # Gossip leaves none at the coordinator.
        model = pathlib.Path(temp, "0.safetensors")
        if not model.exists():
            model = server.folder / "model.safetensors"
        said = Conversation(relay.lines, hash_model(model))
    (folder / f"{name}.txt").write_text(str(said))


def main(bin_dir: str, folder: str) -> None:
    os.environ["PARLEY_ISA"] = "avx2"  # whose numbers all machines have that run the tests
    pathlib.Path(folder).mkdir(parents=True, exist_ok=True)
    for name in RUNS:
        record(bin_dir, pathlib.Path(folder), name)


if __name__ == "__main__":
    main(*sys.argv[1:])
