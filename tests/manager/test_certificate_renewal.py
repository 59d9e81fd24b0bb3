"""Test that a running manager serves a renewed certificate."""

from __future__ import annotations

import http.client
import ssl
from contextlib import closing
from urllib.parse import urlsplit

from tests.support.certificate_files import write_certificate
from tests.support.manager import ManagerProcess


def test_new_connections_get_the_renewed_certificate_and_its_names(tmp_path):
    certificate, key = write_certificate(tmp_path / "server", "127.0.0.1")
    renewed, renewed_key = write_certificate(tmp_path / "renewed", "127.0.0.1", "new.test")
    trusts_old, trusts_new = (ssl.create_default_context(cafile=path) for path in (certificate, renewed))
    config = f'[manager]\ntls_cert = "{certificate}"\ntls_key = "{key}"\n'
    with closing(ManagerProcess(tmp_path, config=config)) as manager:
        port = urlsplit(manager.start().url).port

        def open_console(context):
            with closing(http.client.HTTPSConnection("127.0.0.1", port, context=context, timeout=30)) as connection:
                connection.request("GET", "/console/login", headers={"Host": "new.test"})
                return connection.getresponse().status

        assert open_console(trusts_old) == 421
        renewed.replace(certificate)
        assert open_console(trusts_old) == open_console(trusts_old) == 421  # the key doesn't match yet
        renewed_key.replace(key)
        assert open_console(trusts_new) == 200
        assert manager.logs().count("the previous certificate stays in use") == 1
