"""A Django project in one file, for the image `shop`: gunicorn shop.

POST /rows/N stores a number, GET /rows/N finds it, and GET /rows lists all.
The variable DATABASE overrides the path of the database.
`python3 -m shop TASK` stands for a migration or a job, and GET /tasks lists its runs."""

import os
import socket
import sys
import time

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.db import connection, models, transaction
from django.http import JsonResponse
from django.shortcuts import get_object_or_404
from django.urls import path

DATABASE = os.environ.get("DATABASE", "/data/shop.db")

settings.configure(
    ALLOWED_HOSTS=["*"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": DATABASE}},
    DEBUG_PROPAGATE_EXCEPTIONS=True,
    ROOT_URLCONF=__name__,
    SECRET_KEY="test",
)
application = get_wsgi_application()


class Row(models.Model):
    class Meta:
        app_label = "shop"


def one_row(request, number):
    if request.method == "POST":
        with transaction.atomic():
            Row.objects.get_or_create(id=number)
    else:
        get_object_or_404(Row, id=number)
    return JsonResponse({"pod": socket.gethostname()})


def all_rows(_):
    return JsonResponse({"rows": list(Row.objects.values_list("id", flat=True))})


def tasks(_):
    with connection.cursor() as rows:
        rows.execute("SELECT * FROM tasks ORDER BY rowid")
        return JsonResponse({"tasks": rows.fetchall()})


def run_task(name):
    """Commits twice, so that overlapping runs show. $FAILING_TASK fails."""
    if name == os.environ.get("FAILING_TASK"):
        sys.exit(f"{name} has failed")
    with connection.cursor() as rows:
        rows.execute("CREATE TABLE IF NOT EXISTS tasks(name, step, pod)")
        for step in "begin", "end":
            rows.execute("INSERT INTO tasks VALUES(%s, %s, %s)", [name, step, socket.gethostname()])
            time.sleep(2)


urlpatterns = [
    path("rows/<int:number>", one_row),
    path("rows", all_rows),
    path("tasks", tasks),
    path("health", lambda _: JsonResponse({})),
]

with connection.cursor() as cursor:
    cursor.execute("CREATE TABLE IF NOT EXISTS shop_row(id INTEGER PRIMARY KEY)")
connection.close()

if __name__ == "__main__":
    run_task(sys.argv[1])
