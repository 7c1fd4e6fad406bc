"""The README's code, in its order and as it stands there, but for the coordinator's
address, and that its client waits until it was seen. Also the PyTorch examples of the
top-level README.md and of docs/pytorch.md, and the device of server/round/fleet/README.md."""

import re
import subprocess
import sys
import threading

import numpy as np
import pytest

import parley
from conftest import TOP

BLOCK = re.compile(r"```python by=test_readme.py\n(.*?)```", re.S)
README = (TOP / "python" / "README.md").read_text()
FIRST, OWN, CLIENT, START, CONFIG, WATCH, SWEEP = BLOCK.findall(README)
RUN_FILE = re.search(r"# ours.textproto\n(.*?)```", README, re.S)[1]
PRINT_ACCURACY = "print((model(rows.tensors[0]).argmax(1).numpy() == y).mean())\n"


@pytest.fixture(autouse=True)
def in_a_new_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def test_the_first_run():
    pytest.importorskip("sklearn", reason="scikit-learn is not installed (python3-sklearn)")
    pytest.importorskip("matplotlib", reason="matplotlib is not installed (python3-matplotlib)")
    names = {}
    exec(FIRST, names)
    run = names["run"]
    assert run.accuracy > 0.85 and run.parameters["coef_"].dtype == np.float64
    assert len(run.metrics.plot().lines) == 2  # of the training, and of held-out rows


def test_a_model_of_ones_own_and_a_run_file(capsys):
    names = {}
    exec(OWN, names)
    assert capsys.readouterr().out.startswith("<parley.Run run: finished after 20 of 20 rounds")
    exec(CONFIG, names)
    assert names["run"].config.aggregation.adam.step_size == 0.1
    assert len(names["run"].metrics[-1]["asked"]) == 2


def test_a_device_checks_in_and_leaves(serve, tmp_path):
    [code] = BLOCK.findall((TOP / "server/round/fleet/README.md").read_text())
    server = serve("""model { custom { name: "m" spec { tensors { name: "w" shape: 3 } } } }
                      cohort { check_in_seconds: 3600 max: 1 } stop { rounds: 2 }""")
    code = code.replace("localhost:7070", server.address)
    for rows in (0, 20):
        np.savez("rows.npz", x=np.ones((rows, 3)), y=np.ones(rows))
        exec(code, {})
    assert (tmp_path / "state" / "check-in.json").exists()
    while not (tmp_path / "state" / "results").exists():  # At first, it is not due.
        exec(code, {})
    assert server.wait() == 0 and len(server.rounds()) == 2
    assert parley.load_parameters("state/results/run.safetensors")["w"].min() > 0


def test_other_machines(serve, tmp_path):
    exec(START, {"np": np})
    server = serve(RUN_FILE)
    statuses, seen = [], tmp_path / "seen"

    def tell(*words):
        statuses.append(words)
        if "site-1" in words[3]:
            seen.touch()

    def localized(code):
        return "import parley\n" + code.replace("localhost:7070", server.address)

    watch = compile(localized(WATCH), "README", "exec")
    watcher = threading.Thread(target=exec, args=(watch, {"print": tell}))
    watcher.start()
    # A status comes every 100 ms at most, and the 20 rounds may be over by then.
    body = "def train(parameters, task):\n"
    assert OWN.count(body) == 1
    train = OWN[:OWN.index("run = parley.run")].replace(
        body, f"{body}    while not os.path.exists({str(seen)!r}): time.sleep(0.01)\n")
    done = subprocess.run([sys.executable, "-c", f"import os, time\n{train}{localized(CLIENT)}"],
                          capture_output=True, text=True, timeout=90)
    assert (done.returncode, done.stderr) == (0, "")
    assert server.wait() == 0
    watcher.join(90)
    assert statuses[-1][:2] == ("FINISHED", 20) and seen.exists()
    run = parley.load_run(server.folder)
    assert run.parameters["w"].dtype == np.float64 and 0 < run.loss < 2


def test_a_sweep(queue, capsys, tmp_path):
    exec(START, {"np": np})
    (tmp_path / "ours.textproto").write_text(RUN_FILE)
    code = SWEEP.replace("localhost:7070", queue().address)
    exec(code, {"parley": parley})
    assert re.fullmatch(r"\[\('ours-1', '\w+'\), \('ours-2', 'QUEUED'\)\]\n",
                        capsys.readouterr().out)


def output_of_pytorch_script(code):
    """Runs the code in a new process, as a reader would, and returns its lines of output."""
    pytest.importorskip("torch", reason="PyTorch is not installed")
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True,
                          timeout=300)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout.splitlines()


def test_the_pytorch_example_of_the_top_level_readme():
    (code,) = BLOCK.findall((TOP / "README.md").read_text())
    *_, accuracy, compiler = output_of_pytorch_script(
        code + PRINT_ACCURACY + "import sys; print('torch._dynamo' in sys.modules)")
    assert float(accuracy) > 0.9
    assert compiler == "False"  # Importing it takes seconds.


def test_the_pytorch_tutorial(tmp_path):
    page = (TOP / "docs" / "pytorch.md").read_text()
    divided, two_sites = BLOCK.findall(page)
    first, written, second = output_of_pytorch_script(divided + PRINT_ACCURACY + two_sites)

    line = r"<parley.Run run: finished after 20 of 20 rounds, loss [\d.]+, accuracy ([\d.]+)%>"
    shown, mixed, skewed = (float(re.search(line, text)[1]) for text in (page, first, second))
    assert mixed == pytest.approx(shown, abs=3) and float(written) > 0.9
    assert skewed > 75  # Either site alone could reach about 50.
    assert (tmp_path / "runs" / "run-1" / "report.html").exists()
