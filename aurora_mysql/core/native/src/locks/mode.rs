//! The table of lock modes. Their names, their order of strength and Python's sets of modes all follow from it.

/// A set of modes, with one bit for each.
pub type Modes = u8;

macro_rules! define_modes {
    ($(
        $(#[$doc:meta])*
        $mode:ident { label: $label:literal, intention: $intention:ident, stored: $stored:ident,
            conflicts: [$($conflict:ident),*] }
    )*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Deserialize)]
        pub enum Mode {
            $($(#[$doc])* #[serde(rename = $label)] $mode,)*
        }

        impl Mode {
            pub const ALL: [Self; [$($label),*].len()] = [$(Self::$mode),*];

            /// Returns the name in Python's `LockMode`.
            pub fn label(self) -> &'static str {
                match self { $(Self::$mode => $label,)* }
            }

            /// Returns the lock on the table that precedes a lock in this mode on one of its rows.
            pub fn intention(self) -> Self {
                match self { $(Self::$mode => Self::$intention,)* }
            }

            /// Returns the mode whose label a prepared XA transaction stores in place of this one's.
            ///
            /// Every release must know that mode, so it is IS, IX, S or X. On a row, IS and IX conflict as KS and U do.
            pub fn stored(self) -> Self {
                match self { $(Self::$mode => Self::$stored,)* }
            }

            /// Returns the modes that other sessions may not have beside this one.
            pub fn conflicts(self) -> Modes {
                match self { $(Self::$mode => const { $(Self::$conflict.bit())|* },)* }
            }
        }
    };
}

define_modes! {
    /// On a table: the owner reads rows with locks.
    IntentShared { label: "IS", intention: IntentShared, stored: IntentShared,
        conflicts: [Exclusive] }
    /// On a table: the owner writes rows.
    IntentExclusive { label: "IX", intention: IntentExclusive, stored: IntentExclusive,
        conflicts: [Shared, Update, Exclusive] }
    /// On a row: it may change, but may not be deleted or get other unique or referenced values.
    KeyShare { label: "KS", intention: IntentShared, stored: IntentShared,
        conflicts: [Exclusive] }
    /// Other sessions may only read.
    Shared { label: "S", intention: IntentShared, stored: Shared,
        conflicts: [IntentExclusive, Update, Exclusive] }
    /// On a row: the owner changes it, but neither deletes it nor changes its unique or referenced values.
    Update { label: "U", intention: IntentExclusive, stored: IntentExclusive,
        conflicts: [IntentExclusive, Shared, Update, Exclusive] }
    /// Other sessions may have no lock.
    Exclusive { label: "X", intention: IntentExclusive, stored: Exclusive,
        conflicts: [IntentShared, IntentExclusive, KeyShare, Shared, Update, Exclusive] }
}

const _: () = assert!(Mode::ALL.len() <= Modes::BITS as usize, "`Modes` needs more bits");

impl Mode {
    pub const fn bit(self) -> Modes {
        1 << self as u8
    }

    /// Returns a mode that grants both: the one that has all conflicts of the other, or else `Exclusive`.
    pub fn join(self, other: Self) -> Self {
        let covers = |one: Self, another: Self| another.conflicts() & !one.conflicts() == 0;
        match (covers(self, other), covers(other, self)) {
            (true, _) => self,
            (_, true) => other,
            _ => Self::Exclusive,
        }
    }
}
