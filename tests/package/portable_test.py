#!/usr/bin/python3
"""Builds the portable packages, and runs them in Debian 11, 12 and 13 and under qemu.

usage: portable_test.py BIN_DIR

BIN_DIR has the programs of another build, which take part in the same runs. This needs root,
micromamba, debootstrap and qemu-user-static, and keeps the systems in build/roots.
"""

import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys
import unittest

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TOP / "tests/support"))
from folders import TestFolder  # noqa: E402
from processes import rounds_of  # noqa: E402
from waiting import wait_for_text  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
RUN = """
model { mlp { hidden: 4096 } }  # large enough for direct connections
data { train { mixture { rows: 400 features: 60 classes: 3 } } partition { parts: 4 } }
local { sgd { batch_size: 20 epochs: 1 } step_size { initial: 0.002 } }
privacy { secure_sum {} }
cohort { min: 4 }
stop { rounds: 3 }
"""
# A client's batches depend on its name, and these are the simulator's names.
SITES = [f"client-000{i}" for i in (1, 2, 3, 4)]
TRAIN = """
import numpy, parley
def train(parameters, task):
    return parley.Update({"w": parameters["w"] + 1}, examples=1)
run = parley.run(train, start={"w": numpy.zeros(2)}, clients=2, rounds=3)
print(run.state, *run.parameters["w"])
"""


def output_of(*command, **options):
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True, **options).stdout


def package(*words):
    return pathlib.Path(output_of(TOP / "packaging/build", *words).splitlines()[-1])


def system(suite):
    """Returns the root of a minimal Debian. It has none of the folders of the build."""
    root = TOP / "build/roots" / suite
    if not (root / "usr/bin/python3").exists() or (root / "debootstrap").exists():
        root.parent.mkdir(exist_ok=True)
        output_of("debootstrap", "--variant=minbase", "--include=ca-certificates,python3-venv",
                  suite, root)
    for file in ("etc/hosts", "etc/resolv.conf", "etc/ssl/certs/ca-certificates.crt"):
        shutil.copyfile(f"/{file}", root / file)  # for pip
    return root


class PortableTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.wheel, cls.archive = package("wheel"), package("archive")
        cls.arm64_wheel, cls.arm64_archive = package("wheel", "arm64"), package("archive", "arm64")

    def setUp(self):
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.folder = pathlib.Path(temp.name)
        for name, archive in (("x86", self.archive), ("arm64", self.arm64_archive)):
            (self.folder / name).mkdir()
            output_of("tar", "-xf", archive, "-C", self.folder / name, "--strip-components=1")

    def inside(self, root):
        """Returns the words that run a command in `root`, with the test's folder as /mnt."""
        return ["unshare", "--mount", "sh", "-ec",
                'mount --rbind /proc "$0/proc"; mount --rbind /dev "$0/dev"; '
                'mount --bind . "$0/mnt"; exec chroot "$0" env -C /mnt PATH=/usr/bin:/bin "$@"',
                root]

    def call(self, *command):
        return output_of(*command, cwd=self.folder)

    def start(self, program, words):
        process = subprocess.Popen([*program, *shlex.split(words)], cwd=self.folder)
        self.addCleanup(lambda: (process.kill(), process.wait()))
        return process

    def train_securely(self, name, coordinator, clients):
        """Runs a secure sum over mutual TLS, after a stranger has been refused."""
        server = self.start(
            coordinator,
            f"--run-file run.textproto --dir {name} --listen localhost:0 --log {name}.log "
            f"--audit {name}.audit --tls-ca certs/ca.pem --tls-cert certs/localhost.pem "
            "--tls-key certs/localhost.key")
        wait_for_text(self.folder / name / "address", ":")
        address = "localhost:" + (self.folder / name / "address").read_text().strip().split(":")[-1]
        self.start([BIN / "parley"], f"ls {address} --tls-ca certs/ca.pem "
                   "--tls-cert other/stranger.pem --tls-key other/stranger.key").wait()
        wait_for_text(self.folder / f"{name}.audit", "TLS handshake: certificate verify failed")
        sites = [self.start(client, f"--server {address} --data part:{i} --log {name}-{i}.log "
                            f"--name {site} --tls-ca certs/ca.pem --tls-cert certs/{site}.pem "
                            f"--tls-key certs/{site}.key")
                 for i, (site, client) in enumerate(zip(SITES, clients))]
        for process in (*sites, server):
            self.assertEqual(process.wait(600), 0, process.args)
        simulated = self.call(BIN / "parley", "simulate", "run.textproto", "--json").splitlines()
        expected = [json.loads(line)["train_loss"] for line in simulated if line.startswith("{")]
        losses = [each["train_loss"] for each in rounds_of(self.folder / name)]
        self.assertEqual(len(losses), 3)
        for loss, reference in zip(losses, expected):
            self.assertAlmostEqual(loss, reference, delta=1e-4)

    def check_system(self, suite):
        inside = self.inside(system(suite))
        for file in (self.wheel, TOP / "tests/package/gossip_and_fit.sh"):
            shutil.copy(file, self.folder)
        shutil.copytree(TOP / "examples", self.folder / "examples")
        self.call(*inside, "python3", "-m", "venv", "venv")
        self.call(*inside, "venv/bin/pip", "install", "--quiet", "--prefer-binary", self.wheel.name)
        for parley in ("venv/bin/parley", "x86/bin/parley"):
            said = self.call(*inside, parley, "demo")
            self.assertGreater(float(re.search(r"result .*accuracy ([0-9.]+) %", said)[1]), 85)
            self.call(*inside, "sh", "gossip_and_fit.sh", parley, "examples")
        self.assertIn("FINISHED 3.0 3.0", self.call(*inside, "venv/bin/python", "-c", TRAIN))

        (self.folder / "run.textproto").write_text(RUN)
        for words in ("init", "add localhost --role coordinator", "add " + " ".join(SITES),
                      "init --dir other", "add stranger --dir other"):
            self.call(*inside, "x86/bin/parley", "certs", *words.split())

        def arm64(program):
            sysroot = TOP / "build/conda/arm64-tools/aarch64-conda-linux-gnu/sysroot"
            return ["qemu-aarch64-static", "-L", sysroot, "-0", program, "arm64/bin/parley"]

        clients = [[*inside, "venv/bin/parley-client"], [*inside, "x86/bin/parley-client"],
                   [BIN / "parley-client"], arm64("parley-client")]
        self.train_securely("portable", [*inside, "x86/bin/parley-server"], clients)
        self.train_securely("native", [BIN / "parley-server"], clients)
        self.train_securely("emulated", arm64("parley-server"), clients)

    def test_debian_11(self):
        self.check_system("bullseye")

    def test_debian_12(self):
        self.check_system("bookworm")

    def test_debian_13(self):
        self.check_system("trixie")

    def test_packages_list_their_libraries_and_name_no_build_folder(self):
        self.assertTrue(self.wheel.name.endswith("-manylinux_2_28_x86_64.whl"))
        self.assertTrue(self.arm64_wheel.name.endswith("-manylinux_2_28_aarch64.whl"))
        for folder in (self.folder / "x86", self.folder / "arm64"):
            listed = json.loads((folder / "licenses/bundled.json").read_text())["components"]
            self.assertLessEqual({"libgrpc", "openssl", "libstdcxx", "eigen", "libjs-chart.js"},
                                 {each["name"] for each in listed})
            for file in (*folder.glob("bin/*"), *folder.glob("lib/*")):
                self.assertFalse(bytes(TOP / "build") in file.read_bytes(), file)

    def test_the_same_bytes_each_time(self):
        for kind, file in (("wheel", self.wheel), ("archive", self.archive)):
            first = file.read_bytes()
            self.assertTrue(package(kind).read_bytes() == first, kind)


if __name__ == "__main__":
    if os.geteuid() != 0 or not all(map(shutil.which, ("micromamba", "debootstrap",
                                                       "qemu-aarch64-static"))):
        print("skipped: this needs root, micromamba, debootstrap and qemu-user-static")
        sys.exit(77)
    unittest.main()
