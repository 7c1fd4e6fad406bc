"""Synchronizes a user's own training loop: parley.torch.Site."""
