#!/usr/bin/python3
"""Writes what the fuzzers begin with: seeds.py FOLDER

FOLDER gets a folder for each target, with inputs made from files that tests and examples
have."""

from __future__ import annotations

import gzip
import base64
import io
import pathlib
import random
import struct
import sys
from collections.abc import Callable, Iterable

import numpy as np
import xxhash
from PIL import Image, PngImagePlugin

ROOT = pathlib.Path(__file__).resolve().parents[2]
RELEASED = ROOT / "tests" / "released" / "0.1.0"

# Fuzzers get no further with more, only slower.
MOST_BYTES = 64 << 10


def files(folder: pathlib.Path, pattern: str) -> list[bytes]:
    return [path.read_bytes() for path in sorted(folder.glob(pattern))]


def field(number: int, content: bytes) -> bytes:
    """Encodes a protobuf field of at most 127 bytes."""
    return bytes([number << 3 | 2, len(content)]) + content


def npz() -> Iterable[bytes]:
    numbers = np.arange(6).reshape(2, 3)
    arrays = {"x": numbers.astype("f4"), "y": np.asfortranarray(numbers, dtype="f8"),
              "z": numbers.astype("i2"), "half": numbers.astype("f2"), "one": np.array(1.0)}
    for save in (np.savez, np.savez_compressed):
        file = io.BytesIO()
        save(file, **arrays)
        yield file.getvalue()


def lease() -> Iterable[bytes]:
    """A Lease that is created and renewed, one that expires, and refusals."""
    held = (b'200 - {"metadata": {"name": "lease", "resourceVersion": "7"}, "spec": {'
            b'"holderIdentity": "%s", "leaseDurationSeconds": 15, "leaseTransitions": 2, '
            b'"acquireTime": "2026-01-01T00:00:00.000000Z"}}')
    yield b"\n".join([b"404 - {}", held % b"me", held % b"me", b"409 - {}", held % b"me"])
    yield held % b"other"
    yield b'429 3 {"message": "too many requests"}\n403 - {}\n503 1 <html>\n422 - {}'


def ledger() -> Iterable[bytes]:
    """The entry of a first update: after its length, and as a record. Then released ledgers."""
    def number(tag: int, value: float) -> bytes:
        return struct.pack("<Bd", tag << 3 | 1, value)

    def block(offset: int, content: bytes) -> bytes:
        checksum = xxhash.xxh3_64_intdigest(struct.pack("<Q", offset) + content)
        return content + struct.pack("<Q", checksum)

    plan = number(4, 3) + number(5, 1e-5) + b"\x40\x04\x48\x01" + number(10, 0.5) + number(11, 2)
    entry = (field(2, number(1, 8) + number(2, 1e-5))
             + field(3, field(1, plan) + b"\x10\x04") + field(4, b"\x10\x02"))
    yield bytes([len(entry)]) + entry
    yield block(48, struct.pack("<Q", len(entry))) + block(64, entry)
    for whole in files(RELEASED.parent, "*/state/private/south/south.ledger"):
        yield whole
        yield whole[64:64 + struct.unpack_from("<Q", whole, 48)[0]]  # Its first entry.
    yield b"a" * 32 + b" /etc/parley/site.ledger\n"  # A link to a ledger.


def site_record() -> Iterable[bytes]:
    """A recorded run with a submitter and an error: alone, and as a file."""
    def checked(content: bytes) -> bytes:
        return struct.pack("<Q", xxhash.xxh3_64_intdigest(content)) + content

    run = b"\x0a\x08\x12\x02a\x1b\x1a\x00\x20\x01\x22\x01e"
    yield run
    yield b"PRLYREC1" + checked(struct.pack("<4Q", 1, 2, 3, 4)) + checked(run)


def idx() -> bytes:
    """Sixteen digits: how long the labels are, in eights; the labels; the images."""
    data = ROOT / "examples" / "data"
    labels = gzip.decompress((data / "digits-labels-idx1-ubyte.gz").read_bytes())
    images = gzip.decompress((data / "digits-images-idx3-ubyte.gz").read_bytes())
    rows = (16).to_bytes(4, "big")
    pixels = 16 * int.from_bytes(images[8:12], "big") * int.from_bytes(images[12:16], "big")
    return (b"\x03" + labels[:4] + rows + labels[8:24]
            + images[:4] + rows + images[8:16 + pixels])


def pictures() -> Iterable[bytes]:
    image = Image.fromarray(np.random.default_rng(1).integers(0, 256, (11, 19, 3), dtype="u1"))
    exif = Image.Exif()
    exif[0x0112] = 6  # The orientation.
    for kind, modes in (("jpeg", ("RGB", "L", "CMYK")), ("png", ("RGBA", "1", "P", "I"))):
        for mode in modes:
            for options in ({}, {"progressive": True, "exif": exif.tobytes()}):
                file = io.BytesIO()
                image.convert(mode).save(file, kind, **options)
                yield file.getvalue()
    for key, text in (("Raw profile type exif", f"\nexif\n32\n{exif.tobytes().hex()}\n"),
                      ("XML:com.adobe.xmp", '<a tiff:Orientation="6"/>')):
        for packed in (False, True):
            for add in (PngImagePlugin.PngInfo.add_text, PngImagePlugin.PngInfo.add_itxt):
                chunks, file = PngImagePlugin.PngInfo(), io.BytesIO()
                add(chunks, key, text, zip=packed)
                image.save(file, "png", pnginfo=chunks)
                yield file.getvalue()
    xmp = b"http://ns.adobe.com/xap/1.0/\0<tiff:Orientation>8"
    file = io.BytesIO()
    image.save(file, "jpeg")
    yield b"\xff\xd8\xff\xe1" + struct.pack(">H", len(xmp) + 2) + xmp + file.getvalue()[2:]


def messages() -> Iterable[bytes]:
    """A chunk of four numbers: alone, from a peer, in an update and in a task. The first byte is
    the size of the pieces in which the message arrives."""
    numbers = struct.pack("<4f", 1, 2, 3, 4)
    chunk = b"\x21" + struct.pack("<Q", xxhash.xxh3_64_intdigest(numbers)) + field(15, numbers)
    for message in (chunk, field(15, chunk), field(6, field(11, chunk)), field(4, field(8, chunk))):
        yield b"\xff" + message
        yield b"\x02" + message


def tapes(seed: int) -> Iterable[bytes]:
    """For a state machine: steps drawn at random, with few lies."""
    draw = random.Random(seed)
    for length in (20, 100, 500):
        yield bytes(draw.choice((0, 0, draw.randrange(256))) for _ in range(length))


KIT = b"""# a kit
server coordinator.example:7070
name robot-1
<tls-ca>
-----BEGIN CERTIFICATE-----
MIIB
-----END CERTIFICATE-----
</tls-ca>
"""
KIT_END = b"<tls-cert>\nMIIB\n</tls-cert>\n"
CSR = b"""-----BEGIN CERTIFICATE REQUEST-----
MIHKMHICAQAwEDEOMAwGA1UEAwwFbm9ydGgwWTATBgcqhkjOPQIBBggqhkjOPQMB
BwNCAARhqAwmM0rpbUKpR6weg1IIE2n0fziu8iqGklzcEAv26tjBUSTR+sYIlqFM
1YHTibOwT5RHf2H+eZQarrT6sO38oAAwCgYIKoZIzj0EAwIDSAAwRQIhAL47lpu4
cWFiVJiRxlNukB0LUyKZBPJybhYEy25AO1LdAiB/VXTwbtN8cxRYj3ctnJkeoWny
Q1Zqm3LVFicFqeJG0A==
-----END CERTIFICATE REQUEST-----
"""
REQUESTS = [f"GET {path} HTTP/1.1\r\nHost: localhost:80".encode() for path in
            ("/", "/events", "/api/runs", "/api/runs/a/rounds?after=3", "/run/a", "/metrics",
             "/api/sites")]
SEEDS: dict[str, Callable[[], Iterable[bytes]]] = {
    # Progress, then a result; a failure; a request to stop.
    "bridge": lambda: [b"\x09\0\0\0\x19" + bytes(8) + b"\x02\0\0\0\x0a\0",
                       b"\x04\0\0\0\x12\x02no", b"\x04\0\0\0\x22\x02go"],
    "certificate_request": lambda: [CSR, base64.b64decode(CSR.split(b"-----")[2])],
    "checkpoint": lambda: files(RELEASED, "*/checkpoint-*"),
    "chunks": lambda: [*messages(), b"\0" + struct.pack("<QQ4s", 1, 4, b"step")],
    "client_state": lambda: files(RELEASED / "client_state", "local-*"),
    "codec": lambda: [*(bytes([choice]) + np.random.default_rng(choice).normal(size=190)
                        .astype(dtype).tobytes() for choice, dtype in ((0, "<f4"), (21, "<f8"))),
                      b"\0" + bytes(4) + b"\0\0\0\xfc\x01", *tapes(13)],
    "csv": lambda: [*(table[:2000] for table in files(ROOT / "examples" / "data", "*.csv")),
                    "Größe;am;y\r\n1.234,5;23.12.2026;ja\r\n2;1.1.2026;nein\r\n".encode("utf-16"),
                    b'"a ""b""",when,y\n1,2026-12-23 14:05,0\n"2\n",NA,1\n'],
    "sql": lambda: [b"SELECT a.*, [x] / 2.0 y FROM t a JOIN `t` USING (x) -- c\n",
                    b"SELECT (SELECT min(d) FROM t u), CAST(\"d\" AS TEXT) FROM t /* ' */"],
    "formula": lambda: [b"y ~ (a + bb + factor(c))^2 - a:bb + d / I(e > 1) + f %in% gg - 1",
                        b"Surv(a, b, c == 2) ~ ns(x, df = 3) * relevel(g, 'B') + strata(s, t)",
                        b"y ~ ns(x, knots = c(-1, 2), Boundary.knots = c(-3, 9)) + offset(log(t))"
                        b" + cut(x, c(0, 1, Inf)):factor(k, levels = c(2, 1))"],
    "expression": lambda: [
        b"a >= 0 & !is.na(b) or c not in ['2020-01-01', NA]\n2,y,2021-02-03,0\n",
        b"ifelse(b == 'x', round(log(a, 2) %% 3, 1), pmin(a, -1e3 ^ 2, na.rm = TRUE))",
        b"startsWith(b, 'I48') | year(c + a) > month('2020-03-01')\n2,I48.0,2021-02-03,0\n",
        b"relevel(cut(a, seq(-1, 2, 1), c('l', 'm', 'h'), right = FALSE), ref = 'm')",
        b"as.numeric(factor(`a`, levels = 1:3)) + (as.Date(c) - '2000-01-01') / strata(a, b)"],
    "relay": lambda: [b"\x1a\x08\x30\1\x7a\4four" b"\x1a\x08\x20\x09\x28\1\x30\1\x38\1"],
    "frames": lambda: [b"\1\0\0\0" b"\4\x08\0\0\x18\4\x7a\4four" b"\5\4\0\0\x0awhy",
                       b"\x32\x14\x5a\x12\x7a\x10" b"sixteen letters."],
    "gossip": lambda: tapes(1),
    "http": lambda: REQUESTS,
    "idx": lambda: [idx()],
    "invitation": lambda: [b"parley://north@%s/%s/%s" % (middle, b"a" * 64, b"0" * 32)
                           for middle in (b"hub.example:7070/site", b"[::1]:1,b:2/device")],
    "journal": lambda: files(RELEASED, "*/journal"),
    "fit": lambda: [b'{"format": 1, "model": "cox", "rows": 9, "terms": [{"name": "age", '
                    b'"coefficient": 0.5, "standard_error": 2, "covariance": [4]}]}', *tapes(6),
                    b"\0", b"\1", b"\2", b"\2\3"],
    "json": lambda: [*files(RELEASED, "*/status.json"),
                     *(log.splitlines()[0] for log in files(RELEASED, "*/metrics.jsonl")),
                     rb'{"a": [1, -2.5e-3, true, null, "\ud83d\ude00\n"], "b": {}}'],
    "kit": lambda: [KIT, KIT + KIT_END + b"key separate\nrenew automatically\n",
                    KIT + KIT_END + b"<tls-key>\nMIIB\n</tls-key>\n"],
    "lease": lease,
    "ledger": ledger,
    "libsvm": lambda: [b"+1 1:0.5 3:-2 # first\n-1 qid:1 2:1e-3\n",
                       b"# Column indices are zero-based\n0 0:1 7:2\n3 1:4\n"],
    "measures": lambda: tapes(6),
    "meeting": lambda: tapes(8),
    "metrics": lambda: [b"".join(log.splitlines(keepends=True)[:3])
                        for log in files(RELEASED, "*/metrics.jsonl")],
    "npz": npz,
    "onnx": lambda: files(ROOT / "tests" / "exported", "*.onnx"),
    "opened_sums": lambda: [bytes(range(200))],
    "picture": pictures,
    "rendezvous": lambda: tapes(2),
    "round": lambda: tapes(3),
    "run_config": lambda: tapes(5),
    "run_file": lambda: files(ROOT / "examples", "**/*.textproto"),
    "safetensors": lambda: [*files(ROOT / "tests" / "exported", "*.safetensors"),
                            *files(RELEASED, "*/*.safetensors")],
    "secure_sum": lambda: [b"\0", *(bytes(skip) + tape for skip in (30, 90)
                                    for tape in list(tapes(9))[:1])],
    "session": lambda: tapes(4),
    "set_sketch": lambda: tapes(11),
    "site": lambda: [b'submitters: "a*" approval {} time_zone: "UTC"\n'
                     b'hours { days: "fri-mon" from: "19:00" to: "7:00" }',
                     b"\x1a\x02\x1a\x00 \x01"],
    "site_record": site_record,
    "sites": lambda: [b'{"name":"north","state":"left","last_contact":"1800000000"}\n'
                      b'{"name":"south","certificate_end":"-1","last_error":"\\u001b"}\n{'],
    "survey": lambda: tapes(7),
    "description": lambda: tapes(7),
    "validation": lambda: [*(bytes([4, model]) for model in range(4)), *tapes(8)],
    "survey_questions": lambda: [b"\0", b"\1", *tapes(12)],
    "trees": lambda: [*(bytes([kind, dp]) for kind in range(3) for dp in range(2)), *tapes(6)],
    "versioned_state": lambda: [
        b"PRLYSTA1" + xxhash.xxh3_64_intdigest(bytes(28)).to_bytes(8, "little") + bytes(28)],
}


def main() -> None:
    for name, make in SEEDS.items():
        folder = pathlib.Path(sys.argv[1], name)
        folder.mkdir(parents=True, exist_ok=True)
        for i, seed in enumerate(make()):
            (folder / f"seed-{i}").write_bytes(seed[:MOST_BYTES])


if __name__ == "__main__":
    main()
