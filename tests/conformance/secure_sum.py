"""The arithmetic of the secure sum, written from common/privacy/FORMAT.md alone."""
import hashlib
import math
import secrets

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import x25519
from cryptography.hazmat.primitives.ciphers import Cipher, aead, algorithms, modes
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

PRIME = 2**256 + 297
REAL_WORDS = 35


def digest(*fields):
    """Returns H of byte strings, texts and numbers."""
    sha = hashlib.sha256()
    for field in fields:
        if isinstance(field, int):
            field = (field % 2**64).to_bytes(8, "little")
        elif isinstance(field, str):
            field = field.encode()
        sha.update(len(field).to_bytes(8, "little") + field)
    return sha.digest()


def kdf(secret, info):
    return HKDF(hashes.SHA256(), 32, None, info).derive(secret)


def public_key(private):
    key = x25519.X25519PrivateKey.from_private_bytes(private).public_key()
    return key.public_bytes(Encoding.Raw, PublicFormat.Raw)


def shared_key(private, public, info, i, j):
    """Returns the seal key or the pair key of the members i and j."""
    agreed = x25519.X25519PrivateKey.from_private_bytes(private).exchange(
        x25519.X25519PublicKey.from_public_bytes(public))
    return kdf(agreed, info + b":%d:%d" % (min(i, j), max(i, j)))


def seal(key, number, associated, plaintext):
    return aead.AESGCM(key).encrypt(number.to_bytes(12, "little"), plaintext, associated)


def unseal(key, number, associated, box):
    return aead.AESGCM(key).decrypt(number.to_bytes(12, "little"), box, associated)


def split(secret, threshold, indices, draw=secrets.randbelow):
    """Returns each member's share by its index."""
    terms = [int.from_bytes(secret, "big")] + [draw(PRIME) for _ in range(threshold - 1)]
    return {i: (sum(term * (i + 1)**power for power, term in enumerate(terms)) % PRIME)
            .to_bytes(33, "big") for i in indices}


def add_masks(numbers, size, label, keys):
    """Returns the bytes of the masked integers of `size` bytes. `keys` has pairs (key, sign)."""
    for key, sign in keys:
        counter = hashlib.sha256(label.encode()).digest()[:16]
        stream = Cipher(algorithms.AES(key), modes.CTR(counter)).encryptor()
        numbers = [x + sign * int.from_bytes(stream.update(bytes(size)), "little") for x in numbers]
    return b"".join((x % 256**size).to_bytes(size, "little") for x in numbers)


def mask_payload(name, numbers, size, keys):
    return add_masks(numbers, size, f"payload:{size}:{len(numbers)}:{name}", keys)


def mask_entry(name, numbers, width, keys):
    """Returns the words of a masked tally entry."""
    data = add_masks(numbers, 8 * width, f"tally:{width}:{width * len(numbers)}:{name}", keys)
    return [int.from_bytes(data[at:at + 8], "little") for at in range(0, len(data), 8)]


def real(x):
    """Returns the multiple of 2^-1074 that equals x."""
    numerator, denominator = float(x).as_integer_ratio()
    return numerator * 2**1074 // denominator


def exponent(x):
    """Returns the logarithm of x to the base 2, rounded up."""
    fraction, power = math.frexp(x)
    return power - (fraction == 0.5)


def integers(numbers, weight, limit, step):
    """Returns a group of numbers as integers, and whether it was scaled down."""
    largest = max(abs(float(x)) for x in numbers)
    clipped = weight * largest > 2.0**limit
    factor = math.ldexp(2.0**limit / largest if clipped else weight, -step)
    return [round(factor * float(x)) for x in numbers], clipped
