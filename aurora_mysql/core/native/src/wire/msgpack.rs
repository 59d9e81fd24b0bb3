//! Reads and writes msgpack one token at a time, without copying strings.

#![deny(clippy::indexing_slicing, clippy::arithmetic_side_effects)]

use rmp::{Marker, encode};

/// Why some bytes or values are not what their format requires.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Malformed(pub &'static str);

pub type Parsed<T> = Result<T, Malformed>;

/// The items of an array or a map follow its token.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Token<'a> {
    Nil,
    Bool(bool),
    Int(i128),
    Float(f64),
    Text(&'a [u8]),
    Bytes(&'a [u8]),
    Array(usize),
    Map(usize),
    Extension(i8, &'a [u8]),
}

impl Token<'_> {
    /// Appends the token in its shortest form.
    #[inline(always)]
    pub fn write(self, out: &mut Vec<u8>) -> Parsed<()> {
        let fit = |length: usize| u32::try_from(length).map_err(|_| Malformed("a value is longer than 4 GiB"));
        let is_written = match self {
            Self::Nil => encode::write_nil(out).is_ok(),
            Self::Bool(value) => encode::write_bool(out, value).is_ok(),
            Self::Int(number) => match i64::try_from(number) {
                Ok(signed) => encode::write_sint(out, signed).is_ok(),
                Err(_) => u64::try_from(number).is_ok_and(|unsigned| encode::write_uint(out, unsigned).is_ok()),
            },
            Self::Float(number) => encode::write_f64(out, number).is_ok(),
            Self::Text(data) => encode::write_str_len(out, fit(data.len())?).is_ok(),
            Self::Bytes(data) => encode::write_bin_len(out, fit(data.len())?).is_ok(),
            Self::Array(length) => encode::write_array_len(out, fit(length)?).is_ok(),
            Self::Map(length) => encode::write_map_len(out, fit(length)?).is_ok(),
            Self::Extension(code, data) => encode::write_ext_meta(out, fit(data.len())?, code).is_ok(),
        };
        if let Self::Text(data) | Self::Bytes(data) | Self::Extension(_, data) = self {
            out.extend_from_slice(data);
        }
        is_written.then_some(()).ok_or(Malformed("an integer has more than 64 bits"))
    }
}

/// Holds the bytes that have not been read yet.
#[derive(Clone, Copy)]
pub struct Reader<'a>(pub &'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, length: usize) -> Parsed<&'a [u8]> {
        self.0.split_off(..length).ok_or(Malformed("the data ends too early"))
    }

    fn take_byte(&mut self) -> Parsed<u8> {
        self.0.split_off_first().copied().ok_or(Malformed("the data ends too early"))
    }

    fn take_unsigned(&mut self, size: usize) -> Parsed<u64> {
        Ok(self.take(size)?.iter().fold(0, |number, &byte| number << 8 | u64::from(byte)))
    }

    fn take_signed(&mut self, size: usize) -> Parsed<Token<'a>> {
        let bytes = self.take(size)?;
        let sign = if let [0x80..=0xff, ..] = bytes { -1 } else { 0 };
        Ok(Token::Int(bytes.iter().fold(sign, |number, &byte| number << 8 | i128::from(byte))))
    }

    fn take_sized(&mut self, size: usize) -> Parsed<&'a [u8]> {
        let length = self.take_unsigned(size)?;
        self.take(length as usize)
    }

    #[inline(always)]
    pub fn read(&mut self) -> Parsed<Token<'a>> {
        let byte = self.take_byte()?;
        // Each family of markers is numbered by the size of its field: 1, 2, 4 and so on.
        let size = |first: Marker| 1usize << byte.abs_diff(first.to_u8());
        Ok(match Marker::from_u8(byte) {
            Marker::Null => Token::Nil,
            marker @ (Marker::True | Marker::False) => Token::Bool(marker == Marker::True),
            Marker::FixPos(number) => Token::Int(number.into()),
            Marker::FixNeg(number) => Token::Int(number.into()),
            Marker::U8 | Marker::U16 | Marker::U32 | Marker::U64 => {
                Token::Int(self.take_unsigned(size(Marker::U8))?.into())
            }
            Marker::I8 | Marker::I16 | Marker::I32 | Marker::I64 => self.take_signed(size(Marker::I8))?,
            Marker::F32 => Token::Float(f32::from_bits(self.take_unsigned(4)? as u32).into()),
            Marker::F64 => Token::Float(f64::from_bits(self.take_unsigned(8)?)),
            Marker::FixStr(length) => Token::Text(self.take(length.into())?),
            Marker::Str8 | Marker::Str16 | Marker::Str32 => Token::Text(self.take_sized(size(Marker::Str8))?),
            Marker::Bin8 | Marker::Bin16 | Marker::Bin32 => Token::Bytes(self.take_sized(size(Marker::Bin8))?),
            Marker::FixArray(length) => Token::Array(length.into()),
            Marker::Array16 | Marker::Array32 => Token::Array(self.take_unsigned(size(Marker::Array16) << 1)? as usize),
            Marker::FixMap(length) => Token::Map(length.into()),
            Marker::Map16 | Marker::Map32 => Token::Map(self.take_unsigned(size(Marker::Map16) << 1)? as usize),
            Marker::FixExt1 | Marker::FixExt2 | Marker::FixExt4 | Marker::FixExt8 | Marker::FixExt16 => {
                Token::Extension(self.take_byte()? as i8, self.take(size(Marker::FixExt1))?)
            }
            Marker::Ext8 | Marker::Ext16 | Marker::Ext32 => {
                let length = self.take_unsigned(size(Marker::Ext8))?;
                Token::Extension(self.take_byte()? as i8, self.take(length as usize)?)
            }
            Marker::Reserved => return Err(Malformed("a marker is unknown")),
        })
    }

    pub fn read_array(&mut self) -> Parsed<usize> {
        if let Token::Array(length) = self.read()? { Ok(length) } else { Err(Malformed("an array is missing")) }
    }

    pub fn read_bytes(&mut self) -> Parsed<&'a [u8]> {
        if let Token::Bytes(data) = self.read()? { Ok(data) } else { Err(Malformed("a byte string is missing")) }
    }

    pub fn read_int<T: TryFrom<i128>>(&mut self) -> Parsed<T> {
        let number = if let Token::Int(number) = self.read()? { number.try_into().ok() } else { None };
        number.ok_or(Malformed("an integer is missing or out of range"))
    }

    /// Skips the next token if it is nil, and returns whether it was.
    pub fn skip_nil(&mut self) -> bool {
        self.0.strip_prefix(&[Marker::Null.to_u8()]).map(|rest| self.0 = rest).is_some()
    }
}
