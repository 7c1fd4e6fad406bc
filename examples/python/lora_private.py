"""Fine-tunes MiniLM with LoRA at three sites, with a secure sum and ε = 3 for each note."""
import parley
import torch
from peft import LoraConfig, get_peft_model
from transformers import AutoModelForSequenceClassification, AutoTokenizer

NAME = "sentence-transformers/all-MiniLM-L6-v2"
model = get_peft_model(AutoModelForSequenceClassification.from_pretrained(NAME),
                       LoraConfig(task_type="SEQ_CLS", r=4))
signs = ["a cough", "chest pain", "a rash", "a stroke", "an itch", "a seizure"]  # odd: urgent
notes = [f"Aged {18 + n % 73}, with {signs[n % 6]}." for n in range(3600)]
tokens = AutoTokenizer.from_pretrained(NAME)(notes, padding=True, return_tensors="pt")
rows = [{**{key: tokens[key][n] for key in tokens}, "labels": n % 2} for n in range(3600)]
train, test = (torch.utils.data.DataLoader(part, 64) for part in (rows[:2700], rows[2700:]))
client = parley.torch.client(model, loader=train, test=test)
run = parley.run(client, clients=3, rounds=20, run="""
    privacy { secure_sum {} dp { epsilon: 3 } }
    local { sgd { steps: 1 } step_size { initial: 0.5 } }  # one step, so the sites share the noise
""")
parley.torch.write(model, run.parameters)
print(run)
