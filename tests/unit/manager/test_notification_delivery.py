"""The delivery of SNS messages from an in-process manager to servers on loopback."""

from __future__ import annotations

import asyncio
import ipaddress
import socket
import ssl
from contextlib import closing, contextmanager
from datetime import UTC, datetime, timedelta

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from aurora_mysql.manager.core.store import Store
from aurora_mysql.manager.services.sns import delivery, sender
from aurora_mysql.manager.services.sns.delivery import Dispatcher
from aurora_mysql.manager.services.sns.own_url import OwnUrl
from tests.support import certificate_files
from tests.support.local_api import open_api
from tests.support.topics import configure, create_topic, describe, list_waiting, subscribe
from tests.support.webhook import Webhook

LOOPBACK = x509.IPAddress(ipaddress.ip_address("127.0.0.1"))


@pytest.fixture
def webhook():
    with closing(Webhook()) as webhook:
        yield webhook


@pytest.fixture
def api(tmp_path, webhook, monkeypatch):
    """Return the API with the attribute `topic`."""
    monkeypatch.setattr(delivery, "FIRST_RETRY_S", 0.005)
    with open_api(tmp_path / "data") as api:
        configure(api, notification_destinations=webhook.url)
        api.topic = create_topic(api, "pager")
        yield api


@contextmanager
def delivering(api):
    """Run the dispatcher, and yield a function that waits for a condition."""

    async def start():
        return asyncio.create_task(api.manager.get_component(Dispatcher).run())

    async def wait(condition):
        async with asyncio.timeout(10):
            while not condition():
                await asyncio.sleep(0.005)

    task = api.run(start())
    try:
        yield lambda condition: api.run(wait(condition))
    finally:
        task.cancel()
        api.run(wait(task.done))


def publish(api, *texts):
    for text in texts:
        api.call("sns:Publish", TopicArn=api.topic, Message=text)


def list_texts(webhook, path="/"):
    return [item.body["Message"] for item in webhook.list_notifications(path)]


def get_error(api, arn):
    return api.manager.get_component(Dispatcher).errors.get(arn, "")


def write_certificate(path, *names):
    key, subject = ec.generate_private_key(ec.SECP256R1()), x509.Name.from_rfc4514_string("CN=test")
    start, pem = datetime.now(UTC) - timedelta(days=1), serialization.Encoding.PEM
    builder = x509.CertificateBuilder(subject, subject, key.public_key(), 1, start, start + timedelta(days=2))
    certificate = builder.add_extension(x509.SubjectAlternativeName(names), False).sign(key, hashes.SHA256())
    private = key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    path.write_bytes(certificate.public_bytes(pem) + private)
    return str(path)


def test_a_silent_subscriber_delays_no_other(api, webhook):
    webhook.answer = lambda item: None if item.path == "/silent" else 200
    silent, healthy = (subscribe(api, api.topic, webhook.url + path) for path in ("/silent", "/"))
    with delivering(api) as wait:
        publish(api, "a")
        wait(lambda: list_texts(webhook, "/silent"))
        publish(api, "b", "c")
        wait(lambda: not list_waiting(api, healthy))
    assert list_texts(webhook) == list_waiting(api, silent) == ["a", "b", "c"]


def test_retries_write_nothing_and_the_next_leader_continues_in_order(api, webhook):
    webhook.answer = lambda _: 503
    arn = subscribe(api, api.topic, webhook.url)
    publish(api, "a", "b")
    revision = api.manager.store.revision
    with delivering(api) as wait:
        wait(lambda: len(webhook.deliveries) >= 5)
    assert api.manager.store.revision == revision and "503" in describe(api, arn)["LastDeliveryError"]
    api.manager.store = Store(api.manager.directory.state_path, api.manager.key)
    webhook.answer = lambda _: 204
    with delivering(api) as wait:
        wait(lambda: not list_waiting(api, arn))
    assert set(list_texts(webhook)[:-1]) == {"a"} and list_texts(webhook)[-1] == "b"
    assert "LastDeliveryError" not in describe(api, arn)


def test_a_new_message_ends_a_long_wait(api, webhook, monkeypatch):
    waits, pause = [], delivery._Worker._pause

    async def pause_long(worker, delay_s):
        waits.append(delay_s)
        await pause(worker, delivery.MAX_RETRY_S)

    monkeypatch.setattr(delivery._Worker, "_pause", pause_long)
    webhook.answer = lambda _: 503
    arn = subscribe(api, api.topic, webhook.url)
    publish(api, "a")
    with delivering(api) as wait:
        wait(lambda: waits)
        webhook.answer = lambda _: 200
        publish(api, "b")
        wait(lambda: not list_waiting(api, arn))
    assert list_texts(webhook) == ["a", "a", "b"]


def test_a_message_that_breaks_the_subscriber_is_passed_and_finally_expires(api, webhook, monkeypatch):
    webhook.answer = lambda item: 500 if item.body["Message"] == "bad" else 200
    arn = subscribe(api, api.topic, webhook.url)
    publish(api, "bad", "good")
    with delivering(api) as wait:
        wait(lambda: list_waiting(api, arn) == ["bad"])
        monkeypatch.setattr(delivery, "MAX_AGE_S", 0)
        wait(lambda: not list_waiting(api, arn))
    assert list_texts(webhook).count("good") == 1 and describe(api, arn)["DroppedMessages"] == "1"


@pytest.mark.parametrize("status", [302, 307, 404])
def test_no_redirect_or_proxy_is_used_and_a_refusal_is_final(api, webhook, monkeypatch, status):
    webhook.answer = lambda _: status
    arn = subscribe(api, api.topic, webhook.url)
    publish(api, "a")
    with closing(Webhook()) as proxy, delivering(api) as wait:
        monkeypatch.setenv("http_proxy", proxy.url)
        monkeypatch.setenv("no_proxy", "")
        wait(lambda: not list_waiting(api, arn))
    assert [item.path for item in webhook.deliveries] == ["/"] and not proxy.deliveries
    assert describe(api, arn)["DroppedMessages"] == "1" and str(status) in get_error(api, arn)


def test_each_delivery_checks_the_destinations(api, webhook):
    arn = subscribe(api, api.topic, webhook.url)
    configure(api, notification_destinations=f"{webhook.url}/other")
    publish(api, "a")
    with delivering(api) as wait:
        wait(lambda: "notification_destinations" in get_error(api, arn))
    assert not webhook.deliveries


def test_only_the_name_localhost_may_lead_to_loopback(api, webhook, monkeypatch):
    entry = (socket.AF_INET, socket.SOCK_STREAM, 0, "", ("127.0.0.1", webhook.port))
    monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: [entry])
    urls = [f"http://{name}:{webhook.port}" for name in ("hooks.example", "localhost")]
    configure(api, notification_destinations=",".join(urls))
    named, local = (subscribe(api, api.topic, url) for url in urls)
    publish(api, "a")
    with delivering(api) as wait:
        wait(lambda: "resolves to 127.0.0.1" in get_error(api, named) and not list_waiting(api, local))
    assert [item.headers["Host"] for item in webhook.deliveries] == [f"localhost:{webhook.port}"]
    assert not any(sender.may_lead_to("h", text) for text in ("169.254.0.1", "::ffff:127.0.0.1", "0.0.0.0", "fe80::1"))
    assert sender.may_lead_to("h", "10.0.0.5")


def test_https_accepts_an_authority_without_a_key_usage(api, tmp_path):
    """The default context of Python 3.13 refuses it."""
    authority = certificate_files.write_certificate(tmp_path / "ca", is_authority=True)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(*certificate_files.write_certificate(tmp_path / "hook", "127.0.0.1", issuer=authority))
    with closing(Webhook(tls)) as webhook:
        configure(api, notification_destinations=webhook.url, notification_ca=str(authority[0]))
        arn = subscribe(api, api.topic, webhook.url)
        publish(api, "a")
        with delivering(api) as wait:
            wait(lambda: get_error(api, arn) or not list_waiting(api, arn))
    assert list_texts(webhook) == ["a"]


@pytest.mark.parametrize("is_trusted", [False, True])
def test_https_needs_a_trusted_certificate_and_logs_no_secret(api, tmp_path, caplog, is_trusted):
    path, tls = write_certificate(tmp_path / "hook.pem", LOOPBACK), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(path)
    with closing(Webhook(tls)) as webhook:
        configure(api, notification_destinations=webhook.url, notification_ca=path if is_trusted else "")
        endpoint = f"https://ann:secret%21@127.0.0.1:{webhook.port}/secret?a=%2F"
        arn = subscribe(api, api.topic, endpoint, Attributes={"RawMessageDelivery": "true"})
        message = '{"default": "other", "https": "é\\n<b>"}'
        api.call("sns:Publish", TopicArn=api.topic, Message=message, MessageStructure="json")
        with delivering(api) as wait:
            wait(lambda: get_error(api, arn) or not list_waiting(api, arn))
    received = [(item.path, item.text, item.headers["Authorization"]) for item in webhook.deliveries]
    assert received == [("/secret?a=%2F", "é\n<b>", "Basic YW5uOnNlY3JldCE=")] * is_trusted
    assert ("certificate verify failed" in caplog.text) != is_trusted and "secret" not in caplog.text


@pytest.mark.parametrize(
    ("host", "names", "expected"),
    [
        ("127.0.0.1", None, "http://127.0.0.1"),
        ("0.0.0.0", [x509.DNSName("db.example"), LOOPBACK], "https://127.0.0.1"),
        ("0.0.0.0", [x509.DNSName("*.example"), x509.DNSName("db.example")], "https://db.example"),
        ("192.0.2.1", [x509.DNSName("localhost")], "https://192.0.2.1"),
    ],
)
def test_links_have_a_host_that_the_subscriber_can_reach_and_verify(api, webhook, tmp_path, host, names, expected):
    certificate = write_certificate(tmp_path / "own.pem", *names) if names else ""
    files = {"manager_tls_cert": certificate, "manager_tls_key": certificate}
    configure(api, manager_host=host, manager_port=webhook.port, **files)
    assert OwnUrl(api.manager).choose("127.0.0.1") == f"{expected}:{webhook.port}"
