"""Loops that nobody watches: parts, restarts, stalls, and what the sites save."""

import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import time
import types
import urllib.request

import pytest

import parley
from conftest import BIN, wait_until
from ports import reserve_port

torch = pytest.importorskip("torch", reason="PyTorch is not installed (python3-torch)")
import lightning  # noqa: E402
import transformers  # noqa: E402
from parley._loop.meter import Meter  # noqa: E402
from parley._loop.schedule import Schedule, seek  # noqa: E402
from parley._task_state import replacing  # noqa: E402
from safetensors.torch import load_file  # noqa: E402
from test_loop import GOSSIP, SECURE, Worker, at, counted, die, run_file, train  # noqa: E402
from test_loop import folder, fork, vector  # noqa: E402, F401
from torch.optim import lr_scheduler as rates  # noqa: E402
from transformers import Trainer  # noqa: E402

# flake8: noqa: F811


def command(*words):
    return subprocess.run([f"{BIN}/parley", *words], text=True, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, check=True).stdout


def assert_result(state, path="run/model.safetensors"):
    for name, values in load_file(path).items():
        assert state[name].float().equal(values.float()), name


class Net(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.layers = torch.nn.Sequential(torch.nn.Embedding(9, 4), torch.nn.Flatten(),
                                          torch.nn.BatchNorm1d(12), torch.nn.Linear(12, 1))
        self.rates = []

    def forward(self, input_ids, labels):
        return {"loss": (self.layers(input_ids)[:, 0] - labels).square().mean()}

    def training_step(self, batch, _):
        self.rates.append(self.trainer.optimizers[0].param_groups[0]["lr"])
        return 0.5 + (loss := self(**batch)["loss"]) - loss.detach()

    def validation_step(self, batch, _):
        self.log("val_loss", 0.25)

    def configure_optimizers(self):
        optimizer = torch.optim.SGD(self.parameters(), 0.012)
        return [optimizer], [{"scheduler": rates.LinearLR(optimizer, 1, 0, 12), "interval": "step"}]


def rows(count):
    return [{"input_ids": torch.tensor([i % 9, i % 7, i % 5]), "labels": i % 3 / 3}
            for i in range(count)]


def hugging_face(data, after=lambda state: None, out="out", **arguments):
    class Hook(transformers.TrainerCallback):
        def on_step_begin(self, args, state, control, optimizer, **_):
            assert optimizer.param_groups[0]["lr"] == pytest.approx(
                args.learning_rate * (1 - callback.site.step / state.max_steps))
            assert state.global_step == callback.site.step
            after(state)

    callback = parley.transformers.Callback()
    return Trainer(Net(), transformers.TrainingArguments(
        out, use_cpu=True, report_to=[], disable_tqdm=True, **arguments),
        train_dataset=data, eval_dataset=rows(8), callbacks=[Hook(), callback])


@pytest.fixture
def alone(serve, monkeypatch):
    """A run of 3 × 4 steps with one site."""
    parley.torch.save(Net(), "start.safetensors")
    server = serve(run_file(1, 3, steps=4))
    monkeypatch.setenv("PARLEY_SERVER", server.address)
    return server


def test_trainers_at_served_sites_finish_through_failures(fork, request):
    def start_hub():
        hub = subprocess.Popen([f"{BIN}/parley", "serve", "hub", "--address", address, "--http",
                                f"127.0.0.1:{reserve_port()}"], stdout=open("hub.log", "w"),
                               stderr=subprocess.STDOUT, start_new_session=True)
        request.addfinalizer(lambda: hub.poll() is None and os.killpg(hub.pid, signal.SIGKILL))
        wait_until(lambda: "live at" in pathlib.Path("hub.log").read_text())
        return hub

    def site(name, after=lambda state: None):
        os.environ.update(PARLEY_KIT=f"{name}/member.kit", PARLEY_SITE=f"{name}/site.textproto",
                          PARLEY_STATE=name)
        part, parts = parley.torch.part()
        pathlib.Path(f"{name}.pid").write_text(str(os.getpid()))
        pathlib.Path(f"{name}.part{part}").touch()
        trainer = hugging_face(
            rows(300)[part::parts],
            lambda state: (after(state), os.path.exists("hurry") or time.sleep(0.5)),
            f"out-{name}", max_steps=400, save_steps=7, save_total_limit=1)
        trainer.train(resume_from_checkpoint=any(pathlib.Path(f"out-{name}").glob("check*")))
        trainer.save_model(f"final-{name}")

    def await_round(*sites):
        def rounds():
            return [sorted(json.loads(line)["counted"])
                    for path in pathlib.Path("hub").glob("**/metrics.jsonl")
                    for line in path.read_text().split("\n")[:-1]]

        known = len(rounds())
        wait_until(lambda: list(sites) in rounds()[known:], seconds=400)

    address = f"localhost:{reserve_port()}"
    hub = start_hub()
    for name in "abc":
        command("join", re.search(r"parley://\S+", command("invite", name, "--dir", "hub"))[0],
                "--no-start")
    parley.torch.save(Net(), start := os.path.abspath("hub/data/start.safetensors"))
    pathlib.Path("run.textproto").write_text(
        f'loop {{ steps: 5 parts: 3 }} start {{ file: "{start}" }} stop {{ rounds: 80 }} '
        "cohort { min: 2 }")
    command("submit", "run.textproto", "hub")
    sites = [fork(site, "a")]
    fork(site, "b", lambda state: state.global_step == 9 and die())(-signal.SIGKILL)
    sites += [fork(site, "b"), fork(site, "c")]
    await_round("a", "b", "c")
    os.kill(paused := int(pathlib.Path("a.pid").read_text()), signal.SIGSTOP)
    await_round("b", "c")
    assert re.search("a +stalled.*no step since", command("sites", "hub"), re.S)
    os.kill(paused, signal.SIGCONT)
    await_round("a", "b", "c")
    os.killpg(hub.pid, signal.SIGKILL)
    hub.wait()
    start_hub()
    await_round("a", "b", "c")
    pathlib.Path("hurry").touch()
    said = command("watch", "hub")
    assert "tokens/s" in said and "advice:" in said and "identical" not in said
    (result,) = pathlib.Path("hub").glob("**/model.safetensors")
    for name, wait in zip("abc", sites):
        wait()
        assert_result(load_file(f"final-{name}/model.safetensors"), result)
        assert_result(load_file(f"{name}/results/run-1.safetensors"), result)
    assert sorted(path.suffix[-1] for path in pathlib.Path().glob("?.part?")) == list("012")


def test_gossip_waits_for_a_slow_site_and_goes_on_without_a_stalled_one(serve, fork):
    def pause(site):
        time.sleep(1 if site.step < 4 else 0)
        wait_until(lambda: site.step < 5 or os.path.exists("wake"))

    server = serve(run_file(2, 10**6, "gossip { outer {} edge_seconds: 1 } "
                            "cohort { min: 2 } limits { lease_seconds: 6 }", steps=2,
                            stall_seconds=8, parts=2).replace("partition { parts: 2 }", ""))
    fork(train, 0, server.address, lambda _: time.sleep(0.1))
    fork(train, 1, server.address, pause)
    wait_until(lambda: ["s0"] in counted(server))
    assert [one["metrics"]["used_edges"] for one in server.rounds()[:2]] == [2, 2]
    pathlib.Path("wake").touch()
    wait_until(lambda: counted(server)[-1] == ["s0", "s1"])


@pytest.mark.parametrize("more", ["", GOSSIP, SECURE])
@pytest.mark.parametrize("same", [False, True])
def test_identical_updates_cause_a_warning(serve, fork, more, same):
    server = serve(run_file(3, 2, more, steps=2))
    for i in range(3):
        fork(train, i, server.address, worker=Worker(0 if same else i))
    assert server.wait() == 0
    assert ("s0, s1, s2: updates were identical" in pathlib.Path("run/status.json").read_text()
            ) == same


@pytest.mark.parametrize("make", [
    lambda o: rates.LambdaLR(o, lambda t: 1 / (t + 1)), lambda o: rates.StepLR(o, 3),
    lambda o: rates.OneCycleLR(o, 1, 30), lambda o: rates.CosineAnnealingLR(o, 30),
    lambda o: rates.CosineAnnealingWarmRestarts(o, 3, 2),
    lambda o: rates.ChainedScheduler([rates.LinearLR(o), rates.ExponentialLR(o, 0.9)]),
    lambda o: rates.SequentialLR(o, [rates.LinearLR(o), rates.CosineAnnealingLR(o, 25)], [5])])
def test_a_scheduler_moves_in_both_directions(make):
    optimizer, expected = torch.optim.SGD(Net().parameters(), 0.1), []
    scheduler = make(optimizer)
    for _ in range(25):
        expected.append(optimizer.param_groups[0]["lr"])
        optimizer.step()
        scheduler.step()
    for step in (20, 3, 0, 24, 5, 11):
        seek([Schedule(scheduler)], step)
        assert optimizer.param_groups[0]["lr"] == pytest.approx(expected[step])
    seek([Schedule(make(optimizer))], 15)  # as if a checkpoint had only the optimizer
    assert optimizer.param_groups[0]["lr"] == pytest.approx(expected[15])


def test_two_schedulers_move_together():
    optimizer = torch.optim.SGD(Net().parameters(), 1)
    seek([Schedule(rates.LinearLR(optimizer, 1, 0, 10)),
          Schedule(rates.ExponentialLR(optimizer, 0.5))], 2)
    assert optimizer.param_groups[0]["lr"] == pytest.approx(0.8 / 4)


def test_options_and_parts_that_would_be_ignored_are_refused(serve, monkeypatch):
    server = serve(run_file(2, 2, steps=2, parts=2))
    assert parley.torch.part(server=server.address, name="s0") == (0, 2)
    with pytest.raises(ValueError, match="to it too: state"):
        train(0, server.address, state="s0")
    monkeypatch.setenv("PARLEY_PARTS", "2")
    with pytest.raises(parley.Refused, match="unset PARLEY_PART"):
        train(1, server.address)


def test_a_trainer_fails_if_skipped_steps_use_up_its_data(alone):
    trainer = hugging_face(rows(96), num_train_epochs=1, save_steps=5, learning_rate=0)
    trainer.create_optimizer()
    trainer.optimizer.step = types.MethodType(lambda *_: None, trainer.optimizer)
    with pytest.raises(ValueError, match="0 steps left"):
        trainer.train()
    assert not list(pathlib.Path("out").glob("checkpoint*"))


def test_lightning_keeps_its_epochs_rate_and_saves_the_result_if_it_stops_early(alone):
    class Module(Net):
        def configure_optimizers(self):
            scheduler = rates.ExponentialLR(optimizer := torch.optim.SGD(self.parameters()), 0.5)
            scheduler.step()  # as after a checkpoint
            return [optimizer], [scheduler]

        def on_train_batch_end(self, *_):
            self.trainer.should_stop = self.global_step == 10

    trainer = lightning.Trainer(max_steps=12, accelerator="cpu", logger=False,
                                callbacks=[parley.lightning.Callback()])
    trainer.fit(module := Module(), (batch for batch in torch.utils.data.DataLoader(rows(99), 4)))
    assert alone.wait() == 0 and set(module.rates) == {0.0005}
    assert_result(torch.load(trainer.checkpoint_callback.best_model_path)["state_dict"])


def test_a_resumed_trainer_ends_with_the_result_in_its_last_checkpoint(alone, monkeypatch):
    def read(meter, ranks, original=Meter.read):
        count, metrics = original(meter, ranks)
        tokens.append(count)
        return count, metrics

    tokens = []
    monkeypatch.setattr(Meter, "read", read)

    def crash(state):
        if state.global_step == 7 and not os.path.exists("crashed"):
            pathlib.Path("crashed").touch()
            raise KeyError

    with pytest.raises(ValueError, match="8 steps left, but the run needs 12"):
        hugging_face(rows(96), max_steps=8).train()
    trainer = hugging_face(rows(96), crash, num_train_epochs=1, save_steps=7, logging_steps=1,
                           eval_strategy="steps", eval_steps=2)
    with pytest.raises(KeyError):
        trainer.train()
    losses = [entry["loss"] for entry in trainer.state.log_history if "loss" in entry]
    trainer.train(resume_from_checkpoint=True)  # Its one epoch has five steps left.
    assert alone.wait() == 0
    assert_result(load_file("out/checkpoint-9/model.safetensors"))
    (figures,) = alone.rounds()[0]["training"]
    assert figures["loss"] == pytest.approx(sum(losses[:4]) / 4, abs=1e-3)
    assert figures["validation_loss"] > 0
    # A step has 24 tokens. The rate also counts the time between steps.
    assert tokens[0] == 4 * 24
    assert 0 < figures["tokens_per_second"] * figures["step_seconds"] < 24.1


def test_a_trainer_that_restarts_in_the_last_round_leaves_no_later_checkpoint(alone):
    trainer = hugging_face(rows(96), lambda state: 1 / (state.global_step - 11),
                           num_train_epochs=1, save_steps=11)
    with pytest.raises(ZeroDivisionError):
        trainer.train()
    trainer.train(resume_from_checkpoint=True)
    assert alone.wait() == 0
    last = transformers.trainer_utils.get_last_checkpoint("out")
    assert_result(load_file(f"{last}/model.safetensors"))
    assert ["tokens_per_second" in one["metrics"] for one in alone.rounds()] == [True, True, False]


def test_part_uses_the_open_site(serve):
    parts = set()
    train(0, serve(run_file(1, 1, steps=2, parts=2)).address,
          lambda _: parts.add(parley.torch.part()))
    assert parts == {(0, 2)}


def test_a_peer_that_returns_too_late_to_join_gets_the_result(queue, fork):
    server = queue()
    pathlib.Path("run.textproto").write_text(
        run_file(3, 3, "gossip { outer {} send_result: true }", steps=2))
    command("submit", "run.textproto", "runs")
    pause = at(5, lambda: wait_until(lambda: os.path.exists("wake")))
    others = [fork(train, i, server.address, pause) for i in (0, 1)]
    fork(train, 2, server.address, at(5, die), state="s2")(-signal.SIGKILL)
    joined = os.stat("s2/loop-run").st_mtime_ns
    late = fork(train, 2, server.address, state="s2")
    wait_until(lambda: os.stat("s2/loop-run").st_mtime_ns != joined)
    pathlib.Path("wake").touch()
    assert late().equal(others[0]())


def test_a_restarted_lightning_trainer_follows_the_run(alone):
    class Crash(lightning.Callback):
        def on_train_batch_start(self, trainer, *_):
            assert trainer.global_step < 7

    def fit(*callbacks, **options):
        mixed = lightning.pytorch.plugins.MixedPrecision
        saver = lightning.pytorch.callbacks.ModelCheckpoint("out", save_last=True,
                                                            every_n_train_steps=7)
        loader = torch.utils.data.DataLoader(rows(12), 4)
        lightning.Trainer(
            max_epochs=4, accelerator="cpu", logger=False, enable_progress_bar=False,
            callbacks=[*callbacks, saver, parley.lightning.Callback()],
            plugins=[mixed("16-mixed", "cpu", torch.amp.GradScaler("cpu", 8))],
        ).fit(module := Net(), loader, loader, **options)
        return module, saver

    with pytest.raises(AssertionError):
        fit(Crash())
    module, saver = fit(ckpt_path="out/last.ckpt")
    assert module.rates == pytest.approx([0.001 * left for left in range(8, 0, -1)])
    assert alone.wait() == 0
    for path in (saver.last_model_path, saver.best_model_path):
        assert_result(torch.load(path)["state_dict"])
    assert alone.rounds()[1]["train_loss"] == pytest.approx(0.5)
    assert alone.rounds()[1]["metrics"]["validation_loss"] == 0.25


def test_the_result_outlasts_other_optimizers_and_batch_norm(alone, caplog):
    class ScheduleFree(torch.optim.SGD):
        def eval(self):
            for parameter, state in self.state.items():
                parameter.data.lerp_(state["z"], -0.1)

    model, batch = Net(), torch.utils.data.default_collate(rows(8))
    first, second = (ScheduleFree(part.parameters(), 0.01)
                     for part in (model.layers[0], model.layers[1:]))
    first.state[model.layers[0].weight]["z"] = torch.zeros(9, 4)
    with parley.torch.Site(model, first):
        for _ in range(14):
            model.zero_grad()
            model(**batch)["loss"].backward()
            first.step()
            second.step()
        first.eval()
        assert alone.wait() == 0
        assert_result(model.state_dict())
        model.layers[0].weight.data += 1
    assert "has changed layers.0.weight since the run finished" in caplog.text


def test_a_late_lightning_site_catches_up_with_unfreezing_and_a_nan_loss_is_named(alone):
    class Unfreeze(lightning.pytorch.callbacks.BaseFinetuning):
        def freeze_before_training(self, module):
            self.freeze(module.layers[0])

        def finetune_function(self, module, epoch, optimizer):
            if epoch == 1:
                self.make_trainable(module.layers[0])

    with parley.torch.Site(model := Net(), own := torch.optim.SGD(model.parameters())) as site:
        for _ in range(8):
            site.record(loss=float("nan"))
            own.step()
    lightning.Trainer(max_epochs=3, barebones=True, accelerator="cpu", callbacks=[
        Unfreeze(), parley.lightning.Callback(),
    ]).fit(module := Net(), torch.utils.data.DataLoader(rows(16), 4))
    assert module.layers[0].weight.requires_grad
    assert module.rates == pytest.approx([0.004, 0.003, 0.002, 0.001])
    assert alone.wait() == 0 and "a loss was NaN" in alone.rounds()[0]["warnings"][0]["text"]


def test_weight_averaging_causes_a_warning(alone, caplog):
    lightning.Trainer(max_steps=12, barebones=True, accelerator="cpu", callbacks=[
        parley.lightning.Callback(), lightning.pytorch.callbacks.EMAWeightAveraging(),
    ]).fit(Net(), torch.utils.data.DataLoader(rows(12), 4))
    assert "own average" in caplog.text and "since the run finished" in caplog.text


def test_a_site_that_misses_the_end_gets_the_result(queue, fork):
    server = queue()
    pathlib.Path("run.textproto").write_text(run_file(2, 2, steps=3))
    command("submit", "run.textproto", "runs")
    other = fork(train, 0, server.address)
    fork(train, 1, server.address, at(4, die), state="s1")(-signal.SIGKILL)
    expected, worker = other(), Worker(1)
    with parley.torch.Site(worker.model, torch.optim.SGD(worker.model.parameters()),
                           server=server.address, name="s1", state="s1") as site:
        site.check_steps(-1)
        worker.step(0)  # with a second optimizer
    assert vector(worker.model).equal(expected)
    assert os.path.exists("s1/results/run-1.safetensors") and not os.path.exists("s1/loop-run")
    command("submit", "run.textproto", "runs", "--set", "start.run=runs/run-1")


def test_a_restarted_plain_loop_warns_of_its_own_rate_and_outlasts_one_cycle(alone, caplog):
    optimizer = torch.optim.SGD((model := Net()).parameters(), 0.1)
    for parameter in model.parameters():
        parameter.grad = torch.ones_like(parameter)
    for warns in (False, True):
        with parley.torch.Site(model, optimizer):
            for _ in range(4):
                optimizer.step()
        assert ("joins at step" in caplog.text) == warns
    with parley.torch.Site(model, optimizer, scheduler := rates.OneCycleLR(optimizer, 1, 12)):
        for _ in range(12):
            optimizer.step()
            scheduler.step()
    assert alone.wait() == 0


def test_a_scheduler_of_epochs_is_refused(alone):
    optimizer = torch.optim.SGD((model := Net()).parameters(), 0.1)
    parley.torch.Site(model, optimizer, rates.StepLR(optimizer, 1))
    with pytest.raises(ValueError, match="does not step after each"):
        for _ in range(3):
            optimizer.step()


@pytest.mark.parametrize("with_frozen", [False, True])
def test_unfreezing_works_or_is_refused_before_it_changes_anything(serve, with_frozen):
    worker = Worker(0)
    weight = worker.model.embedding.weight.requires_grad_(False)
    before = weight.clone()
    parley.torch.save(worker.model, "start.safetensors", with_frozen=with_frozen)
    try:
        train(0, serve(run_file(1, 2, steps=3)).address, at(1, weight.requires_grad_), worker,
              with_frozen=with_frozen)
    except ValueError as error:
        assert not with_frozen and "unfrozen: embedding.weight" in str(error)
    assert weight.equal(before) != with_frozen


def test_a_lora_classifier_may_have_any_seed_and_a_refusal_names_the_tensor(serve):
    import peft

    def join(model):
        parley.torch.Site(model, torch.optim.SGD(model.parameters()), server=server.address).close()

    transformers.BertModel(transformers.BertConfig(
        vocab_size=8, hidden_size=8, intermediate_size=8, num_hidden_layers=1,
        num_attention_heads=1)).save_pretrained("bert")
    first, other = (peft.get_peft_model(
        transformers.BertForSequenceClassification.from_pretrained("bert"),
        peft.LoraConfig(task_type="SEQ_CLS")) for _ in range(2))
    parley.torch.save(first, "start.safetensors")
    server = serve(run_file(1, 2, steps=3))
    join(other)
    other.bert.pooler.dense.bias.data += 1
    with pytest.raises(parley.Refused, match=r"run's: \S*pooler.dense.bias\. "):
        join(other)


def test_prometheus_has_each_sites_figures(serve, fork):
    page = f"127.0.0.1:{reserve_port()}"
    server = serve(run_file(1, 10**6, steps=2), "--http", page)
    fork(train, 0, server.address, lambda site: (site.record(loss=3), time.sleep(0.1)))
    wait_until(lambda: 'parley_site_training{run="run",client="s0",measure="loss"} 3\n'
               in urllib.request.urlopen(f"http://{page}/metrics").read().decode())


def test_a_short_script_completes_the_run_at_its_exit_and_its_exit_code_counts():
    parley.torch.save(torch.nn.Linear(1, 1), "start.safetensors")
    pathlib.Path("run.textproto").write_text(run_file(1, 1, steps=2))
    done = subprocess.run(
        [f"{BIN}/parley", "run", "run.textproto", "--dir", "run", "--", sys.executable, "-c",
         "import parley, torch; m = torch.nn.Linear(1, 1); o = torch.optim.SGD(m.parameters()); "
         "parley.torch.Site(m, o); m(torch.ones(1)).backward(); o.step(); exit(3)"],
        capture_output=True, text=True)
    assert done.returncode == 1 and "the script of" in done.stderr
    assert json.loads(pathlib.Path("run/status.json").read_text())["state"] == "finished"


def test_a_partial_snapshot_is_removed():
    with pytest.raises(OSError), replacing(pathlib.Path("state/file")):
        raise OSError
    assert not os.listdir("state")
