"""Faults that can be planted in the product, to show that seeds find them."""

PLANTED = {}
