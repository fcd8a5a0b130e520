"""Redmine, Trac, Wagtail, Isso and Datasette, as their own manuals install them."""

import route
from recipe_programs import APT

REDMINE = route.Layer("redmine", f"{APT} redmine-sqlite\n{APT} redmine puma")
PYTHON = route.Layer(
    "stock",
    f"""{APT} trac python3-venv python3-dev gcc && python3 -m venv /opt/stock
    /opt/stock/bin/pip install -q wagtail gunicorn isso datasette setuptools""",
)
