//! Writes the headers and the length-encoded strings of MySQL's packets.

pub const HEADER_BYTES: usize = 4;
const MAX_PAYLOAD_BYTES: usize = 0xff_ffff;

pub fn append_string(out: &mut Vec<u8>, data: &[u8]) {
    let length = (data.len() as u64).to_le_bytes();
    match data.len() {
        0..251 => out.push(length[0]),
        251..0x1_0000 => out.extend([0xfc, length[0], length[1]]),
        0x1_0000..0x100_0000 => out.extend([0xfd, length[0], length[1], length[2]]),
        _ => out.extend([0xfe].into_iter().chain(length)),
    }
    out.extend_from_slice(data);
}

/// Fills in the header at `start` for the payload that follows it, and splits a payload of 16 MiB or more.
pub fn finish_packet(out: &mut Vec<u8>, start: usize, sequence: &mut u8) {
    let mut make_header = |length: usize| {
        let header = (length as u32 | u32::from(*sequence) << 24).to_le_bytes();
        *sequence = sequence.wrapping_add(1);
        header
    };
    let length = (out.len() - start - HEADER_BYTES).min(MAX_PAYLOAD_BYTES);
    out[start..start + HEADER_BYTES].copy_from_slice(&make_header(length));
    if length == MAX_PAYLOAD_BYTES {
        let rest = out.split_off(start + HEADER_BYTES + length);
        let (full_parts, last) = rest.as_chunks::<MAX_PAYLOAD_BYTES>();
        // The last part is sent even if it is empty, because it marks the end.
        for part in full_parts.iter().map(|part| &part[..]).chain([last]) {
            out.extend(make_header(part.len()));
            out.extend_from_slice(part);
        }
    }
}
