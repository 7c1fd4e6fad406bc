#!/usr/bin/python3
"""Prints the values that mask_vectors_test.cc expects, without using Parley's C++."""
import pathlib
import random
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "conformance"))
import secure_sum as ss  # noqa: E402

A, B, SEED, BINDING = (letter * 32 for letter in (b"a", b"b", b"s", b"x"))
OWN = ss.kdf(SEED, b"parley own mask" + BINDING)
PAIR = ss.shared_key(A, ss.public_key(B), b"parley pair mask" + BINDING, 12, 3)
KEYS = [(OWN, 1), (PAIR, -1)]  # Those of member 12, whose neighbour is member 3.
LONG = 5001  # This many numbers end within a block and within a vector.


def words(numbers):
    return b"".join(x.to_bytes(8, "little") for x in numbers)


VECTORS = {
    "digest": ss.digest("domain", "", "field", 7, -2),
    "own key": OWN,
    "public key": ss.public_key(B),
    "pair key": PAIR,
    "box": ss.seal(A, 25, BINDING, b"two shares"),
    **{f"last 24 bytes of the payload of width {size}":
       ss.mask_payload("model", range(LONG), size, KEYS)[-24:] for size in (4, 8)},
    "counts": words(ss.mask_entry("clients", [1, 0, -5], 1, KEYS)),
    "SHA-256 of the packed numbers": ss.hashlib.sha256(
        ss.add_masks(range(LONG), 5, f"packed:5:{LONG}:tally:sums", KEYS)).digest(),
    "SHA-256 of the reals": ss.hashlib.sha256(words(ss.mask_entry(
        "scalar:loss", [ss.real(-0.1), ss.real(3e200)], ss.REAL_WORDS, KEYS))).digest(),
    **{f"share {i}": share
       for i, share in ss.split(SEED, 3, [0, 4, 99], random.Random(1).randrange).items()},
}
for name, value in VECTORS.items():
    print(f"{name}: {value.hex()}")
