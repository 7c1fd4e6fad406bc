"""The machine's decisions, in virtual time."""

import random

import pytest

from parley import Refused, Unreachable
from parley import _proto as p
from parley._driver import Ended
from parley._machine import Machine


class Recorder:
    """A driver that does nothing and remembers what it was asked for."""

    def __init__(self):
        self.done = []
        self.refusal = ""
        self.chunks = 0
        self.done_of_work = None
        self.errors = []

    def __getattr__(self, name):
        return lambda *words: self.done.append((name, *words))

    def adopt(self, registered):
        self.done.append(("adopt",))
        return self.refusal

    def fraction(self):
        return self.done_of_work

    def moved(self):
        return self.chunks

    def exit(self, error):
        self.errors.append(error)

    def take(self, *names):
        """What was asked for since, of these kinds; forgets it all."""
        taken = [d for d in self.done if d[0] in names]
        self.done.clear()
        return taken

    def sent(self):
        return [m.WhichOneof("kind") for _, m in self.take("send")]


class World:
    def __init__(self, servers=("a:1", "b:2"), **options):
        self.driver = Recorder()
        hello = p.Register(name="me", incarnation=7, kinds=[p.TRAIN, p.EVALUATE])
        self.machine = Machine(self.driver, hello, servers, random=random.Random(1), **options)
        self.now, self.connection = 0.0, 0
        self.machine.on_start(self.now)

    def hear(self, term=1, run="r", **kind):
        self.connection = max([d[1] for d in self.driver.done if d[0] == "dial"],
                              default=self.connection)
        message = p.ServerMessage(run=run, term=term, **kind)
        self.machine.on_message(self.connection, message, self.now)

    def join(self, term=1, **fields):
        self.hear(term, registered=p.Registered(token=b"t", heartbeat_ms=5000,
                                                **fields))

    def pass_time(self, until):
        """Lets everything happen that is due until then."""
        while self.machine.wake_at <= until:
            self.now = self.machine.wake_at
            self.machine.on_timer(self.now)
        self.now = until

    def lose(self):
        self.machine.on_closed(self.connection, "UNAVAILABLE: gone", self.now)

    def task(self, round=1, attempt=1, kind=p.TRAIN, term=1, **fields):
        name = p.TaskId(run="r", term=term, round=round, client="me", attempt=attempt)
        self.hear(term, task=p.Task(task=name, kind=kind, model_version=round - 1, **fields))
        return name

    def transfer_ends(self, ended=Ended.WELL):
        self.machine.on_transfer_ended(self.machine._transfer, ended, "why", self.now)

    def works(self, result=None):
        (effect,) = self.driver.take("work")
        self.machine.on_worked(effect[1], result or p.UpdateReady(weight=3), "", self.now)


@pytest.fixture
def world():
    world = World()
    world.join()
    return world


def test_a_task_from_its_coming_to_its_end(world):
    name = world.task(round=4)
    assert [d[0] for d in world.driver.take("open_job", "start_download")] == [
        "open_job", "start_download"]
    world.transfer_ends()
    world.works()
    ((_, ready),) = world.driver.take("send")
    assert ready.run == "r" and ready.term == 1
    ready = ready.update_ready
    assert (ready.task, ready.weight, ready.base_version, ready.contributors) == (name, 3, 3, 1)
    world.hear(grant_upload=p.GrantUpload(task=name, offset=40))
    assert world.driver.take("start_upload")[0][2:] == (b"t", 40)
    world.transfer_ends()
    world.hear(verdict=p.Verdict(task=name, accepted=True))
    assert not world.driver.take("drop_job")  # kept until the round is committed
    world.hear(task_over=p.TaskOver(task=name, counted=True))
    assert world.driver.take("drop_job")


def test_heartbeats_come_only_when_nothing_else_is_said(world):
    world.driver.take()
    world.pass_time(4)
    assert world.driver.sent() == []
    world.task(kind=9)  # answered at once
    assert world.driver.sent() == ["task_failed"]
    world.pass_time(8.9)
    assert world.driver.sent() == []
    world.pass_time(9.1)
    assert world.driver.sent() == ["heartbeat"]


def test_heartbeats_tell_how_far_the_work_is(world):
    name = world.task()
    world.driver.done_of_work = 0.25
    world.driver.take()
    world.pass_time(5)
    assert world.driver.sent() == ["heartbeat"]  # still downloads
    world.transfer_ends()
    world.pass_time(10)
    ((_, message),) = world.driver.take("send")
    assert message.progress == p.TaskProgress(task=name, fraction=0.25)
    world.driver.done_of_work = None
    world.pass_time(15)
    assert world.driver.sent() == ["heartbeat"]


def test_what_is_announced_is_announced_again_after_a_reconnect_and_goes_on(world):
    name = world.task()
    world.transfer_ends()
    world.works()
    world.hear(grant_upload=p.GrantUpload(task=name))
    world.lose()
    assert [d[0] for d in world.driver.take("stop_transfer", "hang_up", "drop_job")] == [
        "stop_transfer", "hang_up"]
    world.pass_time(1)
    assert world.driver.done[0][:3] == ("dial", world.machine._connection, "a:1")
    world.join()
    assert world.driver.sent() == ["register", "update_ready"]
    world.hear(grant_upload=p.GrantUpload(task=name, offset=8))
    assert world.driver.take("start_upload")[0][3] == 8


def test_a_proxys_refusal_is_reported_until_an_upload_succeeds(world):
    def refused(name, offset):
        world.hear(grant_upload=p.GrantUpload(task=name, offset=offset))
        world.machine.on_transfer_ended(world.machine._transfer, Ended.BROKEN,
                                        "UNKNOWN: Received http2 header with status: 413", 0)
        return [message for _, message in world.driver.take("send")]

    name = world.task()
    world.transfer_ends()
    world.works()
    for offset in (0, 0, 8, 8):  # Progress restarts the count.
        assert "HTTP 413" in refused(name, offset)[-1].notice.text
    assert "HTTP 413" in refused(name, 8)[-1].task_failed.reason

    name = world.task(attempt=2)
    world.transfer_ends()
    assert not any(done[1].HasField("notice") for done in world.driver.done if done[0] == "send")
    world.works()
    world.hear(grant_upload=p.GrantUpload(task=name))
    world.transfer_ends()
    last = world.driver.take("send")[-1][1]
    assert last.HasField("notice") and not last.notice.kind


def test_another_term_or_model_drops_the_task(world):
    world.task()
    world.lose()
    world.pass_time(1)
    world.join(term=2)
    assert world.driver.take("drop_job") and not world.driver.take("adopt")
    world.task(term=2)
    world.lose()
    world.pass_time(2)
    world.join(term=2, spec_hash=5)
    assert [d[0] for d in world.driver.take("drop_job", "adopt")] == ["drop_job", "adopt"]


def test_what_is_done_answers_the_same_task_of_another_term(world):
    world.task(model_hash=5)
    world.transfer_ends()
    world.works()
    for term, model_hash, same in ((2, 5, True), (3, 6, False), (4, 0, False)):
        world.lose()
        world.pass_time(world.now + 6)
        world.join(term=term)
        assert not world.driver.take("drop_job")
        name = world.task(term=term, model_hash=model_hash)
        if same:
            ((_, renamed), (_, ready)) = world.driver.take("rename_job", "send")
            assert renamed == name == ready.update_ready.task
        else:
            assert [d[0] for d in world.driver.take("drop_job", "open_job")] == [
                "drop_job", "open_job"]
            world.transfer_ends()
            world.works()


def test_work_goes_on_for_another_term_or_attempt(world):
    world.task(model_hash=5)
    world.transfer_ends()
    world.lose()
    world.pass_time(1)
    world.join(term=2)
    world.driver.done_of_work = 0.5
    world.driver.done = [d for d in world.driver.done if d[0] == "work"]
    world.pass_time(6)
    assert world.driver.done[-1][1].WhichOneof("kind") == "heartbeat"  # not asked for yet
    world.task(term=2, model_hash=5)
    name = world.task(term=2, model_hash=5, attempt=2)
    world.works()
    ((_, ready),) = world.driver.take("send")
    assert ready.update_ready.task == name


def test_whoever_cannot_evaluate_says_so(world):
    world.task(kind=p.EVALUATE)
    world.transfer_ends()
    (effect,) = world.driver.take("work")
    world.machine.on_worked(effect[1], None, "no rows", world.now, unable=True)
    ((_, message),) = world.driver.take("send")
    assert message.task_failed.unable and message.task_failed.reason == "no rows"


def test_another_run_of_the_same_name_is_another(world):
    world.driver.take()
    for run_id, adopted in ((0, 0), (5, 1), (5, 0), (6, 1)):
        world.lose()
        world.pass_time(world.now + 1)
        world.join(run_id=run_id)
        assert len(world.driver.take("adopt")) == adopted, run_id


def test_the_next_server_is_tried_and_pauses_grow_with_jitter():
    world = World()
    dials = []
    for _ in range(12):
        ((_, world.connection, address),) = world.driver.take("dial")
        dials.append((world.now, address))
        world.lose()
        world.pass_time(world.machine._link_deadline)
    assert [a for _, a in dials[:4]] == ["a:1", "b:2", "a:1", "b:2"]
    pauses = [b[0] - a[0] for a, b in zip(dials, dials[1:])]
    for i, pause in enumerate(pauses):
        full = min(5, 0.1 * 2 ** i)
        assert full / 2 <= pause <= full
    assert len(set(pauses)) == len(pauses)


def test_a_coordinator_that_says_nothing_is_given_up():
    world = World(max_offline=70)
    world.pass_time(19.9)
    assert not world.driver.take("hang_up")
    world.pass_time(20.1)
    assert world.driver.take("hang_up")
    world.pass_time(100)
    (error,) = world.driver.errors
    assert isinstance(error, Unreachable) and "a:1, b:2 for 70.0 s" in str(error)


def test_a_broken_transfer_is_tried_again_and_a_refused_one_fails_the_task(world):
    world.task()
    world.driver.take()
    world.transfer_ends(Ended.BROKEN)
    world.pass_time(1)
    assert world.driver.take("start_download")
    world.transfer_ends(Ended.REFUSED)
    assert world.driver.sent() == ["task_failed"]

    world.task(round=2)
    world.driver.take()
    world.transfer_ends(Ended.OVER)
    assert [d[0] for d in world.driver.take("drop_job", "send")] == ["drop_job"]


def test_a_transfer_that_stalls_is_given_up_and_tried_again():
    world = World()
    world.join(lease_ms=10000)
    world.task()
    for now in (15, 30, 45):  # slow, but it moves
        world.pass_time(now)
        world.driver.chunks += 1
    world.driver.take()
    world.pass_time(60)
    assert not world.driver.take("stop_transfer", "start_download")
    world.pass_time(75)
    assert [d[0] for d in world.driver.take("stop_transfer", "start_download")] == [
        "stop_transfer", "start_download"]


def test_a_broken_upload_asks_for_leave_again(world):
    name = world.task()
    world.transfer_ends()
    world.works()
    world.hear(grant_upload=p.GrantUpload(task=name))
    world.driver.take()
    world.transfer_ends(Ended.BROKEN)
    world.pass_time(1)
    assert world.driver.sent() == ["update_ready"]


def test_a_refusal_frees_the_numbers_and_is_remembered(world):
    name = world.task()
    world.transfer_ends()
    world.works()
    world.hear(verdict=p.Verdict(task=name, reason="too heavy"))
    assert world.driver.take("drop_job")
    world.hear(grant_upload=p.GrantUpload(task=name))
    ((_, message),) = world.driver.take("send")
    assert message.task_failed.reason.endswith("already refused: too heavy")


def test_messages_of_others_are_not_heard(world):
    world.driver.take()
    world.hear(term=9, task=p.Task(task=p.TaskId(run="r", term=9, client="me"), kind=p.TRAIN))
    world.hear(task=p.Task(task=p.TaskId(run="r", term=1, client="you"), kind=p.TRAIN))
    world.hear()  # of a kind that only newer programs know
    assert {d[0] for d in world.driver.done} == {"say"}


def test_the_ways_to_an_end(world):
    world.machine.on_stop("enough", world.now)
    *_, (_, message) = world.driver.take("send")
    assert message.leave.reason == "enough"
    assert world.driver.errors == []
    world.pass_time(world.now + 1)  # no goodbye comes
    assert world.driver.errors == [None]

    over = World()
    over.join()
    over.hear(goodbye=p.Goodbye(run_over=True, reason="all rounds are done"))
    assert over.driver.errors == [None]
    assert over.machine.wake_at == float("inf")

    away = World()
    away.hear(term=0, goodbye=p.Goodbye(reason="the name is taken"))
    assert isinstance(away.driver.errors[0], Refused)

    later = World()
    later.hear(term=0, goodbye=p.Goodbye(reason="full", retry=True))
    assert later.driver.errors == []
    later.pass_time(1)
    assert later.driver.done[-2][2] == "b:2"


def test_looks_for_the_next_coordinator_for_as_long_as_it_is_asked():
    for own, most in ((float("inf"), 600), (30, 30)):
        world = World(servers=["a:1"], max_offline=own)
        world.join()
        world.hear(goodbye=p.Goodbye(reason="Terminated", retry=True, retry_for_ms=600_000))
        while not world.driver.errors:
            world.pass_time(world.machine.wake_at)
            world.connection = world.machine._connection
            world.lose()
        assert world.now == most
        assert isinstance(world.driver.errors[0], Unreachable)
        assert "ended the session: Terminated" in str(world.driver.errors[0])


def test_whoever_is_stopped_while_joining_takes_leave_once_it_is_in():
    world = World()  # the coordinator has its Register, and counts on it
    world.machine.on_stop("enough", world.now)
    assert not world.driver.errors
    world.join(term=3)
    ((_, _hello), (_, message)) = world.driver.take("send")
    assert (message.run, message.term, message.leave.reason) == ("r", 3, "enough")
    world.lose()
    assert world.driver.errors == [None]

    alone = World()  # nobody answers
    alone.machine.on_stop("enough", alone.now)
    alone.pass_time(1)
    assert alone.driver.errors == [None]


def test_whoever_is_stopped_while_away_takes_leave_while_its_lease_lasts():
    world = World()
    world.join(lease_ms=3000)
    world.lose()
    world.driver.take()
    world.machine.on_stop("enough", world.now)
    assert [d[0] for d in world.driver.done] == ["dial", "send", "say"]
    world.join()
    assert world.driver.sent()[-1] == "leave"
    world.hear(goodbye=p.Goodbye())
    assert world.driver.errors == [None]

    late = World()
    late.join(lease_ms=3000)
    while late.now < 3:
        late.lose()
        late.pass_time(late.machine.wake_at)
        late.connection = late.machine._connection
    late.lose()
    late.machine.on_stop("enough", late.now)
    assert late.driver.errors == [None]


def test_a_model_that_does_not_fit_is_refused_with_the_reason():
    world = World()
    world.driver.refusal = "'w' is missing"
    world.join()
    ((_, _hello), (_, leave)) = world.driver.take("send")
    assert leave.leave.reason == "'w' is missing"
    world.pass_time(1)
    assert isinstance(world.driver.errors[0], Refused)


def test_whoever_waits_says_for_what(world):
    world.hear(notice=p.Notice(text="1 of 2 clients"))
    world.driver.take()
    world.pass_time(10)
    assert [d[2] for d in world.driver.take("say")] == [
        "waiting for a task: 1 of 2 clients (10.0 s so far)"]


def notice(world):
    world.hear(run="", term=0, notice=p.Notice(text="waits for a run"))


def dialled_again(world):
    """What it says first, once it has dialled again."""
    world.pass_time(world.now + 1)
    world.connection = [d[1] for d in world.driver.done if d[0] == "dial"][-1]
    return world.driver.take("send")[-1][1]


def test_waits_for_a_run_while_it_is_told_so():
    world = World(max_offline=25)
    for _ in range(6):  # for a minute
        notice(world)
        world.pass_time(world.now + 10)
    assert not world.driver.errors
    said = [words for _, level, words in world.driver.take("say")]
    assert any("waits for a run" in words for words in said)
    world.join()
    assert not world.driver.take("dial")
    world.lose()
    dialled_again(world)
    notice(world)
    world.driver.take()
    world.pass_time(world.now + 21)  # silent for longer
    assert [d[0] for d in world.driver.take("hang_up", "dial")] == ["hang_up", "dial"]


def test_an_idle_client_is_quiet() -> None:
    world = World()
    for _ in range(360):  # for an hour
        notice(world)
        world.pass_time(world.now + 10)
    assert 1 <= len(world.driver.take("say")) <= 2


def test_a_coordinator_of_an_earlier_term_is_taken_where_it_stays():
    world = World()
    world.join(term=5)
    world.lose()
    for later in (16, 32, 48, 64, 75, 91):  # at most 16 s pass between tries
        assert not world.driver.take("open_job")
        world.pass_time(later)
        world.join(term=4)
        world.task(term=4)
    assert world.driver.take("open_job")  # a minute after the first answer


@pytest.mark.parametrize("token, is_restored", [(b"t", False), (b"another", True)])
def test_a_deposed_process_is_refused_for_good(world, token, is_restored):
    world.lose()
    world.pass_time(5)
    world.join(term=2)
    world.lose()
    for later in range(16, 300, 16):
        world.pass_time(later)
        world.hear(registered=p.Registered(token=token))
        world.task()
    assert bool(world.driver.take("open_job")) == is_restored


def test_goes_on_to_the_next_run():
    world = World()
    world.join(more_runs=True)
    world.lose()
    assert dialled_again(world).run == "r"  # its own
    world.join(more_runs=True)
    for over in (True, False):  # finished, stopped
        world.hear(goodbye=p.Goodbye(reason="because", run_over=over, more_runs=True))
        hello = dialled_again(world)
        assert hello.run == "" and hello.register.except_runs[-1] == "r"
        notice(world)
        world.join(more_runs=True)
    assert not world.driver.errors


def test_leaves_a_run_that_it_cannot_train():
    world = World()
    world.driver.refusal = "is too large"
    world.join(more_runs=True)
    assert world.driver.sent()[-1] == "leave"
    world.hear(goodbye=p.Goodbye())
    assert dialled_again(world).register.except_runs == ["r"]
    # A run may turn it away before it is in.
    world.hear(run="s", term=2, goodbye=p.Goodbye(reason="full", retry=True, more_runs=True))
    assert dialled_again(world).register.except_runs == ["r", "s"]
    world.lose()
    assert dialled_again(world).register.except_runs == []
    world.machine.on_stop("enough", world.now)
    assert not world.driver.errors
    notice(world)
    assert world.driver.sent()[-1] == "leave"
    world.hear(run="", term=0, goodbye=p.Goodbye(reason="goodbye"))
    assert world.driver.errors == [None]


def test_answers_a_run_that_asks_about_its_data():
    world = World()
    config = p.RunConfig(name="r")
    world.hear(survey=p.Survey(config=config))
    assert world.driver.take("survey") == [("survey", "r", config)]
    world.lose()
    world.machine.on_surveyed("r", p.Surveyed(summary=p.DataSummary(rows=3)), world.now)
    assert world.driver.sent() == []
    world.pass_time(world.now + 1)
    world.driver.done = [d for d in world.driver.done if d[0] == "dial"]
    world.hear(survey=p.Survey(config=config))  # it looked once
    assert world.driver.sent() == ["surveyed"]
    world.join()
    world.machine.on_surveyed("r", p.Surveyed(), world.now)
    assert "surveyed" not in world.driver.sent()
