#!/usr/bin/python3
"""A client for secure runs of up to 100 clients, written from common/privacy/FORMAT.md alone.

usage: secure_client.py ADDRESS NAME DATA.npz CERTS [ROUND]
CERTS is a folder of `parley certs`. With ROUND, the client leaves when that round asks for its
masked update. It keeps no record of opened sums, and is not meant for real data.
"""
import os
import pathlib
import struct
import sys

import grpc
import numpy as np
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from parley.v1 import coordinator_pb2 as pb, model_pb2, privacy_pb2

import secure_sum as ss
from client import Client

ECDSA = ec.ECDSA(hashes.SHA256())


def spec_text(spec):
    return model_pb2.DType.Name(spec.dtype).lower() + ";" + "".join(
        f"{t.name}[{','.join(map(str, t.shape))}]{model_pb2.MergeRule.Name(t.merge).lower()};"
        for t in spec.tensors)


class Sum:
    """The client's secrets for one sum, and its steps 2 to 5."""

    def __init__(self):
        self.mask_key, self.seal_key, self.seed = (os.urandom(32) for _ in range(3))
        self.keys = privacy_pb2.OneTimeKeys(mask_key=ss.public_key(self.mask_key),
                                            seal_key=ss.public_key(self.seal_key), min_clients=3)

    def deal(self, roster, name):
        self.id, self.members = roster.id, roster.members
        assert [m.index for m in self.members] == list(range(roster.size))
        assert self.id == ss.digest("parley roster", *(
            field for m in self.members
            for field in (m.name, m.keys.mask_key, m.keys.seal_key, m.keys.min_clients)))
        (self.index,) = (m.index for m in self.members if m.name == name and m.keys == self.keys)
        self.threshold = max(2 * roster.size // 3 + 1, *(
            m.keys.min_clients for m in self.members if m.keys.min_clients <= roster.size))
        self.seals = {m.index: ss.shared_key(self.seal_key, m.keys.seal_key,
                                             b"parley seal" + self.id, self.index, m.index)
                      for m in self.members if m.index != self.index}
        seeds, keys = (ss.split(secret, self.threshold, range(roster.size))
                       for secret in (self.seed, self.mask_key))
        self.shares = {self.index: seeds[self.index] + keys[self.index]}
        return [{"peer": j, "box": ss.seal(key, 2 * self.index, self.id, seeds[j] + keys[j])}
                for j, key in self.seals.items()]

    def names(self, indices):
        return ss.digest("parley names", *sorted(self.members[i].name for i in indices))

    def mask_keys(self, mask, context):
        for sealed in mask.shares:
            self.shares[sealed.peer] = ss.unseal(self.seals[sealed.peer], 2 * sealed.peer, self.id,
                                                 sealed.box)
        assert len(self.shares) >= self.threshold
        self.binding = ss.digest("parley binding", self.id, self.names(self.shares), context)
        return [(ss.kdf(self.seed, b"parley own mask" + self.binding), 1)] + [
            (ss.shared_key(self.mask_key, self.members[j].keys.mask_key,
                           b"parley pair mask" + self.binding, self.index, j),
             1 if j > self.index else -1) for j in self.shares if j != self.index]

    def confirmed_text(self, survivors):
        assert self.index in survivors.members and len(survivors.members) >= self.threshold
        assert survivors.digest == self.names(survivors.members)
        return self.binding + survivors.digest

    def confirm(self, survivors):
        text = self.confirmed_text(survivors)
        return [{"peer": j, "box": ss.seal(self.seals[j], 2 * self.index + 1, text, b"")}
                for j in survivors.members if j != self.index]

    def unmask(self, survivors):
        text = self.confirmed_text(survivors)
        for sealed in survivors.confirmations:
            ss.unseal(self.seals[sealed.peer], 2 * sealed.peer + 1, text, sealed.box)
        if len(survivors.members) < len(self.shares):
            assert len(survivors.confirmations) + 1 >= self.threshold
        return [{"owner": j, "value": both[:33] if j in survivors.members else both[33:]}
                for j, both in sorted(self.shares.items())]


class SecureClient(Client):
    features = ["privacy.secure_sum"]

    def __init__(self, address, name, x, t, certs, last_round):
        ca, key, self.certificate = (pathlib.Path(certs, file).read_bytes()
                                     for file in ("ca.pem", f"{name}.key", f"{name}.pem"))
        credentials = grpc.ssl_channel_credentials(ca, key, self.certificate)
        super().__init__(grpc.secure_channel(address, credentials), name, x, t)
        self.authority = x509.load_pem_x509_certificate(ca).public_key()
        self.key = serialization.load_pem_private_key(key, None)
        self.last_round = last_round
        self.offered, self.sums = None, {}  # The sums are indexed by their roster's id.

    def on_registered(self, registered):
        super().on_registered(registered)
        self.run_id = registered.run_id
        hashed = type(self.config)()
        hashed.CopyFrom(self.config)
        if hashed.HasField("data"):
            hashed.data.ClearField("held_out_by_content")
        self.settings = ss.digest(
            "parley settings", self.address["run"], self.run_id,
            hashed.SerializeToString(deterministic=True), spec_text(registered.spec), "")

    def signed_text(self, name, keys):
        label = b"parley one-time keys"
        return label + ss.digest(label, self.address["run"], self.run_id, name, keys.mask_key,
                                 keys.seal_key, keys.min_clients)

    def verify(self, member):
        certificate = x509.load_pem_x509_certificate(member.keys.certificate)
        self.authority.verify(certificate.signature, certificate.tbs_certificate_bytes, ECDSA)
        (name,) = certificate.subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME)
        assert name.value == member.name
        certificate.public_key().verify(member.keys.signature,
                                        self.signed_text(member.name, member.keys), ECDSA)

    def on_task(self, task):
        secure, step = task.secure, task.secure.WhichOneof("step")
        answer = pb.UpdateReady(task=task.task, weight=1, contributors=1,
                                base_version=task.model_version)
        if step == "mask":
            if task.task.round == self.last_round:
                return self.send(leave=pb.Leave(reason="this is its last round"))
            self.mask(task, answer)
        elif step == "confirm":
            answer.secure.MergeFrom(privacy_pb2.SecureAnswer(
                confirmations=self.sums[secure.confirm.roster].confirm(secure.confirm)))
        elif step == "unmask":
            answer.secure.MergeFrom(privacy_pb2.SecureAnswer(
                shares=self.sums.pop(secure.unmask.roster).unmask(secure.unmask)))
        if secure.HasField("deal"):
            for member in secure.deal.members:
                self.verify(member)
            self.sums[secure.deal.id], self.offered = self.offered, None
            answer.secure.MergeFrom(privacy_pb2.SecureAnswer(
                dealt=self.sums[secure.deal.id].deal(secure.deal, self.name)))
        if secure.wants_keys:
            self.offered = Sum()
            keys = self.offered.keys
            keys.certificate = self.certificate
            keys.signature = self.key.sign(self.signed_text(self.name, keys), ECDSA)
            answer.secure.keys.CopyFrom(keys)
        print(task.task.round, secure.mask.purpose or step or "setup", flush=True)
        self.send(update_ready=answer)

    def mask(self, task, answer):
        mask, old = task.secure.mask, self.download(task)
        model = ss.digest("parley model", task.kind, task.question, old.tobytes())
        work = ss.digest("parley work", self.settings, model, task.task.round, *(
            field for name in sorted(task.values)
            for field in (name, struct.pack("<d", task.values[name]))))
        context = ss.digest("parley context", work, mask.purpose, *(
            field for scale in mask.scales for field in (scale.step, scale.limit)),
                            *["void"] * mask.may_void)
        keys = self.sums[mask.roster].mask_keys(mask, context)
        answer.secure.binding = self.sums[mask.roster].binding

        new, loss = self.train(old, task)
        update, weight = (new - old).astype(old.dtype), len(self.t)
        exponent = ss.exponent(weight * float(np.abs(update).max()))
        counts, reals = {"clients": [1, 0]}, {}
        if mask.purpose == "range":
            first, bins = -880, 1760
        else:
            (scale,), (payload,) = mask.scales, task.payloads
            first, bins = scale.limit - 36, 64
            numbers, clipped = ss.integers(update, weight, scale.limit, scale.step)
            counts |= {"state_lost": [0], "void" if mask.may_void else "clipped": [int(clipped)]}
            discarded = [(os.urandom(32), 1)] if mask.may_void and clipped else []
            reals = {"weight": [ss.real(weight)], "scalar:loss": [ss.real(weight * loss)]}
            self.updates[task.task.SerializeToString()] = ss.mask_payload(
                payload.name, numbers, old.itemsize, keys + discarded)
            payload.masked = True
            answer.payloads.append(payload)
        counts["exponents:0"] = [int(i == np.clip(exponent - first, 0, bins - 1))
                                 for i in range(bins)]
        for name, numbers in sorted((counts | reals).items()):
            width = ss.REAL_WORDS if name in reals else 1
            answer.tally.entries.add(name=name, width=width,
                                     words=ss.mask_entry(name, numbers, width, keys))


def main(address, name, data, certs, last_round=0):
    client = SecureClient(address, name, **np.load(data), certs=certs, last_round=int(last_round))
    return 0 if client.run() else 1


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
