"""Test the names in descriptions, the issued certificates and the DNS server's sockets, on an in-process manager."""

from __future__ import annotations

import asyncio
import dataclasses
import re
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import dns.asyncquery
import dns.message
import pytest
from cryptography import x509

from aurora_mysql.cluster.process.issued_certificate import follow_issued_certificate
from aurora_mysql.cluster.state.config_file import load_config
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.managed_settings import ManagedSettings
from aurora_mysql.errors import ConfigError
from aurora_mysql.manager.core.clusters import CLUSTERS, INSTANCES
from aurora_mysql.manager.dns import responder
from aurora_mysql.manager.services.iam.logins import derive_settings
from aurora_mysql.manager.services.rds import certificates
from aurora_mysql.manager.services.rds.authority import AuthorityExport, create_identity
from aurora_mysql.manager.services.rds.dns_names import Kind, choose_host, find_naming, list_named_endpoints
from aurora_mysql.session.server_certificate import ServerCertificate
from aurora_mysql.session.settings import ServerOptions
from tests.support.certificate_files import write_certificate
from tests.support.local_api import NEW_CLUSTER, NEW_INSTANCE, open_api


def configure(api, **settings):
    api.manager.config = dataclasses.replace(api.manager.config, **settings)


@pytest.fixture
def api(tmp_path):
    with open_api(tmp_path) as api:
        configure(api, dns_zone="db.test", dns_port=0)
        api.run(create_identity(api.manager))
        api.call("rds:CreateDBCluster", DBClusterIdentifier="shop", EnableIAMDatabaseAuthentication=True, **NEW_CLUSTER)
        api.call("rds:CreateDBInstance", DBInstanceIdentifier="shop-1", DBClusterIdentifier="shop", **NEW_INSTANCE)
        yield api


def add_custom_endpoint(api, name):
    params = {"DBClusterIdentifier": "shop", "DBClusterEndpointIdentifier": name, "EndpointType": "ANY"}
    return api.call("rds:CreateDBClusterEndpoint", **params)["Endpoint"]


def derive_certificate(api, name="shop"):
    return certificates.SERVICE.settings["certificate"](api.manager, api.manager.clusters[name])


def test_descriptions_have_auroras_forms_and_the_state_keeps_addresses(api):
    custom, suffix = add_custom_endpoint(api, "reports"), find_naming(api.manager).suffix
    assert re.fullmatch(r"[a-z0-9]{12}\.us-east-1\.db\.test", suffix)
    cluster = api.call("rds:DescribeDBClusters")["DBClusters"][0]
    listed = [one["Endpoint"] for one in api.call("rds:DescribeDBClusterEndpoints")["DBClusterEndpoints"]]
    instance = api.call("rds:DescribeDBInstances")["DBInstances"][0]["Endpoint"]["Address"]
    prefixes = ["shop.cluster-", "shop.cluster-ro-", "shop.proxy-", "reports.cluster-custom-", "shop-1."]
    assert [*listed, instance] == [prefix + suffix for prefix in prefixes]
    assert [cluster["Endpoint"], cluster["ReaderEndpoint"], *cluster["CustomEndpoints"]] == [*listed[:2], custom]
    assert set(list_named_endpoints(api.manager)) == {*listed, instance}
    assert set(derive_settings(api.manager, api.manager.clusters["shop"])["hosts"]) == {*listed, instance}
    assert "db.test" not in api.manager.store.state.tables


def test_the_longest_identifier_fits_under_the_longest_zone(api):
    zone = f"{'a' * 63}.{'b' * 63}.{'c' * 23}"
    configure(api, dns_zone=load_config(None, {"dns_zone": zone}).dns_zone)
    name = add_custom_endpoint(api, "r" * 63)
    assert len(name) == 253
    assert run_against_server(api, lambda port: resolve(name, port)).startswith("127.0.")
    with pytest.raises(ConfigError, match="at most 151 characters"):
        load_config(None, {"dns_zone": zone + "c"})


@pytest.mark.parametrize("identifier", ["my_db", "Writer", "a.b", "größe", "-a", "a" * 64, ""])
def test_an_identifier_that_is_no_label_keeps_its_address(api, identifier):
    def rename(document):
        document[INSTANCES][identifier] = document[INSTANCES].pop("shop-1")

    api.edit_state(rename)
    assert choose_host(api.manager, Kind.INSTANCE, identifier, "127.0.0.1") == "127.0.0.1"
    assert Kind.INSTANCE not in {endpoint.kind for endpoint in list_named_endpoints(api.manager).values()}


def test_a_certificate_changes_only_with_the_clusters_addresses(api):
    first = derive_certificate(api)
    api.call("rds:CreateDBCluster", DBClusterIdentifier="other", **NEW_CLUSTER)
    api.run(create_identity(api.manager))
    assert derive_certificate(api) == first
    assert derive_certificate(api, "other")["key"] != first["key"]
    name = add_custom_endpoint(api, "reports")
    address = list_named_endpoints(api.manager)[name].address
    extensions = x509.load_pem_x509_certificate(derive_certificate(api)["certificate"].encode()).extensions
    hosts = extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    assert address in map(str, hosts.get_values_for_type(x509.IPAddress))


def test_the_ca_file_can_be_distributed_before_the_certificates_change(api):
    configure(api, dns_certificates=False)
    api.run(AuthorityExport(api.manager).update())
    assert api.manager.directory.authority_path.exists()
    assert derive_certificate(api) is None
    instance = api.call("rds:DescribeDBInstances")["DBInstances"][0]
    assert instance["Endpoint"]["Address"].endswith(".db.test")
    assert instance["CertificateDetails"]["CAIdentifier"].startswith("generated-")


def test_a_configured_certificate_stays_and_its_missing_names_are_logged(api, tmp_path, caplog):
    wildcards = find_naming(api.manager).list_wildcards()
    configure(api, tls_cert=str(write_certificate(tmp_path / "own", *wildcards[1:])[0]))
    api.run(AuthorityExport(api.manager).update())
    assert caplog.messages[-1].endswith(f"verify endpoints: {wildcards[0]}")
    listed = api.call("rds:DescribeCertificates")["Certificates"]
    assert [one["CertificateIdentifier"] for one in listed] == ["configured", "manager-ca"]
    issued = x509.load_pem_x509_certificate(derive_certificate(api)["certificate"].encode())
    issued.verify_directly_issued_by(x509.load_pem_x509_certificate(api.manager.directory.authority_path.read_bytes()))
    api.edit_state(lambda document: document[CLUSTERS]["shop"].update(is_home=True))
    assert derive_certificate(api) is None


@pytest.mark.parametrize("damage", ["file", "key"])
def test_a_damaged_certificate_leaves_the_generated_one_in_use(api, tmp_path, caplog, damage):
    managed = ManagedSettings(DataDir(tmp_path), None)
    managed.write("certificate", derive_certificate(api) | {"key": "no key"})
    if damage == "file":
        (tmp_path / "managed" / "certificate").write_text("{")
    with ThreadPoolExecutor(1) as pool:
        certificate = ServerCertificate(ServerOptions(tmp_path), pool)
        generated = certificate.context
        follow_issued_certificate(managed, certificate)
    assert certificate.context is generated
    assert "lacks the DNS names" in caplog.text


# -- the server's sockets ---------------------------------------------------------------------------------------------


def run_against_server(api, work):
    async def run():
        async with asyncio.timeout(60), responder.serve_zone(api.manager) as port:
            return await work(port)

    return api.run(run())


async def resolve(name, port, send=dns.asyncquery.udp, server="127.0.0.1"):
    return (await send(dns.message.make_query(name, "A"), server, port=port)).answer[0][0].address


def test_idle_connections_make_room_for_new_ones(api, monkeypatch):
    monkeypatch.setattr(responder, "MAX_CONNECTIONS", 2)
    monkeypatch.setattr(responder, "QUERY_TIMEOUT_S", 600)

    async def work(port):
        with ExitStack() as stack:
            idle = [await asyncio.open_connection("127.0.0.1", port) for _ in range(2)]
            for _, writer in idle:
                stack.callback(writer.close)
            assert await resolve("ns.db.test", port, dns.asyncquery.tcp) == "127.0.0.1"
            assert await idle[0][0].read() == b""
            idle[1][1].write(dns.message.make_query("db.test", "SOA").to_wire(prepend_length=True) * 2)
            for _ in range(2):
                size = int.from_bytes(await idle[1][0].readexactly(2))
                assert dns.message.from_wire(await idle[1][0].readexactly(size)).answer

    run_against_server(api, work)


@pytest.mark.parametrize(("sent", "timeout_s"), [(b"\x00\x20ab", 0.05), (b"\xff\xff", 600), (b"\x00\x01a", 600)])
def test_incomplete_and_malformed_messages_end_only_their_connection(api, monkeypatch, sent, timeout_s):
    monkeypatch.setattr(responder, "QUERY_TIMEOUT_S", timeout_s)

    async def work(port):
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        writer.write(sent)
        assert await reader.read() == b""
        writer.close()
        with socket.socket(type=socket.SOCK_DGRAM) as client:
            for packet in (b"", sent, bytes(9000)):
                client.sendto(packet, ("127.0.0.1", port))
        assert await resolve("ns.db.test", port) == "127.0.0.1"

    run_against_server(api, work)


@pytest.mark.parametrize("kind", [socket.SOCK_DGRAM, socket.SOCK_STREAM])
def test_a_taken_port_is_an_error_only_if_it_is_configured(api, kind):
    with socket.socket(type=kind) as taken:
        taken.bind(("127.0.0.1", 0))
        port = taken.getsockname()[1]
        api.manager.directory.save_address("", 0, "", 0, port)
        assert run_against_server(api, lambda chosen: asyncio.sleep(0, chosen)) != port
        configure(api, dns_port=port)
        with pytest.raises(ConfigError, match=rf"cannot listen on 127.0.0.1:{port} \(\[manager\] dns_port\)"):
            run_against_server(api, asyncio.sleep)
