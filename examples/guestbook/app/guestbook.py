"""A guestbook that keeps its messages in PostgreSQL."""

from contextlib import closing
from pathlib import Path
from typing import Any

import flask
import psycopg2

PASSWORD = Path("/run/secrets/db_password").read_text().strip()


def query(statement: str, *values: str) -> Any:
    with closing(psycopg2.connect(host="db", user="postgres", password=PASSWORD)) as db, db, db.cursor() as cursor:
        cursor.execute(statement, values)
        return cursor.fetchall() if cursor.description else None


def index() -> Any:
    if flask.request.method == "POST":
        query("INSERT INTO messages (body) VALUES (%s)", flask.request.form["body"][:200])
        return flask.redirect("/", 303)
    return flask.render_template("index.html", rows=query("SELECT body FROM messages ORDER BY id DESC LIMIT 50"))


# The lock keeps tasks that start together from creating the table twice.
query("SELECT pg_advisory_xact_lock(1); CREATE TABLE IF NOT EXISTS messages (id serial PRIMARY KEY, body text)")
app = flask.Flask(__name__, template_folder=".")
app.add_url_rule("/", view_func=index, methods=["GET", "POST"])
