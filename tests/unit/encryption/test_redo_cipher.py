"""Test that an encrypted redo record decrypts only with its own LSN, epoch, cluster and key."""

from __future__ import annotations

import os
from typing import Any

import pytest

from aurora_mysql.core._native import VolumeLog
from aurora_mysql.encryption import redo_cipher
from aurora_mysql.encryption.redo_cipher import HEAD_BYTES, OVERHEAD_BYTES, PLAIN_REDO, EncryptedRedo
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import AuroraError, CorruptRecordError, KeyUnavailableError
from aurora_mysql.storage.copies.format import BatchHeader, add_header_crc, decode_body
from aurora_mysql.storage.quorum.layout import VolumeOptions

ROOT = RootKey.generate()


def encrypt_commits(payloads: list[bytes], first_lsn: int, epoch: int) -> list[bytes]:
    """Return the records that a new writer's log stores."""
    log = VolumeLog(epoch, first_lsn - 1, b"", VolumeOptions(), EncryptedRedo(ROOT, "c").create_writer_key(os.urandom))
    log.join(1, first_lsn - 1)
    log.append_group([[payload] for payload in payloads])
    fields, body = log.start_held_batch(1).encode()
    return [record.payload for record in decode_body(BatchHeader.decode(add_header_crc(fields, 0), 0, 0), body)]


def encrypt(payload: bytes) -> bytes:
    return encrypt_commits([payload], 7, 2)[0]


@pytest.mark.parametrize("size", [0, 1, 200, (256 << 10) - 1, 256 << 10, (256 << 10) + 1, (1 << 20) + 5])
def test_record_round_trips(size: int) -> None:
    payload = os.urandom(size)
    stored = encrypt(payload)
    assert len(stored) == size + OVERHEAD_BYTES
    assert EncryptedRedo(ROOT, "c").decrypt(7, 2, True, stored) == payload
    assert size < 16 or payload not in stored


@pytest.mark.parametrize(
    "place",
    [
        {"lsn": 8},
        {"epoch": 3},
        {"cpl": False},
        {"cluster": "d"},
        {"root": RootKey.generate()},
    ],
    ids=lambda place: next(iter(place)),
)
def test_decryption_fails_in_another_context(place: dict[str, Any]) -> None:
    stored = encrypt(b"row")
    cipher = EncryptedRedo(place.get("root", ROOT), place.get("cluster", "c"))
    with pytest.raises(CorruptRecordError):
        cipher.decrypt(place.get("lsn", 7), place.get("epoch", 2), place.get("cpl", True), stored)


def test_every_changed_bit_is_noticed() -> None:
    stored = encrypt(b"a row")
    for at in range(len(stored)):
        changed = bytearray(stored)
        changed[at] ^= 1
        with pytest.raises(CorruptRecordError):
            EncryptedRedo(ROOT, "c").decrypt(7, 2, True, bytes(changed))


def test_unencrypted_and_encrypted_records_are_distinguished() -> None:
    with pytest.raises(CorruptRecordError, match="not encrypted"):
        EncryptedRedo(ROOT, "c").decrypt(7, 2, True, b"\x01\x00plain")
    with pytest.raises(KeyUnavailableError, match="no key"):
        PLAIN_REDO.decrypt(7, 2, True, encrypt(b"x"))
    assert PLAIN_REDO.decrypt(7, 2, True, b"\x01\x00plain") == b"\x01\x00plain"


def test_writers_never_share_a_data_key() -> None:
    """This holds even for two writers with the same epoch and LSN."""
    stored = [encrypt(b"same") for _ in range(3)]
    assert len({one[1:HEAD_BYTES] for one in stored}) == 3
    assert len({one[HEAD_BYTES:] for one in stored}) == 3


def test_writer_rotates_its_data_key(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(redo_cipher, "SEGMENT_BYTES", 1000)
    cipher = EncryptedRedo(ROOT, "c")
    stored = encrypt_commits([bytes(400)] * 9, 1, 1)
    assert len({one[1:HEAD_BYTES] for one in stored}) == 3
    for lsn, one in enumerate(stored, 1):
        assert cipher.decrypt(lsn, 1, True, one) == bytes(400)


def test_errors_do_not_leak_plaintext() -> None:
    with pytest.raises(AuroraError) as raised:
        EncryptedRedo(ROOT, "c").decrypt(8, 2, True, encrypt(b"a secret row"))
    assert "secret" not in str(raised.value)
    assert ROOT.secret.hex() not in repr(ROOT)
