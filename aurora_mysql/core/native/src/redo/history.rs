//! Encodes and decodes the write history that a commit carries for the binary log (docs/internals/formats.md, "The binary log").

use super::values::{pack, unpack};
use crate::transaction::history::Step;
use crate::values::Values;
use crate::wire::msgpack::{Parsed, Reader, Token};

pub struct LoggedStep {
    /// The number of the transaction within its commit.
    pub transaction: u16,
    pub table: u64,
    pub checks_foreign_keys: bool,
    pub before: Option<Vec<u8>>,
    pub after: Option<Vec<u8>>,
}

pub fn write_step(step: &Step, transaction: u16, out: &mut Vec<u8>) -> Parsed<()> {
    for number in [transaction.into(), step.table.0.into(), step.checks_foreign_keys.into()] {
        Token::Int(number).write(out)?;
    }
    [step.change.before.as_ref(), step.change.after()].into_iter().try_for_each(|image| {
        let Some(row) = image else { return Token::Nil.write(out) };
        Token::Array(Values(row).count()).write(out)?;
        Values(row).try_for_each(|value| pack(value, out))
    })
}

pub fn read_steps(data: &[u8]) -> Parsed<Vec<LoggedStep>> {
    let mut reader = Reader(data);
    let mut steps = Vec::new();
    while !reader.0.is_empty() {
        steps.push(LoggedStep {
            transaction: reader.read_int()?,
            table: reader.read_int()?,
            checks_foreign_keys: reader.read_int::<u8>()? != 0,
            before: read_image(&mut reader)?,
            after: read_image(&mut reader)?,
        });
    }
    Ok(steps)
}

fn read_image(reader: &mut Reader) -> Parsed<Option<Vec<u8>>> {
    if reader.skip_nil() {
        return Ok(None);
    }
    let mut row = Vec::new();
    (0..reader.read_array()?).try_for_each(|_| unpack(reader.read()?, &mut row))?;
    Ok(Some(row))
}
