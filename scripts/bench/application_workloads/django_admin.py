"""List, search and edit users in Django's admin site."""

from __future__ import annotations

from typing import Any

import django
import pymysql
from django.conf import settings
from recording import DATABASE_PORT, begin_request, iterate_rounds

APPS = ("admin", "auth", "contenttypes", "sessions", "messages")
MIDDLEWARE = ("sessions.middleware.Session", "auth.middleware.Authentication", "messages.middleware.Message")
PROCESSORS = (
    "django.template.context_processors.request",
    "django.contrib.auth.context_processors.auth",
    "django.contrib.messages.context_processors.messages",
)
urlpatterns: list[Any] = []


def configure() -> None:
    pymysql.install_as_MySQLdb()
    database = {"ENGINE": "django.db.backends.mysql", "NAME": "django", "USER": "root", "HOST": "127.0.0.1"}
    templates = {"BACKEND": "django.template.backends.django.DjangoTemplates", "APP_DIRS": True}
    settings.configure(
        SECRET_KEY="benchmark",
        ALLOWED_HOSTS=["*"],
        ROOT_URLCONF=__name__,
        STATIC_URL="/static/",
        INSTALLED_APPS=[f"django.contrib.{name}" for name in APPS],
        MIDDLEWARE=[f"django.contrib.{name}Middleware" for name in MIDDLEWARE],
        TEMPLATES=[{**templates, "OPTIONS": {"context_processors": PROCESSORS}}],
        DATABASES={"default": {**database, "PORT": DATABASE_PORT}},
    )
    django.setup()


def set_up() -> None:
    from django.contrib.auth.models import Group, User
    from django.core.management import call_command

    call_command("migrate")
    User.objects.create_superuser("admin")
    Group.objects.bulk_create(Group(name=f"group{number}") for number in range(10))
    User.objects.bulk_create(User(username=f"user{number}", email=f"user{number}@example.com") for number in range(300))


def run_workload() -> None:
    from django.contrib import admin
    from django.contrib.auth.models import User
    from django.db import connection
    from django.test import Client
    from django.urls import path

    urlpatterns.append(path("", admin.site.urls))
    client = Client()
    client.force_login(User.objects.get(username="admin"))
    for number in iterate_rounds():
        user = f"/auth/user/{number + 2}/change/"
        form = {"username": f"renamed{number}", "groups": [1 + number % 10], "is_active": "on"}
        form |= {"date_joined_0": "2026-01-01", "date_joined_1": "12:00"}
        for url in ("/", "/auth/user/", f"/auth/user/?q=user{number}", user):
            begin_request()
            assert client.get(url).status_code == 200
            connection.close()  # as a web server does after each request
        begin_request()
        assert client.post(user, form).status_code == 302
        connection.close()


if __name__ == "__main__":
    configure()
    set_up()
    run_workload()
