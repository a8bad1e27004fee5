"""A web application that answers with its release and what it finds in its data. Variables choose its steps."""
import os
import signal
import socket
import sqlite3
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

env = os.environ.get
release = int(env("RELEASE"))
facts = [f"release {release}"]
is_ready = False


def migrate():
    """Runs Alembic, which refuses a database with a revision that this release lacks."""
    from alembic import command, config
    from sqlalchemy import create_engine, text

    settings = config.Config()
    settings.set_main_option("script_location", "/app/migrations")
    settings.set_main_option("version_locations", " ".join(f"/app/versions-{n + 1}" for n in range(release)))
    command.upgrade(settings, "head")
    with create_engine(env("DATABASE")).connect() as db:
        column = "id" if release == 1 else "total"
        facts.append(f"{db.execute(text(f'select count({column}) from orders')).scalar()} rows")


def count_start():
    from sqlalchemy import create_engine, text

    with create_engine(env("DATABASE")).begin() as db:
        db.execute(text("create sequence if not exists starts"))
        return db.execute(text("select nextval('starts')")).scalar()


def fit_tables():
    """Adds and drops columns until the table matches this release's model, as an ORM's `synchronize` does."""
    model = {"id", "name"} if release == 1 else {"id", "first", "last"}
    db = sqlite3.connect("/data/shop.db", isolation_level=None)
    db.execute("create table if not exists users as select 1 as id, 'Ada Lovelace' as name")
    columns = {row[1] for row in db.execute("pragma table_info(users)")}
    for column in sorted(model - columns):
        db.execute(f"alter table users add {column}")
    if "first" in model - columns:
        db.execute("update users set first = substr(name, 1, instr(name, ' ') - 1), last = substr(name, instr(name, ' ') + 1)")
    for column in columns - model:
        db.execute(f"alter table users drop {column}")


def open_notes():
    """Opens a database in WAL mode after a `chown`, as many entrypoints do. Only the first start writes to it."""
    global notes
    os.system("chown -R 0:0 /data; chmod -R u+rw /data")
    notes = sqlite3.connect("/data/notes.db", isolation_level=None)
    notes.execute("pragma journal_mode = wal")
    notes.execute("create table if not exists notes (text)")


def ask_redis(command):
    with socket.create_connection(("redis", 6379), timeout=1) as connection:
        connection.sendall(f"auth {env('REDIS_PASSWORD')}\r\n{command}\r\nquit\r\n".encode())
        lines = connection.makefile().read().split("\n")
    if any(line.startswith("-") for line in lines):
        raise OSError(lines[0])
    return lines[-3]


def await_redis():
    deadline = time.time() + float(env("REDIS_SECONDS", 0))
    while True:
        try:
            return ask_redis("setnx visitor " + env("VISITOR", "nobody"))
        except OSError:
            if time.time() > deadline:
                raise
            time.sleep(0.5)


def crash():
    print("the application has crashed", flush=True)
    os._exit(1)


def start():
    global is_ready
    time.sleep(float(env("START_SECONDS", 0)))
    if env("DATABASE"):
        migrate()
    if env("FITS_TABLES"):
        fit_tables()
    if env("HAS_NOTES"):
        open_notes()
    if env("REDIS_PASSWORD"):
        await_redis()
    if env("CRASHES") or env("FIRST_CRASHES") and count_start() <= int(env("FIRST_CRASHES")):
        crash()
    if env("CRASH_SECONDS"):
        threading.Timer(float(env("CRASH_SECONDS")), crash).start()
    is_ready = True


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path == "/crash":
            crash()
        try:
            found = [f"visitor {ask_redis('get visitor')}"] if env("REDIS_PASSWORD") else []
            status = 200 if is_ready else 503
        except OSError:
            found, status = [], 500
        self.send_response(status)
        self.end_headers()
        self.wfile.write(", ".join(facts + found).encode())

    def log_message(self, *_):
        pass


def serve():
    threading.Thread(target=ThreadingHTTPServer(("", 80), Handler).serve_forever, daemon=True).start()


def stop(*_):
    if env("HAS_NOTES"):
        notes.close()
    os._exit(0)


signal.signal(signal.SIGTERM, stop)
if env("LISTENS_FIRST"):
    serve()
start()
if not env("LISTENS_FIRST"):
    serve()
signal.pause()
