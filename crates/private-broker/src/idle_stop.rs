//! The time without a connection after which a broker that was started on demand stops itself. A timer applies
//! this setting.

use crate::directory::Directory;
use std::fs;
use std::path::Path;
use std::str::FromStr;
use std::time::Duration;
use wq_base::{Fault, duration};

/// The file that holds the value of `--idle-stop`, as a number of seconds or `never`. The value is not in `state.json`,
/// because it may be set before the broker's first start.
const FILE: &str = "idle-stop";

pub(super) const DEFAULT: Duration = Duration::from_hours(1);

/// The value of `--idle-stop`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IdleStop {
    After(Duration),
    Never,
}

impl FromStr for IdleStop {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "never" {
            return Ok(Self::Never);
        }

        match duration(text).map_err(|error| format!("{error}; or `never`"))? {
            time if time.as_secs() == 0 => Err("it must be at least 1s, or `never`".to_owned()),
            time => Ok(Self::After(Duration::from_secs(time.as_secs()))),
        }
    }
}

impl IdleStop {
    pub fn load(directory: &Path) -> Self {
        match fs::read_to_string(directory.join(FILE)).map(|text| text.parse()) {
            Ok(Ok(seconds)) => Self::After(Duration::from_secs(seconds)),
            Ok(Err(_)) => Self::Never,
            Err(_) => Self::After(DEFAULT),
        }
    }

    pub(super) fn save(self, directory: &Directory) -> Result<(), Fault> {
        match self {
            Self::After(time) => directory.write(FILE, &time.as_secs().to_string()),
            Self::Never => directory.write(FILE, "never"),
        }
    }

    /// Describes when a broker with this setting stops, as a phrase that follows a subject such as "the broker".
    pub fn describe(self) -> String {
        match self {
            Self::After(time) => format!(
                "stops after {} without a connection",
                humantime::format_duration(time)
            ),
            Self::Never => "runs until `worker broker stop`".to_owned(),
        }
    }
}
