"""A Python client whose training loop keeps its momentum in task.state.

It never finishes round N while the current folder has a file stall-NAME-N.
"""

import argparse
import pathlib
import time

import parley


def train(parameters, task):
    while pathlib.Path(f"stall-{flags.name}-{task.round}").exists():
        time.sleep(0.01)
    rounds = task.state.setdefault("rounds", [])
    assert rounds == list(range(1, task.round)), f"round {task.round} follows {rounds}"
    rounds.append(task.round)
    # Plain numbers keep the pickle independent of NumPy's version.
    velocity = task.state.setdefault("velocity", [0.0] * len(parameters["w"]))
    for i, letter in enumerate(flags.name[:len(velocity)]):
        for _ in range(3):
            velocity[i] = 0.9 * velocity[i] + ord(letter) - float(parameters["w"][i])
            parameters["w"][i] = float(parameters["w"][i]) + 0.01 * velocity[i]
    return parley.Update(parameters, examples=1)


parser = argparse.ArgumentParser(description=__doc__)
for flag in ("--server", "--name", "--state"):
    parser.add_argument(flag, required=True)
flags = parser.parse_args()
parley.Client(train, name=flags.name).run(flags.server, state=flags.state, retries=0)
