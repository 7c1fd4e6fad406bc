#!/usr/bin/python3
"""docker/kubernetes.yaml on a real cluster of one node. Prints the recovery times.

usage: cluster_test.py BIN_DIR

It needs Docker to build the images, and what cluster.sh needs in PATH:

  micromamba create -p /opt/kubernetes -c conda-forge kubernetes-server kubernetes-node \\
    kubernetes-client etcd
  PATH=/opt/kubernetes/bin:$PATH tests/kubernetes/cluster_test.py build/release/bin
"""

from __future__ import annotations

import functools
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import time
import unittest

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TOP / "tests/support"))
from checklist import check_live_page, check_site_cannot_operate  # noqa: E402
from folders import TestFolder  # noqa: E402
from images import IMAGE, answers, make_images, output_of  # noqa: E402
from waiting import wait_until  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
eventually = functools.partial(wait_until, seconds=300)
RELEASED = TOP / "tests/released/0.2.0/docker"
RUN = ("/usr/share/parley/examples/digits.textproto", "--set", "data.partition.parts=2",
       "--set", "stop.rounds=1500")
HERE = pathlib.Path.cwd()
PARLEY = ("kubectl", "exec", "coordinator-0", "--", "parley")


def apply(manifest: pathlib.Path) -> None:
    text = manifest.read_text().replace("image: parley", f"image: {IMAGE}")
    output_of("kubectl", "apply", "--validate=strict", "-f", "-", input=text)
    for name in ("coordinator", "client"):
        output_of("kubectl", "rollout", "status", f"statefulset/{name}")


def last_round(run: str) -> int:
    """Reads the coordinator's volume, which is also possible while it has no pod."""
    texts = [path.read_text() for path in HERE.glob(f"volume-*/{run}/metrics.jsonl")]
    return max(map(int, re.findall(r'"round":(\d+)', "".join(texts))), default=0)


def final_hash(run: str) -> str:
    output_of(*PARLEY, "watch", ".", "--run", run)
    return re.findall(r"hash (\w+)", output_of(*PARLEY, "model", "show", run))[0]


def coordinator_process() -> int:
    return int(output_of("pgrep", "-x", "parley-server"))  # This namespace has only ours.


class ClusterTest(unittest.TestCase):
    def start_as_version_0_2(self) -> str:
        """Returns the hash of an undisturbed run."""
        output_of("sh", RELEASED / "prepare.sh", "coordinator", "client-0", "client-1")
        create = ("kubectl", "create", "secret", "generic")
        output_of(*create, "coordinator", "--from-file=certificates/coordinator")
        output_of(*create, "clients", *(f"--from-file={path.parent.name}.{path.name}={path}"
                                        for path in HERE.glob("certificates/client-*/*.pem")))
        apply(RELEASED / "kubernetes.yaml")
        return final_hash(output_of(*PARLEY, "submit", "--to", ".", *RUN))

    def interrupt(self, run: str, crash: bool) -> None:
        reached = last_round(run)
        eventually(lambda: last_round(run) > reached + 20)
        process = coordinator_process()
        start = time.monotonic()
        if crash:
            os.kill(process, signal.SIGKILL)
        else:
            output_of("kubectl", "delete", "pod", "coordinator-0", "--wait=false")
        eventually(lambda: not os.path.exists(f"/proc/{process}"))
        reached = last_round(run)
        eventually(lambda: last_round(run) > reached)
        print(f"{'killed the process' if crash else 'deleted the pod'} in round {reached}: the next"
              f" new round ended after {time.monotonic() - start:.1f} s", flush=True)

    def test_upgrade_guards_and_failover(self) -> None:
        expected = self.start_as_version_0_2()
        output_of("kubectl", "label", "namespace", "default",
                  "pod-security.kubernetes.io/enforce=restricted")
        output_of("sh", TOP / "docker/kubernetes-secrets.sh")
        apply(TOP / "docker/kubernetes.yaml")

        run = output_of(*PARLEY, "submit", "--to", ".", *RUN)
        for crash in (False, False, False, False, False, True):
            self.interrupt(run, crash)
        self.assertEqual(final_hash(run), expected)

        output_of(*PARLEY, "submit", "--to", ".", *RUN, "--set", "stop.rounds=1000000")
        check_site_cannot_operate(BIN, "coordinator:7070",
                                  HERE / "certificates/client-0/client-0.kit")
        output_of(*PARLEY, "stop", ".")
        for name in ("coordinator", "coordinator.default", "coordinator.default.svc",
                     "coordinator.default.svc.cluster.local"):
            check_live_page(f"{name}:8080", HERE / "certificates")

        output_of("sh", TOP / "docker/prepare.sh", "--certs", "revoke", "client-1")
        output_of("sh", TOP / "docker/kubernetes-secrets.sh")
        start = time.monotonic()
        eventually(lambda: "revoked" in next(HERE.glob("volume-*/audit.jsonl")).read_text())
        print(f"the revocation took effect after {time.monotonic() - start:.0f} s")
        self.assertTrue(answers(*PARLEY, "ls", "."))


def run_in_cluster() -> int:
    if not shutil.which("kubelet") or not answers("docker", "info"):
        sys.exit(__doc__)
    with TestFolder() as name:
        folder = pathlib.Path(name)
        make_images(BIN, folder)
        output_of("docker", "build", "-q", "-t", f"{IMAGE}-pause", "-",
                  input=f'FROM {IMAGE}\nENTRYPOINT ["sleep", "infinity"]\n')
        output_of("docker", "save", "-o", folder / "images.tar",
                  IMAGE, f"{IMAGE}-client", f"{IMAGE}-pause")
        here = pathlib.Path(__file__).resolve()
        return subprocess.call([here.parent / "cluster.sh", folder, sys.executable, here, BIN],
                               env={**os.environ, "PATH": f"{BIN}:{os.environ['PATH']}"})


if __name__ == "__main__":
    if os.environ.get("KUBECONFIG") != "/run/cluster/kubeconfig":  # set by cluster.sh
        sys.exit(run_in_cluster())
    unittest.main()
