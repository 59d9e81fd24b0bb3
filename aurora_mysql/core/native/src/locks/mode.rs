//! Lock modes, and which of them conflict.

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Deserialize)]
pub enum Mode {
    /// On a table: the owner reads rows with locks.
    IntentShared,
    /// On a table: the owner writes rows.
    IntentExclusive,
    /// On a row: it may change, but may not be deleted or get other unique or referenced values.
    #[serde(rename = "KS")]
    KeyShare,
    #[serde(rename = "S")]
    Shared,
    /// On a row: the owner changes it, but neither deletes it nor changes its unique or referenced values.
    #[serde(rename = "U")]
    Update,
    #[serde(rename = "X")]
    Exclusive,
}

use Mode::*;

/// A set of modes, with one bit for each.
pub type Modes = u8;

impl Mode {
    pub const ALL: [Self; 6] = [IntentShared, IntentExclusive, KeyShare, Shared, Update, Exclusive];

    /// Returns the name in Python's `LockMode`. Prepared XA transactions store these names.
    pub fn label(self) -> &'static str {
        ["IS", "IX", "KS", "S", "U", "X"][self as usize]
    }

    pub fn bit(self) -> Modes {
        1 << self as u8
    }

    /// Returns the modes that other sessions may not have beside this one.
    pub fn conflicts(self) -> Modes {
        Exclusive.bit()
            | match self {
                IntentShared | KeyShare => 0,
                IntentExclusive => Shared.bit() | Update.bit(),
                Shared => IntentExclusive.bit() | Update.bit(),
                Update => IntentExclusive.bit() | Shared.bit() | Update.bit(),
                Exclusive => Modes::MAX,
            }
    }

    /// Returns the weakest mode that grants both.
    pub fn join(self, other: Self) -> Self {
        let covers = |one: Self, another: Self| another.conflicts() & !one.conflicts() == 0;
        match (covers(self, other), covers(other, self)) {
            (true, _) => self,
            (_, true) => other,
            _ => Exclusive,
        }
    }

    /// Returns the lock on the table that precedes a lock in this mode on one of its rows.
    pub fn intention(self) -> Self {
        if matches!(self, IntentExclusive | Update | Exclusive) { IntentExclusive } else { IntentShared }
    }
}
