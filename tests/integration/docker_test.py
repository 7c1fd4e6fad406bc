#!/usr/bin/python3
"""What docs/containers.md has, in images that are made of the programs at hand.

usage: docker_test.py BIN_DIR

Exit code 77, skipped, where no Docker engine answers.
"""

from __future__ import annotations

import functools
import ipaddress
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import unittest

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TOP / "tests/support"))
from checklist import check_live_page, check_site_cannot_operate  # noqa: E402
from folders import TestFolder  # noqa: E402
from images import IMAGE, answers, make_images, output_of  # noqa: E402
from ports import reserve_port  # noqa: E402
from processes import rounds_of  # noqa: E402
from waiting import wait_until  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
eventually = functools.partial(wait_until, seconds=300)
OWNER = 1234
MIXTURE = "/usr/share/parley/examples/mixture_quick.textproto"
DIGITS = "/usr/share/parley/examples/digits.textproto"
ENDLESS = ("--set", "data.partition.parts=2", "--set", "stop.rounds=1000000",
           "--set", "checkpoints.every=5")
OWN_DATA = """
model { logistic {} features: 4 class_names: ["ill", "well"] }
data { held_out: 0.2 }
local { sgd { batch_size: 16 epochs: 1 } step_size { initial: 0.1 } }
cohort { min: 1 }
stop { rounds: 3 }
"""
LONG = """
model {{ mlp {{ hidden: 32 }} }}
data {{ train {{ mixture {{ rows: 2000 features: 30 classes: 5 }} }} partition {{ parts: 2 }} }}
local {{ sgd {{ batch_size: 32 steps: 40 }} step_size {{ initial: 0.01 }} }}
{mode}
"""


class Project:
    """A folder with one of our compose files, as a user has it."""

    def __init__(self, compose: tuple[str, ...], folder: pathlib.Path, file: pathlib.Path,
                 more: str = "") -> None:
        self.name = f"{folder.parent.name}-{folder.name}".lower()
        self.folder = folder
        self.compose = compose
        self._more = more
        self.variables = {"LISTEN": "127.0.0.1:", "LIVE": "127.0.0.1:"}  # any free ports
        folder.mkdir()
        self.use(file)
        os.chown(folder, OWNER, OWNER)

    def use(self, file: pathlib.Path) -> None:
        text = re.sub(r"(image: (\$\{PARLEY_IMAGE:-)?)parley", rf"\1{IMAGE}", file.read_text())
        (self.folder / "compose.yaml").write_text(text + self._more)

    def popen(self, *words: str) -> subprocess.Popen[str]:
        return subprocess.Popen([*self.compose, *words], cwd=self.folder, text=True,
                                stdout=subprocess.PIPE, env=self._environment())

    def __call__(self, *words: str) -> str:
        return output_of(*self.compose, *words, cwd=self.folder, env=self._environment())

    def _environment(self) -> dict[str, str]:
        return {**os.environ, "COMPOSE_PROJECT_NAME": self.name, "COMPOSE_HTTP_TIMEOUT": "300",
                **self.variables}

    def inspect(self, service: str) -> dict:
        return json.loads(output_of("docker", "inspect", self("ps", "-q", service)))[0]

    def await_coordinator(self) -> None:
        container = self("ps", "-q", "coordinator")
        eventually(lambda: answers("docker", "exec", container, "test", "-S", "admin.socket"))

    def parley(self, *words: str) -> str:
        return self("exec", "-T", "coordinator", "parley", *words)

    def audit(self) -> list[tuple[str, str]]:
        lines = (self.folder / "audit/audit.jsonl").read_text().splitlines()
        return [(entry["event"], entry["name"]) for entry in map(json.loads, lines)]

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
            make_images(BIN, pathlib.Path(folder))

    def setUp(self) -> None:
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.folder = pathlib.Path(temp.name)

    def project(self, *compose: str, file: pathlib.Path, more: str = "") -> Project:
        made = Project(compose, self.folder / file.stem, file, more)
        self.addCleanup(made, "down", "--volumes")
        return made

    def site(self, one_host: Project, file: pathlib.Path) -> Project:
        """Another host, whose data only root may read."""
        site = self.project(*one_host.compose, file=file, more=(
            f"\nnetworks: {{default: {{external: true, name: {one_host.name}_default}}}}\n"))
        visits = self.folder / "the visits"
        visits.mkdir(mode=0o700)
        shutil.copy(TOP / "examples/data/hospitals.csv", visits)
        (visits / "hospitals.csv").chmod(0o600)
        (site.folder / ".env").write_text(
            f"COORDINATOR=coordinator:7070\nNAME=site-1\nFOLDER={visits}\n"
            "DATA=csv:/data/hospitals.csv,target=outcome,ignore=patient,ignore=hospital\n")
        (one_host.folder / "runs/own.textproto").write_text(OWN_DATA)
        return site

    def follow_the_page(self, *compose: str, invited: bool = True) -> None:
        one_host = self.project(*compose, file=TOP / "docker/compose.yaml")
        one_host("up", "-d")
        one_host.await_coordinator()
        run = one_host.parley("submit", MIXTURE, ".", *ENDLESS)
        one_host.await_round(2)
        self.check_the_checklist(one_host)
        one_host.parley("stop", ".")

        # What is made belongs to whom the folder does.
        key = one_host.folder / "certificates/client-1/key.pem"
        self.assertEqual((key.stat().st_uid, key.stat().st_mode & 0o777), (OWNER, 0o600))
        self.assertEqual((one_host.folder / "runs" / run / "metrics.jsonl").stat().st_uid, OWNER)

        site = self.site(one_host, TOP / "docker/site.yaml")
        if invited:
            line = one_host("run", "--rm", "-T", "invite", "site-1", "--address",
                            "coordinator:7070")
            variables = (site.folder / ".env").read_text()
            (site.folder / ".env").write_text(
                f"INVITATION={line}\n{variables[variables.index('FOLDER'):]}")
        else:
            fingerprint = site("run", "--rm", "prepare").split()[-1]
            shutil.copy(site.folder / "certificates/site-1.csr", one_host.folder)
            one_host("run", "--rm", "certs", "sign", "site-1.csr", "--fingerprint", fingerprint)
            shutil.copytree(one_host.folder / "certificates/site-1", site.folder / "certificates",
                            dirs_exist_ok=True)
        site("run", "--rm", "client", "--check")
        site("up", "-d")
        client = site.inspect("client")
        self.check_container(client)
        run = one_host.parley("submit", "own.textproto", ".")
        approve = ("docker", "exec", client["Id"], "parley", "approve", "--dir", "/state")
        eventually(lambda: run in output_of(*approve))
        output_of(*approve, run, "--yes")
        self.assertIn("finished", one_host.parley("watch", ".", "--run", run))
        if invited:
            digest = site("run", "--rm", "-T", "pin").split("digest ")[1].split()[0]
            self.assertIn("Pinned 2 sites", site("run", "--rm", "-T", "pin", "--digest", digest))
        self.revoke(one_host, site)
        eventually(
            lambda: one_host.inspect("coordinator")["State"]["Health"]["Status"] == "healthy")

    def revoke(self, one_host: Project, site: Project) -> None:
        self.assertIn(("joined", "site-1"), one_host.audit())
        one_host("run", "--rm", "certs", "revoke", "site-1")
        eventually(lambda: "was revoked" in site("logs", "client"))
        eventually(lambda: ("refused", "site-1") in one_host.audit())

    def check_container(self, container: dict) -> None:
        """Items 1, 2 and 4 of the checklist, as far as they concern every program."""
        process = pathlib.Path(f"/proc/{container['State']['Pid']}")
        eventually(lambda: (process / "comm").read_text().startswith("parley-"))
        command = (process / "cmdline").read_text()
        self.assertNotIn("--insecure", command)
        for flag in ("--tls-crl", "--data-root",
                     "--site-file" if "--state" in command else "--policy"):
            self.assertIn(flag, command)
        self.assertNotIn("\nUid:\t0", (process / "status").read_text())
        self.assertTrue(container["HostConfig"]["ReadonlyRootfs"])
        for mount in container["Mounts"]:
            if mount["Destination"] == "/authority" and "--authority" in command:
                continue
            self.assertEqual(mount["RW"], mount["Destination"] in ("/runs", "/audit", "/state"))
            self.assertEqual(list(pathlib.Path(mount["Source"]).rglob("ca.key")), [])

    def check_the_checklist(self, one_host: Project) -> None:
        """The checklist of docs/security.md, while a run is active."""
        coordinator = one_host.inspect("coordinator")
        self.check_container(coordinator)
        self.check_container(one_host.inspect("client-1"))
        renew = one_host.inspect("renew")
        self.assertEqual((renew["State"]["Status"], renew["HostConfig"]["NetworkMode"]),
                         ("running", "none"))
        ports = coordinator["NetworkSettings"]["Ports"]
        certificates = one_host.folder / "certificates"
        check_site_cannot_operate(BIN, f"localhost:{ports['7070/tcp'][0]['HostPort']}",
                                  certificates / "client-1/client-1.kit")
        self.assertIn(("refused", "client-1"), one_host.audit())
        check_live_page(f"localhost:{ports['8080/tcp'][0]['HostPort']}", certificates)
        with self.assertRaisesRegex(RuntimeError, "--data-root"):
            output_of("docker", "exec", coordinator["Id"], "parley", "submit", MIXTURE, ".",
                      "--set", "start.file=/audit/audit.jsonl", stderr=subprocess.STDOUT)

    @unittest.skipUnless(answers("docker-compose", "version"), "there is no docker-compose")
    def test_docker_compose(self) -> None:
        self.follow_the_page("docker-compose")

    @unittest.skipUnless(answers("docker-compose", "version"), "there is no docker-compose")
    def test_sites_on_separate_networks_gossip(self) -> None:
        subnet = output_of("docker", "network", "inspect", "bridge", "--format",
                           "{{(index .IPAM.Config 0).Subnet}}")
        host = str(ipaddress.ip_network(subnet)[1])  # This machine, as the containers reach it.
        hub = self.project("docker-compose", file=TOP / "docker/compose.yaml")
        hub.variables |= {"NAMES": host, "LISTEN": f"{host}:{reserve_port()}"}
        hub("up", "-d", "coordinator")
        hub.await_coordinator()
        sites = []
        for name in ("north", "south"):
            shutil.copy(TOP / "docker/site.yaml", self.folder / f"{name}.yaml")
            sites.append(self.project(*hub.compose, file=self.folder / f"{name}.yaml"))
            line = hub("run", "--rm", "-T", "invite", name)
            sites[-1].variables |= {"INVITATION": line, "FOLDER": ".", "DATA": (
                "csv:/data/hospitals.csv,target=outcome,ignore=patient,ignore=hospital")}
            shutil.copy(TOP / "examples/data/hospitals.csv", sites[-1].folder)
        (hub.folder / "runs/own.textproto").write_text(OWN_DATA.replace("cohort { min: 1 }", ""))

        def ring() -> str:
            run = hub.parley("submit", "own.textproto", ".", "--set", "data.partition.parts=2",
                             "--set", "gossip={topology {ring {}}}")
            for site in sites:
                site("up", "-d")
                approve = ("docker", "exec", site.inspect("client")["Id"], "parley", "approve",
                           "--dir", "/state", run, "--yes")
                eventually(functools.partial(answers, *approve))
            hub.parley("watch", ".", "--run", run)
            return (hub.folder / "runs" / run / "log").read_text()

        self.assertIn("relayed 1 link (north with south)", ring())
        sites[1].variables |= {"PEER_HOST": host, "PEER_PORT": str(reserve_port())}
        self.assertNotIn("relayed", ring())

    def test_down_and_up_in_mid_run(self) -> None:
        one_host = self.project("docker-compose", file=TOP / "docker/compose.yaml")
        one_host("up", "-d")
        one_host.await_coordinator()
        for mode, rounds in (("", 3000), ("gossip { topology { ring {} } }", 12000)):
            with self.subTest(mode=mode):
                (one_host.folder / "runs/long.textproto").write_text(LONG.format(mode=mode))
                words = ("submit", "long.textproto", ".", "--set", f"stop.rounds={rounds}")
                undisturbed = one_host.parley(*words)
                one_host.parley("watch", ".", "--run", undisturbed)
                run = one_host.parley(*words)
                folder = one_host.folder / "runs" / run
                eventually(lambda folder=folder: len(rounds_of(folder)) >= 100)
                one_host("down")
                self.assertLess(len(rounds_of(folder)), rounds)
                one_host("up", "-d")
                one_host.await_coordinator()
                self.assertIn("finished", one_host.parley("watch", ".", "--run", run))
                self.assertEqual(rounds_of(folder)[-1]["model_hash"],
                                 rounds_of(folder.with_name(undisturbed))[-1]["model_hash"])

    def test_a_site_whose_request_is_signed_by_hand(self) -> None:
        self.follow_the_page("docker-compose", invited=False)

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
            "parley-server", "--run-file", MIXTURE, "--resume", "--set", "data.partition.parts=1",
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
