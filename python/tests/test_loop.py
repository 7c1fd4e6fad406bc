"""parley.torch.Site against plain PyTorch loops, with failures, and in other people's trainers."""

import json
import multiprocessing
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import time

import pytest

import parley
from conftest import BIN, TOP, wait_until
from ports import reserve_port
from processes import Server

torch = pytest.importorskip("torch", reason="PyTorch is not installed (python3-torch)")
sys.path.insert(0, str(TOP / "examples" / "python"))
from language_model import Transformer, batch_of, read  # noqa: E402
from parley._loop.ranks import Ranks  # noqa: E402
from parley._loop.snapshot import Snapshot  # noqa: E402
from plain_loops import diloco, noloco, partners_of, vector  # noqa: E402

TEXT = read(TOP / "LICENSE")[0]
NESTEROV = "{ step_size: 0.7 momentum: 0.9 nesterov: true }"
STREAMING = {"steps": 3, "fragments": 3, "delay": 1, "keep": 0.5}
GOSSIP = f"gossip {{ exact_average {{}} outer {NESTEROV} }}"
SECURE = "privacy { secure_sum {} }"
FORK = multiprocessing.get_context("fork")


def new_model(dtype=torch.float32):
    torch.manual_seed(0)
    return Transformer(width=16).to(dtype)


def adam(model):
    return torch.optim.AdamW(model.parameters(), lr=3e-3, eps=1e-4)


def batch(index, t):
    return batch_of(TEXT, 1000 * index + t, size=2)


class Worker:
    def __init__(self, index, model=None, rows=slice(None)):
        self.index, self.model, self.rows = index, model or new_model(), rows
        self.optimizer = adam(self.model)

    def step(self, t):
        self.optimizer.zero_grad()
        self.model(batch(self.index, t)[self.rows]).backward()
        self.optimizer.step()


def plain(count, dtype=torch.float32):
    workers = [Worker(index, new_model(dtype)) for index in range(count)]
    return [(worker.model, worker.step) for worker in workers]


def run_file(sites, rounds, more="", **loop):
    fields = " ".join(f"{name}: {value}" for name, value in loop.items())
    who = (f"data {{ partition {{ parts: {sites} }} }}" if "gossip" in more
           else f"aggregation {{ momentum {NESTEROV} }}"
           + f" cohort {{ min: {sites} }}" * ("cohort" not in more))
    return (f'loop {{ {fields} }} start {{ file: "start.safetensors" }} '
            f"stop {{ rounds: {rounds} }} {who} {more}")


def train(index, server, before=lambda site: None, worker=None, **options):
    worker = worker or Worker(index)
    with parley.torch.Site(worker.model, worker.optimizer, server=server, name=f"s{index}",
                           **options) as site:
        while not site.finished:
            before(site)
            worker.step(site.step)
    return vector(worker.model)


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    torch.set_num_threads(1)  # OpenMP's threads do not survive a fork.
    adam(new_model())  # Forked sites then share the modules that it imports.
    parley.torch.save(new_model(), "start.safetensors")


@pytest.fixture
def fork():
    """fork(f, ...) calls f in another process, and returns a function that awaits its result."""
    processes = []

    def start(function, *args, **options):
        path = f"result-{len(processes)}.pt"
        process = FORK.Process(target=lambda: torch.save(function(*args, **options), path))
        process.start()
        processes.append(process)

        def result(code=0):
            process.join(180)
            assert process.exitcode == code
            return None if code else torch.load(path)

        return result

    yield start
    for process in processes:
        process.kill()
        process.join()


def assert_equal(sites, expected, tolerance=1e-5):
    assert (expected - vector(new_model())).abs().max() > 1e-2
    for result in sites:
        assert (result() - expected).abs().max() <= tolerance


def at(step, action):
    return lambda site: site.step == step and action()


def die():
    os.kill(os.getpid(), signal.SIGKILL)


def counted(server):
    return [sorted(record["counted"]) for record in server.rounds()]


@pytest.mark.parametrize("loop", [{"steps": 3}, STREAMING], ids=["whole", "streaming"])
@pytest.mark.parametrize("more", ["", SECURE + " wire { inline_bytes: 0 }"], ids=["", "secure"])
def test_diloco_equals_a_plain_loop(serve, fork, loop, more):
    server = serve(run_file(3, 7, more, **loop))
    assert_equal([fork(train, i, server.address) for i in range(3)], diloco(plain(3), 7, **loop))
    assert server.wait() == 0
    share = 3 * 4 * len(vector(new_model())) / loop.get("fragments", 1)
    for direction in ("bytes_down", "bytes_up"):
        # A secure sum also carries the metrics, which is noticeable in so small a model.
        assert server.rounds()[-1][direction] == pytest.approx(share, rel=0.2)


def test_bfloat16_keeps_the_digits_of_the_sum(serve):
    server = serve(run_file(1, 1, steps=3))
    own = train(0, server.address, worker=Worker(0, new_model(torch.bfloat16)))
    assert server.wait() == 0
    model = new_model()
    parley.torch.write(model, parley.load_run(server.folder).parameters)
    rounding = vector(new_model()) - vector(new_model(torch.bfloat16))
    assert_equal([lambda: vector(model)], diloco(plain(1, torch.bfloat16), 1, 3) + rounding)
    assert own.equal(vector(model.bfloat16()))


def test_weights_by_tokens(serve, fork):
    server = serve(run_file(2, 4, weight="TOKENS", **STREAMING))
    sites = [fork(train, i, server.address, lambda site: site.record(tokens=n, loss=n))
             for i, n in enumerate((1, 3))]
    assert_equal(sites, diloco(plain(2), 4, weights=[1, 3], **STREAMING))
    assert server.rounds()[0]["train_loss"] == 2.5


def test_noloco_equals_a_plain_loop(serve, fork):
    server = serve(run_file(4, 4, "gossip { topology { random_matching {} } "
                            "outer { step_size: 0.7 momentum: 0.5 } }", steps=3))
    sites = [fork(train, i, server.address) for i in range(4)]
    assert_equal(sites, noloco(plain(4), partners_of(BIN, 4), 3))


def test_diloco_without_a_coordinator(serve, fork):
    server = serve(run_file(3, 4, GOSSIP, steps=3))
    assert_equal([fork(train, i, server.address) for i in range(3)], diloco(plain(3), 4, 3))


@pytest.fixture
def slow_saving(monkeypatch):
    monkeypatch.setattr("parley._loop.snapshot._FAST_SAVE_SECONDS", 0)
    monkeypatch.setattr("parley._loop.snapshot._MAX_TIME_FRACTION", 1e-9)


@pytest.mark.parametrize("slow", [False, True])
def test_gossip_continues_exactly_after_all_were_killed(serve, fork, request, slow):
    def crash(site):
        if site.step == 22:  # in round 12
            wait_until(lambda: len(list(pathlib.Path().glob("s?/gossip-*/checkpoint-0-8"))) == 2)
            held.wait()
            site._connection._session._bridge.process.kill()
            die()

    if slow:
        request.getfixturevalue("slow_saving")
    text, held = run_file(2, 13, f"{GOSSIP} checkpoints {{ every: 8 }}", steps=2), FORK.Barrier(2)
    steady, server = serve(text, folder="steady"), serve(text)
    undisturbed = [fork(train, i, steady.address) for i in range(2)]
    for result in [fork(train, i, server.address, crash, state=f"s{i}") for i in range(2)]:
        result(-signal.SIGKILL)
    server.__exit__()
    server = serve(text, "--resume")
    assert_equal([fork(train, i, server.address, state=f"s{i}") for i in range(2)],
                 undisturbed[0](), 0)


def test_a_stopped_gossip_loop_ends_with_the_average_and_resumes(serve, fork, slow_saving):
    server = serve(run_file(2, 10**6, GOSSIP, steps=2))
    stop = at(9, lambda: os.kill(server.process.pid, signal.SIGINT))
    # The peers go on for some seconds, and rounding errors grow with the number of rounds.
    sites = [fork(train, 0, server.address, stop, state="s0"),
             fork(train, 1, server.address, lambda _: time.sleep(0.1), state="s1")]
    averages = [result() for result in sites]
    server.wait()
    rounds = len(server.rounds())
    assert_equal([lambda: averages[0], lambda: averages[1]], diloco(plain(2), rounds, 2))
    server = serve(run_file(2, rounds + 2, GOSSIP, steps=2), "--resume")
    assert_equal([fork(train, i, server.address, state=f"s{i}") for i in range(2)],
                 diloco(plain(2), rounds + 2, 2))


def test_a_missing_snapshot_is_not_replaced_by_a_later_one(caplog):
    worker = Worker(0)
    worker.step(0)
    Snapshot(worker.optimizer, Ranks(), "state").maybe_save(5, [3], required=True)
    optimizer = adam(worker.model)
    Snapshot(optimizer, Ranks(), "state").restore(3, [3])
    assert not optimizer.state and "state of that round is missing" in caplog.text


@pytest.mark.parametrize("more, trains_on", [("", False), ("", True), (SECURE, True),
                                             ("wire { compress { ratio: 4 } }", True)])
def test_a_coordinator_resumes_without_its_latest_checkpoint(serve, fork, more, trains_on):
    steady = serve(run_file(3, 7, more, **STREAMING), folder="steady")
    expected = [result() for result in [fork(train, i, steady.address) for i in range(3)]][0]
    assert (expected - diloco(plain(3), 7, **STREAMING)).abs().mean() < 1e-3
    address, held = f"127.0.0.1:{reserve_port()}", FORK.Barrier(4)

    def hold(site):
        if site.step == 12:
            held.wait()  # The coordinator is killed between these two.
            held.wait()
            wait_until(lambda: trains_on or site._connection.call.cancelled.is_set())
        elif site.step == 14 and trains_on:  # The next update has replaced that of round 4.
            held.wait()

    with Server(BIN, "steady.textproto", "run", "--log", "log", listen=address):
        sites = [fork(train, i, address, hold, state=f"s{i}") for i in range(3)]
        held.wait(180)
        wait_until(lambda: list(pathlib.Path("run").glob("**/checkpoint*04")))
    next(pathlib.Path("run").glob("**/checkpoint*04")).unlink()
    for _ in range(1 + trains_on):
        held.wait(180)
    with Server(BIN, None, "run", "--resume", "--log", "log", listen=address):
        assert_equal(sites, expected, 0)


@pytest.mark.parametrize("source", ["state", "checkpoint"])
def test_a_killed_site_continues_exactly_if_the_run_waits(serve, fork, source):
    server = serve(run_file(2, 4, "cohort { min: 2 too_few: WAIT }", steps=3))
    other, worker = fork(train, 0, server.address), Worker(1)

    def crash():
        torch.save(worker.optimizer.state_dict(), "own.pt")
        die()

    options = {"state": "state"} if source == "state" else {}
    fork(train, 1, server.address, at(6, crash), worker, **options)(-signal.SIGKILL)
    if source == "checkpoint":
        worker.optimizer.load_state_dict(torch.load("own.pt"))
    assert_equal([fork(train, 1, server.address, worker=worker, **options), other],
                 diloco(plain(2), 4, 3))


def test_a_site_continues_after_diverging_and_after_the_run_is_extended(serve):
    server, worker = serve(run_file(1, 2, steps=3)), Worker(0)
    with pytest.raises(ValueError, match="diverged"):
        train(0, server.address, at(4, lambda: worker.model.head.weight.data.fill_(torch.nan)),
              worker, state="state")
    train(0, server.address, state="state")
    assert server.wait() == 0
    server = serve(run_file(1, 3, steps=3), "--resume")
    assert_equal([lambda: train(0, server.address, state="state")], diloco(plain(1), 3, 3))


def test_the_others_continue_without_a_killed_site_and_take_it_back(serve, fork):
    server = serve(run_file(2, 10**6, **STREAMING))
    fork(train, 0, server.address, lambda site: time.sleep(0.05))
    fork(train, 1, server.address, at(6, die))(-signal.SIGKILL)
    wait_until(lambda: len(counted(server)) >= 4)
    assert counted(server)[:4] == [["s0", "s1"]] * 2 + [["s0"]] * 2
    fork(train, 1, server.address)
    wait_until(lambda: ["s0", "s1"] in counted(server)[4:])


@pytest.mark.parametrize("more", ["", "wire { compress { direction: DOWN } }"])
def test_a_newcomers_download_outlasts_the_rounds(serve, fork, more):
    def idle(name, **options):
        optimizer = torch.optim.SGD(model.parameters())
        parley.torch.Site(model, optimizer, server=server.address, name=name, **options)
        while True:
            model.weight.grad = torch.ones_like(model.weight)
            time.sleep(0.2)
            optimizer.step()

    model = torch.nn.Linear(2000, 2000)
    parley.torch.save(model, "start.safetensors")
    pathlib.Path("slow.textproto").write_text("max_megabits_per_second: 100")
    server = serve(run_file(1, 10**6, more + " checkpoints { every: 0 }", steps=1, fragments=16))
    fork(idle, "first")
    wait_until(server.rounds)
    fork(idle, "late", site="slow.textproto")
    wait_until(lambda: ["first", "late"] in counted(server))
    joined = server.rounds()[counted(server).index(["first", "late"])]
    assert joined["bytes_down"] < 2.1e6  # a fragment for each site


def test_a_slow_site_sends_fewer_steps(serve):
    server = serve(run_file(1, 1000, steps=10**9, delay=10**8, max_seconds=0.05))
    worker = Worker(0)
    with parley.torch.Site(worker.model, worker.optimizer, server=server.address) as site:
        while site.step < 2 * 10**9:
            worker.step(0)
    assert len(counted(server)) >= 1


def test_steps_after_the_end_change_nothing_and_a_short_loop_completes_the_last_round(serve):
    for steps in (8, 5):
        server, worker = serve(run_file(1, 2, steps=3), folder=f"run{steps}"), Worker(0)
        with parley.torch.Site(worker.model, worker.optimizer, server=server.address) as site:
            for t in range(steps):
                worker.optimizer.step(lambda: worker.model(batch(0, t)).backward())
        assert site.finished and server.wait() == 0
        for name, values in parley.load_run(server.folder).parameters.items():
            assert (worker.model.state_dict()[name].numpy() == values).all()


@pytest.mark.parametrize("kind", ["ddp", "fsdp"])
@pytest.mark.parametrize("restarts", [False, True])
def test_two_ranks_are_one_site(serve, fork, tmp_path, monkeypatch, kind, restarts):
    from torch.distributed.fsdp import fully_shard
    monkeypatch.setenv("GLOO_SOCKET_IFNAME", "lo")

    def rank(number, end):
        torch.distributed.init_process_group("gloo", f"file://{tmp_path}/ranks{end}", rank=number,
                                             world_size=2)
        wrap = torch.nn.parallel.DistributedDataParallel if kind == "ddp" else fully_shard
        worker = Worker(1, wrap(new_model()), slice(number, number + 1))
        site = parley.torch.Site(worker.model, worker.optimizer, server=server.address, state="s")
        for t in range(site.step, end):
            site.record(tokens=1)
            worker.step(t)
        site.close()
        return torch.cat([(p if kind == "ddp" else p.full_tensor()).detach().flatten()
                          for p in worker.model.parameters()])

    loop = {"steps": 3} if restarts else STREAMING
    server = serve(run_file(2, 4, "cohort { min: 2 too_few: WAIT }", weight="TOKENS", **loop))
    other = fork(train, 0, server.address, lambda site: site.record(tokens=1))
    for result in [fork(rank, number, 6) for number in range(2) if restarts]:
        result()
    assert_equal([fork(rank, 0, 12), fork(rank, 1, 12), other],
                 diloco(plain(2), 4, weights=[1, 2], **loop))


def test_hugging_face_and_lightning_trainers_with_accumulation(serve, fork):
    def rows(index):
        return torch.cat([batch(index, t) for t in range(20)])

    def hugging_face():
        import transformers

        class Model(Transformer):
            main_input_name = "input_ids"

            def forward(self, input_ids, attention_mask):
                return {"loss": super().forward(input_ids)}

        class Rows(torch.utils.data.IterableDataset):
            def __iter__(self):
                return ({"input_ids": row, "attention_mask": torch.ones(13)} for row in rows(0))

        model = Model(width=16)
        trainer = transformers.Trainer(model, transformers.TrainingArguments(
            "out", max_steps=20, per_device_train_batch_size=1, gradient_accumulation_steps=2,
            lr_scheduler_type="constant", max_grad_norm=0, use_cpu=True, save_strategy="no",
            report_to=[]), train_dataset=Rows(), optimizers=(adam(model), None))
        trainer.add_callback(parley.transformers.Callback(server=server.address))
        assert trainer.train().global_step == 12
        return vector(model)

    def with_lightning():
        import lightning

        class Module(Transformer, lightning.LightningModule):
            def training_step(self, text):
                return self(text)

            def configure_optimizers(self):
                return adam(self)

        module = Module(width=16)
        trainer = lightning.Trainer(
            max_steps=20, accumulate_grad_batches=2, accelerator="cpu", barebones=True,
            callbacks=[parley.lightning.Callback(server=server.address)])
        trainer.fit(module, torch.utils.data.DataLoader(rows(1)))
        assert trainer.global_step == 12
        return vector(module)

    server = serve(run_file(2, 4, weight="TOKENS", **STREAMING))
    assert_equal([fork(hugging_face), fork(with_lightning)],
                 diloco(plain(2), 4, weights=[13, 65], **STREAMING))


def test_a_site_with_a_kit_takes_one_run_of_a_queue(queue, fork, monkeypatch):
    def command(*words):
        subprocess.run([f"{BIN}/parley", *words], check=True)

    command("certs", "init")
    command("certs", "add", "localhost", "--role", "coordinator")
    server = queue("--tls-ca", "certs/ca.pem", "--tls-cert", "certs/localhost.pem",
                   "--tls-key", "certs/localhost.key")
    command("certs", "add", "s0")
    command("certs", "kit", "s0", "--address", server.address.replace("127.0.0.1", "localhost"))
    monkeypatch.setenv("PARLEY_KIT", "certs/s0.kit")
    site = fork(train, 0, None, save_model="final.safetensors")
    pathlib.Path("run.textproto").write_text(run_file(1, 4, **STREAMING))
    command("submit", "run.textproto", "runs")
    assert_equal([site], diloco(plain(1), 4, **STREAMING))
    assert "head.weight" in parley.load_parameters("final.safetensors")
    # A site may follow the run, but does not see what the sites have reported.
    status = parley.connect(kit="certs/s0.kit").status()
    assert status.advice and not status.site_figures


def test_parley_run_starts_the_example():
    example = TOP / "examples" / "python" / "language_model"
    shutil.copy(f"{example}.textproto", "example.textproto")
    done = subprocess.run(
        [f"{BIN}/parley", "run", "example.textproto", "--clients", "2", "--dir", "run", "--json",
         "--set", "stop.rounds=4", "--", sys.executable, f"{example}.py", TOP / "LICENSE"],
        check=True, stdout=subprocess.PIPE)
    assert json.loads(done.stdout)["state"] == "finished"
    (loss,) = {log.read_text().split()[-1] for log in pathlib.Path("run").glob("client-*.log")}
    assert float(loss) < 4


def test_parley_run_shows_why_the_scripts_ended_early():
    pathlib.Path("run.textproto").write_text(run_file(1, 2, steps=3))
    done = subprocess.run([f"{BIN}/parley", "run", "run.textproto", "--", "echo", "no site"],
                          capture_output=True, text=True, timeout=100)
    assert done.returncode == 1 and "no site" in done.stderr


def test_refusals(serve):
    server = serve(run_file(1, 2, steps=3, weight="TOKENS"))
    with pytest.raises(ValueError, match="PARLEY_KIT"):
        train(0, None)
    with pytest.raises(ValueError, match="none of the model's parameters"):
        parley.torch.Site(new_model(), adam(new_model()))
    with pytest.raises(parley.Refused, match="other shapes: embedding.weight"):
        train(0, server.address, worker=Worker(0, Transformer(width=8)))
    with pytest.raises(parley.Refused, match="parley.torch.Site"):
        parley.Client(lambda parameters, task: None).run(server.address)
    with pytest.raises(ValueError, match=r"site.record\(tokens"):
        train(0, server.address)

    model = new_model()
    model.embedding.requires_grad_(False)
    parley.torch.save(model, "start.safetensors")
    server = serve(run_file(1, 2, steps=3), folder="frozen")
    with pytest.raises(parley.Refused, match="lacks trainable tensors: embedding.weight"):
        train(0, server.address)
    model.embedding.weight += 1
    with pytest.raises(parley.Refused, match="frozen weights"):
        train(0, server.address, worker=Worker(0, model))
