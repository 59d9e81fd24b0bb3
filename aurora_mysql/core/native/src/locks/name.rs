//! The names of the resources that can be locked.

use std::cmp::Ordering;

use crate::base::ids::TableId;
use crate::values::inline_key::InlineKey;
use crate::values::key::with_canonical;
use crate::values::{Value, Values};

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    /// FLUSH TABLES WITH READ LOCK.
    Global,
    /// Lets one schema change run at a time.
    Schema,
    /// GET_LOCK. The value is its name.
    Named,
    /// A table's definition. The first value of this kind and all later ones is the table's id.
    Metadata,
    Table,
    /// The further values are the normalized primary key.
    Row,
    /// The further values are the name of a unique index, and a normalized value in it.
    Unique,
    /// Stands for a table's gap locks in reports.
    Gaps,
    /// Lets the statements that read a table and then insert into it run one after the other.
    InsertQueue,
}

use Kind::*;

impl Kind {
    pub const ALL: [Self; 9] = [Global, Schema, Named, Metadata, Table, Row, Unique, Gaps, InsertQueue];

    /// Returns the first item of Python's tuple for a resource. Prepared XA transactions store these tuples.
    pub fn label(self) -> &'static str {
        ["global", "schema", "n", "m", "t", "r", "u", "g", "q"][self as usize]
    }

    /// Returns true for the locks that InnoDB has in MySQL, and that innodb_deadlock_detect applies to.
    pub fn is_of_rows(self) -> bool {
        !matches!(self, Global | Schema | Named | Metadata)
    }
}

/// A kind, followed by encoded values.
#[derive(Clone, PartialEq, Eq)]
pub struct Name(InlineKey);

/// Numbers are encoded with their lowest bits first. Comparing from the end makes the locks of consecutive keys
/// neighbours in a B-tree, so a bulk write finds their nodes in the CPU's cache.
impl Ord for Name {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        match (&self.0, &other.0) {
            (InlineKey::Short(a, a_length), InlineKey::Short(b, b_length)) => {
                (u128::from_le_bytes(*a), a_length).cmp(&(u128::from_le_bytes(*b), b_length))
            }
            (InlineKey::Short(..), InlineKey::Long(_)) => Ordering::Less,
            (InlineKey::Long(_), InlineKey::Short(..)) => Ordering::Greater,
            (InlineKey::Long(a), InlineKey::Long(b)) => a.cmp(b),
        }
    }
}

impl PartialOrd for Name {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Name {
    pub fn new<'a>(kind: Kind, values: impl IntoIterator<Item = Value<'a>>) -> Self {
        let mut name = Vec::with_capacity(64);
        name.push(kind as u8);
        values.into_iter().for_each(|value| with_canonical(value, |value| value.write(&mut name)));
        Self(InlineKey::concat(&[&name]))
    }

    pub fn global() -> Self {
        Self(InlineKey::concat(&[&[Global as u8]]))
    }

    pub fn of_table(kind: Kind, table: TableId) -> Self {
        Self::new(kind, [Value::Int(table.0.into())])
    }

    /// Names a row, or with `index` a value of a unique index.
    pub fn of_key<'a>(table: TableId, index: Option<&'a str>, key: impl IntoIterator<Item = Value<'a>>) -> Self {
        let values = [Some(Value::Int(table.0.into())), index.map(|index| Value::Text(index.as_bytes()))];
        Self::new(if index.is_some() { Unique } else { Row }, values.into_iter().flatten().chain(key))
    }

    pub fn kind(&self) -> Kind {
        Kind::ALL[usize::from(self.0[0])]
    }

    pub fn values(&self) -> Values<'_> {
        Values(&self.0[1..])
    }
}
