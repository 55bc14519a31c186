"""A web application with a database. POST records a visit, and every response has the number of
visits. Run as a program, it migrates the database."""

import contextlib
import os

import psycopg2

# The previous release keeps serving during a migration, and after a rollback.
MIGRATION = "create table if not exists visits (at timestamptz default now())"


def execute(statement):
    # Without a URL, the PG* variables say where the database is.
    url = os.environ.get("DATABASE_URL", "")
    with contextlib.closing(psycopg2.connect(url)) as connection, connection:
        cursor = connection.cursor()
        cursor.execute(statement)
        return cursor.fetchone()[0] if cursor.description else None


def application(request, start_response):
    if request["REQUEST_METHOD"] == "POST":
        execute("insert into visits default values")
    visits = execute("select count(*) from visits")
    start_response("200 OK", [("Content-Type", "text/plain")])
    return [f"{visits}\n".encode()]


if __name__ == "__main__":
    execute(MIGRATION)
