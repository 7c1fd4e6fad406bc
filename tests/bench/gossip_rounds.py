#!/usr/bin/python3
"""What a round of gossip takes, against an exact average and the α–β model.

    tests/bench/gossip_rounds.py [--mib 8] [--peers 4,8,16]
    tests/bench/gossip_rounds.py --rate 1e9 --delay 0.02      (as root)
    tests/bench/gossip_rounds.py --gloo PYTHON                (as root)

Each peer is a process that trains nothing: what a round takes is its exchange,
its mixing and its bookkeeping. p50 and p90 are over all peers and
rounds but the first few. "model" is d·M/B + α, or 2(n−1)/n·M/B + 2·α for the
exact average, as `parley topology` computes it, with α and B of the same run:
plain TCP sockets of as many processes, each of which sends as many bytes to the
next one as the model has while it receives as many (plain_ring.py). "against
average" is the p50 of exact_average over that of the row: how many times faster.

--gloo prints another table: both plans of the exact average, torch.distributed's
gloo (gloo_average.py) and one-peer gossip, one after another on four fixed paths.
PYTHON is an interpreter that has PyTorch. The last row is bare/bare_average.cc.

Without --rate and --delay over loopback, where the processor is the network. With
them over network namespaces: network.py says what is modelled. A star marks rows
in which the machine's processors were busy for more than 90 % of the time: there
they, and not the modelled network, bound the round; take a lower --rate.
"""

import argparse
import contextlib
import json
import os
import pathlib
import platform
import socket
import statistics
import subprocess
import sys
import tempfile
import time

SUPPORT = pathlib.Path(__file__).resolve().parents[1] / "support"
sys.path.insert(0, str(SUPPORT))
import network  # noqa: E402

WARM_UP = 3
BUSY = 0.9
PATIENCE = 170  # seconds, for one row
PORT = 7000     # where each host is a namespace of its own
GRAPHS = {
    "exact average": "exact_average {}",
    "one_peer_exponential": "topology { one_peer_exponential {} }",
    "ring": "topology { ring {} }",
    "static_exponential": "topology { static_exponential {} }",
}
# For --gloo: peers, MiB, bits a second and seconds one way. No rate means loopback.
GLOO_PATHS = [(4, 8, 1e9, 0.02), (8, 4, 200e6, 0.02), (8, 0.25, 100e6, 0.02), (4, 8, None, 0)]
RUN = """
model {{ custom {{ name: "idle" spec {{ dtype: FLOAT32
  tensors {{ name: "w" shape: {parameters} merge: MEAN }} }} }} }}
data {{ partition {{ parts: {peers} }} }}
local {{ gd {{}} step_size {{ initial: 1 }} }}
start {{ zeros {{}} }}
stop {{ rounds: {rounds} }}
gossip {{ {gossip} edge_seconds: 60 }}
"""


class Loopback:
    """All hosts are this machine; other ports each time."""

    device = "lo"
    relay_counts = None
    round_trip_bytes = 0

    def __init__(self, hosts):
        self._hosts = hosts

    def __enter__(self):
        return self

    def __exit__(self, *_):
        pass

    def addresses(self):
        with contextlib.ExitStack() as stack:
            sockets = [stack.enter_context(socket.socket()) for _ in range(self._hosts)]
            for s in sockets:
                s.bind(("127.0.0.1", 0))
            return [f"127.0.0.1:{s.getsockname()[1]}" for s in sockets]

    def inside(self, _):
        return []


class Spaces(network.Network):
    device = network.DEVICE

    def __init__(self, bin_dir, hosts, delay, rate):
        super().__init__(bin_dir, hosts, delay, rate, seconds=5 * PATIENCE)
        self._hosts = hosts
        self._port = PORT

    def addresses(self):
        self._port += 1  # the last one's may still be winding up
        return [f"{self.address(i)}:{self._port}" for i in range(self._hosts)]


def processor_seconds():
    """Of all processors since the start: busy, and all."""
    with open("/proc/stat") as stat:
        ticks = [int(x) for x in stat.readline().split()[1:9]]
    return sum(ticks) - ticks[3] - ticks[4], sum(ticks)


def busy_share(begin):
    busy, whole = (b - a for a, b in zip(begin, processor_seconds()))
    return busy / max(1, whole)


@contextlib.contextmanager
def processes(commands, **how):
    started = []
    try:
        for command in commands:
            started.append(subprocess.Popen([str(word) for word in command], **how))
        yield started
    finally:
        for process in started:
            process.kill()
            process.wait()


def measure_path(net, peers, size, repetitions):
    """α in seconds, B in bits a second and each way, and the busy share."""
    addresses = ",".join(net.addresses())
    begin = processor_seconds()
    with processes([[*net.inside(i), sys.executable, SUPPORT / "plain_ring.py", i, addresses,
                     size, repetitions] for i in range(peers)],
                   stdout=subprocess.PIPE, text=True) as started:
        said = [p.communicate(timeout=PATIENCE)[0].split() for p in started]
        if any(p.returncode for p in started):
            sys.exit("the plain exchange failed")
    latency = float(said[0].pop(0)) / 2
    # Of a repetition the last to end; the first ones open the window.
    times = [max(float(s[i]) for s in said) for i in range(WARM_UP, repetitions)]
    seconds = max(statistics.median(times) - latency, 1e-9)
    return latency, 8 * size / seconds, busy_share(begin)


def count_rounds(folder):
    try:
        return (folder / "metrics.jsonl").read_bytes().count(b"\n")
    except FileNotFoundError:
        return 0


def measure_rounds(bin_dir, net, peers, gossip, parameters, rounds, all_to_all=True):
    """Seconds of each round and peer, sorted, and the busy share."""
    with tempfile.TemporaryDirectory() as temp:
        folder = pathlib.Path(temp)
        (folder / "run.textproto").write_text(
            RUN.format(parameters=parameters, peers=peers, rounds=rounds + WARM_UP, gossip=gossip))
        (folder / "peers.textproto").write_text("".join(
            f'peers {{ name: "peer-{i}" address: "{address}" }}\n'
            for i, address in enumerate(net.addresses())))
        lookahead = max(1 << 20, 2 * net.round_trip_bytes)
        deadline = time.monotonic() + PATIENCE
        with processes([[*net.inside(i), f"{bin_dir}/idle-peer", "--gossip",
                         folder / "run.textproto", "--peers-file", folder / "peers.textproto",
                         "--index", i, "--dir", folder / f"{i}", "--log", folder / f"{i}.log",
                         "--insecure", "--lookahead", lookahead]
                        for i in range(peers)],
                       env={**os.environ, "PARLEY_ALL_TO_ALL": str(int(all_to_all))}) as started:
            begin, busy = None, 0
            while any(p.poll() is None for p in started):
                done = count_rounds(folder / "0")
                if begin is None and done >= WARM_UP:
                    begin = processor_seconds()
                if done < WARM_UP + rounds and begin is not None:
                    busy = busy_share(begin)
                if time.monotonic() > deadline or any(p.poll() for p in started):
                    break
                time.sleep(0.05)
            if any(p.poll() != 0 for p in started):
                logs = "\n".join(file.read_text()[-300:] for file in folder.glob("*.log"))
                sys.exit(f"a peer failed or was too slow:\n{logs}")
        seconds = []
        for i in range(peers):
            for line in (folder / f"{i}" / "metrics.jsonl").read_text().splitlines():
                row = json.loads(line)
                if row["metrics"]["lost_edges"] > 0:
                    sys.exit(f"peer {i} lost an edge in round {row['round']}")
                if WARM_UP < row["round"] <= WARM_UP + rounds:
                    seconds.append(row["seconds"]["round"])
    return sorted(seconds), busy


def measure_gloo(python: str, net: Loopback | Spaces, peers: int, parameters: int,
                 rounds: int) -> list[float]:
    """Returns the seconds of each round and peer."""
    namespaces = [(net.inside(i) or ["-"])[-1] for i in range(peers)]
    out = subprocess.check_output(
        [python, pathlib.Path(__file__).with_name("gloo_average.py"), str(parameters),
         str(rounds + WARM_UP), net.device, *namespaces], text=True, timeout=PATIENCE)
    return [float(word) for line in out.splitlines() for word in line.split()[WARM_UP:]]


def compare_with_gloo(args: argparse.Namespace) -> None:
    print("Median seconds per round.\n")
    print("| peers, model, path | gloo | all-to-all | gloo / all-to-all | ring | one-peer gossip "
          "| busy |")
    print("|---|---|---|---|---|---|---|", flush=True)
    for peers, mib, rate, delay in GLOO_PATHS:
        parameters = int(mib * (1 << 20) / 4)
        rounds = args.rounds if rate else 10 * args.rounds
        with Spaces(args.bin, peers, delay, rate) if rate else Loopback(peers) as net:
            for peer in range(peers if rate and args.congestion else 0):
                subprocess.check_call([*net.inside(peer), "sysctl", "-qw",
                                       f"net.ipv4.tcp_congestion_control={args.congestion}"])
            gloo = statistics.median(measure_gloo(args.gloo, net, peers, parameters, rounds))
            results = [
                measure_rounds(args.bin, net, peers, GRAPHS[graph], parameters, rounds, all_to_all)
                for graph, all_to_all in (("exact average", True), ("exact average", False),
                                          ("one_peer_exponential", True))]
        ours, ring, gossip = (statistics.median(seconds) for seconds, _ in results)
        path = f"{rate / 1e6:g} Mb/s, {1e3 * delay:g} ms" if rate else "loopback"
        print(f"| {peers}, {mib:g} MiB, {path} | {gloo:.3f} | {ours:.3f} | {gloo / ours:.2f} | "
              f"{ring:.3f} | {gossip:.3f} | {100 * results[0][1]:.0f} % |", flush=True)
        if not rate:
            bare = float(subprocess.check_output(
                [f"{args.bin}/bare_average", *map(str, (parameters, peers, rounds))],
                timeout=PATIENCE))
            print(f"| the same on bare sockets | | {bare:.3f} | {gloo / bare:.2f} | | | |")


def predict(bin_dir, graph, peers, size, rate, latency):
    """What `parley topology` says: payloads of a peer and round; seconds."""
    averages = graph == "exact average"
    out = json.loads(subprocess.check_output(
        [f"{bin_dir}/parley", "topology", "ring" if averages else graph, "--peers", str(peers),
         "--model-bytes", str(size), "--bandwidth", str(rate), "--latency", str(latency),
         "--json"]))
    if averages:
        return 2 * (peers - 1) / peers, out["exact_average_seconds"]
    return out["mean_degree"], out["round_seconds"]


def measure(args, net, peers):
    parameters = int(args.mib * (1 << 20) / 4)
    size = 4 * parameters
    latency, rate, path_busy = measure_path(net, peers, size, args.rounds + WARM_UP)
    print(f"\n{peers} peers: α {1e3 * latency:.3f} ms, B {1e-9 * rate:.3f} Gb/s by plain TCP "
          f"(processors {100 * path_busy:.0f} % busy)\n")
    print("| graph | payloads | p50 s | p90 s | model s | p50/model | against average | busy |")
    print("|---|---|---|---|---|---|---|---|", flush=True)
    all_reduce = None
    bound = []
    for graph, gossip in GRAPHS.items():
        seconds, busy = measure_rounds(args.bin, net, peers, gossip, parameters, args.rounds)
        p50, p90 = (seconds[int(q * (len(seconds) - 1))] for q in (0.5, 0.9))
        all_reduce = all_reduce or p50
        payloads, model = predict(args.bin, graph, peers, size, rate, latency)
        star = "*" if busy > BUSY else ""
        if star:
            bound.append(graph)
        print(f"| {graph} | {payloads:.3g} | {p50:.4f} | {p90:.4f} | {model:.4f} | "
              f"{p50 / model:.2f} | {all_reduce / p50:.2f} | {100 * busy:.0f} %{star} |", flush=True)
    if bound and args.rate:
        print(f"\nWarning: with {peers} peers the processors, not the modelled network, bound "
              f"{', '.join(bound)}.", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--bin", default="build/release/bin")
    parser.add_argument("--mib", type=float, default=8, help="of the model, default 8")
    parser.add_argument("--peers", default="4,8,16")
    parser.add_argument("--rounds", type=int, default=12, help="that are timed, of each row")
    parser.add_argument("--rate", type=float, help="bits a second that each peer may send")
    parser.add_argument("--delay", type=float, help="seconds, one way")
    parser.add_argument("--gloo", metavar="PYTHON", help="compare the exact average with gloo")
    parser.add_argument("--congestion", metavar="NAME",
                        help="with --gloo, TCP's congestion control on the modelled links")
    args = parser.parse_args()
    if args.congestion and not args.gloo:
        parser.error("--congestion needs --gloo")
    if args.gloo and not os.path.exists(f"{args.bin}/bare_average"):
        parser.error("--gloo needs the programs of the build target `benches`")
    namespaces = args.rate is not None or args.delay is not None
    reason = network.why_not() if namespaces or args.gloo else ""
    if reason:
        sys.exit(f"skipped: {reason}")
    if args.gloo:
        return compare_with_gloo(args)
    with open("/proc/sys/net/ipv4/tcp_congestion_control") as file:
        congestion_control = file.read().strip()
    path = (f"namespaces, {args.rate or 0:.4g} bit/s (0: no limit), {1e3 * (args.delay or 0):g} ms "
            "one way" if namespaces else "loopback")
    print(f"{os.cpu_count()} cores, {platform.processor() or platform.machine()}, "
          f"TCP {congestion_control}; {path}; a model of {args.mib:g} MiB, "
          f"{args.rounds} rounds a row")
    for peers in (int(x) for x in args.peers.split(",")):
        with (Spaces(args.bin, peers, args.delay or 0, args.rate) if namespaces
              else Loopback(peers)) as net:
            measure(args, net, peers)
        counts = net.relay_counts
        if counts is None:
            continue
        print(f"\nThe relay passed {counts['packets']} packets on, {1e3 * counts['mean_late']:.2f} "
              f"ms late on average, {1e3 * counts['most_late']:.1f} at most, and lost "
              f"{counts['dropped']}.", flush=True)
        if counts["mean_late"] > 0.1 * (args.delay or 0.02):
            print("Warning: it could not keep up; take a lower --rate.", flush=True)


if __name__ == "__main__":
    main()
