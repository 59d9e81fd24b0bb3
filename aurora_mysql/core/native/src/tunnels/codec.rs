//! The compression of redo between regions: one endless zstd frame, which is flushed after each chunk.

use std::io::{self, Write};
use std::time::Duration;

use zstd::stream::raw::{Decoder, Operation};
use zstd::stream::write::Encoder;

const COMPRESSION_LEVEL: i32 = 1;
/// After an idle period, TCP slow start sends ten packets and then waits for a round trip, so one packet per commit is
/// too many between regions.
const BATCH_DELAY: Duration = Duration::from_millis(8);
const SMALL_CHUNK_BYTES: usize = 16 << 10;

#[derive(Default)]
pub enum Codec {
    #[default]
    Plain,
    Compress(Encoder<'static, Vec<u8>>),
    Decompress(Decoder<'static>),
}

impl Codec {
    pub fn create_compressor() -> io::Result<Self> {
        Ok(Self::Compress(Encoder::new(Vec::new(), COMPRESSION_LEVEL)?))
    }

    pub fn create_decompressor() -> io::Result<Self> {
        Ok(Self::Decompress(Decoder::new()?))
    }

    /// Returns how long to let data accumulate after a chunk of this size.
    pub fn choose_delay(&self, chunk_bytes: usize) -> Option<Duration> {
        (matches!(self, Self::Compress(_)) && chunk_bytes < SMALL_CHUNK_BYTES).then_some(BATCH_DELAY)
    }

    /// Consumes `input` and emits the result. Returns true if `buffer` was too small, so that another call must follow.
    pub fn convert(&mut self, input: &mut Vec<u8>, buffer: &mut [u8], emit: impl FnOnce(&[u8])) -> io::Result<bool> {
        match self {
            Self::Plain => emit(input),
            Self::Compress(encoder) => {
                encoder.write_all(input)?;
                encoder.flush()?;
                emit(&std::mem::take(encoder.get_mut()));
            }
            Self::Decompress(decoder) => {
                let status = decoder.run_on_buffers(input, buffer)?;
                input.drain(..status.bytes_read);
                emit(&buffer[..status.bytes_written]);
                return Ok(!input.is_empty() || status.bytes_written == buffer.len());
            }
        }
        input.clear();
        Ok(false)
    }
}
