#!/usr/bin/python3
"""What docs/containers.md has, in images that are made of the programs at hand.

usage: docker_test.py BIN_DIR

Exit code 77, skipped, where no Docker engine answers.
"""

from __future__ import annotations

import io
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tarfile
import unittest

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TOP / "tests/support"))
from folders import TestFolder  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
IMAGE = "parley-test"  # and parley-test-client, -programs
OWNER = 1234
MIXTURE = "/usr/share/parley/examples/mixture_quick.textproto"
ENDLESS = ("--set", "data.partition.parts=2", "--set", "stop.rounds=1000000",
           "--set", "checkpoints.every=5")
OWN_DATA = """
model { logistic {} features: 4 class_names: ["ill", "well"] }
data { held_out: 0.2 }
local { sgd { batch_size: 16 epochs: 1 } step_size { initial: 0.1 } }
cohort { min: 1 }
stop { rounds: 3 }
"""


def output_of(*command: str | pathlib.Path, **options: object) -> str:
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, timeout=300, check=False,
                          **options)  # type: ignore[call-overload]
    if done.returncode != 0:
        raise RuntimeError(f"{' '.join(map(str, command))}: exit code {done.returncode}\n"
                           f"{done.stdout}")
    return str(done.stdout).strip()


def answers(*command: str) -> bool:
    return (shutil.which(command[0]) is not None
            and subprocess.run(command, capture_output=True, check=False).returncode == 0)


def make_images(folder: pathlib.Path) -> None:
    """As docker/Dockerfile does, but for its first stage: that compiles for minutes."""
    output_of("sh", TOP / "docker/base-image.sh")
    programs = folder / "src/build/release/bin"
    programs.mkdir(parents=True)
    for name in ("parley", "parley-server", "parley-client"):
        output_of("strip", "-o", programs / name, BIN / name)
    with subprocess.Popen(["docker", "import", "-", f"{IMAGE}-programs"], stdin=subprocess.PIPE,
                          stdout=subprocess.DEVNULL) as imported:
        with tarfile.open(fileobj=imported.stdin, mode="w|") as archive:
            archive.add(folder / "src", "src")
    text, stages = re.subn(r"^FROM \S+ AS build\n(.+\n)+", f"FROM {IMAGE}-programs AS build\n",
                           (TOP / "docker/Dockerfile").read_text(), flags=re.M)
    assert stages == 1
    for image, target in ((IMAGE, ()), (f"{IMAGE}-client", ("--target", "client"))):
        with subprocess.Popen(["docker", "build", "-q", "-t", image, *target, "-"],
                              stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as build:
            with tarfile.open(fileobj=build.stdin, mode="w|") as archive:
                entry = tarfile.TarInfo("Dockerfile")
                entry.size = len(text)
                archive.addfile(entry, io.BytesIO(text.encode()))
                for name in ("docker", "examples"):
                    archive.add(TOP / name, name)
        assert build.returncode == 0


class Project:
    """A folder with one of our compose files, as a user has it."""

    def __init__(self, compose: tuple[str, ...], folder: pathlib.Path, file: str,
                 more: str = "") -> None:
        self.name = f"{folder.parent.name}-{folder.name}".lower()
        self.folder = folder
        self._compose = compose
        folder.mkdir()
        text = (TOP / "docker" / file).read_text().replace("image: parley", f"image: {IMAGE}")
        (folder / "compose.yaml").write_text(text + more)
        os.chown(folder, OWNER, OWNER)

    def popen(self, *words: str) -> subprocess.Popen[str]:
        return subprocess.Popen([*self._compose, *words], cwd=self.folder, text=True,
                                stdout=subprocess.PIPE, env=self._environment())

    def __call__(self, *words: str) -> str:
        return output_of(*self._compose, *words, cwd=self.folder, env=self._environment())

    def _environment(self) -> dict[str, str]:
        return {**os.environ, "COMPOSE_PROJECT_NAME": self.name,
                "LISTEN": "127.0.0.1:", "LIVE": "127.0.0.1:"}  # any free ports

    def up(self) -> None:
        """Returns once the coordinator is healthy."""
        self("up", "-d")
        coordinator = self("ps", "-q", "coordinator")
        with subprocess.Popen(["docker", "events", "--since", "0", "--filter",
                               f"container={coordinator}", "--filter", "event=health_status"],
                              stdout=subprocess.PIPE, text=True) as events:
            assert events.stdout is not None
            said = events.stdout.readline()
            events.terminate()
        assert "health_status: healthy" in said, said

    def parley(self, *words: str) -> str:
        return self("exec", "-T", "coordinator", "parley", *words)

    def await_round(self, number: int) -> None:
        with self.popen("exec", "-T", "coordinator", "parley", "watch", ".", "--json") as watch:
            assert watch.stdout is not None
            for line in watch.stdout:
                if int(json.loads(line).get("round", 0)) >= number:
                    break
            else:
                raise AssertionError(f"the run ended before round {number}")
            watch.terminate()


class DockerTest(unittest.TestCase):
    folder: pathlib.Path

    @classmethod
    def setUpClass(cls) -> None:
        with TestFolder() as folder:
            make_images(pathlib.Path(folder))

    def setUp(self) -> None:
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.folder = pathlib.Path(temp.name)

    def project(self, *words: str, **options: str) -> Project:
        made = Project(words, self.folder / options["file"].partition(".")[0], **options)
        self.addCleanup(made, "down", "--volumes")
        return made

    def follow_the_page(self, *compose: str) -> None:
        one_host = self.project(*compose, file="compose.yaml")
        one_host.up()
        run = one_host.parley("submit", "--to", ".", MIXTURE, *ENDLESS)
        one_host.await_round(12)
        one_host("down")
        metrics = one_host.folder / "runs" / run / "metrics.jsonl"
        before = metrics.read_text().splitlines()
        self.assertGreaterEqual(len(before), 12)

        one_host.up()
        one_host.await_round(len(before) + 5)
        after = metrics.read_text().splitlines()
        # It went on, from a checkpoint that is at most five rounds older.
        self.assertEqual(after[:len(before) - 5], before[:-5])
        self.assertEqual({client for line in after for client in json.loads(line)["counted"]},
                         {"client-1", "client-2"})
        one_host.parley("stop", ".")

        # What is made belongs to whom the folder does.
        key = one_host.folder / "certificates/client-1/key.pem"
        self.assertEqual((key.stat().st_uid, key.stat().st_mode & 0o777), (OWNER, 0o600))
        self.assertEqual(metrics.stat().st_uid, OWNER)
        self.a_site_takes_part(one_host, *compose)

    def a_site_takes_part(self, one_host: Project, *compose: str) -> None:
        """Another host, whose data only root may read."""
        site = self.project(*compose, file="site.yaml", more=(
            f"\nnetworks: {{default: {{external: true, name: {one_host.name}_default}}}}\n"))
        one_host("run", "--rm", "prepare", "site-1")
        shutil.copytree(one_host.folder / "certificates/site-1", site.folder / "certificates")
        visits = self.folder / "the visits"
        visits.mkdir(mode=0o700)
        shutil.copy(TOP / "examples/data/hospitals.csv", visits)
        (visits / "hospitals.csv").chmod(0o600)
        (site.folder / ".env").write_text(
            f"COORDINATOR=coordinator:7070\nNAME=site-1\nFOLDER={visits}\n"
            "DATA=csv:/data/hospitals.csv,target=outcome,ignore=patient,ignore=hospital\n")
        (one_host.folder / "runs/own.textproto").write_text(OWN_DATA)
        site("up", "-d")
        said = one_host.parley("submit", "--to", ".", "own.textproto", "--watch")
        self.assertIn("finished", said)

    @unittest.skipUnless(answers("docker-compose", "version"), "there is no docker-compose")
    def test_docker_compose(self) -> None:
        self.follow_the_page("docker-compose")

    @unittest.skipUnless(answers("docker", "compose", "version"), "there is no docker compose")
    def test_compose_as_a_plugin_of_docker(self) -> None:
        self.follow_the_page("docker", "compose")

    def run_container(self, *words: str) -> str:
        name = output_of("docker", "run", "-d", *words)
        self.addCleanup(output_of, "docker", "rm", "-f", "-v", name)
        return name

    def test_a_single_run_that_is_finished_stays_so(self) -> None:
        self.folder.chmod(0o700)  # root's, as if Docker had made it
        coordinator = self.run_container(
            "--restart", "on-failure", "-v", f"{self.folder}:/data", IMAGE,
            "parley-server", "--run", MIXTURE, "--resume", "--set", "data.partition.parts=1",
            "--dir", "run")
        client = self.run_container(
            "--restart", "on-failure", "--network", f"container:{coordinator}", f"{IMAGE}-client",
            "--server", "localhost:7070")
        for name in (coordinator, client):
            self.assertEqual(output_of("docker", "wait", name), "0")
            self.assertEqual(output_of("docker", "inspect", "-f",
                                       "{{.State.Status}} {{.RestartCount}}", name), "exited 0")
        self.assertEqual((self.folder / "run/model.safetensors").stat().st_uid, 1000)

    def test_as_any_user(self) -> None:
        client = self.run_container("--user", "4711:4711", "-v", "/state", f"{IMAGE}-client",
                                    "--server", "localhost:1", "--state", ".",
                                    "--max-offline", "0.1")
        output_of("docker", "wait", client)
        said = output_of("docker", "logs", client, stderr=subprocess.STDOUT)
        self.assertIn("could not reach a coordinator at localhost:1", said)


if __name__ == "__main__":
    if not answers("docker", "info"):
        print("skipped: no Docker engine answers")
        sys.exit(77)
    unittest.main()
