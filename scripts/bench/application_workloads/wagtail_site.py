"""Edit, browse and search a new Wagtail site. The arguments are the phase and MySQL's port."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import django
import pymysql
from django.core.management import call_command


def load_site() -> None:
    pymysql.install_as_MySQLdb()
    sys.path.insert(0, str(Path.cwd()))
    os.environ["DJANGO_SETTINGS_MODULE"] = "website.settings.dev"
    django.setup()


def set_up(port: str) -> None:
    subprocess.run([Path(sys.executable).with_name("wagtail"), "start", "website", "."], check=True)
    database = {"ENGINE": "django.db.backends.mysql", "NAME": "wagtail", "USER": "root", "HOST": "127.0.0.1"}
    databases = {"default": {**database, "PORT": port}}
    # The dashboard would otherwise offer to look for new releases.
    Path("website/settings/local.py").write_text(f"DATABASES = {databases!r}\nWAGTAIL_ENABLE_UPDATE_CHECK = False\n")
    load_site()
    call_command("migrate")


def run_workload() -> None:
    load_site()
    from django.contrib.auth.models import User
    from django.db import connection
    from django.test import Client
    from wagtail.models import Page

    def get(path: str) -> None:
        assert client.get(path).status_code == 200, path
        connection.close()  # as a web server does after each request

    def post(path: str, fields: dict[str, str]) -> None:
        assert client.post(path, fields).status_code == 302, path
        connection.close()

    call_command("migrate")
    call_command("inspectdb", "auth_user", "wagtailcore_page", "wagtailcore_revision", "wagtailcore_site")
    client = Client()
    client.force_login(User.objects.create_superuser("editor"))
    home_id = Page.objects.get(depth=2).pk
    for number in range(8):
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
    post(f"{page}/unpublish/", {})
    post(f"{page}/delete/", {})


if __name__ == "__main__":
    if sys.argv[1] == "setup":
        set_up(sys.argv[2])
    else:
        run_workload()
