"""A Django project in one file. It knows nothing about Marmot."""

import sys

from django.conf import settings
from django.core.management import execute_from_command_line
from django.core.wsgi import get_wsgi_application
from django.db import transaction
from django.http import JsonResponse
from django.urls import path

settings.configure(
    SECRET_KEY="the same on every host",
    ALLOWED_HOSTS=["*"],
    ROOT_URLCONF=__name__,
    INSTALLED_APPS=["django.contrib.contenttypes", "django.contrib.auth"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "/srv/shop/shop.db"}},
)
application = get_wsgi_application()


def groups(request):
    from django.contrib.auth.models import Group  # It needs the loaded application.

    if request.method != "POST":
        return JsonResponse({"names": list(Group.objects.values_list("name", flat=True))})
    with transaction.atomic():
        group, _ = Group.objects.get_or_create(name=request.POST["name"])
    return JsonResponse({"id": group.id})


urlpatterns = [path("", lambda request: JsonResponse({})), path("groups", groups)]

if __name__ == "__main__":
    execute_from_command_line(sys.argv)
