//! Encodes a query's rows, exactly as the encoders in `session/mysql/protocol/` do.

use serde::Deserialize;

use super::Row;
use super::decimal::Decimal;
use super::temporal::to_calendar;
use crate::collation::has_only_bytes_up_to;
use crate::context::{Attempt, Declined, MAX_RESPONSE_BYTES, require};
use crate::packet::{Format, RowPacket};
use crate::value::Value;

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
    DateTime(usize),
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
                packet.append_string(place_point(&format!("{number:.5e}"))?.as_bytes());
            }
            (Type::Double, Value::Float(number)) => packet.append_string(format_double(number)?.as_bytes()),
            (Type::Date | Type::DateTime(_), _) if self.is_binary => append_binary_datetime(&mut packet.data, value)?,
            (Type::Date, _) => packet.append_string(&format_datetime(value)?[..10]),
            (Type::DateTime(0), _) => packet.append_string(&format_datetime(value)?[..19]),
            (Type::DateTime(digits), _) => packet.append_string(format_datetime(value)?.get(..20 + digits)?),
            _ => return None,
        }
        Some(())
    }
}

fn format_datetime(value: Value) -> Option<Vec<u8>> {
    let time = to_calendar(value)?;
    let ((year, month, day), (hour, minute, second, fraction)) = (time.to_calendar_date(), time.as_hms_micro());
    Some(format!("{year:04}-{:02}-{day:02} {hour:02}:{minute:02}:{second:02}.{fraction:06}", month as u8).into())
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

fn format_double(number: f64) -> Option<String> {
    // Of two equally close shortest forms, MySQL prints the even one. Rust does so only for a given precision.
    let shortest = format!("{number:e}");
    let precision = shortest.split_once('e')?.0.split_once('.').map_or(0, |(_, fraction)| fraction.len());
    let even = format!("{number:.precision$e}");
    place_point(if even.parse() == Ok(number) { &even } else { &shortest })
}

/// Rewrites scientific notation by MySQL's rules, which keep the exponent only for very large and small numbers.
fn place_point(scientific: &str) -> Option<String> {
    let (sign, magnitude) = scientific.split_at(scientific.starts_with('-').into());
    let (mantissa, exponent) = magnitude.split_once('e')?;
    let mantissa = mantissa.trim_end_matches('0').trim_end_matches('.');
    let (digits, point) = (mantissa.replace('.', ""), exponent.parse::<isize>().ok()? + 1);
    let places = point.unsigned_abs();
    Some(if point < -14 || point >= digits.len().max(16) as isize {
        format!("{sign}{mantissa}e{exponent}")
    } else if point <= 0 {
        format!("{sign}0.{}{digits}", "0".repeat(places))
    } else if places >= digits.len() {
        format!("{sign}{digits:0<places$}")
    } else {
        format!("{sign}{}.{}", &digits[..places], &digits[places..])
    })
}
