#!/usr/bin/python3
"""The manifests in docker/ on a real cluster of one node. Prints the recovery times.

usage: cluster_test.py BIN_DIR [TEST...]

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
PARLEY = ("kubectl", "exec", "service/coordinator", "--", "parley")


def apply(manifest: str, awaited: tuple[str, ...] = ("coordinator", "client")) -> None:
    text = manifest.replace("image: parley", f"image: {IMAGE}")
    output_of("kubectl", "apply", "--validate=strict", "-f", "-", input=text)
    for name in awaited:
        output_of("kubectl", "rollout", "status", f"statefulset/{name}")


def last_round(run: str) -> int:
    """Reads the coordinator's volume, which is also possible while it has no pod."""
    texts = [path.read_text() for path in HERE.glob(f"volume-*/**/{run}/metrics.jsonl")]
    return max(map(int, re.findall(r'"round":(\d+)', "".join(texts))), default=0)


def final_hash(run: str) -> str:
    output_of(*PARLEY, "watch", ".", "--run", run)
    return re.findall(r"hash (\w+)", output_of(*PARLEY, "model", "show", run))[0]


def coordinator_processes() -> dict[str, int]:
    """By the names of their pods. This namespace has only ours."""
    found = {}
    for process in subprocess.getoutput("pgrep -x parley-server").split():
        environment = pathlib.Path(f"/proc/{process}/environ").read_bytes()
        if pod := re.search(rb"HOSTNAME=([\w-]+)", environment):
            found[pod[1].decode()] = int(process)
    return found


def leading_pod() -> str:
    return output_of("kubectl", "get", "leases", "--output",
                     "jsonpath={.items[*].spec.holderIdentity}").partition("_")[0]


def stands_by(pod: str) -> bool:
    lines = subprocess.getoutput(f"kubectl logs {pod} --tail 1")
    return pod in coordinator_processes() and "standing by for" in lines


class ClusterTest(unittest.TestCase):
    def start_as_version_0_2(self) -> str:
        """Returns the hash of an undisturbed run."""
        output_of("sh", RELEASED / "prepare.sh", "coordinator", "client-0", "client-1")
        create = ("kubectl", "create", "secret", "generic")
        output_of(*create, "coordinator", "--from-file=certificates/coordinator")
        output_of(*create, "clients", *(f"--from-file={path.parent.name}.{path.name}={path}"
                                        for path in HERE.glob("certificates/client-*/*.pem")))
        apply((RELEASED / "kubernetes.yaml").read_text())
        return final_hash(output_of(*PARLEY, "submit", *RUN, "."))

    def interrupt(self, run: str, crash: bool) -> None:
        reached = last_round(run)
        eventually(lambda: last_round(run) > reached + 20)
        process = coordinator_processes()["coordinator-0"]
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

    def depose(self, run: str, how: signal.Signals | None) -> None:
        leader = leading_pod()
        eventually(lambda: stands_by("coordinator-" + "10"[int(leader[-1])]))
        reached = last_round(run)
        eventually(lambda: last_round(run) > reached + 20)
        process = coordinator_processes()[leader]
        start = time.monotonic()
        if how:
            os.kill(process, how)
        else:
            output_of("kubectl", "delete", "pod", leader, "--wait=false")
        term = max(int(path.name) for path in HERE.glob("volume-*/runs/.terms/[0-9]*"))
        eventually(lambda: any(HERE.glob(f"volume-*/runs/.terms/{term + 1}")))
        led, reached = time.monotonic() - start, last_round(run)
        eventually(lambda: last_round(run) > reached)
        print(f"{how.name if how else 'deleted the pod'} in round {reached}: a new leader after"
              f" {led:.1f} s, a new round after {time.monotonic() - start:.1f} s", flush=True)
        if how == signal.SIGSTOP:
            os.kill(process, signal.SIGCONT)
        eventually(lambda: not os.path.exists(f"/proc/{process}"))

    def test_gossip(self) -> None:
        output_of("sh", TOP / "docker/kubernetes-secrets.sh")
        apply((TOP / "docker/kubernetes.yaml").read_text())
        run = output_of(*PARLEY, "submit", *RUN, ".", "--set", "stop.rounds=20",
                        "--set", "gossip={topology {ring {}} send_result: true}")
        self.assertTrue(final_hash(run))
        self.assertEqual(last_round(run), 20)

    def test_standby(self) -> None:
        output_of("kubectl", "label", "namespace", "default",
                  "pod-security.kubernetes.io/enforce=restricted")
        output_of("sh", TOP / "docker/kubernetes-secrets.sh")
        apply(output_of("kubectl", "kustomize", TOP / "docker"), ("client",))
        eventually(lambda: answers(*PARLEY, "ls", "."))
        run = output_of(*PARLEY, "submit", *RUN, ".", "--set", "stop.rounds=1000000")
        for how in 3 * (None, signal.SIGKILL, signal.SIGSTOP):
            self.depose(run, how)
        eventually(lambda: answers(*PARLEY, "stop", "."))
        rounds = eventually(lambda: any(HERE.glob(f"volume-*/runs/{run}/status.json"))
                            and last_round(run))
        calm = output_of(*PARLEY, "submit", *RUN, ".", "--set", f"stop.rounds={rounds}")
        output_of(*PARLEY, "watch", ".", "--run", calm)
        self.assertEqual(*(re.findall(r'"model_hash":"\w+"', path.read_text())
                           for name in (run, calm)
                           for path in HERE.glob(f"volume-*/runs/{name}/metrics.jsonl")))

    def test_upgrade_guards_and_failover(self) -> None:
        expected = self.start_as_version_0_2()
        output_of("kubectl", "label", "namespace", "default",
                  "pod-security.kubernetes.io/enforce=restricted")
        output_of("sh", TOP / "docker/kubernetes-secrets.sh")
        apply((TOP / "docker/kubernetes.yaml").read_text())

        run = output_of(*PARLEY, "submit", *RUN, ".")
        for crash in (False, False, False, False, False, True):
            self.interrupt(run, crash)
        self.assertEqual(final_hash(run), expected)

        output_of(*PARLEY, "submit", *RUN, ".", "--set", "stop.rounds=1000000")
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
        for test in sys.argv[1:] or unittest.defaultTestLoader.getTestCaseNames(ClusterTest):
            (folder / test).mkdir()
            (folder / test / "images.tar").hardlink_to(folder / "images.tar")
            if subprocess.call([here.parent / "cluster.sh", folder / test, sys.executable, here,
                                BIN, f"ClusterTest.{test}"],
                               env={**os.environ, "PATH": f"{BIN}:{os.environ['PATH']}"}):
                return 1
    return 0


if __name__ == "__main__":
    if os.environ.get("KUBECONFIG") != "/run/cluster/kubeconfig":  # set by cluster.sh
        sys.exit(run_in_cluster())
    unittest.main()
