"""A Django project with uploads and huey jobs. It knows nothing about Marmot."""

import pathlib
import socket
import sys
import time

from django.conf import settings
from django.core.files.base import ContentFile
from django.core.files.storage import default_storage
from django.core.management import execute_from_command_line
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse
from django.urls import path

settings.configure(
    SECRET_KEY="the same on every host",
    ALLOWED_HOSTS=["*"],
    ROOT_URLCONF=__name__,
    MEDIA_ROOT="/srv/shop/uploads",
    INSTALLED_APPS=["django.contrib.contenttypes", "django.contrib.auth", "huey.contrib.djhuey"],
    DATABASES={
        "default": {
            "ENGINE": "django.db.backends.sqlite3",
            "NAME": "/srv/shop/shop.db",
            "OPTIONS": {"timeout": 30},
        }
    },
    HUEY={"huey_class": "huey.SqliteHuey", "filename": "/srv/shop/jobs.db", "results": False},
)
application = get_wsgi_application()

# These modules need the loaded application.
from django.contrib.auth.models import Group
from huey.contrib.djhuey import db_task


@db_task()
def inspect(name):
    upload = pathlib.Path(settings.MEDIA_ROOT, name)
    found = upload.exists() and upload.read_text("ascii") == name
    Group.objects.get_or_create(name=f"{'found' if found else 'missing'}-{name}")


def upload(request, name):
    if request.method == "POST":
        default_storage.save(name, ContentFile(request.body))
        Group.objects.create(name=name)
        inspect.schedule((name,), delay=int(request.GET.get("delay", 0)))
    return HttpResponse(default_storage.open(name).read())


def home(_):
    return HttpResponse(str(Group.objects.exists()))


def nightly():
    """Writes a row, and notes on this host's own disk when it was running."""
    Group.objects.create(name=f"nightly-{time.monotonic_ns()}")
    with open("/var/log/shop/nightly", "a", buffering=1, encoding="ascii") as log:
        for _ in range(20):
            print(time.monotonic(), socket.gethostname(), file=log)
            time.sleep(0.1)


urlpatterns = [path("", home), path("uploads/<name>", upload)]


def manage():
    if sys.argv[1] == "nightly":
        nightly()
    else:
        execute_from_command_line(sys.argv)
