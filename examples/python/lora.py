"""Fine-tunes distilgpt2 with LoRA at three sites. `lora.py ring` trains by gossip on a ring."""
import sys

import parley
import torch
from peft import LoraConfig, get_peft_model
from transformers import AutoModelForCausalLM, AutoTokenizer

tokenizer = AutoTokenizer.from_pretrained("distilbert/distilgpt2")
model = get_peft_model(AutoModelForCausalLM.from_pretrained("distilbert/distilgpt2"),
                       LoraConfig(task_type="CAUSAL_LM", fan_in_fan_out=True))
notes = [f"Patient {n} was admitted to ward {n % 7} on day {n % 5}." for n in range(10, 70)]
rows = [{"input_ids": ids, "labels": ids} for ids in torch.tensor(tokenizer(notes).input_ids)]
train, test = (torch.utils.data.DataLoader(part, batch_size=4) for part in (rows[:48], rows[48:]))
client = parley.torch.client(model, loader=train, test=test,
                             optimizer=torch.optim.AdamW(model.parameters(), lr=3e-3))
run = parley.run(client, clients=3, rounds=5, gossip=sys.argv[1] if sys.argv[1:] else None)
parley.torch.write(model, run.parameters)
print(run)
