"""Fine-tunes a small language model on four clients that do not need Python.

    pip install 'parley-fl[export]' transformers peft    # includes Parley's programs
    python3 examples/python/finetune.py FOLDER

The task is sentiment classification. Only the LoRA matrices and the last layer, 0.2 % of the
model, are trained and sent. The test set uses adjectives that no client has seen.
"""

import itertools
import pathlib
import subprocess
import sys

import numpy as np
import parley
import torch
from peft import LoraConfig, get_peft_model
from safetensors.torch import load_file
from torch.nn import functional
from transformers import AutoModelForSequenceClassification, AutoTokenizer

MODEL = "sentence-transformers/all-MiniLM-L6-v2"
THINGS = ["soup", "room", "staff", "film", "music", "train", "garden", "lecture"]
PRAISE = {"train": ["wonderful", "lovely", "excellent", "great"], "test": ["superb", "delightful"]}
BLAME = {"train": ["terrible", "awful", "boring", "bad"], "test": ["dreadful", "disappointing"]}
RUN = """
model { exported { path: "model.onnx" } }
data { train { arrays { path: "train" } } test { arrays { path: "test" } } partition { parts: 4 } }
local { sgd { batch_size: 8 epochs: 2 } step_size { initial: 1e-3 } adam_w {} clip_norm: 1 }
stop { rounds: 5 }
"""


def write(folder: pathlib.Path, tokenizer, which: str) -> None:
    """Save a data set as one .npy file for each model input, plus y.npy with the labels."""
    sentences, labels = [], []
    for y, words in enumerate((BLAME[which], PRAISE[which])):
        for thing, word, very in itertools.product(THINGS, words, ("", "really ", "just ")):
            sentences.append(f"The {thing} was {very}{word}.")
            labels.append(y)
    tokens = tokenizer(sentences, padding="max_length", max_length=16, return_tensors="np")
    (folder / which).mkdir(parents=True, exist_ok=True)
    np.save(folder / which / "y.npy", labels)
    for name in ("input_ids", "attention_mask"):
        np.save(folder / which / f"{name}.npy", tokens[name])


def main() -> None:
    folder = pathlib.Path(sys.argv[1])
    tokenizer = AutoTokenizer.from_pretrained(MODEL)
    for which in ("train", "test"):
        write(folder, tokenizer, which)
    torch.manual_seed(1)
    model = get_peft_model(
        AutoModelForSequenceClassification.from_pretrained(MODEL, num_labels=2),
        LoraConfig(r=4, target_modules=["query", "value"], modules_to_save=["classifier"]))
    example = tokenizer(["One.", "Two!"], padding="max_length", max_length=16, return_tensors="pt")
    inputs = {name: example[name] for name in ("input_ids", "attention_mask")}
    parley.export_model(model, lambda out, y: functional.cross_entropy(out.logits, y),
                        (inputs, torch.tensor([0, 1])), folder / "model.onnx")
    (folder / "run.textproto").write_text(RUN)
    subprocess.run(["parley", "run", folder / "run.textproto", "--dir", folder / "run"], check=True)

    # The checkpoint has only the trained tensors; the frozen ones are unchanged.
    model.load_state_dict(load_file(folder / "run/model.safetensors"), strict=False)
    model.eval()
    text = "Honestly, a marvellous evening."
    said = model(**tokenizer(text, return_tensors="pt")).logits.softmax(-1)[0, 1]
    print(f"{text} Praise: {said:.0%}")


if __name__ == "__main__":
    main()
