"""The pure-Python client, which is the only one on Windows and macOS, joins with a kit."""

import pathlib
import subprocess

import parley
import pytest
from conftest import BIN, wait_until
from grpc._cython import cygrpc
from parley._dial import connection_hint
from test_client import CUSTOM
from tasks import moved

# The grpcio of PyPI has BoringSSL built in. Debian's uses the system's OpenSSL.
HAS_BORINGSSL = b"OPENSSL_internal" in pathlib.Path(cygrpc.__file__).read_bytes()
KEYS = {
    "p256": ["-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256"],
    "p384": ["-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-384"],
    "p521": ["-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-521"],
    "rsa": ["-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:2048"],
    "ed25519": ["-algorithm", "ED25519"],
}


def certs(*words):
    subprocess.run([f"{BIN}/parley", "certs", *words], check=True, capture_output=True)


def keep(parameters, task):
    return parley.Update(moved(parameters), examples=1)


@pytest.fixture
def server(serve, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    certs("init")
    certs("add", "localhost", "--role", "coordinator")
    return serve(CUSTOM, "--set", "cohort.min=1", "--tls-ca", "certs/ca.pem",
                 "--tls-cert", "certs/localhost.pem", "--tls-key", "certs/localhost.key")


def address_of(server):
    return server.address.replace("127.0.0.1", "localhost")


def participants():
    return {name for record in parley.load_run("run").metrics for name in record["counted"]}


@pytest.mark.parametrize("kind", KEYS)
def test_a_sites_own_key_of_each_kind(server, kind, clients, caplog):
    subprocess.run(["openssl", "genpkey", *KEYS[kind], "-out", "north.key"], check=True,
                   capture_output=True)
    certs("request", "north")
    certs("sign", "north.csr", "--address", address_of(server))
    pathlib.Path("certs/north.kit").rename("north.kit")
    client = parley.Client(keep)
    if kind in ("p521", "ed25519") and HAS_BORINGSSL:
        with pytest.raises(parley.Unreachable, match="neither P-521 nor Ed25519"):
            with parley.connect(kit="north.kit") as coordinator:
                coordinator.status()
        clients.start(client, kit="north.kit", native=False)
        wait_until(lambda: "neither P-521 nor Ed25519" in caplog.text, "the warning")
        client.stop()
        assert list(clients.join().values()) == [None]
    else:
        client.run(kit="north.kit", native=False, max_offline=30)
        assert participants() == {"north"}


def test_a_kit_that_was_saved_on_windows_works_without_the_programs(server, monkeypatch):
    certs("add", "north")
    certs("kit", "north", "--address", address_of(server))
    kit = pathlib.Path("certs/north.kit")
    kit.write_bytes(b"\xef\xbb\xbf" + kit.read_bytes().replace(b"\n", b"\r\n"))
    with monkeypatch.context() as patch:
        patch.setenv("PARLEY_BIN", "nowhere")
        parley.Client(keep).run(kit=kit, max_offline=30)
    assert participants() == {"north"}


def test_errors_name_the_problem(server):
    certs("add", "north")
    certs("kit", "north", "--address", address_of(server))
    kit = pathlib.Path("certs/north.kit")
    text = kit.read_text()
    with pytest.raises(parley.Refused, match="north"):
        parley.Client(keep, name="south").run(kit=kit, native=False, max_offline=30)
    with pytest.raises(ValueError, match="kit cannot be combined with tls"):
        parley.Client(keep).run(kit=kit, tls=parley.Tls("certs/ca.pem"), native=False)
    kit.write_text(text.replace("\nserver ", "\n# server "))
    with pytest.raises(ValueError, match="north.kit has no coordinator address"):
        parley.Client(keep).run(kit=kit, native=False)
    kit.write_text(text[:-40])
    with pytest.raises(ValueError, match="north.kit.*truncated"):
        parley.Client(keep).run(kit=kit, native=False)


@pytest.mark.parametrize("kind, name", [("ed25519", "Ed25519"), ("p521", "P-521")])
def test_an_unsupported_key_of_the_coordinator_is_named(serve, tmp_path, monkeypatch, kind, name):
    monkeypatch.chdir(tmp_path)
    certs("init")
    certs("add", "bob", "--role", "researcher")
    subprocess.run(["openssl", "genpkey", *KEYS[kind], "-out", "localhost.key"], check=True)
    certs("request", "localhost")
    warning = subprocess.run([f"{BIN}/parley", "certs", "sign", "localhost.csr", "--role",
                              "coordinator"], check=True, capture_output=True, text=True).stderr
    assert name in warning and "Python" in warning
    address = address_of(serve(CUSTOM, "--set", "cohort.min=1", "--tls-ca", "certs/ca.pem",
                               "--tls-cert", "certs/localhost.pem", "--tls-key", "localhost.key"))
    assert name in connection_hint(address, "failed to connect to all addresses: Socket closed")
    if HAS_BORINGSSL:
        tls = parley.Tls("certs/ca.pem", "certs/bob.pem", "certs/bob.key")
        with pytest.raises(parley.Unreachable, match=name), parley.connect(address, tls=tls) as hub:
            hub.status()


def test_connect_uses_the_kit_of_parley_join(serve, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PARLEY_HOME", str(tmp_path / "home"))
    certs("init")
    certs("add", "localhost", "--role", "coordinator")
    address = address_of(serve(
        CUSTOM, "--set", "cohort.min=1", "--authority", "certs", "--tls-crl", "certs/crl.pem",
        "--tls-ca", "certs/ca.pem", "--tls-cert", "certs/localhost.pem",
        "--tls-key", "certs/localhost.key"))
    line = subprocess.check_output([f"{BIN}/parley", "invite", "alice", "--role", "analyst",
                                    "--dir", "certs", "--address", address])
    subprocess.run([f"{BIN}/parley", "join", "-"], input=line, check=True)
    for given in ("", address):
        with parley.connect(given) as coordinator:
            assert len(coordinator.runs()) == 1
    with pytest.raises(ValueError, match="unencrypted"):
        parley.connect("another.example:7070")
