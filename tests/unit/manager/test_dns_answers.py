"""Test the responses to DNS queries."""

from __future__ import annotations

import random

import dns.edns
import dns.flags
import dns.message
import dns.rcode
import dns.tsig
import dns.update
import pytest

from aurora_mysql.manager.dns.answers import Zone, answer
from aurora_mysql.manager.services.rds.dns_names import Endpoint, Kind

SUFFIX = "c1.us-east-1.db.test"
SHOP, HOME, SIX = f"shop.cluster-{SUFFIX}", f"home.cluster-{SUFFIX}", f"six.{SUFFIX}"
ENDPOINTS = {
    SHOP: Endpoint(Kind.WRITER, "shop", "shop", "127.0.9.1"),
    HOME: Endpoint(Kind.WRITER, "home", "home", "127.0.0.1", "0.0.0.0"),
    SIX: Endpoint(Kind.INSTANCE, "six", "home", "::1"),
}
ZONE = Zone("db.test", [], ENDPOINTS, 7)
SOA = "db.test. 5 IN SOA ns.db.test. hostmaster.db.test. 7 3600 600 86400 5"


def send(query, zone=ZONE, own_address="192.0.2.1", *, is_udp=True):
    response = dns.message.from_wire(answer(zone, query.to_wire(), own_address, is_udp=is_udp))
    assert query.is_response(response)
    assert not response.flags & dns.flags.RA
    return response


def ask(name, kind="A", **options):
    return send(dns.message.make_query(name, kind), **options)


def format_records(section):
    return sorted(line for records in section for line in records.to_text().splitlines())


@pytest.mark.parametrize(
    ("name", "kind", "record"),
    [
        (SHOP, "A", f"{SHOP}. 5 IN A 127.0.9.1"),
        (SHOP, "ANY", f"{SHOP}. 5 IN A 127.0.9.1"),
        (SHOP.title(), "A", f"{SHOP.title()}. 5 IN A 127.0.9.1"),
        (SIX, "AAAA", f"{SIX}. 5 IN AAAA ::1"),
        (HOME, "A", f"{HOME}. 5 IN A 192.0.2.1"),
        ("db.test", "SOA", SOA),
        ("db.test", "NS", "db.test. 5 IN NS ns.db.test."),
        ("ns.db.test", "A", "ns.db.test. 5 IN A 192.0.2.1"),
    ],
)
def test_records_are_authoritative(name, kind, record):
    response = ask(name, kind)
    assert (response.rcode(), format_records(response.answer)) == (dns.rcode.NOERROR, [record])
    assert response.flags & dns.flags.AA
    assert response.question[0].name.to_text() == f"{name}."


def test_an_ipv4_listener_keeps_its_address_for_a_query_over_ipv6():
    assert ask(HOME, own_address="2001:db8::1").answer[0][0].address == "127.0.0.1"


@pytest.mark.parametrize(
    ("name", "kind", "code"),
    [
        (SHOP, "AAAA", "NOERROR"),
        (SIX, "A", "NOERROR"),
        ("db.test", "A", "NOERROR"),
        (f"cluster-{SUFFIX}", "A", "NOERROR"),
        ("us-east-1.db.test", "NS", "NOERROR"),
        ("us-east-1.db.test", "ANY", "NOERROR"),
        (f"other.cluster-{SUFFIX}", "A", "NXDOMAIN"),
        (f"*.cluster-{SUFFIX}", "A", "NXDOMAIN"),
        (f"below.{SHOP}", "A", "NXDOMAIN"),
        (f"shop\\.cluster-{SUFFIX}", "A", "NXDOMAIN"),
    ],
)
def test_negative_answers_have_the_soa(name, kind, code):
    response = ask(name, kind)
    assert (response.rcode().name, response.answer, format_records(response.authority)) == (code, [], [SOA])
    assert response.flags & dns.flags.AA


@pytest.mark.parametrize(
    "question",
    [
        ("example.com", "A"),
        (".", "NS"),
        ("test", "SOA"),
        ("otherdb.test", "A"),
        ("db.test", "AXFR"),
        ("db.test", "IXFR"),
        (SHOP, "A", "CH"),
    ],
)
@pytest.mark.parametrize("is_udp", [True, False])
def test_other_zones_and_transfers_are_refused(question, is_udp):
    response = send(dns.message.make_query(*question), is_udp=is_udp)
    assert (response.rcode(), response.answer, response.authority) == (dns.rcode.REFUSED, [], [])
    assert not response.flags & dns.flags.AA


def test_a_manager_without_the_state_denies_no_name():
    assert ask(SHOP, zone=Zone("db.test", [], None, 0)).rcode() == dns.rcode.SERVFAIL


def test_edns():
    assert ask(SHOP).edns == -1
    padding = dns.edns.GenericOption(dns.edns.OptionType.PADDING, bytes(8))
    response = send(dns.message.make_query(SHOP, "A", want_dnssec=True, payload=4096, options=[padding]))
    assert (response.edns, response.payload, response.ednsflags, list(response.options)) == (0, 1232, dns.flags.DO, [])
    response = send(dns.message.make_query(SHOP, "A", use_edns=1))
    assert (response.rcode(), response.edns, response.answer) == (dns.rcode.BADVERS, 0, [])


def test_a_long_answer_needs_edns_or_tcp():
    servers = [f"{letter * 63}.example.com" for letter in "abcdefghij"]
    zone = Zone("db.test", servers, {}, 1)
    assert ask("db.test", "NS", zone=zone).flags & dns.flags.TC
    with_edns = send(dns.message.make_query("db.test", "NS", payload=1232), zone)
    for response in (with_edns, ask("db.test", "NS", zone=zone, is_udp=False)):
        assert format_records(response.answer) == [f"db.test. 5 IN NS {server}." for server in servers]
    assert ask("ns.db.test", zone=zone).rcode() == dns.rcode.NXDOMAIN


def test_updates_responses_and_queries_without_one_question_get_no_records():
    update = dns.update.UpdateMessage("db.test")
    update.add("new", 5, "A", "192.0.2.9")
    assert send(update).rcode() == dns.rcode.NOTIMP
    assert answer(ZONE, ask(SHOP).to_wire(), "127.0.0.1", is_udp=True) is None
    query = dns.message.make_query(SHOP, "A")
    for questions in ([], query.question + dns.message.make_query(SIX, "A").question):
        query.question = questions
        assert send(query).rcode() == dns.rcode.FORMERR


def test_damaged_packets_never_raise():
    plain, signed = (dns.message.make_query(SHOP, "A", options=[dns.edns.ECSOption("192.0.2.0", 24)]) for _ in "ab")
    signed.use_tsig(dns.tsig.Key("key", b"secret"))
    generator, codes = random.Random(1), set()
    plain.id = signed.id = 1
    for original in (plain.to_wire(), signed.to_wire()) * 1500:
        packet = bytearray(original[: generator.choice([None, None, generator.randrange(1, len(original))])])
        for _ in range(generator.randrange(4)):
            packet[generator.randrange(len(packet))] = generator.choice([0, 1, 0xC0, generator.randrange(256)])
        response = answer(ZONE, bytes(packet), "127.0.0.1", is_udp=True)
        codes.add(response and dns.message.from_wire(response).rcode().name)
    assert codes >= {None, "NOERROR", "FORMERR", "NXDOMAIN", "REFUSED", "NOTIMP"}
