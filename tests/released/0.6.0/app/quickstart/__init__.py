"""Softmax regression with NumPy, as a Flower app."""
