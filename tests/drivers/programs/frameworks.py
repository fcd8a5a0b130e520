"""Usage: frameworks.py django|sqlalchemy|sqlalchemy-pep-249 PATH

../scenario.py describes its commands, `order` and `returning`.
"""

import concurrent.futures
import gc
import os
import pathlib
import runpy
import sqlite3
import sys


def check(tag):
    if pathlib.Path(tag).read_text():
        raise ValueError("rejected")


def with_django(uri):
    import django.conf
    from django.db import close_old_connections, models, transaction

    database = {
        "ENGINE": "django.db.backends.sqlite3",
        "NAME": uri,
        "CONN_MAX_AGE": None,
        "OPTIONS": {"timeout": 30, "transaction_mode": "IMMEDIATE"},
    }
    django.conf.settings.configure(DATABASES={"default": database})
    django.setup()

    class Row(models.Model):
        tag = models.TextField()

        class Meta:
            app_label, db_table = "shop", "t"

    def order(tag):
        close_old_connections()  # Django does this for each request.
        with transaction.atomic():
            row = Row.objects.create(tag=tag)
            check(tag)
            Row.objects.create(tag=tag)
        return row.id

    return {"order": order, "returning": lambda tag: Row.objects.create(tag=tag).id}


def with_sqlalchemy(uri, pep_249=False):
    from sqlalchemy import create_engine, event, insert, orm

    class Base(orm.DeclarativeBase):
        pass

    class Row(Base):
        __tablename__ = "t"
        id: orm.Mapped[int] = orm.mapped_column(primary_key=True)
        tag: orm.Mapped[str]

    url = f"sqlite:///{uri}&uri=true"
    if pep_249:
        engine = create_engine(url, connect_args={"timeout": 30, "autocommit": False})
    else:
        engine = create_engine(url, connect_args={"timeout": 30})
        event.listen(engine, "begin", lambda db: db.exec_driver_sql("BEGIN IMMEDIATE"))
    autocommit = create_engine(url, connect_args={"timeout": 30}, isolation_level="AUTOCOMMIT")

    def order(tag):
        with orm.Session(engine, expire_on_commit=False) as session:
            session.add(row := Row(tag=tag))
            session.flush()
            check(tag)
            session.add(Row(tag=tag))
            session.commit()
            return row.id

    def returning(tag):
        with autocommit.connect() as db:
            return db.scalar(insert(Row).values(tag=tag).returning(Row.id))

    return {"order": order, "returning": returning}


def answer(command, tag):
    try:
        line = f"ok {tag} {command(tag)}"
    except Exception as error:  # noqa: BLE001 - a framework reports any exception of a request
        line = f"error {tag}: {error}".replace("\n", " ")
    os.write(sys.stdout.fileno(), f"{line}\n".encode())


def main(framework, path):
    # To free the cursor of a failed request, the collector waits for its connection, which
    # may be waiting for the write lock. That stalls the process on a plain file too.
    gc.disable()
    uri = f"file:{path}?mode=rwc"
    if "MODULE" in os.environ:
        runpy.run_path(os.environ["MODULE"])
    if "EXTENSION" in os.environ:
        loader = sqlite3.connect(":memory:")
        loader.enable_load_extension(True)
        loader.load_extension(os.environ["EXTENSION"])
        uri += "&vfs=marmot"
    if framework == "django":
        commands = with_django(uri)
    else:
        commands = with_sqlalchemy(uri, framework == "sqlalchemy-pep-249")
    with concurrent.futures.ThreadPoolExecutor(4) as threads:
        for line in sys.stdin:
            verb, tag = line.split()
            threads.submit(answer, commands[verb], tag)


if __name__ == "__main__":
    main(*sys.argv[1:])
