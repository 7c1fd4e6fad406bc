"""A network of hosts on one machine, each a network namespace (needs root).

What is modelled: every host has one link to a switch that never blocks. It
sends at most `rate` bits a second (tc tbf, with what waits queued and not lost),
and each packet arrives `delay` seconds later (packet-relay, over a TUN device in
each namespace). TCP runs from end to end over it, so that its windows and its
slow start see the delay; sockets may buffer twice the bandwidth times the round
trip. Not modelled: loss, jitter, the speed of the receiver's link (in a
round, a peer receives as much as it sends), and the 16 machines' processors: all
hosts share this machine's.

With `hub`, host 0 instead has a separate limit of `rate` towards each other host, as
a well-connected coordinator has towards sites behind slow links.

A link can be cut for a while, and a host may have another one behind it, whose
address nobody else knows (nftables).
"""

import contextlib
import json
import os
import pathlib
import shutil
import subprocess

DEVICE = "cable"
NAMES = pathlib.Path("/etc/netns")
# One large segment of the kernel and a little: what may be sent at once.
BURST = 70000


# What a host translates for the one behind it: the others see its own address.
TRANSLATE = """
table ip translate {{
  chain out {{
    type nat hook postrouting priority srcnat;
    oifname "{device}" masquerade
  }}
  chain in {{
    type nat hook prerouting priority dstnat;
    iifname "{device}" tcp dport {{ {ports} }} dnat to {address}
  }}
}}
"""
# Silently, as where a cable is cut beyond the next switch.
CUT = """
table ip cut {{
  chain in {{ type filter hook prerouting priority raw; iifname "{device}" drop; }}
  chain out {{ type filter hook postrouting priority raw; oifname "{device}" drop; }}
}}
"""


def why_not(*more):
    """Why there can be no such network here, or an empty string. `more`: programs
    that the test needs, too."""
    if os.geteuid() != 0:
        return "network namespaces need root"
    for program in ("ip", "tc", *more):
        if shutil.which(program) is None:
            return f"there is no program {program}"
    space = f"parley-{os.getpid()}-probe"
    try:
        _run("ip", "netns", "add", space)
        try:
            _add_device(space, "10.77.0.1", 1e9)
        finally:
            _run("ip", "netns", "del", space)
    except RuntimeError as error:
        return f"there can be no network here: {error}"
    return ""


def _run(*words, stdin=None):
    done = subprocess.run(words, capture_output=True, text=True, check=False, input=stdin)
    if done.returncode != 0:
        raise RuntimeError(f"{' '.join(words)}: {done.stderr.strip()}")


def _token_bucket(rate, burst):
    return "tbf", "rate", f"{int(rate)}bit", "burst", str(burst), "limit", str(64 << 20)


def _add_device(space, address, rate, burst=BURST):
    _run("ip", "-n", space, "link", "set", "lo", "up")
    _run("ip", "-n", space, "tuntap", "add", "dev", DEVICE, "mode", "tun", "vnet_hdr")
    _run("ip", "-n", space, "addr", "add", f"{address}/16", "dev", DEVICE)
    _run("ip", "-n", space, "link", "set", DEVICE, "up")
    if rate:
        _run("tc", "-n", space, "qdisc", "add", "dev", DEVICE, "root", *_token_bucket(rate, burst))


def _limit_each(space, addresses, rate, burst):
    """Limits what is sent to each of the addresses separately."""
    tc = ("tc", "-n", space)
    _run(*tc, "qdisc", "replace", "dev", DEVICE, "root", "handle", "1:", "htb")
    for number, address in enumerate(addresses, 1):
        flow = f"1:{number:x}"
        _run(*tc, "class", "add", "dev", DEVICE, "parent", "1:", "classid", flow, "htb", "rate",
             "100gbit", "quantum", str(BURST))
        _run(*tc, "qdisc", "add", "dev", DEVICE, "parent", flow, *_token_bucket(rate, burst))
        _run(*tc, "filter", "add", "dev", DEVICE, "parent", "1:", "protocol", "ip", "u32",
             "match", "ip", "dst", address, "flowid", flow)


class Network:
    """Use it in a with statement. `seconds` bounds the life of the relay. Programs
    inside find the hosts by `names`, too."""

    def __init__(self, bin_dir, hosts, delay, rate=None, seconds=170, names=(), hub=False):
        self.round_trip_bytes = int((rate or 1e9) / 8 * 2 * delay)
        self.relay_counts = None
        self._relay = None
        self._rate = rate
        self._hub = hub
        # A large burst would let a short message pass a slow link at once.
        self._burst = min(BURST, max(3000, int(rate / 8000))) if hub else BURST
        self._spaces = [f"parley-{os.getpid()}-{i}" for i in range(hosts)]
        self._addresses = [f"10.77.{i // 250}.{i % 250 + 1}" for i in range(hosts)]
        self._names = "".join(f"{address}\t{name}\n"
                              for address, name in zip(self._addresses, names))
        self._behind = []
        # First, or it would be the hosts that delay.
        self._command = ["nice", "-n", "-20", f"{bin_dir}/packet-relay", "--delay", str(delay),
                         "--seconds", str(seconds), "--device", DEVICE]
        for space, address in zip(self._spaces, self._addresses):
            self._command += ["--host", f"{space}={address}"]

    def __enter__(self):
        try:
            for space, address in zip(self._spaces, self._addresses):
                self._add(space, address)
            if self._hub:
                _limit_each(self._spaces[0], self._addresses[1:], self._rate, self._burst)
            self._relay = subprocess.Popen(self._command, stdout=subprocess.PIPE, text=True)
            if self._relay.stdout.readline() != "ready\n":
                raise RuntimeError(f"packet-relay did not start: {self._relay.wait()}")
        except BaseException:
            self.__exit__()
            raise
        return self

    def _add(self, space, address):
        _run("ip", "netns", "add", space)
        _add_device(space, address, self._rate, self._burst)
        for name, first in (("rmem", 131072), ("wmem", 65536)):
            most = max(4 << 20, 2 * self.round_trip_bytes)
            _run("ip", "netns", "exec", space, "sh", "-c",
                 f"echo 4096 {first} {most} > /proc/sys/net/ipv4/tcp_{name}")
        self._write_names(space)

    def _write_names(self, space):
        if self._names:  # `ip netns exec` puts them in the place of those in /etc
            folder = NAMES / space
            folder.mkdir(parents=True)
            (folder / "hosts").write_text(self._names)
            (folder / "resolv.conf").write_text("")  # nobody knows more

    def __exit__(self, *_):
        if self._relay is not None:
            self._relay.terminate()
            out, _ = self._relay.communicate()
            if self._relay.returncode == 0:
                self.relay_counts = json.loads(out)
            self._relay = None
        for space in [*self._spaces, *self._behind]:
            subprocess.run(["ip", "netns", "del", space], stderr=subprocess.DEVNULL, check=False)
            shutil.rmtree(NAMES / space, ignore_errors=True)

    def wait(self, timeout):
        """Until the relay ends by itself; its exit code."""
        return self._relay.wait(timeout)

    def address(self, host):
        return self._addresses[host]

    def namespace(self, host):
        """Returns the file through which a process can enter the host with setns."""
        return f"/run/netns/{self._spaces[host]}"

    def inside(self, host):
        """What a command line begins with to run there."""
        return ["ip", "netns", "exec", self._spaces[host]]

    def hide(self, host, ports):
        """Puts another host behind this one, which passes these ports on to it. What
        a command line begins with to run there."""
        gate, space = self._spaces[host], f"{self._spaces[host]}-behind"
        self._behind.append(space)
        _run("ip", "netns", "add", space)
        _run("ip", "-n", gate, "link", "add", "inside", "type", "veth", "peer", "name", DEVICE,
             "netns", space)
        for where, device, address in ((gate, "inside", "192.168.77.1"),
                                       (space, DEVICE, "192.168.77.2")):
            _run("ip", "-n", where, "addr", "add", f"{address}/24", "dev", device)
            _run("ip", "-n", where, "link", "set", device, "up")
        _run("ip", "-n", space, "link", "set", "lo", "up")
        _run("ip", "-n", space, "route", "add", "default", "via", "192.168.77.1")
        _run(*self.inside(host), "sh", "-c", "echo 1 > /proc/sys/net/ipv4/ip_forward")
        self._filter(host, TRANSLATE.format(device=DEVICE, address="192.168.77.2",
                                            ports=", ".join(map(str, ports))))
        self._write_names(space)
        return ["ip", "netns", "exec", space]

    def cut(self, host):
        """Nothing comes through its link any more."""
        self._filter(host, CUT.format(device=DEVICE))

    @contextlib.contextmanager
    def without_route(self, host, other):
        """The two hosts cannot connect to each other within a with statement."""
        def change(verb):
            for a, b in ((host, other), (other, host)):
                _run("ip", "-n", self._spaces[a], "route", verb, "unreachable", self.address(b))
        change("add")
        yield
        change("del")

    def mend(self, host):
        self._filter(host, "delete table ip cut")

    def _filter(self, host, rules):
        _run(*self.inside(host), "nft", "--file", "-", stdin=rules)
