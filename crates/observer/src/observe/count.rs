//! A number that may be only partly known.

use std::fmt;

/// A count that is exact or a lower bound. It displays as `5` if exact, as `5+` if there may be more, and as `?`
/// instead of `0+`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Count {
    Exactly(u64),
    AtLeast(u64),
}

impl Count {
    pub fn minimum(self) -> u64 {
        match self {
            Self::Exactly(count) | Self::AtLeast(count) => count,
        }
    }

    pub fn exact(self) -> Option<u64> {
        match self {
            Self::Exactly(count) => Some(count),
            Self::AtLeast(_) => None,
        }
    }
}

impl Default for Count {
    fn default() -> Self {
        Self::AtLeast(0)
    }
}

impl fmt::Display for Count {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exactly(count) => write!(f, "{count}"),
            Self::AtLeast(0) => f.write_str("?"),
            Self::AtLeast(count) => write!(f, "{count}+"),
        }
    }
}
