"""The models of exported_step.py: each function returns (model, loss, (inputs, targets)).

Weights are random, so nothing is downloaded. With small=True an architecture keeps its kinds of
layers but shrinks, for python/tests/test_export.py.
"""

import torch
from torch import nn
from torch.nn import functional


def pictures(rows, size, channels=3):
    return torch.randn(rows, channels, size, size), torch.randint(0, 10, (rows,))


def tokens(rows, length, vocabulary):
    """Returns inputs in which the first row is padded."""
    mask = torch.ones(rows, length, dtype=torch.int64)
    mask[0, length // 2:] = 0
    return {"input_ids": torch.randint(0, vocabulary, (rows, length)), "attention_mask": mask}


def cnn():
    return nn.Sequential(
        nn.Conv2d(1, 16, 3, padding=1), nn.BatchNorm2d(16), nn.ReLU(), nn.MaxPool2d(2),
        nn.Conv2d(16, 32, 3, padding=1), nn.BatchNorm2d(32), nn.ReLU(), nn.MaxPool2d(2),
        nn.Flatten(), nn.Dropout(0.25), nn.Linear(32 * 7 * 7, 10)
    ), nn.CrossEntropyLoss(), pictures(32, 28, 1)


class Language(nn.Module):
    def __init__(self, block, width):
        super().__init__()
        self.embed, self.block, self.head = nn.Embedding(100, width), block, nn.Linear(width, 100)

    def forward(self, symbols):
        x = self.block(self.embed(symbols))
        return self.head(x[0] if isinstance(x, tuple) else x)


def language(block, width, length):
    def loss(output, y):
        return functional.cross_entropy(output.flatten(0, 1), y.flatten())
    return Language(block, width), loss, tuple(torch.randint(0, 100, (2, 32, length)))


def transformer_block():
    return language(nn.TransformerEncoderLayer(64, 4, 128, 0.1, batch_first=True, norm_first=True),
                    64, 32)


def lstm():
    return language(nn.LSTM(64, 64, 2, dropout=0.1, batch_first=True), 64, 12)


def resnet18(small=False, rows=8, size=224):
    import timm
    shrunk = {"layers": (1, 1, 1, 1), "channels": (64, 8, 8, 8)} if small else {}
    model = timm.create_model("resnet18", num_classes=10, zero_init_last=False, **shrunk)
    return model, nn.CrossEntropyLoss(), pictures(rows, 48 if small else size)


def resnet18_cifar():
    return resnet18(rows=32, size=32)


def mobilenet_v3(small=False):
    import timm
    model = timm.create_model("mobilenetv3_small_100", num_classes=10, drop_rate=0.2)
    if small:
        model.blocks = nn.Sequential(*model.blocks[:2], model.blocks[2][0], nn.Conv2d(40, 576, 1))
    return model, nn.CrossEntropyLoss(), pictures(8, 48 if small else 224)


class UNet(nn.Module):
    """Upsamples bilinearly at the top, and by transposed convolutions below."""

    def __init__(self, inputs, width, depth, top=True):
        super().__init__()
        self.down, self.inner = self.block(inputs, width), None
        if depth:
            up = [nn.Upsample(scale_factor=2, mode="bilinear"), nn.Conv2d(2 * width, width, 1)] \
                if top else [nn.ConvTranspose2d(2 * width, width, 2, 2)]
            self.inner = nn.Sequential(nn.MaxPool2d(2), UNet(width, 2 * width, depth - 1, False),
                                       *up)
            self.join = self.block(2 * width, width)

    @staticmethod
    def block(inputs, outputs):
        return nn.Sequential(*[layer for n in (inputs, outputs) for layer in (
            nn.Conv2d(n, outputs, 3, padding=1, bias=False), nn.BatchNorm2d(outputs),
            nn.ReLU(inplace=True))])

    def forward(self, x):
        x = self.down(x)
        return x if self.inner is None else self.join(torch.cat([x, self.inner(x)], 1))


def unet(small=False):
    width, depth, size = (4, 2, 16) if small else (32, 4, 128)
    model = nn.Sequential(UNet(3, width, depth), nn.Conv2d(width, 5, 1))
    return model, nn.CrossEntropyLoss(), (torch.randn(4, 3, size, size),
                                          torch.randint(0, 5, (4, size, size)))


def vit(small=False):
    import timm
    shrunk = {"depth": 1, "embed_dim": 24, "img_size": 32} if small else {}
    model = timm.create_model("vit_tiny_patch16_224", num_classes=10, **shrunk)
    return model, nn.CrossEntropyLoss(), pictures(8, 32 if small else 224)


def distilbert(small=False):
    import transformers
    shrunk = {"n_layers": 1, "dim": 24, "hidden_dim": 32, "vocab_size": 50} if small else {}
    config = transformers.DistilBertConfig(**shrunk)
    return (transformers.DistilBertForSequenceClassification(config),
            lambda output, y: functional.cross_entropy(output.logits, y),
            (tokens(8, 8 if small else 64, config.vocab_size), torch.randint(0, 2, (8,))))


def with_lora(model, length, **options):
    import peft

    def loss(output, y):
        return functional.cross_entropy(output.logits[:, :-1].flatten(0, 1), y[:, 1:].flatten())
    model = peft.get_peft_model(model, peft.LoraConfig(r=8, task_type="CAUSAL_LM", **options))
    for name, parameter in model.named_parameters():
        if "lora_B" in name:  # It starts at zero, which would hide the gradient of lora_A.
            nn.init.normal_(parameter, std=0.02)
    inputs = tokens(4, length, model.config.vocab_size)
    return model, loss, (inputs, inputs["input_ids"].masked_fill(inputs["attention_mask"] == 0,
                                                                 -100))


def distilgpt2_lora(small=False):
    import transformers
    sizes = {"n_layer": 1, "n_embd": 24, "vocab_size": 50} if small else {"n_layer": 6}
    model = transformers.GPT2LMHeadModel(transformers.GPT2Config(**sizes))
    return with_lora(model, 8 if small else 64, fan_in_fan_out=True)


def smollm2_lora(small=False):
    """SmolLM2-135M: grouped-query attention, and frozen weights in bfloat16."""
    import transformers
    layers, width, inner, vocabulary = (1, 36, 32, 50) if small else (30, 576, 1536, 49152)
    model = transformers.LlamaForCausalLM(transformers.LlamaConfig(
        num_hidden_layers=layers, hidden_size=width, intermediate_size=inner, vocab_size=vocabulary,
        num_attention_heads=9, num_key_value_heads=3, tie_word_embeddings=True))
    return with_lora(model.bfloat16(), 8 if small else 64)


MODELS = {make.__name__: make for make in (
    cnn, transformer_block, lstm, resnet18, resnet18_cifar, mobilenet_v3, unet, vit, distilbert,
    distilgpt2_lora, smollm2_lora)}
