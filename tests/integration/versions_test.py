#!/usr/bin/python3
"""Programs that speak different versions of the protocol refuse each other.

usage: versions_test.py BIN_DIR

Mocks stand for the other release. The test of the Python package needs it on PYTHONPATH.
"""

import concurrent.futures
import json
import pathlib
import subprocess
import sys
import unittest

import grpc

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent / "support"), str(HERE.parent / "conformance")]
from conformance_test import make_stubs  # noqa: E402
from consortium import ConsortiumCase  # noqa: E402
from folders import TestFolder  # noqa: E402
from waiting import wait_until  # noqa: E402

STUBS = TestFolder()
make_stubs(HERE.parents[1] / "proto", STUBS.name, "admin")
# The stubs' package has the name of Parley's own, which only subprocesses import here.
pathlib.Path(STUBS.name, "parley/__init__.py").touch()
sys.path.insert(0, STUBS.name)
from parley.v1 import admin_pb2, admin_pb2_grpc  # noqa: E402
from parley.v1 import coordinator_pb2 as pb, coordinator_pb2_grpc  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
RELEASE = subprocess.check_output([BIN / "parley", "--version"], text=True).split()[1]
INSTALL = f"install Parley {RELEASE}"


class OlderCoordinator(coordinator_pb2_grpc.CoordinatorServicer):
    """Answers a client as Parley 0.6 does. It has no call `Greet`."""

    def Session(self, requests, context):
        next(requests)
        yield pb.ServerMessage(goodbye=pb.Goodbye(reason="the client uses protocol version 2"))


class VersionsTest(ConsortiumCase):
    bin = BIN

    def channel_of(self, member, *options):
        """Connects to the hub with the credentials in a member's folder."""
        kit = (self.folder / member / "member.kit").read_bytes()
        authority, certificate = (kit.split(b"<%s>" % part)[1].split(b"</")[0]
                                  for part in (b"tls-ca", b"tls-cert"))
        credentials = grpc.ssl_channel_credentials(
            authority, (self.folder / member / "member.key").read_bytes(), certificate)
        return self.enterContext(grpc.secure_channel(
            f"127.0.0.1:{self.port}", credentials,
            [("grpc.ssl_target_name_override", "hub.example"), ("grpc.enable_http_proxy", 0),
             *options]))

    def older_coordinator(self):
        server = grpc.server(concurrent.futures.ThreadPoolExecutor(2))
        coordinator_pb2_grpc.add_CoordinatorServicer_to_server(OlderCoordinator(), server)
        server.add_insecure_port(f"127.0.0.1:{self.port}")
        server.start()
        self.addCleanup(server.stop, 0)
        return server

    def test_a_site_is_refused_and_listed_until_it_is_upgraded(self):
        self.serve()
        hub_log = self.log
        self.call(f"parley join {self.invite('north')} --data csv:north.csv --no-start")
        coordinator = coordinator_pb2_grpc.CoordinatorStub(self.channel_of("north"))
        hello = pb.Register(protocol_version=1, name="north", incarnation=1,
                            software="parley-client 0.6.0")
        for _ in range(2):
            goodbye = next(coordinator.Session(iter([pb.ClientMessage(register=hello)]))).goodbye
            self.assertRegex(goodbye.reason, f"runs parley-client 0.6.0 .*: {INSTALL}")
            self.assertTrue(goodbye.retry)
        self.assertEqual(hub_log.read_text().count(INSTALL), 1, hub_log.read_text())
        self.assertRegex(self.call("parley sites hub"), "north +refused .*must upgrade")

        self.site("parley join north")
        self.assertEqual(json.loads(self.call("parley sites hub --json"))["state"], "idle")

    def test_an_analysts_call_is_refused_and_logged(self):
        self.serve()
        self.call(f"parley join {self.invite('alice --role analyst')} --dir alice")
        for agent, advice in (("grpc-c++", INSTALL),
                              ("parley/9.0.0 parley-protocol/99", "upgrade the coordinator")):
            admin = admin_pb2_grpc.AdminStub(
                self.channel_of("alice", ("grpc.primary_user_agent", agent)))
            with self.assertRaises(grpc.RpcError) as refused:
                admin.Submit(admin_pb2.SubmitRequest())
            self.assertEqual(refused.exception.code(), grpc.StatusCode.FAILED_PRECONDITION)
            self.assertIn(advice, refused.exception.details())
            self.assertIn(advice, self.log.read_text())

    def test_a_site_waits_until_its_coordinator_is_upgraded(self):
        older = self.older_coordinator()
        address = f"127.0.0.1:{self.port}"
        advice = f"{INSTALL} for the coordinator"
        self.assertIn(advice, " ".join(self.call(f"parley ls {address}", code=1).split()))
        self.start(f"parley-client --server {address} --name north --data csv:north.csv", advice)
        older.stop(0).wait()
        self.start(f"parley-server --queue --dir runs --listen {address}", "listening")
        wait_until(lambda: " idle " in self.call("parley sites runs"), "north", logs=self.folder)

    def test_the_python_package_refuses_other_programs_and_coordinators(self):
        def python(code, **variables):
            done = subprocess.run([sys.executable, "-c", f"import parley; {code}"], text=True,
                                  env=self.env | variables, capture_output=True, check=False)
            self.assertEqual(done.returncode, 1, done.stderr)
            return done.stderr

        self.older_coordinator()
        address = f"127.0.0.1:{self.port}"
        self.assertIn(INSTALL, python(f"parley.connect('{address}').runs()"))
        for name in ("parley", "parley-client", "parley-server"):
            (self.folder / name).write_text(f"#!/bin/sh\necho {name} 0.6.0 '(protocol 1)'\n")
            (self.folder / name).chmod(0o755)
        self.assertIn(f"needs the programs of Parley {RELEASE}", python(
            f"parley.Client(lambda *_: None).run('{address}')", PARLEY_BIN=str(self.folder)))


if __name__ == "__main__":
    unittest.main()
