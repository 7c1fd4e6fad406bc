"""Runs whole Flower apps. command.py is the entry point; python/FLOWER.md is the specification."""
