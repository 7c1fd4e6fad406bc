"""Small Hugging Face models with random weights, and the LoRA example."""

import runpy
import sys

import pytest

import parley
from conftest import TOP
from tasks import call

torch = pytest.importorskip("torch", reason="PyTorch is not installed")
transformers = pytest.importorskip("transformers", reason="PyTorch is not installed")
tokenizers = pytest.importorskip("tokenizers", reason="PyTorch is not installed")
data = torch.utils.data

torch.manual_seed(0)
TOKENS = torch.randint(1, 4, (10, 6))
MASK = (torch.arange(6) < torch.randint(2, 7, (10, 1))).long()


def small_gpt2(**settings):
    torch.manual_seed(0)
    return transformers.GPT2Config(n_layer=1, n_head=2, n_embd=16, n_positions=16, bos_token_id=0,
                                   eos_token_id=0, pad_token_id=0, **settings)


def evaluation_of(model, loss=None, **targets):
    """Returns the client's evaluation in batches, and the model's output for all rows at once."""
    columns = {"input_ids": TOKENS * MASK, "attention_mask": MASK, **targets}
    loader = data.DataLoader(range(10), 4, collate_fn=lambda rows: transformers.BatchEncoding(
        {name: column[rows] for name, column in columns.items()}))
    client = parley.torch.client(model, loss, loader, test=loader)
    assert call(client, "train").examples == 10
    return call(client, "evaluate"), model.eval()(**columns)


def test_a_language_model_is_measured_by_its_next_tokens_without_padding():
    model = transformers.GPT2LMHeadModel(small_gpt2(vocab_size=4))
    evaluation, output = evaluation_of(model, labels=TOKENS.masked_fill(MASK == 0, -100))
    right = (output.logits[:, :-1].argmax(2) == TOKENS[:, 1:])[MASK[:, 1:] == 1]
    assert evaluation.examples == len(right)
    assert evaluation.metrics == pytest.approx(
        {"loss": output.loss.item(), "accuracy": right.float().mean().item()})


@pytest.mark.parametrize("loss", [None, torch.nn.CrossEntropyLoss()])
def test_a_classification_head_is_measured_by_its_rows(loss):
    model = transformers.GPT2ForSequenceClassification(small_gpt2(vocab_size=4, num_labels=4))
    evaluation, output = evaluation_of(model, loss, labels=TOKENS[:, 0])
    right = output.logits.argmax(1) == TOKENS[:, 0]
    assert evaluation.examples == 10
    assert evaluation.metrics == pytest.approx(
        {"loss": output.loss.item(), "accuracy": right.float().mean().item()})


def test_a_loss_of_two_parts_has_no_accuracy():
    model = transformers.GPT2ForQuestionAnswering(small_gpt2(vocab_size=4))
    evaluation, output = evaluation_of(model, start_positions=TOKENS[:, 0],
                                       end_positions=TOKENS[:, 1])
    assert evaluation.metrics == pytest.approx({"loss": output.loss.item()})


@pytest.mark.parametrize("arguments", [[], ["ring"]])
def test_the_lora_example(arguments, tmp_path, monkeypatch):
    example = TOP / "examples" / "python" / "lora.py"
    assert len(example.read_text().splitlines()) < 20
    # A folder with the model's name takes the place of the download.
    folder = tmp_path / "distilbert" / "distilgpt2"
    words = ["?", *"Patient was admitted to ward on day .".split(), *map(str, range(7))]
    tokenizer = tokenizers.Tokenizer(
        tokenizers.models.WordLevel({word: i for i, word in enumerate(words)}, "?"))
    tokenizer.pre_tokenizer = tokenizers.pre_tokenizers.Whitespace()
    transformers.PreTrainedTokenizerFast(tokenizer_object=tokenizer).save_pretrained(folder)
    config = small_gpt2(vocab_size=len(words), initializer_range=0.2)
    transformers.GPT2LMHeadModel(config).save_pretrained(folder)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "argv", [str(example), *arguments])

    names = runpy.run_path(str(example))
    run, model = names["run"], names["model"].eval()
    assert run.rounds == 5 and run.config.HasField("gossip") == bool(arguments)
    sent = [tensor.name for tensor in run.config.model.custom.spec.tensors]
    assert len(sent) == 6 and all("lora_" in name for name in sent)  # with Adam's moments
    batch = data.default_collate(names["test"].dataset)
    loss = model(**batch).loss.item()
    if not arguments:  # gossip evaluates each peer's own model
        assert run.loss == pytest.approx(loss)
    with model.disable_adapter():
        assert loss < model(**batch).loss.item() - 0.1


def test_the_private_lora_example(tmp_path, monkeypatch):
    example = TOP / "examples" / "python" / "lora_private.py"
    assert len(example.read_text().splitlines()) < 25
    # A folder with the model's name takes the place of the download.
    folder = tmp_path / "sentence-transformers" / "all-MiniLM-L6-v2"
    words = ["?", "-", "cough", "pain", "rash", "stroke", "itch", "seizure"]
    tokenizer = tokenizers.Tokenizer(
        tokenizers.models.WordLevel({word: i for i, word in enumerate(words)}, "?"))
    tokenizer.pre_tokenizer = tokenizers.pre_tokenizers.Whitespace()
    transformers.PreTrainedTokenizerFast(tokenizer_object=tokenizer,
                                         pad_token="-").save_pretrained(folder)
    transformers.BertModel(transformers.BertConfig(
        vocab_size=8, hidden_size=8, num_hidden_layers=1, num_attention_heads=1,
        intermediate_size=8)).save_pretrained(folder)
    monkeypatch.chdir(tmp_path)

    run = runpy.run_path(str(example))["run"]
    assert run.rounds == 20 and run.config.privacy.HasField("secure_sum")
    assert 2.9 < run.metrics[-1]["epsilon"] <= 3
    assert all("lora_" in tensor.name or "classifier" in tensor.name
               for tensor in run.config.model.custom.spec.tensors)
