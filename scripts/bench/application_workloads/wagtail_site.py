"""Edit, browse and search a new Wagtail site."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import django
import pymysql
from django.core.management import call_command
from recording import DATABASE_PORT, begin_request, iterate_rounds


def load_site() -> None:
    pymysql.install_as_MySQLdb()
    sys.path.insert(0, str(Path.cwd()))
    os.environ["DJANGO_SETTINGS_MODULE"] = "website.settings.dev"
    django.setup()


def set_up() -> None:
    subprocess.run([Path(sys.executable).with_name("wagtail"), "start", "website", "."], check=True)
    database = {"ENGINE": "django.db.backends.mysql", "NAME": "wagtail", "USER": "root", "HOST": "127.0.0.1"}
    databases = {"default": {**database, "PORT": DATABASE_PORT}}
    # The dashboard would otherwise offer to look for new releases.
    Path("website/settings/local.py").write_text(f"DATABASES = {databases!r}\nWAGTAIL_ENABLE_UPDATE_CHECK = False\n")
    load_site()
    call_command("migrate")


def run_workload() -> None:
    from django.contrib.auth.models import User
    from django.db import connection
    from django.test import Client
    from wagtail.models import Page

    def get(path: str) -> None:
        begin_request()
        assert client.get(path).status_code == 200, path
        connection.close()  # as a web server does after each request

    def post(path: str, fields: dict[str, str]) -> None:
        begin_request()
        assert client.post(path, fields).status_code == 302, path
        connection.close()

    call_command("inspectdb", "auth_user", "wagtailcore_page", "wagtailcore_revision", "wagtailcore_site")
    client = Client()
    client.force_login(User.objects.create_superuser("editor"))
    home_id = Page.objects.get(depth=2).pk
    for number in iterate_rounds():
        fields = {"title": f"Article about gardens {number}", "slug": f"article-{number}", "action-publish": "1"}
        post(f"/admin/pages/add/home/homepage/{home_id}/", fields)
        page = f"/admin/pages/{Page.objects.get(slug=fields['slug']).pk}"
        get(f"{page}/edit/")
        post(f"{page}/edit/", {**fields, "title": f"Article about flowers {number}"})
        for path in (f"/article-{number}/", f"/admin/pages/{home_id}/", "/search/?query=flowers"):
            get(path)
        for path in ("", "pages/search/?q=article", "reports/site-history/", "users/", "images/", "documents/"):
            get(f"/admin/{path}")
        get(f"{page}/history/")
        post(f"/admin/pages/add/home/homepage/{home_id}/", {**fields, "slug": f"mistake-{number}"})
        mistake = f"/admin/pages/{Page.objects.get(slug=f'mistake-{number}').pk}"
        post(f"{mistake}/unpublish/", {})
        post(f"{mistake}/delete/", {})


if __name__ == "__main__":
    set_up()
    run_workload()
