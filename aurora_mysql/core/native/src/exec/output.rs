//! Encodes a query's rows, exactly as the encoders in `session/mysql/protocol/` do.

use serde::Deserialize;

use super::Row;
use super::decimal::Decimal;
use super::functions::conversions::{format_double, format_float};
use super::temporal::{SECOND_US, format_datetime, format_time, to_calendar};
use crate::collation::has_only_bytes_up_to;
use crate::context::{Attempt, Declined, MAX_RESPONSE_BYTES, require};
use crate::packet::{Format, RowPacket};
use crate::value::{DAY_US, Value};

#[derive(Deserialize)]
pub struct Output {
    columns: Vec<ResultType>,
    is_binary: bool,
}

#[derive(Clone, Copy, Deserialize)]
enum ResultType {
    /// An integer of this many bytes.
    Signed(usize),
    Unsigned(usize),
    /// A decimal with this scale.
    Decimal(u32),
    Float,
    Double,
    String,
    Json,
    Date,
    /// A datetime with this many fractional digits.
    DateTime(u32),
    Time(u32),
    Year,
    /// Bits in this many bytes.
    Bit(usize),
    /// Only NULL can be sent.
    Other,
}

impl Output {
    pub fn append_rows(&self, rows: &[Row], max_byte: u8, response: &mut Vec<u8>, mut sequence: u8) -> Attempt<()> {
        let mut packet = RowPacket::new(self.columns.len(), self.is_binary);
        let max_length = response.len() + MAX_RESPONSE_BYTES;
        for row in rows {
            packet.start();
            for (column, &value) in row.iter().enumerate() {
                if let Value::Text(text) = value {
                    require(has_only_bytes_up_to(text, max_byte), Declined::Value)?;
                }
                self.append_value(&mut packet, column, value).ok_or(Declined::Value)?;
                require(response.len() + packet.data.len() <= max_length, Declined::ManyRows)?;
            }
            response.extend_from_slice(packet.finish(sequence));
            sequence = sequence.wrapping_add(1);
        }
        Ok(())
    }

    fn append_value(&self, packet: &mut RowPacket, column: usize, value: Value) -> Option<()> {
        use ResultType as Type;
        let mut append_as = |format| packet.append(column, format, value).then_some(());
        match (*self.columns.get(column)?, value) {
            (_, Value::Null) | (Type::String, _) => append_as(Format::String)?,
            (Type::Signed(_) | Type::Unsigned(_), _) if !self.is_binary => append_as(Format::Digits)?,
            (Type::Signed(size), _) => append_as(Format::Signed(size))?,
            (Type::Unsigned(size), _) => append_as(Format::Unsigned(size))?,
            // A carriage return starts a type tag, which Python removes.
            (Type::Json, Value::Text(text)) if !text.contains(&b'\r') => packet.append_string(text),
            (Type::Decimal(scale), _) => packet.append_string(&Decimal::from_value(value)?.rescale(scale)?.format()),
            (Type::Float, Value::Float(number)) if self.is_binary => packet.data.extend((number as f32).to_le_bytes()),
            (Type::Double, Value::Float(number)) if self.is_binary => packet.data.extend(number.to_le_bytes()),
            (Type::Float, Value::Float(number)) => {
                packet.append_string(format_float(number)?.as_bytes());
            }
            (Type::Double, Value::Float(number)) => packet.append_string(format_double(number)?.as_bytes()),
            (Type::Date | Type::DateTime(_), _) if self.is_binary => append_binary_datetime(&mut packet.data, value)?,
            (Type::Date, _) => packet.append_string(&format_datetime(value, 0)?.as_bytes()[..10]),
            (Type::DateTime(digits), _) => packet.append_string(format_datetime(value, digits)?.as_bytes()),
            (Type::Time(_), Value::Time(time_us)) if self.is_binary => append_binary_time(&mut packet.data, time_us),
            (Type::Time(digits), Value::Time(time_us)) => packet.append_string(format_time(time_us, digits).as_bytes()),
            (Type::Year, Value::Int(year)) if !self.is_binary => packet.append_string(format!("{year:04}").as_bytes()),
            (Type::Year, _) => append_as(Format::Unsigned(2))?,
            (Type::Bit(size), Value::Int(bits)) => {
                packet.append_string(bits.to_be_bytes().rchunks(size.max(1)).next()?)
            }
            _ => return None,
        }
        Some(())
    }
}

fn append_binary_datetime(out: &mut Vec<u8>, value: Value) -> Option<()> {
    let time = to_calendar(value)?;
    let length = match time.as_hms_micro() {
        (0, 0, 0, 0) => 4,
        (_, _, _, 0) => 7,
        _ => 11,
    };
    let year = time.year().to_le_bytes();
    let fields = [year[0], year[1], time.month().into(), time.day(), time.hour(), time.minute(), time.second()];
    out.push(length);
    out.extend(fields.into_iter().chain(time.microsecond().to_le_bytes()).take(length.into()));
    Some(())
}

fn append_binary_time(out: &mut Vec<u8>, time_us: i64) {
    let (days, clock_us) = (time_us.unsigned_abs() / DAY_US as u64, time_us.unsigned_abs() % DAY_US as u64);
    let (seconds, fraction) = (clock_us / SECOND_US as u64, (clock_us % SECOND_US as u64) as u32);
    let length = if time_us == 0 {
        0
    } else if fraction == 0 {
        8
    } else {
        12
    };
    let clock = [seconds / 3600, seconds / 60 % 60, seconds % 60].map(|field| field as u8);
    let fields = [u8::from(time_us < 0)].into_iter().chain((days as u32).to_le_bytes()).chain(clock);
    out.push(length);
    out.extend(fields.chain(fraction.to_le_bytes()).take(length.into()));
}
