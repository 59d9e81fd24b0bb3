"""Answer DNS queries for one zone, as its authoritative server and never as a resolver. This module does no I/O."""

from __future__ import annotations

import ipaddress
import struct
from collections.abc import Mapping, Sequence

import dns.exception
import dns.flags
import dns.message
import dns.name
import dns.opcode
import dns.rcode
import dns.rdata
import dns.rdataclass
import dns.rdatatype
import dns.rrset

from aurora_mysql.manager.services.rds.dns_names import Endpoint

#: As in Aurora. It also limits how long resolvers remember that a name doesn't exist.
TTL_S = 5
#: The largest datagram that needs no fragments. It also limits queries, and thereby the time to parse one.
MAX_MESSAGE_BYTES = 1232
_PLAIN_UDP_BYTES, _TCP_BYTES = 512, 65535
#: Refresh, retry and expiry. Only secondary servers would use them.
_SOA_TIMERS = "3600 600 86400"
_HEADER = struct.Struct("!HH8x")
_TRANSFERS = (dns.rdatatype.AXFR, dns.rdatatype.IXFR)


class Zone:
    """The records of a zone at one revision of the state.

    `endpoints` are by name. None means that this manager doesn't know them yet, so it can't say that a name is absent.
    Without `name_servers`, the zone names its own server `ns`.
    """

    def __init__(
        self, origin: str, name_servers: Sequence[str], endpoints: Mapping[str, Endpoint] | None, revision: int
    ) -> None:
        self.origin, self.is_loaded = dns.name.from_text(origin), endpoints is not None
        self._endpoints = {dns.name.from_text(name): endpoint for name, endpoint in (endpoints or {}).items()}
        self._own_server = None if name_servers else dns.name.from_text("ns", self.origin)
        servers = [f"{name}." for name in name_servers or [f"ns.{origin}"]]
        self.soa = _parse_record("SOA", f"{servers[0]} hostmaster.{origin}. {revision % 2**32} {_SOA_TIMERS} {TTL_S}")
        self._apex = [self.soa, *(_parse_record("NS", server) for server in servers)]
        #: Resolvers that ask for one label at a time would stop at an NXDOMAIN for these.
        self._empty_names = {
            name.split(depth)[1] for name in self._endpoints for depth in range(len(self.origin) + 1, len(name))
        }

    def find_records(self, name: dns.name.Name, own_address: str) -> list[dns.rdata.Rdata] | None:
        """Return the records of a name in the zone, or None if it doesn't exist. The query came to `own_address`."""
        if name == self.origin:
            return self._apex
        if name == self._own_server:
            return [_build_address_record(own_address)]
        if (endpoint := self._endpoints.get(name)) is not None:
            return [_build_address_record(_choose_address(endpoint, own_address))]
        return [] if name in self._empty_names else None


def _choose_address(endpoint: Endpoint, own_address: str) -> str:
    """Prefer the address that the client has reached, if the endpoint listens on all. Its stored one is loopback."""
    listens_there = endpoint.listen_host == "::" or (endpoint.listen_host == "0.0.0.0" and ":" not in own_address)
    return own_address if listens_there else endpoint.address


def _parse_record(kind: str, text: str) -> dns.rdata.Rdata:
    return dns.rdata.from_text(dns.rdataclass.IN, kind, text)


def _build_address_record(address: str) -> dns.rdata.Rdata:
    parsed = ipaddress.ip_address(address.partition("%")[0])
    return _parse_record("A" if parsed.version == 4 else "AAAA", str(parsed))


def answer(zone: Zone, packet: bytes, own_address: str, *, is_udp: bool) -> bytes | None:
    """Return the response to a packet that came to `own_address`, or None if it must get none."""
    if len(packet) < _HEADER.size:
        return None
    query_id, flags = _HEADER.unpack_from(packet)
    if flags & dns.flags.QR:  # two servers could otherwise answer each other forever
        return None
    if dns.opcode.from_flags(flags) != dns.opcode.QUERY:
        return _build_bare_error(query_id, flags, dns.rcode.NOTIMP)
    try:
        query = dns.message.from_wire(packet)
    except dns.exception.DNSException:
        return _build_bare_error(query_id, flags, dns.rcode.FORMERR)
    if len(query.question) != 1:
        return _build_bare_error(query_id, flags, dns.rcode.FORMERR)
    response = dns.message.make_response(query, our_payload=MAX_MESSAGE_BYTES, pad=0)
    if query.ednsflags & dns.flags.DO:
        response.want_dnssec()  # RFC 3225 has the bit copied, even for a zone without signatures
    response.set_rcode(dns.rcode.BADVERS if query.edns > 0 else _fill_response(response, zone, own_address))
    max_bytes = min(max(query.payload, _PLAIN_UDP_BYTES), MAX_MESSAGE_BYTES) if is_udp else _TCP_BYTES
    return response.to_wire(max_size=max_bytes, prefer_truncation=True)


def _fill_response(response: dns.message.Message, zone: Zone, own_address: str) -> dns.rcode.Rcode:
    question = response.question[0]
    is_ours = question.rdclass == dns.rdataclass.IN and question.name.is_subdomain(zone.origin)
    if not is_ours or question.rdtype in _TRANSFERS:
        return dns.rcode.REFUSED
    if not zone.is_loaded:
        return dns.rcode.SERVFAIL
    response.flags |= dns.flags.AA
    records = zone.find_records(question.name, own_address)
    # As RFC 8482 allows, ANY gets only one type, which keeps the responses small.
    wanted = records[0].rdtype if records and question.rdtype == dns.rdatatype.ANY else question.rdtype
    if matching := [record for record in records or () if record.rdtype == wanted]:
        response.answer.append(dns.rrset.from_rdata_list(question.name, TTL_S, matching))
    else:
        response.authority.append(dns.rrset.from_rdata(zone.origin, TTL_S, zone.soa))
    return dns.rcode.NXDOMAIN if records is None else dns.rcode.NOERROR


def _build_bare_error(query_id: int, query_flags: int, code: dns.rcode.Rcode) -> bytes:
    """Return a response that is only a header, for a query that we can't or won't parse."""
    opcode = dns.opcode.to_flags(dns.opcode.from_flags(query_flags))
    return _HEADER.pack(query_id, dns.flags.QR | opcode | (query_flags & dns.flags.RD) | code)
