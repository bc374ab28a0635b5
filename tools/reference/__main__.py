"""Rewrites the generated blocks of the reference pages."""

from tools.reference.pages import PAGES, updated

for page in PAGES:
    page.write_text(updated(page), "utf-8")
