"""Test the declarations of the storage service's requests: their form on the wire, and that each has a handler."""

from __future__ import annotations

from pathlib import Path
from unittest.mock import Mock

from aurora_mysql.storage.remote import copy_service, service, wire
from aurora_mysql.storage.remote.methods import BlobRpc, CopyRpc, RemoteMethod, StorageRpc, address_copy, address_zone

#: Machines of other releases send these names. One may be added, but never changed or removed.
WIRE_NAMES = {
    StorageRpc: "copy place stream attest lease resign lock pin pins holds discard",
    BlobRpc: "read read_range has write remove names",
    CopyRpc: """check_identity is_complete read_fence read_history describe segments room segment_sizes extent named_vdl
        needed_from shortened_to probe read scrub prepare format mark_complete raise_fence write_history remove_below
        shorten note_shortened remove_void begin append check_end list_discarded set_aside""",
}


def test_every_request_keeps_its_name_and_has_a_handler(tmp_path: Path) -> None:
    handled = {
        StorageRpc: {*service.StorageHandler(tmp_path, Mock())._methods},
        BlobRpc: {*service._BLOB_METHODS},
        CopyRpc: {*copy_service._READS, *copy_service._CHANGES, *copy_service._APPENDS, "scrub"},
    }
    for protocol, names in WIRE_NAMES.items():
        declared = {one.name for one in vars(protocol).values() if isinstance(one, RemoteMethod)}
        assert declared == set(names.split()) == handled[protocol]


def test_nested_requests_keep_their_form() -> None:
    address = (1, "az-a", "copy", None, b"client")
    copy, blob = (
        address_copy(address, 7, CopyRpc.mark_complete(3)),
        address_zone("az-a", BlobRpc.write("name", b"data")),
    )
    assert wire.unpack(wire.encode_request(copy)) == ("copy", (address, 7, "mark_complete", (3,)))
    assert wire.unpack(wire.encode_request(blob)) == ("place", ("az-a", "write", "name", b"data"))
